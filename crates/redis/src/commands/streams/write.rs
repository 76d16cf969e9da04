//! The commands that change a stream.

use std::ops::RangeInclusive;

use bytes::Bytes;
use torc_txn::Kind::Stream;
use torc_txn::codec::put_bytes;

use crate::blocking;
use crate::collection::Collection;
use crate::collection::stream_id::StreamId;
use crate::commands::arguments::unless_zero;
use crate::commands::streams::references::{self, References};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// A trim with `~` removes whole blocks of this many entries, and at most 100 blocks at a time. These are Redis's
/// defaults.
pub(super) const BLOCK_ENTRIES: u64 = 100;

const ID_TOO_LOW: Error =
    Error::fixed("ERR The ID specified in XADD is equal or smaller than the target stream top item");
const NO_ID_LEFT: Error = Error::fixed("ERR The stream has exhausted the last possible ID, unable to add more items");
const TWO_RULES: Error = Error::fixed("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");

/// The options of XADD and XTRIM.
#[derive(Default)]
struct Options {
    kept: Option<Kept>,
    /// `~`: the trim may keep more entries than asked, as it removes whole blocks.
    is_rough: bool,
    /// LIMIT: the most entries that a trim with `~` removes; 0 for no limit.
    limit: Option<u64>,
    /// NOMKSTREAM: XADD does not create the stream.
    must_exist: bool,
    references: Option<References>,
}

/// Which entries a trim keeps.
#[derive(Clone, Copy)]
enum Kept {
    /// MAXLEN: this many of the newest.
    Newest(u64),
    /// MINID: those from this id on.
    From(StreamId),
}

pub(crate) async fn xadd(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (options, rest) = Options::parse(words)?;
    let allowed = rest
        .first()
        .map(|id| allowed_ids(id, tx.context().wall_ms))
        .transpose()?;
    options.check()?;
    let allowed = if rest.len() >= 3 && rest.len() % 2 == 1 {
        allowed
    } else {
        None
    };
    let allowed = allowed.ok_or_else(|| Error::arity("xadd"))?;
    if *allowed.end() == StreamId(0) {
        return Err(Error::fixed("ERR The ID specified in XADD must be greater than 0-0"));
    }
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    if options.must_exist && !stream.exists() {
        return Ok(Reply::Nil);
    }
    let id = StreamId(stream.serial.checked_add(1).ok_or(NO_ID_LEFT)?).max(*allowed.start());
    if !allowed.contains(&id) {
        return Err(ID_TOO_LOW);
    }
    let bytes = rest[1..].iter().map(Bytes::len).sum();
    tx.check_value(bytes).map_err(|error| Error::of_size("entry", error))?;
    let mut fields = Vec::new();
    rest[1..].iter().for_each(|word| put_bytes(&mut fields, word));
    let entry = id.entry(stream.parts.keep("entry", &fields.into())?);
    stream.sequence.insert(stream.len(), entry).await?;
    stream.serial = id.0;
    stream.history.added = (stream.history.added + 1).min(i64::MAX as u64);
    options.trim(&mut stream).await?;
    stream.save().await?;
    // `save` wakes readers only if the stream has grown, which after a trim it may not have.
    blocking::wake(tx, Stream, &words[1]);
    Ok(id.reply())
}

pub(crate) async fn xtrim(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (options, []) = Options::parse(words)? else {
        return Err(Error::SYNTAX);
    };
    if options.kept.is_none() && options.limit.unwrap_or(0) == 0 {
        return Err(Error::fixed(
            "ERR syntax error, XTRIM must be called with a trimming strategy",
        ));
    }
    options.check()?;
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    let before = stream.len();
    options.trim(&mut stream).await?;
    Ok(Reply::unsigned(before - stream.save().await?))
}

pub(crate) async fn xdel(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    if !stream.exists() {
        return Ok(Reply::unsigned(0));
    }
    let before = stream.len();
    for word in &words[2..] {
        references::delete_entry(&mut stream, StreamId::parse(word, 0)?).await?;
    }
    Ok(Reply::unsigned(before - stream.save().await?))
}

