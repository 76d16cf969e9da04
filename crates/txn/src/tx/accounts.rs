//! What jobs tell the accounts of their bucket: a sample of the keys that they use, and its size.

use bytes::Bytes;

use crate::model::limits::SAMPLED_JOBS;
use crate::model::size_limit::Stored;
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

    /// Reports the size of a bucket whose language counts that itself.
    pub fn report_size(&self, stored: Stored) {
        self.state().reported = Some(stored);
    }
}
