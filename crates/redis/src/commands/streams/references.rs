//! Deleting entries that consumer groups refer to, as Redis 8.2 does it. A group refers to an entry while that is
//! pending, or has not been delivered yet.

use std::ops::Range;

use bytes::Bytes;
use torc_txn::Kind::Stream;

use crate::collection::Collection;
use crate::collection::groups::{Group, RowList};
use crate::collection::stream_id::StreamId;
use crate::commands::streams::read::rank_of;
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

const NO_ENTRY: Reply = Reply::Integer(-1);
const DELETED: Reply = Reply::Integer(1);
const STILL_REFERRED_TO: Reply = Reply::Integer(2);

/// What a deletion does about the references to an entry.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum References {
    /// KEEPREF: the deleted entry stays pending.
    #[default]
    Keep,
    /// DELREF: the deleted entry is pending no longer.
    Delete,
    /// ACKED: an entry is deleted only if no group refers to it.
    Respect,
}

impl References {
    pub(super) fn of_option(word: &[u8]) -> Option<Self> {
        let known = [
            ("keepref", Self::Keep),
            ("delref", Self::Delete),
            ("acked", Self::Respect),
        ];
        known.into_iter().find(|(name, _)| word.is(name)).map(|(_, rule)| rule)
    }
}

/// `XDELEX key [KEEPREF|DELREF|ACKED] IDS count id…`
pub(crate) async fn xdelex(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    let (rule, ids) = rule_and_ids(&words[2..])?;
    let groups = groups_under(rule, &mut stream).await?;
    let mut replies = Vec::new();
    for id in ids {
        tx.hold(size_of::<Reply>())?;
        replies.push(delete(&mut stream, &groups, rule, id).await?);
    }
    stream.save().await.map(|_| Reply::Array(replies))
}

/// `XACKDEL key group [KEEPREF|DELREF|ACKED] IDS count id…`: only entries that are pending in the group are deleted.
pub(crate) async fn xackdel(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    let (rule, ids) = rule_and_ids(&words[3..])?;
    let Some(group) = stream.group(&words[2]).await? else {
        return Ok(Reply::Array(ids.iter().map(|_| NO_ENTRY).collect()));
    };
    let groups = groups_under(rule, &mut stream).await?;
    let mut replies = Vec::new();
    for id in ids {
        tx.hold(size_of::<Reply>())?;
        replies.push(if !stream.acknowledge(&group, id).await? {
            NO_ENTRY
        } else if delete(&mut stream, &groups, rule, id).await? == STILL_REFERRED_TO {
            STILL_REFERRED_TO
        } else {
            DELETED
        });
    }
    stream.save().await.map(|_| Reply::Array(replies))
}

/// Deletes an entry whatever refers to it. Returns false if the stream does not have it.
pub(super) async fn delete_entry(stream: &mut Collection<'_>, id: StreamId) -> Result<bool> {
    let Some(rank) = rank_of(stream, id).await? else {
        return Ok(false);
    };
    stream.remove_at(rank).await?;
    stream.history.deleted_max = stream.history.deleted_max.max(id.0);
    Ok(true)
}

/// Removes the `count` oldest entries, which are then pending in no group.
pub(super) async fn trim_with_references(stream: &mut Collection<'_>, count: u64) -> Result<()> {
    for group in groups_under(References::Delete, stream).await? {
        let mut next = Some(StreamId(0));
        while let Some(from) = next
            && let Some(pending) = stream.next_pending(&group, group.pending(), from).await?
            && stream.sequence.rank(&pending.id.before()).await? < count
        {
            stream.tx.work(1).await;
            if rank_of(stream, pending.id).await?.is_some() {
                stream.acknowledge(&group, pending.id).await?;
            }
            next = pending.id.next();
        }
    }
    stream.remove_range(0..count).await
}

/// Of the `candidates` oldest entries, removes up to `count` that no group refers to, the oldest first.
pub(super) async fn trim_unreferenced(stream: &mut Collection<'_>, mut candidates: u64, mut count: u64) -> Result<()> {
    let groups = groups_under(References::Respect, stream).await?;
    if let Some(delivered) = groups.iter().map(|group| group.last).min() {
        candidates = candidates.min(stream.sequence.rank(&delivered.after()).await?);
    }
    let mut rank = 0;
    while rank < candidates && count > 0 {
        let Range { start, end } = unpending_run(stream, &groups, rank).await?;
        let removed = (end.min(candidates) - start).min(count);
        if removed == 0 {
            rank += 1;
            continue;
        }
        stream.remove_range(start..start + removed).await?;
        candidates -= removed;
        count -= removed;
    }
    Ok(())
}

/// The ranks from `start` up to the next id that is pending in one of the groups.
async fn unpending_run(stream: &mut Collection<'_>, groups: &[Group], start: u64) -> Result<Range<u64>> {
    let from = StreamId::of(&stream.sequence.at(start).await?)?;
    let mut end = stream.len();
    for group in groups {
        stream.tx.work(1).await;
        if let Some(pending) = stream.next_pending(group, group.pending(), from).await? {
            end = end.min(stream.sequence.rank(&pending.id.before()).await?);
        }
    }
    Ok(start..end)
}

/// The groups that a deletion under this rule must look at.
async fn groups_under(rule: References, stream: &mut Collection<'_>) -> Result<Vec<Group>> {
    let mut groups = Vec::new();
    if rule != References::Keep {
        for rank in stream.listed(RowList::GROUPS, &Bytes::new()).await? {
            groups.push(stream.group_at(rank).await?);
        }
    }
    Ok(groups)
}

async fn delete(stream: &mut Collection<'_>, groups: &[Group], rule: References, id: StreamId) -> Result<Reply> {
    for group in groups {
        stream.tx.work(1).await;
        if rule == References::Delete {
            stream.acknowledge(group, id).await?;
        } else if group.last < id || stream.pending(group, id).await?.is_some() {
            return Ok(STILL_REFERRED_TO);
        }
    }
    Ok(if delete_entry(stream, id).await? {
        DELETED
    } else {
        NO_ENTRY
    })
}

/// Parses `IDS count id…`, with a rule before or after it.
fn rule_and_ids(mut words: &[Bytes]) -> Result<(References, Vec<StreamId>)> {
    let mut rule = None;
    let mut ids = None;
    while let Some(name) = words.split_off_first() {
        if let Some(count) = words.first()
            && name.is("ids")
        {
            let count = number::integer(count).and_then(|count| usize::try_from(count).ok());
            let count = count.filter(|count| *count > 0);
            let count = count.ok_or(Error::fixed("ERR Number of IDs must be a positive integer"))?;
            let mismatch = Error::fixed("ERR The `numids` parameter must match the number of arguments");
            ids = Some(&words.split_off(..=count).ok_or(mismatch)?[1..]);
        } else if rule.is_none() {
            rule = Some(References::of_option(name).ok_or(Error::SYNTAX)?);
        } else {
            return Err(Error::SYNTAX);
        }
    }
    let ids = ids.ok_or(Error::fixed("ERR IDS option is required"))?;
    let ids = ids.iter().map(|word| StreamId::parse(word, 0)).collect::<Result<_>>()?;
    Ok((rule.unwrap_or_default(), ids))
}
