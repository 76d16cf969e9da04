//! XINFO, and the counts from which it computes how far a group lags.

use bytes::Bytes;
use torc_txn::Kind::Stream;

use crate::collection::Collection;
use crate::collection::groups::{Group, RowList};
use crate::collection::stream_id::StreamId;
use crate::commands::arguments::unless_zero;
use crate::commands::streams::claims::row;
use crate::commands::streams::groups::no_group;
use crate::commands::streams::read::{entries, entry, first_id};
use crate::commands::streams::write::BLOCK_ENTRIES;
use crate::commands::subcommands::help;
use crate::execution::tx::Tx;
use crate::options::words::subcommand;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

const HELP: &[&str] = &[
    "XINFO STREAM key [FULL [COUNT count]]: describes a stream",
    "XINFO GROUPS key: describes its groups",
    "XINFO CONSUMERS key group: describes the consumers of a group",
];
/// How many entries and pending entries FULL lists by default.
const FULL_COUNT: u64 = 10;

/// The figures from which to derive how many entries were added up to an id. After XDEL that can't always be known.
pub(super) struct Counts {
    length: u64,
    /// The number of entries ever added, including those removed since.
    added: u64,
    first: StreamId,
    /// The last id that was generated, even if its entry is gone.
    last: StreamId,
    /// The highest id that XDEL has removed; 0 if none.
    deleted_max: StreamId,
}

impl Counts {
    pub(super) async fn of(stream: &mut Collection<'_>) -> Result<Self> {
        Ok(Self {
            length: stream.len(),
            added: stream.history.added,
            first: first_id(stream).await?,
            last: StreamId(stream.serial),
            deleted_max: StreamId(stream.history.deleted_max),
        })
    }

    /// How many entries a group has read once it delivers its next one.
    pub(super) fn read_after(&self, group: &Group, next: StreamId) -> Option<u64> {
        match group.entries_read {
            Some(read) if group.last >= self.first && !self.has_gaps_from(group.last) => Some(read.saturating_add(1)),
            _ => self.added_upto(next),
        }
    }

    /// How many entries the group has yet to be delivered; `None` if deletions make that unknown.
    fn lag(&self, group: &Group) -> Option<u64> {
        match group.entries_read {
            _ if self.length == 0 => Some(0),
            _ if group.last < self.first && self.deleted_max < self.first => Some(self.length),
            Some(read) if !self.has_gaps_from(group.last) => Some(self.added.saturating_sub(read)),
            _ => Some(self.added.saturating_sub(self.added_upto(group.last)?)),
        }
    }

    /// True if XDEL has removed an entry with this id or a higher one.
    fn has_gaps_from(&self, id: StreamId) -> bool {
        self.deleted_max > StreamId(0) && self.deleted_max >= id
    }

    /// How many entries were ever added up to and including this id; `None` if the counts do not tell.
    fn added_upto(&self, id: StreamId) -> Option<u64> {
        if id > StreamId(0) && id < self.deleted_max {
            None
        } else if id == self.last {
            Some(self.added)
        } else {
            let trimmed = self.added.saturating_sub(self.length);
            (id <= self.first && self.deleted_max < self.first).then_some(trimmed + u64::from(id == self.first))
        }
    }
}

pub(crate) async fn xinfo(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let name = subcommand(words, &[("stream", -3), ("groups", 3), ("consumers", 4), ("help", 2)])?;
    let [_, _, key, options @ ..] = words else {
        return Ok(help(HELP));
    };
    let mut stream = Collection::open(tx, key, Stream).await?;
    match (name, options) {
        _ if !stream.exists() => Err(Error::NO_SUCH_KEY),
        ("groups", _) => groups(&mut stream, None).await,
        ("consumers", [name]) => {
            let group = stream.group(name).await?.ok_or_else(|| no_group(key, name))?;
            consumers(&mut stream, &group, None).await
        }
        (_, []) => describe(&mut stream, None).await,
        (_, [full]) if full.is("full") => describe(&mut stream, Some(FULL_COUNT)).await,
        (_, [full, name, count]) if full.is("full") && name.is("count") => {
            describe(
                &mut stream,
                Some(count.integer()?.try_into().map_or(FULL_COUNT, unless_zero)),
            )
            .await
        }
        _ => Err(Error::SYNTAX),
    }
}

