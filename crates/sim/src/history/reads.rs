//! Read results in terms of puts: each put writes a value that identifies it, so a read tells which puts are visible.

use bytes::Bytes;
use torc_core::base::time::Wall;
use torc_core::model::causality::{ClientContext, Payload};
use torc_core::model::outcome::Found;

use crate::history::puts::PutId;

/// What a read showed its client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shown {
    /// The puts whose values it showed.
    pub puts: Vec<PutId>,
    /// When each of those values expires.
    pub expiries: Vec<Option<Wall>>,
    /// The context for the client's next put.
    pub context: Option<ClientContext>,
}

impl Shown {
    #[must_use]
    pub(crate) fn of(found: &Found) -> Self {
        let values = found.siblings.iter();
        Self {
            puts: values
                .clone()
                .filter_map(|sibling| put_of(&sibling.value.data))
                .collect(),
            expiries: values.map(|sibling| sibling.expires_at).collect(),
            context: found.context.clone(),
        }
    }
}

/// The value that a put writes.
#[must_use]
pub(crate) fn value_of(id: PutId, padding: usize) -> Bytes {
    Bytes::from(format!("p{id}.{}", "x".repeat(padding)))
}

/// The put that wrote a value.
#[must_use]
pub(crate) fn put_of(value: &[u8]) -> Option<PutId> {
    let text = std::str::from_utf8(value).ok()?;
    text.strip_prefix('p')?.split('.').next()?.parse().ok()
}

/// The put that wrote a version.
#[must_use]
pub(crate) fn payload_of(payload: &Payload) -> Option<PutId> {
    match payload {
        Payload::Value(value) => put_of(&value.data),
        Payload::Tombstone | Payload::HashHead | Payload::SetHead | Payload::Member => None,
    }
}
