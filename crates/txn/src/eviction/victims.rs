//! Chooses the keys to evict. Heads, the keys' main records, are stored in the order of their hashes, so the next few
//! are a fair sample. The policy picks the victims from that sample. A key's revision tells when it was written. Reads
//! are known only to the leader, and only for recently used keys.
//!
//! If few keys have a ttl, such a sample leaves a volatile policy no choice, so it also samples the expiry index. There
//! similar keys lie together, and a sample may have only busy ones. So a *pool* keeps the best victims of all samples.
//! It also serves where keys have tags, since in a bucket with slots the heads of one tag lie together.

use bytes::Bytes;

use crate::model::head::Head;
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, ExpiryEntry, Name, NameRange, mixed};
use crate::model::size_limit::Eviction;
use crate::model::slots::{SLOTS, tag_in};
use crate::state::background::key_uses::Rank;
use crate::state::background::sweep::ExpiryCursor;
use crate::tx::Tx;
use crate::tx::walk::Walk;

/// At most one in this many sampled keys is evicted. Redis samples as many.
const SAMPLES_PER_KEY: u64 = 5;
const SAMPLE_KEYS_MIN: u64 = 16;
const SAMPLE_KEYS_MAX: u64 = 500;
/// A sample of the expiry index has this many entries for each head that it reads. Entries are short and adjacent, so
/// they cost little.
const ENTRIES_PER_HEAD: u64 = 16;
/// The most keys in the pool. They suffice while samples pass 40,000 busy keys in a row.
const POOL_KEYS_MAX: usize = 512;
/// The heads that a sample reads to fill an empty pool.
const FIRST_SAMPLE_HEADS: u64 = 256;
/// How many such samples an eviction may read to pass the busy keys of one tag.
const FURTHER_SAMPLES_MAX: usize = 4;

/// The keys to evict next, the best victim first.
#[derive(Default)]
pub(super) struct Victims {
    pub keys: Vec<(Bytes, Head)>,
    /// Further keys may become evictable later, such as when their slots are unlocked.
    pub are_more_to_come: bool,
}

/// Ranks keys by a policy.
#[derive(Clone, Copy)]
enum Order {
    Recency,
    Frequency,
    Random { seed: u64 },
}

/// Chooses the keys to evict from a bucket that has grown to `bytes`.
pub(super) async fn victims(tx: &Tx, eviction: Eviction, bytes: u64) -> Victims {
    let keys = tx.state().own_keys();
    let keys_over = (bytes - tx.state().bytes_max()).div_ceil((bytes / keys.max(1)).max(1));
    let count = keys_over.min(SAMPLE_KEYS_MAX / SAMPLES_PER_KEY);
    let order = match eviction {
        Eviction::Never => return Victims::default(),
        Eviction::VolatileTtl => return first_to_expire(tx, count).await,
        Eviction::AllKeysLru | Eviction::VolatileLru => Order::Recency,
        Eviction::AllKeysLfu | Eviction::VolatileLfu => Order::Frequency,
        Eviction::AllKeysRandom | Eviction::VolatileRandom => Order::Random { seed: tx.random() },
    };
    let heads = (count * SAMPLES_PER_KEY).max(SAMPLE_KEYS_MIN);
    let mut victims = sample_heads(tx, heads).await;
    let sampled = victims.keys.len();
    if eviction.is_volatile() {
        victims.keys.retain(|(_, head)| head.expiry.is_some());
    }
    let mut wanted = (victims.keys.len() / SAMPLES_PER_KEY as usize).max(1);
    let leaves_little_choice = 4 * victims.keys.len() < 3 * sampled;
    if leaves_little_choice {
        wanted = count as usize;
        sample_expiries(tx, order, count * SAMPLES_PER_KEY).await;
        victims.keys.extend(best_of_pool(tx, order, eviction, wanted).await);
    } else if tx.state().uses.has_tags && !matches!(order, Order::Random { .. }) {
        wanted = wanted.min(count as usize);
        fill_pool(tx, order, &victims, heads).await;
        victims.keys.extend(best_of_pool(tx, order, eviction, wanted).await);
    }
    if victims.keys.is_empty() && eviction.is_volatile() {
        return first_to_expire(tx, count).await;
    }
    let bytes_max = tx.state().bytes_max();
    victims.keys.sort_by_cached_key(|(key, head)| {
        // A key that alone exceeds the size must be evicted in any case, so it goes first.
        let fits = (key.len() + head.value_bytes()) as u64 <= bytes_max;
        (fits, order.rank(tx, key, head.last_write()), key.clone())
    });
    victims.keys.dedup_by(|one, other| one.0 == other.0);
    victims.keys.truncate(wanted);
    victims
}

