//! The commands that make consumer groups, deliver entries to their consumers, and acknowledge them.

use bytes::Bytes;
use torc_txn::Kind::Stream;

use crate::blocking;
use crate::collection::Collection;
use crate::collection::groups::{Consumer, Group};
use crate::collection::stream_id::StreamId;
use crate::commands::streams::info::Counts;
use crate::commands::streams::read::{ListedEntry, Request, entry, rank_of};
use crate::commands::subcommands::help;
use crate::execution::tx::Tx;
use crate::options::words::subcommand;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// A waiting consumer that gets nothing updates its seen time at most this often. Every new entry wakes all consumers
/// that wait, and each would otherwise write.
const SEEN_MS: u64 = 1_000;
/// The same for a consumer that polls without waiting.
const POLLER_SEEN_MS: u64 = 20;
const SUBCOMMANDS: &[(&str, i8)] = &[
    ("create", -5),
    ("setid", -5),
    ("destroy", 4),
    ("createconsumer", 5),
    ("delconsumer", 5),
    ("help", 2),
];
const HELP: &[&str] = &[
    "XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD count]: makes a group that begins after an id",
    "XGROUP SETID key group id|$ [ENTRIESREAD count]: lets a group go on after another id",
    "XGROUP DESTROY key group: removes a group",
    "XGROUP CREATECONSUMER key group consumer: adds a consumer",
    "XGROUP DELCONSUMER key group consumer: removes a consumer with its pending entries",
];
const NO_KEY: Error = Error::fixed(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option \
     to create an empty stream automatically.",
);
const NO_NEWEST: Error = Error::fixed(
    "ERR The $ ID is meaningless in the context of XREADGROUP: use > for new entries, or an id for the consumer's \
     pending ones",
);

pub(crate) async fn xgroup(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let name = subcommand(words, SUBCOMMANDS)?;
    let [_, _, key, group_name, rest @ ..] = words else {
        return Ok(help(HELP));
    };
    let GroupOptions {
        may_create,
        entries_read,
    } = options(name, rest.get(1..).unwrap_or_default())?;
    if name.starts_with("create") {
        tx.check_room()?;
    }
    let mut stream = Collection::open(tx, key, Stream).await?;
    if !stream.exists() && !may_create {
        return Err(NO_KEY);
    }
    let entries_read = entries_read.map(|count| count.min(stream.history.added));
    let newest = StreamId(stream.serial);
    let last = || match &rest[0][..] {
        b"$" => Ok(newest),
        b"-" if name == "setid" => Ok(StreamId(0)),
        b"+" if name == "setid" => Ok(StreamId::MAX),
        id => StreamId::parse(id, 0),
    };
    let reply = match (name, stream.group(group_name).await?) {
        ("create", None) => stream
            .add_group(group_name, last()?, entries_read)
            .await
            .map(|()| Reply::OK)?,
        ("create", Some(_)) => return last().and(Err(Error::fixed("BUSYGROUP Consumer Group name already exists"))),
        ("destroy", None) => Reply::flag(false),
        ("destroy", Some(group)) => stream.remove_group(&group).await.map(|()| Reply::flag(true))?,
        (_, None) => return Err(no_group(key, group_name)),
        ("setid", Some(mut group)) => {
            group.last = last()?;
            group.entries_read = entries_read;
            stream.put_group(&group).await.map(|()| Reply::OK)?
        }
        (_, Some(group)) => match (name, stream.consumer(&group, &rest[0]).await?) {
            ("createconsumer", None) => stream.join(&group, &rest[0]).await.map(|_| Reply::flag(true))?,
            ("delconsumer", Some(consumer)) => Reply::unsigned(stream.remove_consumer(&group, &consumer).await?),
            _ => Reply::flag(false),
        },
    };
    stream.save().await?;
    if matches!(name, "destroy" | "setid") {
        // Consumers that wait in XREADGROUP must run again: they now get an error, or older entries.
        blocking::wake(tx, Stream, key);
    }
    Ok(reply)
}

/// The options of XGROUP CREATE and SETID.
struct GroupOptions {
    /// MKSTREAM: a missing stream is created.
    may_create: bool,
    entries_read: Option<u64>,
}

fn options(subcommand: &str, mut words: &[Bytes]) -> Result<GroupOptions> {
    let mut may_create = false;
    let mut entries_read = None;
    while let Some(name) = words.split_off_first() {
        if name.is("mkstream") && subcommand == "create" {
            may_create = true;
        } else if let Some(count) = words.split_off_first()
            && name.is("entriesread")
        {
            entries_read = match count.integer()? {
                ..-1 => return Err(Error::fixed("ERR value for ENTRIESREAD must be positive or -1")),
                count => count.try_into().ok(),
            };
        } else {
            return Err(Error::SYNTAX);
        }
    }
    Ok(GroupOptions {
        may_create,
        entries_read,
    })
}