pub(crate) async fn xsetid(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let refuse = |why: &str| Err(Error::new(format!("ERR The {why}")));
    let id = StreamId::parse(&words[2], 0)?;
    let mut added = None;
    let mut deleted_max = StreamId(0);
    for option in words[3..].chunks(2) {
        match option {
            [name, count] if name.is("entriesadded") => {
                let negative = |_| Error::fixed("ERR entries_added must be positive");
                added = Some(u64::try_from(count.integer()?).map_err(negative)?);
            }
            [name, id] if name.is("maxdeletedid") => deleted_max = StreamId::parse(id, 0)?,
            _ => return Err(Error::SYNTAX),
        }
    }
    if id < deleted_max {
        return refuse("ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    }
    let mut stream = Collection::open(tx, &words[1], Stream).await?;
    if !stream.exists() {
        return Err(Error::NO_SUCH_KEY);
    } else if id.0 < stream.history.deleted_max {
        return refuse("ID specified in XSETID is smaller than current max_deleted_entry_id");
    } else if stream.sequence.rank(&id.after()).await? < stream.len() {
        return refuse("ID specified in XSETID is smaller than the target stream top item");
    } else if added.is_some_and(|added| added < stream.len()) {
        return refuse("entries_added specified in XSETID is smaller than the target stream length");
    }
    stream.history.added = added.unwrap_or(stream.history.added);
    if deleted_max > StreamId(0) {
        stream.history.deleted_max = deleted_max.0;
    }
    stream.serial = id.0;
    stream.sequence.is_changed = true;
    stream.save().await.map(|_| Reply::OK)
}

/// The range of ids that XADD may give the new entry, by its id argument: `*`, `ms-*` or a whole id.
fn allowed_ids(word: &[u8], wall_ms: u64) -> Result<RangeInclusive<StreamId>> {
    match word {
        b"*" => Ok(StreamId::new(wall_ms, 0)..=StreamId::MAX),
        [ms @ .., b'-', b'*'] => StreamId::half(ms).map(|ms| StreamId::new(ms, 0)..=StreamId::new(ms, u64::MAX)),
        _ => StreamId::parse(word, 0).map(|id| id..=id),
    }
}

impl Options {
    /// Parses the options of XADD or XTRIM, and returns them with the words that follow.
    fn parse(words: &[Bytes]) -> Result<(Options, &[Bytes])> {
        let natural = |name: &str, word: &Bytes| {
            u64::try_from(word.integer()?).map_err(|_| Error::new(format!("ERR The {name} argument must be >= 0.")))
        };
        let mut options = Options::default();
        let mut rest = &words[2..];
        loop {
            let used = match rest {
                [name, sign, more @ ..] if name.is("maxlen") || name.is("minid") => {
                    let at = 1 + usize::from((sign.is("~") || sign.is("=")) && !more.is_empty());
                    options.is_rough = sign.is("~");
                    options.kept = Some(match options.kept {
                        Some(_) => return Err(TWO_RULES),
                        None if name.is("maxlen") => Kept::Newest(natural("MAXLEN", &rest[at])?),
                        None => Kept::From(StreamId::parse(&rest[at], 0)?),
                    });
                    at + 1
                }
                [name, limit, ..] if name.is("limit") => {
                    options.limit = Some(natural("LIMIT", limit)?);
                    2
                }
                [name, ..] if name.is("nomkstream") && words[0].is("xadd") => {
                    options.must_exist = true;
                    1
                }
                [name, ..] if options.references.is_none() && References::of_option(name).is_some() => {
                    options.references = References::of_option(name);
                    1
                }
                _ => return Ok((options, rest)),
            };
            rest = &rest[used..];
        }
    }

    fn check(&self) -> Result<()> {
        Err(Error::fixed(match (self.limit, self.kept) {
            (Some(1..), None) => "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
            (Some(_), _) if !self.is_rough => "ERR syntax error, LIMIT cannot be used without the special ~ option",
            _ => return Ok(()),
        }))
    }

    async fn trim(&self, stream: &mut Collection<'_>) -> Result<()> {
        let mut count = match self.kept {
            None => return Ok(()),
            Some(Kept::Newest(kept)) => stream.len().saturating_sub(kept),
            Some(Kept::From(id)) => stream.sequence.rank(&id.before()).await?,
        };
        // MAXLEN removes newer entries in place of those that it must spare, and MINID does not.
        let candidates = if matches!(self.kept, Some(Kept::From(_))) {
            count
        } else {
            stream.len()
        };
        if self.is_rough {
            count = count.min(self.limit.map_or(100 * BLOCK_ENTRIES, unless_zero));
            if count < stream.len() {
                count -= count % BLOCK_ENTRIES;
            }
        }
        let references = if count > 0 { self.references } else { None };
        match references.unwrap_or_default() {
            References::Keep => stream.remove_range(0..count).await,
            References::Delete => Box::pin(references::trim_with_references(stream, count)).await,
            References::Respect => Box::pin(references::trim_unreferenced(stream, candidates, count)).await,
        }
    }
}
