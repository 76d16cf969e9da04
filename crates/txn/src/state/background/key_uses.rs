//! How recently and how often keys were used, for eviction by LRU and LFU.

use std::collections::BTreeMap;

use crate::model::names::Name;

/// What a leader remembers for eviction.
#[derive(Default)]
pub(crate) struct KeyUses {
    /// Indexed by the key's hash. Once `recent` is full or old, it replaces `older`.
    pub recent: BTreeMap<u64, Use>,
    pub older: BTreeMap<u64, Use>,
    pub replaced_at: u64,
    /// Where the next sample begins.
    pub sample_from: Name,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Use {
    pub count: u64,
    /// The bucket's revision at the last use.
    pub revision: u64,
}

impl KeyUses {
    pub(crate) fn of(&self, hash: u64) -> Use {
        let aged = |old: &Use| Use {
            count: old.count / 2,
            ..*old
        };
        let recent = self.recent.get(&hash).copied();
        recent.or_else(|| self.older.get(&hash).map(aged)).unwrap_or_default()
    }
}
