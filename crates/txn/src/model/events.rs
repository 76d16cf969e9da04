//! What a job has done to each key, for a language that notifies its clients.

use bytes::Bytes;

use crate::state::leader::State;
use crate::tx::Tx;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyChange {
    Created,
    Written,
    Removed,
    Expired,
    Evicted,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyEvent {
    pub key: Bytes,
    pub change: KeyChange,
    /// It has an expiry that it did not have before.
    pub has_new_expiry: bool,
}

/// What a job has deleted by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deleted {
    pub expired: u32,
    pub evicted: u32,
    /// Records of the feed that went before their time, for lack of space.
    pub dropped_changes: u32,
    /// How often the sweep has left records of a trim behind.
    pub unswept_trims: u32,
    /// How often that was for a record that is missing, or can't be decoded. The store knows nothing of those.
    pub malformed: u32,
}

impl Tx {
    /// True if events are kept for [`Tx::take_events`].
    #[inline]
    pub fn has_events(&self) -> bool {
        self.state().moment.events != 0
    }

    /// What has happened since the last call, in order.
    pub fn take_events(&self) -> Vec<KeyEvent> {
        std::mem::take(&mut self.state().draft.events)
    }
}

impl State {
    #[inline]
    pub(crate) fn note_event(&mut self, key: &[u8], change: KeyChange, has_new_expiry: bool) {
        self.draft.deleted.expired += u32::from(change == KeyChange::Expired);
        self.draft.deleted.evicted += u32::from(change == KeyChange::Evicted);
        if self.moment.events != 0 {
            let key = Bytes::copy_from_slice(key);
            self.draft.events.push(KeyEvent {
                key,
                change,
                has_new_expiry,
            });
        }
    }
}
