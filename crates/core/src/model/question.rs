//! A *question* is a read within one key that the coordinator puts to its own replica first.

use crate::model::key::RecordKey;
use crate::model::keyspace::{Want, records_wanted};
use crate::model::read::ReadWant;

#[derive(Debug)]
pub struct Question {
    /// The record, or the head of the key.
    pub key: RecordKey,
    pub want: ReadWant,
    /// `want` is the key's head, and its first fields are wanted too unless it holds a string.
    pub is_of_existence: bool,
    /// See [`Options::needs_no_value`](crate::model::command::Options::needs_no_value).
    pub(crate) needs_no_value: bool,
}

impl Question {
    #[must_use]
    pub(crate) fn of_record(key: RecordKey) -> Self {
        Self {
            want: ReadWant::records(vec![key.clone()]),
            key,
            is_of_existence: false,
            needs_no_value: false,
        }
    }

    #[must_use]
    pub(crate) fn of_view(head: RecordKey, want: &Want) -> Self {
        if *want == Want::Head {
            return Self {
                is_of_existence: true,
                ..Self::of_record(head)
            };
        }
        Self {
            want: records_wanted(&head, want),
            key: head,
            is_of_existence: false,
            needs_no_value: false,
        }
    }

    /// Lets a page of fields have at least so many bytes.
    #[inline]
    pub(crate) fn allow_bytes(&mut self, bytes: usize) {
        if let ReadWant::Range { bytes_max, .. } = &mut self.want {
            *bytes_max = (*bytes_max).max(bytes as u32);
        }
    }

    /// Extends a question of existence to a page of so many bytes.
    pub(crate) fn include_first_fields(&mut self, bytes: usize) {
        self.want = records_wanted(&self.key, &Want::Head);
        self.allow_bytes(bytes);
    }
}
