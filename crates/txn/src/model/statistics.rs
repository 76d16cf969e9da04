//! The key counts of a bucket.

use serde::{Deserialize, Serialize};

/// The key counts of a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statistics {
    /// Includes expired keys that are not deleted yet. Exact, unless a group of a split bucket has not answered.
    pub keys: u64,
    /// How many have a ttl; an estimate if there are thousands.
    pub expiring_keys: u64,
    /// The mean time that those keys have left.
    pub mean_ttl_ms: u64,
}
