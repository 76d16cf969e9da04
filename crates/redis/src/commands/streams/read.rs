//! The commands that read a stream.

use bytes::Bytes;
use torc_txn::Kind::Stream;
use torc_txn::codec::Reader;
use torc_txn::limits::ITEM_BYTES;

use crate::blocking;
use crate::collection::Collection;
use crate::collection::stream_id::StreamId;
use crate::commands::arguments::{End, unless_zero, wait_ms};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

const UNBALANCED: Error =
    Error::fixed("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.");
const BAD_TIMEOUT: Error = Error::fixed("ERR timeout is not an integer or out of range");

const UNBALANCED_IN_GROUP: Error =
    Error::fixed("ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.");

/// The words of an XREAD or XREADGROUP.
#[derive(Default)]
pub(crate) struct Request<'a> {
    pub keys: &'a [Bytes],
    pub ids: &'a [Bytes],
    pub count: u64,
    pub wait_ms: Option<u64>,
    /// The names of the group and of the consumer.
    pub group: Option<(&'a Bytes, &'a Bytes)>,
    pub is_unacknowledged: bool,
}

pub(crate) async fn xrange(tx: &Tx, words: &[Bytes], end: End) -> Result<Reply> {
    let (low, high) = if end == End::Low { (2, 3) } else { (3, 2) };
    let low = bound(&words[low], End::Low)?;
    let high = bound(&words[high], End::High)?;
    let mut count = u64::MAX;
    for option in words[4..].chunks(2) {
        match option {
            [name, word] if name.is("count") => count = word.integer()?.max(0) as u64,
            _ => return Err(Error::SYNTAX),
        }
    }
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    if count == 0 && stream.exists() {
        return Ok(Reply::NilArray);
    }
    let ranks = stream.between(&low.before(), &high.after()).await?;
    entries(&mut stream, end.walk(end.part(ranks, 0, count))).await
}

pub(crate) async fn xread(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let request = Request::parse(words)?;
    request.check_keys()?;
    let mut found = Vec::new();
    for (key, id) in request.keys.iter().zip(request.ids) {
        let mut stream = Collection::open(tx, key, Stream).await?;
        let first = match &id[..] {
            b"$" => stream.len(),
            b"+" => stream.len().saturating_sub(1),
            b">" => {
                return Err(Error::fixed(
                    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> \
                     option.",
                ));
            }
            id => stream.sequence.rank(&StreamId::parse(id, 0)?.after()).await?,
        };
        let newer = first..stream.len();
        if !newer.is_empty() {
            tx.hold(key.len())?;
            let ranks = End::Low.walk(End::Low.part(newer, 0, request.count));
            found.push((Reply::Bulk(key.clone()), entries(&mut stream, ranks).await?));
        }
    }
    request.answer(tx, found).await
}

pub(crate) async fn last_id(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    match stream.len().checked_sub(1) {
        Some(last) => Ok(StreamId::of(&stream.sequence.at(last).await?)?.reply()),
        None => Ok(Reply::bulk("0")),
    }
}

pub(crate) fn wait_of(words: &[Bytes]) -> Option<u64> {
    Request::parse(words).ok()?.wait_ms
}

impl<'a> Request<'a> {
    pub(crate) fn parse(words: &'a [Bytes]) -> Result<Self> {
        let (name, mut rest) = words.split_first().ok_or(Error::SYNTAX)?;
        let mut request = Self {
            count: u64::MAX,
            ..Self::default()
        };
        let is_in_group = name.is("xreadgroup");
        loop {
            match (rest.split_off_first().ok_or(Error::SYNTAX)?, rest) {
                (name, [_, ..]) if name.is("streams") => {
                    (request.keys, request.ids) = rest.split_at(rest.len() / 2);
                    let unbalanced = if is_in_group { UNBALANCED_IN_GROUP } else { UNBALANCED };
                    return rest.len().is_multiple_of(2).then_some(request).ok_or(unbalanced);
                }
                (name, [word, more @ ..]) if name.is("count") => {
                    request.count = unless_zero(word.integer()?.max(0) as u64);
                    rest = more;
                }
                (name, [word, more @ ..]) if name.is("block") => {
                    request.wait_ms = Some(wait_ms(number::integer(word).ok_or(BAD_TIMEOUT)?)?);
                    rest = more;
                }
                (name, _) if !is_in_group && (name.is("group") || name.is("noack")) => {
                    return Err(Error::new(format!(
                        "ERR The {} option is only supported by XREADGROUP. You called XREAD instead.",
                        name.shown().to_uppercase()
                    )));
                }
                (name, [group, consumer, more @ ..]) if name.is("group") => {
                    request.group = Some((group, consumer));
                    rest = more;
                }
                (name, _) if name.is("noack") => request.is_unacknowledged = true,
                _ => return Err(Error::SYNTAX),
            }
        }
    }

