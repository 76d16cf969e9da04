//! What jobs tell the accounts of their bucket: a sample of the keys that they use, and its size.

use bytes::Bytes;

use crate::model::limits::SAMPLED_JOBS;
use crate::model::size_limit::Stored;
use crate::model::slots::{SlotRange, slot_of};
use crate::tx::Tx;

/// So many sampled keys wait for the driver at most.
const SAMPLED_KEYS_MAX: usize = 128;
/// A sampled key is cut to this length.
const SAMPLED_KEY_BYTES_MAX: usize = 512;

impl Tx {
    /// True if the job is one of those that [`Self::sample_key`] counts.
    #[inline]
    pub fn is_sampled(&self) -> bool {
        self.state().context.seed.is_multiple_of(SAMPLED_JOBS)
    }

    /// Counts a use of a key towards the list of the busiest ones.
    #[inline]
    pub fn sample_key(&self, key: &[u8]) {
        if self.is_sampled() {
            let keys = &mut self.state().sampled_keys;
            if keys.len() < SAMPLED_KEYS_MAX {
                keys.push(Bytes::copy_from_slice(&key[..key.len().min(SAMPLED_KEY_BYTES_MAX)]));
            }
        }
    }

    /// Counts a client's use of a slot towards the [`Workload`](crate::Workload). The job must be sampled.
    pub fn sample_slot(&self, slot: u16) {
        let write_set = &mut self.state().write_set;
        if !write_set.access.is_unchecked {
            let own = SlotRange {
                first: slot,
                end: slot + 1,
            };
            let known = write_set.sampled_slots.get_or_insert(own);
            known.first = known.first.min(own.first);
            known.end = known.end.max(own.end);
        }
    }

    #[inline]
    pub(super) fn sample_head(&self, key: &[u8]) {
        if self.is_sampled() {
            self.sample_key(key);
            self.sample_slot(slot_of(key));
        }
    }

    /// Reports the size of a bucket whose language counts that itself.
    pub fn report_size(&self, stored: Stored) {
        self.state().reported = Some(stored);
    }
}
