//! The leader's list of recently changed keys, for client-side caching.

use std::collections::VecDeque;

use bytes::Bytes;

/// A place in one leader's list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChangeCursor {
    /// Drawn when the list began, and never 0.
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
