//! The commands that read a stream.

use bytes::Bytes;
use torc_txn::Job;
use torc_txn::Kind::Stream;
use torc_txn::codec::Reader;
use torc_txn::limits::ITEM_BYTES;

use crate::collection::Collection;
use crate::commands::collections::arguments::{End, unless_zero, wait_ms};
use crate::commands::collections::pops::{check_waited, wait};
use crate::commands::collections::streams::id::Id;
use crate::error::{Error, Result};
use crate::job::JobBuilder;
use crate::number;
use crate::reply::Reply;
use crate::tx::Tx;
use crate::word::Word;

const UNBALANCED: Error =
    Error::fixed("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.");
const BAD_TIMEOUT: Error = Error::fixed("ERR timeout is not an integer or out of range");

/// The words of an XREAD.
struct Request<'a> {
    keys: &'a [Bytes],
    ids: &'a [Bytes],
    count: u64,
    wait_ms: Option<u64>,
}

pub(crate) async fn xrange(tx: &Tx, words: &[Bytes], end: End) -> Result<Reply> {
    let (low, high) = if end == End::Low { (2, 3) } else { (3, 2) };
    let (low, high) = (bound(&words[low], End::Low)?, bound(&words[high], End::High)?);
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
    if request.wait_ms.is_some() {
        check_waited(request.keys)?;
    }
    let mut found = Vec::new();
    for (key, id) in request.keys.iter().zip(request.ids) {
        let mut stream = Collection::open(tx, key, Stream).await?;
        let id = if id.is("$") { Id::MAX } else { Id::parse(id, 0)? };
        let newer = stream.sequence.rank(&id.after()).await?..stream.len();
        if !newer.is_empty() {
            tx.hold(key.len())?;
            let ranks = End::Low.walk(End::Low.part(newer, 0, request.count));
            found.push((Reply::Bulk(key.clone()), entries(&mut stream, ranks).await?));
        }
    }
    match (found.is_empty(), request.wait_ms) {
        (false, _) => Ok(Reply::Keyed(found)),
        (true, Some(_)) => wait(tx, Stream, request.keys).await,
        (true, None) => Ok(Reply::NilArray),
    }
}

pub(crate) async fn last_id(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    match stream.len().checked_sub(1) {
        Some(last) => Ok(Id::of(&stream.sequence.at(last).await?)?.reply()),
        None => Ok(Reply::bulk("0")),
    }
}

pub(crate) fn wait_of(words: &[Bytes]) -> Option<u64> {
    Request::parse(words).ok()?.wait_ms
}

/// For an `XREAD BLOCK` with a `$`: the job that finds the newest ids. Pass its reply to [`pinned`].
///
/// A job that waits is run again when an entry comes. By then `$` would mean that entry, and the reader would miss it.
pub fn pin_job(words: &[Bytes]) -> Option<Job> {
    words.first().filter(|name| name.is("xread"))?;
    let request = Request::parse(words).ok().filter(|request| request.wait_ms.is_some())?;
    let mut job = JobBuilder::transaction(&[]);
    for (key, _) in request.keys.iter().zip(request.ids).filter(|(_, id)| id.is("$")) {
        job.push([b"torc.xlast", &key[..]]);
    }
    (job.commands() > 0).then(|| job.finish())
}

/// The words of an XREAD with an id in the place of each `$`. They are unchanged if the reply is an error.
pub fn pinned(words: &[Bytes], reply: &Reply) -> Vec<Bytes> {
    fn items(reply: &Reply) -> &[Reply] {
        if let Reply::Array(items) = reply { items } else { &[] }
    }
    let ids_at = words.len() - Request::parse(words).map_or(0, |request| request.ids.len());
    let mut words = words.to_vec();
    for (word, newest) in words[ids_at..].iter_mut().filter(|id| id.is("$")).zip(items(reply)) {
        *word = match newest {
            Reply::Bulk(id) => id.clone(),
            _ => Bytes::from_static(b"0"),
        };
    }
    words
}

impl<'a> Request<'a> {
    fn parse(words: &'a [Bytes]) -> Result<Self> {
        let (mut count, mut timeout, mut rest) = (u64::MAX, None, words.get(1..).unwrap_or_default());
        while let [name, word, more @ ..] = rest {
            if name.is("streams") {
                let (keys, ids) = rest[1..].split_at(rest.len() / 2);
                let request = Request {
                    keys,
                    ids,
                    count,
                    wait_ms: timeout,
                };
                return (keys.len() == ids.len()).then_some(request).ok_or(UNBALANCED);
            } else if name.is("count") {
                count = unless_zero(word.integer()?.max(0) as u64);
            } else if name.is("block") {
                timeout = Some(wait_ms(number::integer(word).ok_or(BAD_TIMEOUT)?)?);
            } else {
                break;
            }
            rest = more;
        }
        Err(Error::SYNTAX)
    }
}

/// The id at one end of a range.
fn bound(word: &[u8], end: End) -> Result<Id> {
    let (sequence, inward, error) = match end {
        End::Low => (0, 1, "ERR invalid start ID for the interval"),
        End::High => (u64::MAX, -1, "ERR invalid end ID for the interval"),
    };
    match word {
        b"-" => Ok(Id(0)),
        b"+" => Ok(Id::MAX),
        [b'(', id @ ..] => Id::parse(id, sequence)?
            .0
            .checked_add_signed(inward)
            .map(Id)
            .ok_or(Error::fixed(error)),
        id => Id::parse(id, sequence),
    }
}

async fn entries(stream: &mut Collection<'_>, ranks: impl Iterator<Item = u64>) -> Result<Reply> {
    let mut entries = Vec::new();
    for rank in ranks {
        let entry = stream.sequence.at(rank).await?;
        let packed = stream.parts.hold(&entry.value).await?;
        let (mut reader, mut fields) = (Reader::new(&packed), Vec::new());
        stream.tx.hold(2 * ITEM_BYTES)?;
        while !reader.is_empty() {
            stream.tx.hold(0)?;
            fields.push(Reply::Bulk(reader.bytes().ok_or(Error::DAMAGED)?));
        }
        stream.tx.work(fields.len() / 16).await;
        entries.push(Reply::Array(vec![Id::of(&entry)?.reply(), Reply::Array(fields)]));
    }
    Ok(Reply::Array(entries))
}