    pub(super) fn check_keys(&self) -> Result<()> {
        self.wait_ms.map_or(Ok(()), |_| blocking::check_key_count(self.keys))
    }

    /// Answers what was found in each stream, or waits.
    pub(super) async fn answer(&self, tx: &Tx, found: Vec<(Reply, Reply)>) -> Result<Reply> {
        match (found.is_empty(), self.wait_ms) {
            (false, _) => Ok(Reply::Keyed(found)),
            (true, Some(_)) => blocking::wait(tx, Stream, self.keys).await,
            (true, None) => Ok(Reply::NilArray),
        }
    }
}

/// Parses the id at one end of a range: `-`, `+`, an id, or `(` and an id to exclude.
pub(super) fn bound(word: &[u8], end: End) -> Result<StreamId> {
    let (sequence, inward, error) = match end {
        End::Low => (0, 1, "ERR invalid start ID for the interval"),
        End::High => (u64::MAX, -1, "ERR invalid end ID for the interval"),
    };
    match word {
        b"-" => Ok(StreamId(0)),
        b"+" => Ok(StreamId::MAX),
        [b'(', id @ ..] => StreamId::parse(id, sequence)?
            .0
            .checked_add_signed(inward)
            .map(StreamId)
            .ok_or(Error::fixed(error)),
        id => StreamId::parse(id, sequence),
    }
}

/// The rank of the entry with this id.
pub(super) async fn rank_of(stream: &mut Collection<'_>, id: StreamId) -> Result<Option<u64>> {
    Ok(stream.between(&id.before(), &id.after()).await?.next())
}

/// The id of the oldest entry, or 0.
pub(super) async fn first_id(stream: &mut Collection<'_>) -> Result<StreamId> {
    if stream.len() == 0 {
        Ok(StreamId(0))
    } else {
        StreamId::of(&stream.sequence.at(0).await?)
    }
}

pub(super) async fn entries(stream: &mut Collection<'_>, ranks: impl Iterator<Item = u64>) -> Result<Reply> {
    let mut entries = Vec::new();
    for rank in ranks {
        entries.push(entry(stream, rank).await?.reply);
    }
    Ok(Reply::Array(entries))
}

pub(super) struct ListedEntry {
    pub id: StreamId,
    /// The id and the fields, as XRANGE lists them.
    pub reply: Reply,
}

/// Reads the stream's entry at a rank, and counts it against the command's memory.
pub(super) async fn entry(stream: &mut Collection<'_>, rank: u64) -> Result<ListedEntry> {
    let entry = stream.sequence.at(rank).await?;
    let id = StreamId::of(&entry)?;
    let packed = stream.parts.hold(&entry.value).await?;
    let mut reader = Reader::new(&packed);
    let mut fields = Vec::new();
    stream.tx.hold(2 * ITEM_BYTES)?;
    while !reader.is_empty() {
        stream.tx.hold(0)?;
        fields.push(Reply::Bulk(reader.bytes().ok_or(Error::DAMAGED)?));
    }
    stream.tx.work(fields.len() / 16).await;
    let reply = Reply::Array(vec![id.reply(), Reply::Array(fields)]);
    Ok(ListedEntry { id, reply })
}
