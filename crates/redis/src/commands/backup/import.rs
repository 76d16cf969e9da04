//! Imports one *piece* of an export: a key, a chunk of a large one, or a library of functions. Without REPLACE, a key
//! that exists stays as it is, so an import can be run again.
//!
//! A key of several pieces is built under a staging name, and appears under its own with its last piece. The staging
//! name says which piece comes next, so a piece that is repeated or out of order adds nothing.

use bytes::Bytes;
use torc_txn::slots::{slot_of, tag_of};
use twox_hash::XxHash3_64;

use crate::backup::building::{INVALID_PIECE, build};
use crate::backup::element::Element;
use crate::backup::piece::Piece;
use crate::commands::keys::generic::put_whole_value;
use crate::commands::scripts::libraries::Library;
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::reserved_keys::STAGING_PREFIX;
use crate::protocol::word::Word;

/// The staging key of an import that was broken off expires after an hour.
const STAGING_TTL_MS: u64 = 3_600_000;

const OUT_OF_ORDER: Error =
    Error::fixed("ERR the piece before this one was not imported; send the pieces of a key in their order");

/// `TORC.IMPORT key piece [REPLACE]`: answers whether the piece was used.
pub(crate) async fn import(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let key = &words[1];
    let replaces = match &words[3..] {
        [] => false,
        [option] if option.is("replace") => true,
        _ => return Err(Error::SYNTAX),
    };
    let piece = Piece::decode(&words[2]).ok_or(INVALID_PIECE)?;
    let Some(kind) = piece.kind else {
        return add_library(tx, &piece).await;
    };
    let hash = XxHash3_64::oneshot_with_seed(piece.stamp, key);
    // In a bucket with slots the staging key must lie in the key's slot, since the key takes over its records.
    let tag = || {
        if tx.has_slots() {
            tag_of(slot_of(key)).to_vec()
        } else {
            Vec::new()
        }
    };
    let awaiting = |number| Bytes::from([STAGING_PREFIX, format!("{hash:016x}:{number}").as_bytes(), &tag()].concat());
    let before = if piece.number == 0 && (piece.is_last || !replaces) {
        key.clone()
    } else {
        awaiting(piece.number)
    };
    let (after, ttl_ms) = if piece.is_last {
        (
            key.clone(),
            (piece.expires_ms > 0).then(|| piece.expires_ms.saturating_sub(tx.context().wall_ms)),
        )
    } else {
        (awaiting(piece.number + 1), Some(STAGING_TTL_MS))
    };
    if (ttl_ms == Some(0) && !tx.keeps_expired()) || (!replaces && tx.head(key).await?.is_some()) {
        tx.remove(&awaiting(piece.number)).await?;
        return Ok(Reply::flag(false));
    }
    if piece.number > 0 && tx.head(&before).await?.is_none() {
        return tx.head(&after).await?.map(|_| Reply::flag(false)).ok_or(OUT_OF_ORDER);
    }
    let elements = piece.elements().ok_or(INVALID_PIECE)?;
    let has_expired = |element: &Element| match element {
        Element::Field { expires_ms, .. } => expires_ms.is_some_and(|ms| ms <= tx.context().wall_ms),
        _ => false,
    };
    // A hash ends with its last field.
    if before == after && !tx.keeps_expired() && !elements.is_empty() && elements.iter().all(has_expired) {
        return Ok(Reply::flag(false));
    }
    build(tx, &before, kind, elements, piece.number == 0).await?;
    let mut head = tx.head(&before).await?.ok_or(INVALID_PIECE)?;
    if before != after {
        tx.detach(&before, &head);
    }
    head.expiry = ttl_ms.map(|ttl_ms| tx.expiry_in(ttl_ms));
    put_whole_value(tx, &after, &head).await?;
    Ok(Reply::flag(true))
}

async fn add_library(tx: &Tx, piece: &Piece) -> Result<Reply> {
    let library = Library::of(tx, piece.library_text().ok_or(INVALID_PIECE)?).await?;
    let is_new = Library::record(tx, &library.name).await.is_none();
    if is_new {
        library.store(tx).await?;
        Library::check_total(tx).await?;
    }
    Ok(Reply::flag(is_new))
}