impl Order {
    /// The rank of a key that was last written at the revision `written`.
    fn rank(self, tx: &Tx, key: &[u8], written: u64) -> Rank {
        let state = tx.state();
        let hash = state.root.hash(key);
        let used = state.uses.of(hash).unwrap_or_default().with_write(written);
        let by_recency = Rank {
            count: 0,
            revision: used.revision,
            tick: used.tick,
        };
        match self {
            Self::Recency => by_recency,
            Self::Frequency => Rank {
                count: used.count,
                ..by_recency
            },
            Self::Random { seed } => Rank {
                revision: mixed(hash ^ seed),
                ..Rank::default()
            },
        }
    }
}

/// The names of the heads in the job's slots.
fn own_heads(tx: &Tx) -> NameRange {
    let slots = tx.slots();
    let from_slot = |slot| tx.heads_from(names::place_in(slot, 0));
    let (start, end) = from_slot(slots.first);
    let end = if slots.end < SLOTS { from_slot(slots.end).0 } else { end };
    NameRange { start, end }
}

/// The next `count` records of a range, beginning at `from` and wrapping around.
async fn next_records(tx: &Tx, NameRange { start, end }: NameRange, from: Name, count: u64) -> Vec<(Name, Bytes)> {
    let from = from.clamp(start.clone(), end.clone());
    let mut records = Vec::new();
    for (start, end) in [(from.clone(), end), (start, from)] {
        let mut walk = Walk::new(start, end, count as u32);
        while (records.len() as u64) < count
            && let Some(record) = walk.next(tx).await
        {
            records.push(record);
        }
    }
    records
}

/// Where the sample after these records begins.
fn after(records: &[(Name, Bytes)]) -> Name {
    records
        .last()
        .map(|(name, _)| [&name[..], &[0]].concat().into())
        .unwrap_or_default()
}

/// The keys that may be evicted now, among the next `count` heads.
async fn sample_heads(tx: &Tx, count: u64) -> Victims {
    let from = tx.state().uses.sample_from.clone();
    let records = next_records(tx, own_heads(tx), from, count).await;
    tx.state().uses.sample_from = after(&records);
    let mut sample = Victims::default();
    for (name, record) in records {
        if !tx.may_clean(&name) {
            sample.are_more_to_come = true;
        } else if let Some((_, key)) = names::split_head(&name)
            && let Ok(Some(head)) = tx.meet(&key, &record)
        {
            tx.state().note_tag_in(&key);
            sample.keys.push((key, head));
        }
    }
    sample
}

/// The part of the expiry index that has entries.
fn expiries(tx: &Tx) -> NameRange {
    let state = tx.state();
    let generation = state.root.generation();
    let from = &state.sweep.expiries_from;
    NameRange {
        start: names::expiry(generation, from.at_ms, &from.key),
        end: names::expiry(generation, u64::MAX, &[]),
    }
}

/// Adds the keys of the next entries of the expiry index to the pool. A key without a known use needs its head to be
/// ranked, and only `heads` of those are read.
async fn sample_expiries(tx: &Tx, order: Order, heads: u64) {
    let is_first = tx.state().uses.pool.is_empty();
    let heads = if is_first { heads.max(FIRST_SAMPLE_HEADS) } else { heads };
    let is_random = matches!(order, Order::Random { .. });
    if is_random {
        // Ranks of another seed mean nothing.
        tx.state().uses.pool.clear();
    }
    let from = tx.state().uses.expiries_from.clone();
    let entries = next_records(tx, expiries(tx), from, heads * ENTRIES_PER_HEAD).await;
    tx.state().uses.expiries_from = after(&entries);
    let keys = (entries.iter())
        .filter(|(name, _)| tx.may_clean(name))
        .filter_map(|(name, _)| Some(names::split_expiry(name)?.key));
    let (known, unknown): (Vec<_>, Vec<_>) = keys.partition(|key| {
        let state = tx.state();
        is_random || state.uses.of(state.root.hash(key)).is_some()
    });
    for key in known {
        add_to_pool(tx, order.rank(tx, key, 0), key);
    }
    for key in unknown.iter().step_by(unknown.len().div_ceil(heads as usize).max(1)) {
        if let Ok(Some(head)) = tx.head_front(key).await {
            add_to_pool(tx, order.rank(tx, key, head.last_write()), key);
        }
    }
}

