//! Reads the elements of a key, as many at a time as fit into a *piece*, the unit of an export.
//!
//! A key's *head* is its main record. *Trimmed* members were removed from a sorted set with a whole range, but remain
//! in its tree of members until a background sweep deletes them.

use bytes::Bytes;
use torc_txn::limits::PIPELINE_BYTES;
use torc_txn::{Expiry, Head, Kind};

use crate::backup::element::Element;
use crate::collection::groups::{Group, RowList};
use crate::collection::stream_id::StreamId;
use crate::collection::trims::has_external_body;
use crate::collection::{Collection, Entry, Side, score_of};
use crate::execution::tx::Tx;
use crate::protocol::error::Result;

/// The most elements in a piece. Other clients wait while a piece is read or imported.
const ELEMENTS_MAX: usize = 10_000;
/// A smaller maximum, for members of a sorted set, expiring fields and pending entries. On import each of them may
/// rewrite a different record, and a command's writes are limited.
const SCATTERED_MAX: usize = 1_000;

/// Where a piece begins.
#[derive(Clone)]
pub(crate) enum PiecePosition {
    /// A rank in a list, an id in a stream, or the hash of a member.
    Element(u128),
    /// A row of a stream's consumer groups, by its list and key. Those rows follow the stream's entries.
    Row(RowList, Bytes),
}

/// The elements of one piece.
pub(crate) struct ElementBatch {
    pub elements: Vec<Element>,
    /// Where the next piece begins; `None` after the last one.
    pub next: Option<PiecePosition>,
}

impl Default for PiecePosition {
    fn default() -> Self {
        Self::Element(0)
    }
}

/// The date of an expiry, computed from the time that is left. The stored date may be too early, since keys expire by
/// the Raft group's clock, which falls behind in an outage whose length is unknown.
pub(crate) fn date_of(tx: &Tx, expiry: Expiry) -> u64 {
    tx.expiry_in(expiry.at_ms.saturating_sub(tx.context().time_ms)).wall_ms
}

/// All elements of a key that was just read.
pub(crate) async fn all_elements(tx: &Tx, key: &Bytes, head: &Head) -> Result<Vec<Element>> {
    if head.kind == Kind::SortedSet && has_external_body(head) {
        return by_score(&mut Collection::open(tx, key, head.kind).await?).await;
    }
    let mut all = Vec::new();
    let mut next = Some(PiecePosition::default());
    while let Some(position) = next {
        let batch = read_batch(tx, key, head, position).await?;
        tx.hold(size_of_val(&batch.elements[..]))?;
        all.extend(batch.elements);
        next = batch.next;
    }
    Ok(all)
}

/// Reads all members of a sorted set in the order of their scores, because that order has no trimmed members to skip.
async fn by_score(set: &mut Collection<'_>) -> Result<Vec<Element>> {
    let mut all = Vec::new();
    for rank in 0..set.len() {
        set.tx.hold(size_of::<Element>())?;
        let (member, score) = set.scored_at(rank).await?;
        all.push(Element::Scored(member, score));
    }
    Ok(all)
}

/// Reads the elements of the piece that begins at `from`.
pub(crate) async fn read_batch(tx: &Tx, key: &Bytes, head: &Head, from: PiecePosition) -> Result<ElementBatch> {
    if head.kind == Kind::String {
        let content_type = head.content_type.clone();
        let value = tx.string(head.clone()).await?;
        let elements = vec![Element::String { content_type, value }];
        return Ok(ElementBatch { elements, next: None });
    }
    let all = &mut Collection::open_as_stored(tx, key, &[head.kind]).await?;
    let from = match from {
        PiecePosition::Element(from) => from,
        PiecePosition::Row(list, name) => return rows(all, list, &name).await,
    };
    let (mut entries, rest) = entries(all, from).await?;
    if from == 0 && entries.is_empty() && all.has_trimmed_members() {
        // The first piece must not be empty, since an import creates the key from it. It does no harm that this member
        // comes again in a later piece.
        entries.push(all.member_at(0).await?);
    }
    // Small hashes and sets list their members in the order of insertion.
    if all.kind != Kind::List {
        entries.sort_by_key(|entry| entry.score);
    }
    let mut elements = Vec::with_capacity(entries.len());
    for entry in entries {
        let name = all.parts.hold(&entry.key).await?;
        let value = all.parts.hold(&entry.value).await?;
        elements.push(match all.kind {
            Kind::List | Kind::String => Element::Item(value),
            Kind::Set => Element::Item(name),
            Kind::Hash => {
                let expires_ms = all.expiry_of(&name).await?.map(|expiry| date_of(tx, expiry));
                Element::Field {
                    name,
                    value,
                    expires_ms,
                }
            }
            Kind::SortedSet => Element::Scored(name, score_of(entry.score)),
            Kind::Stream => Element::Entry(StreamId::of(&entry)?, value),
        });
    }
    if rest.is_some() || all.kind != Kind::Stream {
        let next = rest.map(PiecePosition::Element);
        return Ok(ElementBatch { elements, next });
    }
    elements.push(Element::LastId(StreamId(all.serial)));
    if all.has_history() {
        elements.push(Element::History {
            added: all.history.added,
            deleted_max: StreamId(all.history.deleted_max),
        });
    }
    let ElementBatch { elements: rows, next } = rows(all, RowList::GROUPS, &Bytes::new()).await?;
    elements.extend(rows);
    Ok(ElementBatch { elements, next })
}

