//! One field of a hash, as the core returns it.

use bytes::Bytes;

/// A field's name and its value.
pub(crate) type Field = (Bytes, Option<Bytes>);

/// What a field holds in memory.
pub(crate) fn weight((name, value): &Field) -> usize {
    size_of::<Field>() + name.len() + value.as_ref().map_or(0, Bytes::len)
}
