//! Builds a key from its elements, for imports and RESTORE. The elements come from outside, so each is checked.

use bytes::Bytes;
use torc_txn::Kind;
use torc_txn::codec::Reader;
use torc_txn::limits::LABEL_BYTES_MAX;

use crate::backup::element::Element;
use crate::collection::Collection;
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};

pub(crate) const INVALID_PIECE: Error = Error::fixed(
    "ERR this is no record of a consistent bucket, or it is damaged; send one exactly as the export gave it",
);

/// If these are the key's first elements (`are_first`), replaces whatever the key holds by them. Otherwise adds them to
/// the key.
pub(crate) async fn build(tx: &Tx, key: &Bytes, kind: Kind, elements: Vec<Element>, are_first: bool) -> Result<()> {
    let mut all = match (kind, &elements[..]) {
        (Kind::String, [Element::String { content_type, value }]) if content_type.len() <= LABEL_BYTES_MAX => {
            let mut head = tx.new_string(value.clone())?;
            head.content_type = content_type.clone();
            return Ok(tx.put_head(key, &head).await?);
        }
        (Kind::String, _) => return Err(INVALID_PIECE),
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
                Some(all.tx.expiry_in(ms.saturating_sub(all.tx.context().wall_ms))),
            )
            .await
        }
        _ => Err(INVALID_PIECE),
    }
}

/// Adds one element to a stream. A consumer group that was created between two pieces (chunks of a large key) of an
/// export is missing from the export, so that group's consumers and pending entries are skipped.
async fn add_to_stream(stream: &mut Collection<'_>, element: Element) -> Result<()> {
    stream.sequence.is_changed = true;
    match element {
        Element::Entry(id, fields) if id.0 > stream.serial && are_pairs(&fields) => {
            stream.history.added = stream.history.added.max(stream.len() + 1);
            stream.serial = id.0;
            stream
                .sequence
                .insert(stream.len(), id.entry(stream.parts.keep("entry", &fields)?))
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
            consumer.seen_ms = seen_ms;
            consumer.active_ms = active_ms;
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
        _ => return Err(INVALID_PIECE),
    }
    Ok(())
}

/// True if the bytes are one or more pairs of a field and a value, each after its length.
fn are_pairs(fields: &Bytes) -> bool {
    let mut reader = Reader::new(fields);
    while reader.slice().and(reader.slice()).is_some() {
        if reader.is_empty() {
            return true;
        }
    }
    false
}