/// The entries of one piece, and the position of the next. Members with equal hashes stay in one piece, because no
/// position lies between them.
async fn entries(all: &mut Collection<'_>, from: u128) -> Result<(Vec<Entry>, Option<u128>)> {
    let is_scattered = all.kind == Kind::SortedSet || all.has_field_expiry();
    let count_max = if is_scattered { SCATTERED_MAX } else { ELEMENTS_MAX };
    if let Some(entries) = all.last_page(from as u64, count_max as u64, PIPELINE_BYTES).await? {
        return Ok((entries, None));
    }
    let ranks = match all.kind {
        Kind::List => from as u64..all.len(),
        Kind::Stream => all.sequence.rank(&StreamId(from).before()).await?..all.len(),
        _ => all.members.rank(&Side::Before.of_order(from as u64)).await?..all.members.len(),
    };
    let mut entries = Vec::new();
    let mut bytes = 0;
    let mut last = None;
    for (passed, rank) in ranks.enumerate() {
        let entry = match all.kind {
            Kind::List | Kind::Stream => all.sequence.at(rank).await?,
            _ => all.members.at(rank).await?,
        };
        let position = match all.kind {
            Kind::List => rank.into(),
            Kind::Stream => StreamId::of(&entry)?.0,
            _ => entry.order.into(),
        };
        bytes += entry.key.len() + entry.value.len();
        if last.replace(position).is_some_and(|last| last != position)
            && (bytes > PIPELINE_BYTES || entries.len() >= count_max || passed >= ELEMENTS_MAX)
        {
            return Ok((entries, Some(position)));
        }
        if !all.is_trimmed(&entry).await? {
            entries.push(entry);
        }
    }
    Ok((entries, None))
}

/// A stream's groups, and then the consumers and the pending entries of each, from a row on.
async fn rows(stream: &mut Collection<'_>, first: RowList, from: &Bytes) -> Result<ElementBatch> {
    let mut lists: Vec<(RowList, Option<Group>)> = Vec::new();
    if stream.kind == Kind::Stream {
        lists.push((RowList::GROUPS, None));
        for rank in stream.listed(RowList::GROUPS, &Bytes::new()).await? {
            let group = stream.group_at(rank).await?;
            lists.extend([(group.consumers(), Some(group.clone())), (group.pending(), Some(group))]);
        }
    }
    lists.sort_by_key(|(list, _)| *list);
    let mut elements = Vec::new();
    let start = Bytes::new();
    for (list, group) in lists.into_iter().filter(|(list, _)| *list >= first) {
        for rank in stream.listed(list, if list == first { from } else { &start }).await? {
            let (name, element) = row(stream, list, group.as_ref(), rank).await?;
            if elements.len() >= SCATTERED_MAX {
                let next = Some(PiecePosition::Row(list, name));
                return Ok(ElementBatch { elements, next });
            }
            stream.tx.hold(element.bytes())?;
            elements.push(element);
        }
    }
    Ok(ElementBatch { elements, next: None })
}

/// Reads one row, and returns its key within its list together with its element.
async fn row(stream: &mut Collection<'_>, list: RowList, group: Option<&Group>, rank: u64) -> Result<(Bytes, Element)> {
    Ok(match group {
        None => {
            let Group {
                name,
                last,
                entries_read,
                ..
            } = stream.group_at(rank).await?;
            (
                name.clone(),
                Element::Group {
                    name,
                    last,
                    entries_read,
                },
            )
        }
        Some(group) if list == group.consumers() => {
            let group = group.name.clone();
            let consumer = stream.consumer_at(rank).await?;
            let name = consumer.name;
            let seen_ms = consumer.seen_ms;
            let active_ms = consumer.active_ms;
            (
                name.clone(),
                Element::Consumer {
                    group,
                    name,
                    seen_ms,
                    active_ms,
                },
            )
        }
        Some(group) => {
            let pending = stream.pending_at(group, rank).await?;
            let group = group.name.clone();
            let id = pending.id;
            let delivered_ms = pending.delivered_ms;
            let deliveries = pending.deliveries;
            (
                id.to_bytes(),
                Element::Pending {
                    group,
                    consumer: pending.consumer,
                    id,
                    delivered_ms,
                    deliveries,
                },
            )
        }
    })
}
