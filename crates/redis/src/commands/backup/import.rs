//! Imports one piece. A key that exists stays as it is, so an import can be run again.
//!
//! A key of several pieces grows under another name, and appears with its last piece. That name says which piece comes
//! next, so a piece that is repeated or out of order adds nothing.

use bytes::Bytes;
use torc_txn::Kind;
use torc_txn::codec::Reader;
use torc_txn::limits::LABEL_BYTES_MAX;
use torc_txn::slots::{slot_of, tag_of};
use twox_hash::XxHash3_64;

use crate::backup::element::Element;
use crate::backup::piece::{Piece, UNFINISHED};
use crate::collection::Collection;
use crate::commands::keys::generic::arrive;
use crate::commands::scripts::libraries::Library;
use crate::commands::strings::values;
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;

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
    // The key takes over the records of the one that awaits its next piece.
    let tag = || {
        if tx.is_split() {
            tag_of(slot_of(key)).to_vec()
        } else {
            Vec::new()
        }
    };
    let awaiting = |number| Bytes::from([UNFINISHED, format!("{hash:016x}:{number}").as_bytes(), &tag()].concat());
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
    if (ttl_ms == Some(0) && !tx.keeps_expired()) || tx.head(key).await?.is_some() {
        tx.remove(&awaiting(piece.number)).await?;
        return Ok(Reply::flag(false));
    }
    if piece.number > 0 && tx.head(&before).await?.is_none() {
        return tx.head(&after).await?.map(|_| Reply::flag(false)).ok_or(OUT_OF_ORDER);
    }
    build(tx, &before, kind, piece.elements().ok_or(UNSOUND)?, piece.number == 0).await?;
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

/// Makes a key of elements, whatever it held; or adds them to the key, if they are not its first ones.
pub(crate) async fn build(tx: &Tx, key: &Bytes, kind: Kind, elements: Vec<Element>, are_first: bool) -> Result<()> {
    let mut all = match (kind, &elements[..]) {
        (Kind::String, [Element::String { content_type, value }]) if content_type.len() <= LABEL_BYTES_MAX => {
            let mut head = values::fresh(tx, value.clone())?;
            head.content_type = content_type.clone();
            return Ok(tx.put_head(key, &head).await?);
        }
        (Kind::String, _) => return Err(UNSOUND),
        _ if are_first => Collection::replacing(tx, key, kind),
        _ => Collection::open_as_stored(tx, key, &[kind]).await?,
    };
    for element in elements {
        match kind {
            Kind::Stream => Box::pin(add_to_stream(&mut all, element)).await?,
            _ => add(&mut all, element).await?,
        }
    }
    all.save().await.map(drop)
}

async fn add(all: &mut Collection<'_>, element: Element) -> Result<()> {
    match (all.kind, element) {
        (Kind::List, Element::Item(value)) => all.insert_at(all.len(), &value).await,
        (Kind::Set, Element::Item(member)) => all.add(&member).await.map(drop),
        (Kind::SortedSet, Element::Scored(member, score)) if !score.is_nan() => all.put_score(&member, score).await,
        (
            Kind::Hash,
            Element::Field {
                name,
                value,
                expires_ms,
            },
        ) => {
            all.put(&name, &value).await?;
            let Some(ms) = expires_ms else { return Ok(()) };
            all.set_expiry(
                &name,
                Some(all.tx.expiry_in(ms.saturating_sub(all.tx.moment().wall_ms))),
            )
            .await
        }
        _ => Err(UNSOUND),
    }
}

/// A group that was made between two pieces of an export is missing, and so its rows are left out.
async fn add_to_stream(stream: &mut Collection<'_>, element: Element) -> Result<()> {
    stream.sequence.is_changed = true;
    match element {
        Element::Entry(id, fields) if id.0 > stream.serial && are_pairs(&fields) => {
            (stream.serial, stream.history.added) = (id.0, stream.history.added.max(stream.len() + 1));
            stream
                .sequence
                .insert(stream.len(), id.entry(stream.parts.keep(&fields)?))
                .await?;
        }
        Element::LastId(id) => stream.serial = stream.serial.max(id.0),
        Element::History { added, deleted_max } => {
            stream.history.added = added.clamp(stream.len(), i64::MAX as u64);
            stream.history.deleted_max = deleted_max.0;
        }
        Element::Group {
            name,
            last,
            entries_read,
        } if stream.group(&name).await?.is_none() => {
            stream.add_group(&name, last, entries_read).await?;
        }
        Element::Consumer {
            group,
            name,
            seen_ms,
            active_ms,
        } => {
            let Some(group) = stream.group(&group).await? else {
                return Ok(());
            };
            let mut consumer = stream.join(&group, &name).await?;
            (consumer.seen_ms, consumer.active_ms) = (seen_ms, active_ms);
            stream.put_consumer(&group, &consumer).await?;
        }
        Element::Pending {
            group,
            consumer,
            id,
            delivered_ms,
            deliveries,
        } => {
            let Some(group) = stream.group(&group).await? else {
                return Ok(());
            };
            let consumer = stream.join(&group, &consumer).await?;
            stream.assign(&group, &consumer, id, delivered_ms, deliveries).await?;
        }
        _ => return Err(UNSOUND),
    }
    Ok(())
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
