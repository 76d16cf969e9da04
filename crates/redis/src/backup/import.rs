//! Imports one piece. A key that exists stays as it is, so an import can be run again.
//!
//! A key of several pieces grows under another name, and appears with its last piece. That name says which piece comes
//! next, so a piece that is repeated or out of order adds nothing.

use bytes::Bytes;
use torc_txn::Kind;
use torc_txn::codec::Reader;
use torc_txn::limits::LABEL_BYTES_MAX;
use twox_hash::XxHash3_64;

use crate::backup::{Piece, UNFINISHED};
use crate::collection::Collection;
use crate::commands::collections::streams::id::Id;
use crate::commands::keys::arrive;
use crate::commands::scripts::libraries::Library;
use crate::commands::strings;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::tx::Tx;

/// What a broken import leaves behind expires after an hour.
const UNFINISHED_MS: u64 = 3_600_000;

const UNSOUND: Error = Error::fixed(
    "ERR this is no record of a consistent bucket, or it is damaged; send one exactly as the export gave it",
);
const OUT_OF_ORDER: Error =
    Error::fixed("ERR the piece before this one was not imported; send the pieces of a key in their order");

/// `key piece`: answers whether the piece was used.
pub(crate) async fn import(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (key, piece) = (&words[1], Piece::decode(&words[2]).ok_or(UNSOUND)?);
    let Some(kind) = piece.kind else {
        return add_library(tx, &piece).await;
    };
    let hash = XxHash3_64::oneshot_with_seed(piece.stamp, key);
    let awaiting = |number| Bytes::from([UNFINISHED, format!("{hash:016x}:{number}").as_bytes()].concat());
    let before = if piece.number == 0 {
        key.clone()
    } else {
        awaiting(piece.number)
    };
    let (after, ttl_ms) = if piece.is_last {
        (
            key.clone(),
            (piece.expires_ms > 0).then(|| piece.expires_ms.saturating_sub(tx.moment().wall_ms)),
        )
    } else {
        (awaiting(piece.number + 1), Some(UNFINISHED_MS))
    };
    if ttl_ms == Some(0) || tx.head(key).await?.is_some() {
        tx.remove(&awaiting(piece.number)).await?;
        return Ok(Reply::flag(false));
    }
    if piece.number > 0 && tx.head(&before).await?.is_none() {
        return tx.head(&after).await?.map(|_| Reply::flag(false)).ok_or(OUT_OF_ORDER);
    }
    add(tx, &before, kind, &piece).await?;
    let mut head = tx.head(&before).await?.ok_or(UNSOUND)?;
    if before != after {
        tx.detach(&before, &head);
    }
    head.expiry = ttl_ms.map(|ttl_ms| tx.expiry_in(ttl_ms));
    arrive(tx, &after, &head).await?;
    Ok(Reply::flag(true))
}

async fn add_library(tx: &Tx, piece: &Piece) -> Result<Reply> {
    let library = Library::of(tx, piece.words.first().ok_or(UNSOUND)?).await?;
    let is_new = Library::record(tx, &library.name).await.is_none();
    if is_new {
        library.store(tx).await?;
        Library::check_total(tx).await?;
    }
    Ok(Reply::flag(is_new))
}

async fn add(tx: &Tx, key: &Bytes, kind: Kind, piece: &Piece) -> Result<()> {
    let (width, words) = match (kind, &piece.words[..]) {
        (Kind::String, [content_type, value]) if content_type.len() <= LABEL_BYTES_MAX => {
            let mut head = strings::fresh(tx, value.clone())?;
            head.content_type = content_type.clone();
            return Ok(tx.put_head(key, &head).await?);
        }
        (Kind::List | Kind::Set, words) => (1, words),
        (Kind::Hash | Kind::SortedSet, words) | (Kind::Stream, [_, words @ ..]) => (2, words),
        (Kind::String | Kind::Stream, _) => return Err(UNSOUND),
    };
    let mut all = match piece.number {
        0 => Collection::replacing(tx, key, kind),
        _ => Collection::open(tx, key, kind).await?,
    };
    for element in words.chunks(width) {
        add_element(&mut all, element).await?;
    }
    if kind == Kind::Stream && piece.is_last {
        all.serial = all.serial.max(u128::from_be_bytes(fixed(&piece.words[0])?));
        all.sequence.is_changed = true;
    }
    all.save().await.map(drop)
}

async fn add_element(all: &mut Collection<'_>, element: &[Bytes]) -> Result<()> {
    match (all.kind, element) {
        (Kind::List, [value]) => all.insert_at(all.len(), value).await,
        (Kind::Set, [member]) => all.add(member).await.map(drop),
        (Kind::Hash, [field, value]) => all.put(field, value).await.map(drop),
        (Kind::SortedSet, [member, score]) => match f64::from_be_bytes(fixed(score)?) {
            score if score.is_nan() => Err(UNSOUND),
            score => all.put_score(member, score).await,
        },
        (Kind::Stream, [id, fields]) => {
            let (id, text) = (Id(u128::from_be_bytes(fixed(id)?)), all.parts.keep(fields)?);
            if id.0 <= all.serial || !are_pairs(fields) {
                return Err(UNSOUND);
            }
            all.serial = id.0;
            all.sequence.insert(all.len(), id.entry(text)).await
        }
        _ => Err(UNSOUND),
    }
}

fn fixed<const N: usize>(word: &[u8]) -> Result<[u8; N]> {
    word.try_into().map_err(|_| UNSOUND)
}

fn are_pairs(fields: &Bytes) -> bool {
    let mut reader = Reader::new(fields);
    while reader.slice().and(reader.slice()).is_some() {
        if reader.is_empty() {
            return true;
        }
    }
    false
}
