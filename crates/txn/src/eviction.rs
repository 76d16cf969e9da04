//! Eviction: a bucket above its size deletes keys before each job that may write, by one of Redis's policies.
//!
//! Heads lie in the order of their hashes, so the next few are a fair sample, and the least wanted of those go. A key's
//! revision tells when it was written. Reads are known only to the leader, and only for the keys that were used last.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::events::KeyChange;
use crate::head::Head;
use crate::names::{self, Name};
use crate::sweep::follow_notes;
use crate::tx::{Traces, Tx, Walk};

/// One key in so many of a sample may be evicted. Redis takes as many.
const SAMPLES_PER_KEY: u64 = 5;
const SAMPLE_KEYS_MIN: u64 = 16;
const SAMPLE_KEYS_MAX: u64 = 500;
/// The uses of twice this many keys are remembered, in about 10 MB.
const RECENT_KEYS_MAX: usize = 1 << 17;
/// Counts of uses are halved after this many writes for each key of the bucket.
const WRITES_PER_HALVING: u64 = 8;

/// A bucket's limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// 0 for none.
    pub bytes_max: u64,
    pub eviction: Eviction,
}

/// Which keys go: Redis's `maxmemory-policy`. The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Eviction {
    /// None: operations that add data are refused.
    #[default]
    Never = 0,
    AllKeysLru = 1,
    AllKeysLfu = 2,
    AllKeysRandom = 3,
    VolatileLru = 4,
    VolatileLfu = 5,
    VolatileRandom = 6,
    VolatileTtl = 7,
}

impl Eviction {
    /// By their numbers.
    pub const ALL: [Self; 8] = [
        Self::Never,
        Self::AllKeysLru,
        Self::AllKeysLfu,
        Self::AllKeysRandom,
        Self::VolatileLru,
        Self::VolatileLfu,
        Self::VolatileRandom,
        Self::VolatileTtl,
    ];
    /// Likewise.
    pub const NAMES: [&str; 8] = [
        "noeviction",
        "allkeys-lru",
        "allkeys-lfu",
        "allkeys-random",
        "volatile-lru",
        "volatile-lfu",
        "volatile-random",
        "volatile-ttl",
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|policy| policy.name() == name)
    }

    /// True if only keys with a ttl may go.
    fn is_volatile(self) -> bool {
        matches!(
            self,
            Self::VolatileLru | Self::VolatileLfu | Self::VolatileRandom | Self::VolatileTtl
        )
    }
}

/// What a leader remembers for eviction.
#[derive(Default)]
pub(crate) struct Uses {
    /// By the key's hash. Once `recent` is full or old, it replaces `older`.
    recent: BTreeMap<u64, Use>,
    older: BTreeMap<u64, Use>,
    replaced_at: u64,
    /// Where the next sample begins.
    sample_from: Name,
}

#[derive(Clone, Copy, Default)]
struct Use {
    count: u64,
    /// The bucket's revision at the last one.
    revision: u64,
}

impl Uses {
    fn of(&self, hash: u64) -> Use {
        let aged = |old: &Use| Use {
            count: old.count / 2,
            ..*old
        };
        let recent = self.recent.get(&hash).copied();
        recent.or_else(|| self.older.get(&hash).map(aged)).unwrap_or_default()
    }
}

impl Tx {
    /// True if operations that add data are refused: the bucket is above its size, and may evict nothing.
    #[inline]
    pub fn is_out_of_room(&self) -> bool {
        let was_so = self.state().draft.is_out_of_room;
        was_so && self.size_bytes() > Some(self.moment().size.bytes_max)
    }

    /// A job has looked up a key that exists.
    pub(crate) fn note_use(&self, key: &[u8]) {
        let state = &mut *self.state();
        if !state.has_size() || state.moment.size.eviction == Eviction::Never {
            return;
        }
        let (uses, hash, revision) = (&mut state.uses, state.root.hash(key), state.root.revision);
        if uses.recent.len() >= RECENT_KEYS_MAX
            || revision.saturating_sub(uses.replaced_at) > WRITES_PER_HALVING * state.root.keys
        {
            (uses.older, uses.replaced_at) = (std::mem::take(&mut uses.recent), revision);
        }
        let count = uses.of(hash).count + 1;
        uses.recent.insert(hash, Use { count, revision });
    }
}

