//! OBJECT ENCODING: what Redis would choose for a key's present value.

use torc_core::model::keyspace::KeyView;
use torc_redis::number;

use crate::resp::answer::field::Field;

/// The longest string that Redis encodes as `embstr`.
const EMBSTR_BYTES_MAX: usize = 44;
/// Most elements of Redis's compact encodings: a *listpack* for a hash, and an *intset* for a set of integers.
pub(crate) const COMPACT_FIELDS_MAX: usize = 512;
/// The longest field or value of a listpack.
const LISTPACK_BYTES_MAX: usize = 64;
const HASH_TABLE: &str = "hashtable";

/// True if a field and its value are no longer than those of a listpack.
pub(crate) fn is_short((field, value): &Field) -> bool {
    field.len() <= LISTPACK_BYTES_MAX && value.as_ref().is_none_or(|value| value.len() <= LISTPACK_BYTES_MAX)
}

/// The encoding of a key that is read in parts. Deleted fields can fill whole parts, so the first does not decide.
#[derive(Debug, Default)]
pub(crate) struct Encoding {
    /// The encoding of what was read so far; `None` if that is nothing.
    pub name: Option<&'static str>,
    fields: usize,
}

impl Encoding {
    /// Adds a part of the key.
    pub(crate) fn take(&mut self, view: &KeyView) {
        let is_integer = |(member, _): &Field| number::integer(member).is_some();
        self.name = match view {
            KeyView::Absent => None,
            KeyView::String { value, .. } if number::integer(value).is_some() => Some("int"),
            KeyView::String { value, .. } if value.len() <= EMBSTR_BYTES_MAX => Some("embstr"),
            KeyView::String { .. } => Some("raw"),
            KeyView::Hash { fields, .. } => self.of_collection("listpack", fields, is_short),
            KeyView::Set { fields, .. } => self.of_collection("intset", fields, is_integer),
        };
    }

    /// True if no further field can change the encoding.
    pub(crate) fn is_final(&self) -> bool {
        self.name == Some(HASH_TABLE)
    }

    fn of_collection(
        &mut self,
        compact: &'static str,
        part: &[Field],
        fits: fn(&Field) -> bool,
    ) -> Option<&'static str> {
        if part.is_empty() {
            return self.name;
        }
        self.fields += part.len();
        let is_compact = self.fields <= COMPACT_FIELDS_MAX && part.iter().all(fits);
        Some(if is_compact { compact } else { HASH_TABLE })
    }
}
