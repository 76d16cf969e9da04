//! A stable hash, for ids and for the names of records.

use std::hash::Hasher;

use siphasher::sip128::{Hasher128, SipHasher13};

/// A hash that all nodes and releases agree on.
pub(crate) fn fingerprint(parts: &[&[u8]]) -> [u8; 16] {
    let mut hasher = SipHasher13::new();
    for part in parts {
        hasher.write(&(part.len() as u64).to_le_bytes());
        hasher.write(part);
    }
    hasher.finish128().as_bytes()
}
