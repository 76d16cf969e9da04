//! How recently and how often keys were used, for eviction by LRU and LFU.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::model::names::Name;

/// The size limit of each of the two maps in [`KeyUses`].
const RECENT_KEYS_MAX: usize = 1 << 17;
/// Counts of uses are halved after this many writes for each key of the bucket.
const WRITES_PER_HALVING: u64 = 8;

/// What a leader remembers for eviction.
#[derive(Default)]
pub(crate) struct KeyUses {
    /// Indexed by the key's hash. Once `recent` is full or old, it replaces `older`.
    recent: BTreeMap<u64, Use>,
    older: BTreeMap<u64, Use>,
    replaced_at: u64,
    latest: Use,
    /// Where the next sample of heads begins.
    pub sample_from: Name,
    /// Where the next sample of the expiry index begins.
    pub expiries_from: Name,
    /// Some key with a tag was seen in a bucket with slots.
    pub has_tags: bool,
    /// The best victims that samples have found. A key may since have been used or deleted.
    pub pool: BTreeSet<(Rank, Bytes)>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Use {
    pub count: u32,
    /// The bucket's revision at the last use.
    pub revision: u64,
    /// Orders the uses between two writes, from 1 on.
    pub tick: u32,
    /// The revision of a later write that does not count as a use.
    untouched_write: u64,
}

/// A key's place in the order of eviction. The lowest goes first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub count: u32,
    pub revision: u64,
    pub tick: u32,
}

impl KeyUses {
    /// `None` if the key with this hash has not been used for long, or only created.
    pub(crate) fn of(&self, hash: u64) -> Option<Use> {
        let aged = |old: &Use| Use {
            count: old.count / 2,
            ..*old
        };
        let recent = self.recent.get(&hash).copied();
        recent.or_else(|| self.older.get(&hash).map(aged))
    }

    /// Counts a use, in a bucket that is at `revision` and has this many keys.
    pub(crate) fn record(&mut self, hash: u64, revision: u64, keys: u64) {
        self.age(revision, keys);
        let earlier_tick = if self.latest.revision == revision {
            self.latest.tick
        } else {
            0
        };
        let earlier = self.of(hash).unwrap_or_default();
        self.latest = Use {
            count: earlier.count.saturating_add(1),
            revision,
            tick: earlier_tick.saturating_add(1),
            ..earlier
        };
        self.recent.insert(hash, self.latest);
    }

    /// Keeps the write at `revision` from counting as a use of a key that was last written at `written_before`.
    pub(crate) fn ignore_write(&mut self, hash: u64, written_before: u64, revision: u64, keys: u64) {
        self.age(revision, keys);
        let used = Use {
            untouched_write: revision,
            ..self.of(hash).unwrap_or_default().with_write(written_before)
        };
        self.recent.insert(hash, used);
    }

    fn age(&mut self, revision: u64, keys: u64) {
        let is_old = revision.saturating_sub(self.replaced_at) > WRITES_PER_HALVING * keys;
        if is_old || self.recent.len() >= RECENT_KEYS_MAX {
            self.older = std::mem::take(&mut self.recent);
            self.replaced_at = revision;
        }
    }
}

impl Use {
    /// The last use, given that the key was last written at `revision`.
    pub(crate) fn with_write(self, revision: u64) -> Self {
        if revision <= self.revision || revision == self.untouched_write {
            return self;
        }
        Self {
            revision,
            tick: 0,
            ..self
        }
    }
}
