//! Payloads of versions: a value, a tombstone, the head of a Redis hash or set, or a member of a set.

use bytes::Bytes;

/// A client's bytes and their content type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Value {
    pub data: Bytes,
    /// As the client gave it; empty for `application/octet-stream`.
    pub content_type: Bytes,
}

impl Value {
    /// Bytes without a content type.
    #[must_use]
    pub fn plain(data: Bytes) -> Self {
        Self {
            data,
            content_type: Bytes::new(),
        }
    }
}

/// What a version says about its key. The order serves only to make merging equal timestamps deterministic.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Payload {
    /// Deleted.
    Tombstone,
    /// The key is a Redis hash; its fields are records of their own. Last-writer-wins buckets only.
    HashHead,
    Value(Value),
    /// The key is a Redis set; its members are records of their own. Merging buckets only.
    SetHead,
    /// A member of a set, which is named by the record's sort key.
    Member,
}

impl Payload {
    /// True for the head of a hash or a set.
    #[must_use]
    pub(crate) fn is_collection(&self) -> bool {
        matches!(self, Self::HashHead | Self::SetHead)
    }

    /// The length of its value.
    #[must_use]
    pub(crate) fn value_bytes(&self) -> u64 {
        match self {
            Self::Value(value) => value.data.len() as u64,
            Self::Tombstone | Self::HashHead | Self::SetHead | Self::Member => 0,
        }
    }

    /// Payload bytes, for budgets.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Value(value) => value.data.len() + value.content_type.len(),
            Self::Tombstone | Self::HashHead | Self::SetHead | Self::Member => 0,
        }
    }
}