pub(super) fn no_group(key: &[u8], group: &[u8]) -> Error {
    Error::new(format!(
        "NOGROUP No such consumer group '{}' for key name '{}'",
        group.shown(),
        key.shown()
    ))
}

/// Opens a stream and one of its groups. If either is missing, `context` is appended to the error.
pub(super) async fn open<'a>(
    tx: &'a Tx,
    key: &'a Bytes,
    name: &Bytes,
    context: &str,
) -> Result<(Collection<'a>, Group)> {
    let mut stream = Collection::open(tx, key, Stream).await?;
    let missing = || {
        format!(
            "NOGROUP No such key '{}' or consumer group '{}'{context}",
            key.shown(),
            name.shown()
        )
    };
    let group = stream.group(name).await?.ok_or_else(|| Error::new(missing()))?;
    Ok((stream, group))
}

pub(crate) async fn xreadgroup(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let request = Request::parse(words)?;
    let (group, consumer) = request
        .group
        .ok_or(Error::fixed("ERR Missing GROUP option for XREADGROUP"))?;
    request.check_keys()?;
    let mut found = Vec::new();
    let now_ms = tx.context().wall_ms;
    for (key, id) in request.keys.iter().zip(request.ids) {
        let (mut stream, mut group) = open(tx, key, group, " in XREADGROUP with GROUP option").await?;
        let mut consumer = stream.join(&group, consumer).await?;
        let entries = match &id[..] {
            b">" => deliver(&mut stream, &mut group, &mut consumer, &request).await?,
            b"$" => return Err(NO_NEWEST),
            id => Some(deliver_again(&mut stream, &group, &consumer, StreamId::parse(id, 0)?, request.count).await?),
        };
        let pause_ms = request.wait_ms.map_or(POLLER_SEEN_MS, |_| SEEN_MS);
        if entries.is_some() || now_ms.abs_diff(consumer.seen_ms) >= pause_ms {
            consumer.seen_ms = now_ms;
            stream.put_consumer(&group, &consumer).await?;
        }
        stream.save().await?;
        tx.hold(key.len())?;
        found.extend(entries.map(|entries| (Reply::Bulk(key.clone()), Reply::Array(entries))));
    }
    request.answer(tx, found).await
}

/// Delivers the entries that are new to the group; `None` if there are none.
async fn deliver(
    stream: &mut Collection<'_>,
    group: &mut Group,
    consumer: &mut Consumer,
    request: &Request<'_>,
) -> Result<Option<Vec<Reply>>> {
    let newer = stream.sequence.rank(&group.last.after()).await?..stream.len();
    if newer.is_empty() {
        return Ok(None);
    }
    let mut entries = Vec::new();
    let counts = Counts::of(stream).await?;
    let now_ms = stream.tx.context().wall_ms;
    for rank in newer.take(request.count as usize) {
        let ListedEntry { id, reply } = entry(stream, rank).await?;
        group.entries_read = counts.read_after(group, id);
        group.last = id;
        if !request.is_unacknowledged {
            stream.assign(group, consumer, id, now_ms, 1).await?;
            consumer.active_ms = Some(now_ms);
        }
        entries.push(reply);
    }
    stream.put_group(group).await?;
    Ok(Some(entries))
}

/// Delivers the consumer's pending entries after an id again. For an entry that was deleted, only the id is listed.
async fn deliver_again(
    stream: &mut Collection<'_>,
    group: &Group,
    consumer: &Consumer,
    mut after: StreamId,
    count: u64,
) -> Result<Vec<Reply>> {
    let mut entries = Vec::new();
    let now_ms = stream.tx.context().wall_ms;
    while let Some(from) = after.next()
        && (entries.len() as u64) < count
        && let Some(pending) = stream.next_pending(group, consumer.pending(), from).await?
    {
        after = pending.id;
        if let Some(rank) = rank_of(stream, after).await? {
            entries.push(entry(stream, rank).await?.reply);
            stream
                .assign(group, consumer, after, now_ms, pending.deliveries.saturating_add(1))
                .await?;
        } else {
            stream.tx.hold(size_of::<[Reply; 3]>())?;
            entries.push(Reply::Array(vec![after.reply(), Reply::NilArray]));
        }
    }
    Ok(entries)
}

pub(crate) async fn xack(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    let mut count = 0;
    if let Some(group) = stream.group(&words[2]).await? {
        for word in &words[3..] {
            count += u64::from(stream.acknowledge(&group, StreamId::parse(word, 0)?).await?);
        }
    }
    stream.save().await.map(|_| Reply::unsigned(count))
}
