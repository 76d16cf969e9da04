//! Exports one page. Each page is one read, so a key that fits in one piece is exported as of one moment.

use bytes::Bytes;
use torc_txn::codec::{Reader, put_number};
use torc_txn::limits::{ITEM_BYTES, KEY_BYTES_MAX, PIPELINE_BYTES};
use torc_txn::{Head, Heads, Kind};

use crate::backup::{LIBRARY, Piece, UNFINISHED};
use crate::collection::{Collection, Entry, Side, score_of};
use crate::commands::collections::streams::id::Id;
use crate::commands::scripts::libraries::Library;
use crate::commands::values::page_size;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::tx::Tx;

/// Elements of a piece. Other clients wait while a piece is read or imported.
const ELEMENTS_MAX: usize = 10_000;
/// Each member of a sorted set may rewrite another record on import, and a command's writes are limited.
const SCORED_MAX: usize = 1_000;

/// Where the next page begins: at a key, or after a library.
#[derive(Default)]
struct Cursor {
    key: Bytes,
    /// Of the key's next piece. At 0 the key is read from its start.
    number: u64,
    kind: u64,
    stamp: u64,
    /// A rank in a list, an id in a stream, or the hash of a member.
    place: u128,
}

impl Cursor {
    fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        for number in [
            self.number,
            self.kind,
            self.stamp,
            (self.place >> 64) as u64,
            self.place as u64,
        ] {
            put_number(&mut out, number);
        }
        out.extend_from_slice(&self.key);
        out.into()
    }

    fn decode(bytes: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        Some(Self {
            number: reader.counter()?,
            kind: reader.number()?,
            stamp: reader.number()?,
            place: Id::new(reader.number()?, reader.number()?).0,
            key: Some(reader.rest()).filter(|key| key.len() <= KEY_BYTES_MAX)?,
        })
    }
}

/// `count [cursor]`: answers the next cursor, and pairs of a key and a piece.
pub(crate) async fn export(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut from = words
        .get(2)
        .map(|word| Cursor::decode(word).ok_or(Error::SYNTAX))
        .transpose()?;
    if let Some(from) = from.take_if(|from| from.kind == LIBRARY.into()) {
        return with_library(tx, &from.key, Vec::new()).await;
    }
    let mut heads = Heads::new(tx, page_size(&words[1])?, from.as_ref().map(|from| &from.key[..]))?;
    let (mut found, mut next) = (Vec::new(), None);
    while next.is_none()
        && let Some((key, record)) = heads.next(tx).await?
    {
        let Some(head) = tx.meet(&key, &record)?.filter(|_| !key.starts_with(UNFINISHED)) else {
            continue;
        };
        let kind = head.kind as u64;
        let begun = from
            .take()
            .filter(|from| from.key == key && from.kind == kind && from.number > 0);
        let at = begun.unwrap_or(Cursor {
            key: key.clone(),
            number: 0,
            kind,
            stamp: head.revision,
            place: 0,
        });
        let (piece, rest) = piece(tx, &at, head).await?;
        heads.bytes += key.len() + piece.words.iter().map(|word| word.len() + ITEM_BYTES).sum::<usize>();
        found.push((key, piece));
        next = rest.map(|place| Cursor {
            number: at.number + 1,
            place,
            ..at
        });
    }
    match next.or(heads.rest.map(|key| Cursor {
        key,
        ..Cursor::default()
    })) {
        None => with_library(tx, b"", found).await,
        next => Ok(page(next, found)),
    }
}

/// Libraries follow the keys, one on each page.
async fn with_library(tx: &Tx, after: &[u8], mut found: Vec<(Bytes, Piece)>) -> Result<Reply> {
    let Some(Library { name, text, .. }) = Library::after(tx, after).await? else {
        return Ok(page(None, found));
    };
    found.push((
        name.clone(),
        Piece {
            is_last: true,
            words: vec![text],
            ..Piece::default()
        },
    ));
    let next = Cursor {
        key: name,
        kind: LIBRARY.into(),
        ..Cursor::default()
    };
    Ok(page(Some(next), found))
}