/// Adds a sample of heads to the pool, and further ones while they have only keys of one tag that are in use.
async fn fill_pool(tx: &Tx, order: Order, first: &Victims, heads: u64) {
    let add = |sample: &Victims| {
        (sample.keys.iter()).for_each(|(key, head)| add_to_pool(tx, order.rank(tx, key, head.last_write()), key));
        let state = tx.state();
        let tag = sample.keys.first().and_then(|(key, _)| tag_in(key));
        let is_busy = |key: &[u8]| tag_in(key) == tag && state.uses.of(state.root.hash(key)).is_some();
        tag.is_some() && sample.keys.iter().all(|(key, _)| is_busy(key))
    };
    let was_empty = tx.state().uses.pool.is_empty();
    let mut needs_more = add(first) || was_empty;
    for _ in 0..FURTHER_SAMPLES_MAX {
        if needs_more {
            needs_more = add(&sample_heads(tx, heads.max(FIRST_SAMPLE_HEADS)).await);
        }
    }
}

fn add_to_pool(tx: &Tx, rank: Rank, key: &[u8]) {
    let pool = &mut tx.state().uses.pool;
    pool.insert((rank, Bytes::copy_from_slice(key)));
    if pool.len() > POOL_KEYS_MAX {
        pool.pop_last();
    }
}

/// Up to `count` keys of the pool that rank lowest now. They stay in it, since the caller may not evict them all.
async fn best_of_pool(tx: &Tx, order: Order, eviction: Eviction, count: usize) -> Vec<(Bytes, Head)> {
    let mut best = Vec::<(Bytes, Head)>::new();
    while best.len() < count {
        let Some((rank, key)) = tx.state().uses.pool.pop_first() else {
            break;
        };
        let name = Name::copy_from_slice(&tx.state().root.head_name(&key));
        if !tx.may_clean(&name) || best.iter().any(|(known, _)| *known == key) {
            continue;
        }
        let head = tx.head(&key).await.ok().flatten();
        let Some(head) = head.filter(|head| head.expiry.is_some() || !eviction.is_volatile()) else {
            continue;
        };
        let current = order.rank(tx, &key, head.last_write());
        if current <= rank {
            best.push((key, head));
        } else {
            add_to_pool(tx, current, &key);
        }
    }
    for (key, head) in &best {
        add_to_pool(tx, order.rank(tx, key, head.last_write()), key);
    }
    best
}

async fn first_to_expire(tx: &Tx, count: u64) -> Victims {
    let NameRange { start, end } = expiries(tx);
    let mut walk = Walk::new(start, end, count as u32);
    let mut victims = Victims::default();
    let mut taken = 0;
    let mut passed = 0;
    while taken < count
        && passed < PAGE_RECORDS_MAX
        && let Some((name, _)) = walk.next(tx).await
    {
        let Some(ExpiryEntry { at_ms, key }) = names::split_expiry(&name) else {
            taken += 1;
            continue;
        };
        let key = name.slice_ref(key);
        if taken == 0 && !victims.are_more_to_come && tx.state().write_set.expired.is_empty() {
            // The next scan need not skip the entries that evictions have deleted, or whose slots have moved away.
            tx.state().sweep.expiries_from = ExpiryCursor {
                at_ms,
                key: key.clone(),
            };
        }
        if !tx.may_clean(&name) {
            passed += 1;
            victims.are_more_to_come |= !tx.has_left(&name) || passed == PAGE_RECORDS_MAX;
            continue;
        }
        taken += 1;
        if let Ok(Some(head)) = tx.head(&key).await {
            victims.keys.push((key, head));
        }
    }
    victims
}
