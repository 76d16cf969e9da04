//! Exports one page of a bucket's keys and function libraries, each key as one or more *pieces* (chunks of its
//! elements). Each page is one read, so a key that fits in one piece is exported as of one moment.

use bytes::Bytes;
use torc_txn::codec::{Reader, put_bytes, put_number};
use torc_txn::limits::{ITEM_BYTES, KEY_BYTES_MAX};
use torc_txn::{Head, Heads};

use crate::backup::piece::{LIBRARY, Piece};
use crate::backup::reading::{ElementBatch, PiecePosition, date_of, read_batch};
use crate::collection::groups::RowList;
use crate::collection::stream_id::StreamId;
use crate::commands::kv::values::page_size;
use crate::commands::scripts::libraries::Library;
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::reserved_keys::STAGING_PREFIX;

/// Added to the kind in a cursor whose position is a row of a stream's consumer groups.
const AT_ROW: u64 = 0x100;
/// The kind of a cursor that points to the start of a hash slot, in a bucket that is split over several Raft groups.
/// Its `stamp` holds the slot.
const AT_SLOT: u64 = 0x200;

/// Where the next page begins: at a key, at a slot, or after a library.
#[derive(Default)]
struct Cursor {
    key: Bytes,
    /// The number of the key's next piece. At 0 the key is read from its start.
    number: u64,
    /// The key's type as a number, or `LIBRARY`, or `AT_SLOT`.
    kind: u64,
    /// The key's revision when its first piece was read. A later piece reports whether the key has changed since.
    stamp: u64,
    position: PiecePosition,
}

impl Cursor {
    fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        let number = self.number;
        let kind = self.kind;
        let stamp = self.stamp;
        match &self.position {
            PiecePosition::Element(position) => {
                let numbers = [
                    number,
                    kind,
                    stamp,
                    StreamId(*position).ms(),
                    StreamId(*position).sequence(),
                ];
                numbers.into_iter().for_each(|number| put_number(&mut out, number));
            }
            PiecePosition::Row(list, name) => {
                [number, kind + AT_ROW, stamp, list.0]
                    .into_iter()
                    .for_each(|number| put_number(&mut out, number));
                put_bytes(&mut out, name);
            }
        }
        out.extend_from_slice(&self.key);
        out.into()
    }

    fn decode(bytes: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let number = reader.counter()?;
        let kind = reader.number()?;
        let stamp = reader.number()?;
        let position = match kind & AT_ROW {
            0 => PiecePosition::Element(StreamId::new(reader.number()?, reader.number()?).0),
            _ => PiecePosition::Row(RowList(reader.number()?), reader.bytes()?),
        };
        let key = Some(reader.rest()).filter(|key| key.len() <= KEY_BYTES_MAX)?;
        Some(Self {
            key,
            number,
            kind: kind & !AT_ROW,
            stamp,
            position,
        })
    }
}

/// `TORC.EXPORT count [cursor]`: answers the next cursor, and pairs of a key and a piece.
pub(crate) async fn export(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut from = words
        .get(2)
        .map(|word| Cursor::decode(word).ok_or(Error::SYNTAX))
        .transpose()?;
    if let Some(from) = from.take_if(|from| from.kind == LIBRARY.into()) {
        return with_library(tx, &from.key, Vec::new()).await;
    }
    let slot = from.take_if(|from| from.kind == AT_SLOT).map_or(0, |from| from.stamp);
    let key = from.as_ref().map(|from| &from.key[..]);
    let slot = slot.try_into().map_err(|_| Error::SYNTAX)?;
    let (mut heads, next_slot) = Heads::within_reach(tx, page_size(&words[1])?, key, slot)?;
    let mut found = Vec::new();
    let mut next = None;
    while next.is_none()
        && let Some((key, record)) = heads.next(tx).await?
    {
        let Some(head) = tx.meet(&key, &record)? else {
            continue;
        };
        if key.starts_with(STAGING_PREFIX) {
            continue;
        }
        let kind = head.kind as u64;
        let begun = from
            .take()
            .filter(|from| from.key == key && from.kind == kind && from.number > 0);
        let at = begun.unwrap_or(Cursor {
            key: key.clone(),
            number: 0,
            kind,
            stamp: head.revision,
            position: PiecePosition::default(),
        });
        let (piece, rest) = piece(tx, &at, head).await?;
        heads.bytes += key.len() + piece.words.iter().map(|word| word.len() + ITEM_BYTES).sum::<usize>();
        found.push((key, piece));
        next = rest.map(|position| Cursor {
            number: at.number + 1,
            position,
            ..at
        });
    }
    let at_key = heads.rest.map(|key| Cursor {
        key,
        ..Cursor::default()
    });
    let at_slot = next_slot.map(|slot| Cursor {
        kind: AT_SLOT,
        stamp: slot.into(),
        ..Cursor::default()
    });
    match next.or(at_key).or(at_slot) {
        None => with_library(tx, b"", found).await,
        next => Ok(page(next, found)),
    }
}

/// Ends a page with the first library whose name is above `after`. Libraries follow the keys, one on each page.
async fn with_library(tx: &Tx, after: &[u8], mut found: Vec<(Bytes, Piece)>) -> Result<Reply> {
    let Some(Library { name, text, .. }) = Library::after(tx, after).await? else {
        return Ok(page(None, found));
    };
    found.push((name.clone(), Piece::of_library(text)));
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

/// The piece at a cursor, and the position of the next one.
async fn piece(tx: &Tx, at: &Cursor, head: Head) -> Result<(Piece, Option<PiecePosition>)> {
    let ElementBatch { elements, next: rest } = read_batch(tx, &at.key, &head, at.position.clone()).await?;
    let expires_ms = head.expiry.map(|expiry| date_of(tx, expiry));
    let mut piece = Piece::of(head.kind, &elements, rest.is_none()).placed(at.number, at.stamp, expires_ms);
    piece.has_changed = head.revision != at.stamp;
    Ok((piece, rest))
}