fn page(next: Option<Cursor>, found: Vec<(Bytes, Piece)>) -> Reply {
    let pairs = found
        .into_iter()
        .map(|(key, piece)| Reply::Array(vec![Reply::Bulk(key), Reply::Bulk(piece.encode())]));
    Reply::Array(vec![
        Reply::optional(next.map(|next| next.encode())),
        Reply::Array(pairs.collect()),
    ])
}

/// The piece at a cursor, and the place of the next one.
async fn piece(tx: &Tx, at: &Cursor, head: Head) -> Result<(Piece, Option<u128>)> {
    let (words, rest) = match head.kind {
        Kind::String => (vec![head.content_type, head.body], None),
        kind => elements(&mut Collection::open(tx, &at.key, kind).await?, at.place).await?,
    };
    // Not the date that the head names: the group's time stands still while all its nodes are down.
    let left_ms = head
        .expiry
        .map(|expiry| expiry.at_ms.saturating_sub(tx.moment().time_ms));
    let piece = Piece {
        kind: Some(head.kind),
        number: at.number,
        is_last: rest.is_none(),
        has_changed: head.revision != at.stamp,
        stamp: at.stamp,
        expires_ms: left_ms.map_or(0, |ms| tx.expiry_in(ms).wall_ms.min(i64::MAX as u64)),
        words,
    };
    Ok((piece, rest))
}

async fn elements(all: &mut Collection<'_>, from: u128) -> Result<(Vec<Bytes>, Option<u128>)> {
    let (mut entries, rest) = entries(all, from).await?;
    // Small hashes and sets list their members in the order of insertion.
    entries.sort_by_key(|entry| entry.note);
    let number = |bytes: &[u8]| Bytes::copy_from_slice(bytes);
    let mut words = Vec::from_iter((all.kind == Kind::Stream).then(|| number(&all.serial.to_be_bytes())));
    for entry in entries {
        let (key, value) = (all.parts.hold(&entry.key).await?, all.parts.hold(&entry.value).await?);
        match all.kind {
            Kind::List | Kind::String => words.push(value),
            Kind::Set => words.push(key),
            Kind::Hash => words.extend([key, value]),
            Kind::SortedSet => words.extend([key, number(&score_of(entry.note).to_be_bytes())]),
            Kind::Stream => words.extend([number(&Id::of(&entry)?.0.to_be_bytes()), value]),
        }
    }
    Ok((words, rest))
}

/// The entries of one piece. Members of one hash stay together, because no place lies between them.
async fn entries(all: &mut Collection<'_>, from: u128) -> Result<(Vec<Entry>, Option<u128>)> {
    let (first, tree) = match all.kind {
        Kind::List => (from as u64, &mut all.sequence),
        Kind::Stream => (all.sequence.rank(&Id(from).before()).await?, &mut all.sequence),
        _ => (
            all.members.rank(&Side::Before.of_order(from as u64)).await?,
            &mut all.members,
        ),
    };
    let count_max = if all.kind == Kind::SortedSet {
        SCORED_MAX
    } else {
        ELEMENTS_MAX
    };
    let (mut entries, mut bytes, mut last) = (Vec::new(), 0, None);
    for rank in first..tree.len() {
        let entry = tree.at(rank).await?;
        let place = match all.kind {
            Kind::List => rank.into(),
            Kind::Stream => Id::of(&entry)?.0,
            _ => entry.order.into(),
        };
        bytes += entry.key.len() + entry.value.len();
        if last.replace(place).is_some_and(|last| last != place)
            && (bytes > PIPELINE_BYTES || entries.len() >= count_max)
        {
            return Ok((entries, Some(place)));
        }
        entries.push(entry);
    }
    Ok((entries, None))
}