/// Evicts until the bucket is within its size. False if it has done a job's work, and more is to do.
pub(crate) async fn make_room(tx: &Tx) -> bool {
    let Size { bytes_max, eviction } = tx.moment().size;
    while let Some(bytes) = tx.size_bytes().filter(|bytes| *bytes > bytes_max) {
        tx.settle();
        let root = tx.state().root;
        if tx.should_yield() {
            tx.state().draft.is_out_of_room = eviction == Eviction::Never;
            return false;
        }
        // The elements of deleted keys count until they are swept.
        if root.notes_swept < root.notes {
            follow_notes(tx).await;
            continue;
        }
        let keys_over = (bytes - bytes_max).div_ceil((bytes / root.keys.max(1)).max(1));
        evict(tx, eviction, keys_over, bytes - bytes_max).await;
        if tx.state().root.keys == root.keys {
            tx.state().draft.is_out_of_room = true;
            break;
        }
    }
    true
}

async fn evict(tx: &Tx, eviction: Eviction, keys_over: u64, mut bytes_over: u64) {
    let sample_keys = keys_over
        .saturating_mul(SAMPLES_PER_KEY)
        .clamp(SAMPLE_KEYS_MIN, SAMPLE_KEYS_MAX);
    let mut victims = match eviction {
        Eviction::Never => return,
        Eviction::VolatileTtl => Vec::new(),
        _ => least_wanted(tx, eviction, sample_keys).await,
    };
    if victims.is_empty() && eviction.is_volatile() {
        victims = first_to_expire(tx, keys_over.min(sample_keys / SAMPLES_PER_KEY)).await;
    }
    for (key, head) in victims {
        let mut state = tx.state();
        state.remove(&key, Traces::of(&head), KeyChange::Evicted);
        bytes_over = bytes_over.saturating_sub((key.len() + head.body.len()) as u64);
        // The head does not tell how much its elements free.
        if bytes_over == 0 || head.id.is_some() {
            return;
        }
    }
}

/// The share of the next sample that may go, the least wanted key first.
async fn least_wanted(tx: &Tx, eviction: Eviction, sample_keys: u64) -> Vec<(Bytes, Head)> {
    let ((start, end), mut sample) = (tx.heads_from(0), Vec::new());
    let from = tx.state().uses.sample_from.clone().clamp(start.clone(), end.clone());
    for (start, end) in [(from.clone(), end), (start, from)] {
        let mut walk = Walk::new(start, end, sample_keys as u32);
        while (sample.len() as u64) < sample_keys
            && let Some((name, record)) = walk.next(tx).await
        {
            tx.state().uses.sample_from = [&name[..], &[0]].concat().into();
            sample.extend(names::split_head(&name).map(|(_, key)| (key, record)));
        }
    }
    let live = sample
        .into_iter()
        .filter_map(|(key, record)| Some((tx.meet(&key, &record).ok()??, key)));
    let mut candidates = Vec::from_iter(live.filter(|(head, _)| head.expiry.is_some() || !eviction.is_volatile()));
    let state = tx.state();
    candidates.sort_by_cached_key(|(head, key)| {
        let used = state.uses.of(state.root.hash(key));
        let last = used.revision.max(head.renewal.unwrap_or(head.revision));
        match eviction {
            Eviction::AllKeysLru | Eviction::VolatileLru => (0, last),
            Eviction::AllKeysLfu | Eviction::VolatileLfu => (used.count, last),
            _ => (0, 0),
        }
    });
    candidates.truncate((candidates.len() / SAMPLES_PER_KEY as usize).max(1));
    candidates.into_iter().map(|(head, key)| (key, head)).collect()
}

async fn first_to_expire(tx: &Tx, count: u64) -> Vec<(Bytes, Head)> {
    let generation = tx.state().root.generation();
    let from = tx.state().sweep.expiries_from.clone();
    let (start, end) = (
        names::expiry(generation, from.0, &from.1),
        names::expiry(generation, u64::MAX, &[]),
    );
    let (mut walk, mut victims) = (Walk::new(start, end, count as u32), Vec::new());
    for number in 0..count {
        let Some((name, _)) = walk.next(tx).await else { break };
        let Some((at_ms, key)) = names::split_expiry(&name) else {
            continue;
        };
        let key = name.slice_ref(key);
        if number == 0 && tx.state().draft.expired.is_empty() {
            // The next look need not pass over the names that evictions have deleted.
            tx.state().sweep.expiries_from = (at_ms, key.clone());
        }
        if let Ok(Some(head)) = tx.head(&key).await {
            victims.push((key, head));
        }
    }
    victims
}
