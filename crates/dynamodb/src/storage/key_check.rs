//! Decides whether attribute values can serve as the keys of a table or an index.

use crate::limits::{PARTITION_KEY_BYTES_MAX, SORT_KEY_BYTES_MAX};
use crate::storage::schema::{Index, KeyAttribute, Keys};
use crate::value::{Item, Value};

/// A key attribute whose value can't be a key.
pub(crate) struct BadKey<'a> {
    pub key: &'a KeyAttribute,
    pub fault: KeyFault<'a>,
}

/// Why a value can't be a key.
#[derive(Clone, Copy)]
pub(crate) enum KeyFault<'a> {
    Type(&'a Value),
    Empty,
    /// The key is too long. `bytes` includes the preceding attributes of the same partition key or sort key.
    Length {
        bytes: usize,
        bytes_max: usize,
    },
}

/// True if every value that the item has for a key of this index is valid as that key.
pub(crate) fn fits(index: &Index, item: &Item) -> bool {
    first_bad_key(&index.keys, |name| item.get(name)).is_none()
}

/// The first key attribute whose value is invalid. Missing attributes are ignored.
pub(crate) fn first_bad_key<'a>(keys: &'a Keys, value: impl Fn(&str) -> Option<&'a Value>) -> Option<BadKey<'a>> {
    for (half, bytes_max) in [
        (&keys.partition, PARTITION_KEY_BYTES_MAX),
        (&keys.sort, SORT_KEY_BYTES_MAX),
    ] {
        let mut bytes = 0;
        for (key, value) in half.iter().filter_map(|key| Some((key, value(&key.name)?))) {
            bytes += value.size();
            if value.scalar() != Some(key.scalar) {
                return Some(BadKey {
                    key,
                    fault: KeyFault::Type(value),
                });
            } else if value.size() == 0 {
                return Some(BadKey {
                    key,
                    fault: KeyFault::Empty,
                });
            } else if bytes > bytes_max {
                return Some(BadKey {
                    key,
                    fault: KeyFault::Length { bytes, bytes_max },
                });
            }
        }
    }
    None
}