/// Answers XINFO STREAM. Here and below, `full` is present with the option FULL, and holds its count.
async fn describe(stream: &mut Collection<'_>, full: Option<u64>) -> Result<Reply> {
    let Counts {
        length,
        added,
        first,
        last,
        deleted_max,
    } = Counts::of(stream).await?;
    let mut fields = vec![
        ("length", Reply::unsigned(length)),
        // Clients demand these two fields, though Torc has no radix tree. They count the blocks of entries that XTRIM
        // with `~` removes whole.
        ("radix-tree-keys", Reply::unsigned(length.div_ceil(BLOCK_ENTRIES))),
        ("radix-tree-nodes", Reply::unsigned(length.div_ceil(BLOCK_ENTRIES) + 1)),
        ("last-generated-id", last.reply()),
        ("max-deleted-entry-id", deleted_max.reply()),
        ("entries-added", Reply::unsigned(added)),
        ("recorded-first-entry-id", first.reply()),
    ];
    if let Some(count) = full {
        fields.push(("entries", entries(stream, 0..length.min(count)).await?));
        fields.push(("groups", groups(stream, full).await?));
    } else {
        fields.push(("groups", Reply::unsigned(stream.count_of(RowList::GROUPS).await?)));
        for (name, rank) in [("first-entry", 0), ("last-entry", length.saturating_sub(1))] {
            fields.push((
                name,
                if length == 0 {
                    Reply::Nil
                } else {
                    entry(stream, rank).await?.reply
                },
            ));
        }
    }
    Ok(Reply::fields(fields))
}

async fn groups(stream: &mut Collection<'_>, full: Option<u64>) -> Result<Reply> {
    let counts = Counts::of(stream).await?;
    let mut described = Vec::new();
    for rank in stream.listed(RowList::GROUPS, &Bytes::new()).await? {
        let group = stream.group_at(rank).await?;
        let pending_count = Reply::unsigned(stream.count_of(group.pending()).await?);
        let mut fields = vec![("name", Reply::Bulk(group.name.clone()))];
        let progress = [
            ("last-delivered-id", group.last.reply()),
            ("entries-read", group.entries_read.map_or(Reply::Nil, Reply::unsigned)),
            ("lag", counts.lag(&group).map_or(Reply::Nil, Reply::unsigned)),
        ];
        if let Some(count) = full {
            fields.extend(progress);
            fields.push(("pel-count", pending_count));
            fields.push(("pending", pending(stream, &group, group.pending(), count).await?));
            fields.push(("consumers", consumers(stream, &group, full).await?));
        } else {
            fields.push(("consumers", Reply::unsigned(stream.count_of(group.consumers()).await?)));
            fields.push(("pending", pending_count));
            fields.extend(progress);
        }
        stream.tx.hold(fields.len() * size_of::<[Reply; 2]>())?;
        described.push(Reply::fields(fields));
    }
    Ok(Reply::Array(described))
}

async fn consumers(stream: &mut Collection<'_>, group: &Group, full: Option<u64>) -> Result<Reply> {
    let now_ms = stream.tx.context().wall_ms;
    let mut described = Vec::new();
    let since = |ms: u64| Reply::unsigned(now_ms.saturating_sub(ms));
    let never = Reply::Integer(-1);
    for rank in stream.listed(group.consumers(), &Bytes::new()).await? {
        let consumer = stream.consumer_at(rank).await?;
        let pending_count = Reply::unsigned(stream.count_of(consumer.pending()).await?);
        let mut fields = vec![("name", Reply::Bulk(consumer.name.clone()))];
        if let Some(count) = full {
            fields.push(("seen-time", Reply::unsigned(consumer.seen_ms)));
            fields.push(("active-time", consumer.active_ms.map_or(never.clone(), Reply::unsigned)));
            fields.push(("pel-count", pending_count));
            fields.push(("pending", pending(stream, group, consumer.pending(), count).await?));
        } else {
            fields.push(("pending", pending_count));
            fields.push(("idle", since(consumer.seen_ms)));
            fields.push(("inactive", consumer.active_ms.map_or(never.clone(), since)));
        }
        stream.tx.hold(fields.len() * size_of::<[Reply; 2]>())?;
        described.push(Reply::fields(fields));
    }
    Ok(Reply::Array(described))
}

/// Lists pending entries for FULL. The rows in a consumer's own list leave out its name.
async fn pending(stream: &mut Collection<'_>, group: &Group, list: RowList, count: u64) -> Result<Reply> {
    let mut rows = Vec::new();
    for rank in stream.listed(list, &Bytes::new()).await?.take(count as usize) {
        let pending = stream.pending_at(group, rank).await?;
        let delivered_ms = pending.delivered_ms;
        let mut row = row(stream.tx, pending, delivered_ms)?;
        if let (Reply::Array(cells), false) = (&mut row, list == group.pending()) {
            cells.remove(1);
        }
        rows.push(row);
    }
    Ok(Reply::Array(rows))
}
