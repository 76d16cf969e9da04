//! The leader's list of recently changed keys, for client-side caching.

use std::collections::VecDeque;

use bytes::Bytes;

/// A position in one leader's list of changed keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChangeCursor {
    /// Identifies the list. It is drawn at random when the list begins, and is never 0.
    pub list: u64,
    pub number: u64,
}

pub(crate) struct ChangedKeys {
    pub first: ChangeCursor,
    pub keys: VecDeque<Bytes>,
    pub bytes: usize,
    pub asked_at_ms: u64,
}

impl ChangedKeys {
    pub(crate) fn end(&self) -> ChangeCursor {
        ChangeCursor {
            number: self.first.number + self.keys.len() as u64,
            ..self.first
        }
    }
}
