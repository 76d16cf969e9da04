//! Digests by which two replicas find that they hold the same records, without sending them. A digest is a sum of
//! hashes, so its parts may come in any order, and one can be taken out again. It covers whole stored forms, apart from
//! the bytes of long values: timestamps alone would miss expiries and the shares of counters.

use twox_hash::{XxHash3_64, XxHash3_128};

use crate::base::id::PartitionId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::causality::{Record, codec};
use crate::model::key::RecordKey;
use crate::model::storage::Kept;

// The seeds of the parts that are no records. A record's seed is the hash of its name.
const CLEAR_SEED: u64 = 0;
const END_SEED: u64 = 1 << 32;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Digest(pub u128);

impl Digest {
    #[inline]
    pub(crate) fn add_record(&mut self, key: &RecordKey, record: Kept<'_>) {
        self.0 = self.0.wrapping_add(hash_of(key, record));
    }

    pub(crate) fn remove_record(&mut self, key: &RecordKey, record: &Record) {
        self.0 = self.0.wrapping_sub(hash_of(key, Kept::Decoded(record)));
    }

    /// Adds the clock up to which FLUSHDB has cleared a partition.
    #[inline]
    pub(crate) fn add_clear(&mut self, partition: PartitionId, at: Hlc) {
        if at != Hlc::ZERO && !active(Mutant::DigestWithoutClears) {
            self.add(CLEAR_SEED + u64::from(partition.0), &at.0.to_le_bytes());
        }
    }

    /// Adds the name before which a page ends, unless it is the last.
    #[inline]
    pub(crate) fn add_end(&mut self, next: Option<&[u8]>) {
        if let Some(next) = next {
            self.add(END_SEED, next);
        }
    }

    fn add(&mut self, seed: u64, bytes: &[u8]) {
        self.0 = self.0.wrapping_add(XxHash3_128::oneshot_with_seed(seed, bytes));
    }
}

fn hash_of(key: &RecordKey, record: Kept<'_>) -> u128 {
    let seed = XxHash3_64::oneshot(key.as_bytes());
    match record {
        Kept::Encoded(stored) => XxHash3_128::oneshot_with_seed(seed, stored),
        Kept::Decoded(record) => codec::seeded_hash(seed, record),
    }
}
