//! Key statistics: how many keys a bucket has, and how many of them expire. The latter are counted in the expiry index.
//! If there are many, their share is estimated from the first heads, which are in hash order and so are a fair sample.

use bytes::Bytes;

use crate::model::error::Result;
use crate::model::head::Head;
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name, NameRange};
use crate::model::page::Range;
use crate::model::root::Root;
use crate::model::statistics::Statistics;
use crate::state::background::counts::ExpiringKeys;
use crate::tx::Tx;

/// Pages that a count or a sample reads at most. The bucket's other jobs wait meanwhile.
const PAGES_MAX: usize = 4;
/// A count that took more than a page is cached for this many milliseconds. Many clients ask whenever they connect.
const KEPT_MS: u64 = 1_000;

impl Tx {
    /// Counts the keys, with a bounded number of reads.
    pub async fn statistics(&self) -> Result<Statistics> {
        let keys = if self.is_passing() {
            self.state().own_keys()
        } else {
            self.key_count()?
        };
        let of_groups = self.state().scope.held_locks().map(|locks| locks.statistics(keys));
        match of_groups {
            Some(statistics) => Ok(statistics),
            None => Ok(self.own_statistics().await),
        }
    }

    /// Like [`Tx::statistics`], for this group alone.
    pub(crate) async fn own_statistics(&self) -> Statistics {
        let now_ms = self.context().time_ms;
        let root = self.state().root;
        let is_good = |known: &ExpiringKeys| {
            let is_recent =
                known.is_costly && known.root.flushes == root.flushes && now_ms < known.counted_at_ms + KEPT_MS;
            known.root == root || is_recent
        };
        let known = self.state().expiring.filter(is_good);
        let expiring = match known {
            Some(known) => known,
            None => count(self, root, now_ms).await,
        };
        self.state().expiring = Some(expiring);
        let keys = self.state().own_keys();
        Statistics {
            keys,
            expiring_keys: expiring.keys.min(keys),
            mean_ttl_ms: expiring.mean_at_ms.saturating_sub(now_ms),
        }
    }
}

async fn count(tx: &Tx, root: Root, now_ms: u64) -> ExpiringKeys {
    let generation = root.generation();
    let was_unchecked = std::mem::replace(&mut tx.state().write_set.access.is_unchecked, true);
    let index = NameRange {
        start: names::expiry(generation, now_ms, &[]),
        end: names::expiry(generation, u64::MAX, &[]),
    };
    let of_index = read(tx, index, |name, _| Some(names::split_expiry(name)?.at_ms)).await;
    let mut keys = of_index.times.len() as u64;
    let mut times = of_index.times;
    if !of_index.is_whole {
        let of_head = |_: &Name, record: &Bytes| Some(Head::decode(record)?.expiry?.at_ms);
        let sample = read(tx, names::heads_from(generation, 0), of_head).await;
        let own_keys = tx.state().own_keys();
        let estimate = u128::from(own_keys) * sample.times.len() as u128 / sample.records.max(1) as u128;
        if estimate > keys.into() {
            keys = estimate as u64;
            times = sample.times;
        }
    }
    tx.state().write_set.access.is_unchecked = was_unchecked;
    let sum: u128 = times.iter().copied().map(u128::from).sum();
    ExpiringKeys {
        root,
        counted_at_ms: now_ms,
        is_costly: of_index.pages > 1,
        keys,
        mean_at_ms: (sum / times.len().max(1) as u128) as u64,
    }
}

/// The first records of a range.
#[derive(Default)]
struct Sample {
    pages: usize,
    records: usize,
    /// The expiry times of those records that have one.
    times: Vec<u64>,
    is_whole: bool,
}

async fn read(tx: &Tx, range: NameRange, time_of: impl Fn(&Name, &Bytes) -> Option<u64>) -> Sample {
    let NameRange { mut start, end } = range;
    let mut sample = Sample::default();
    while sample.pages < PAGES_MAX && !sample.is_whole {
        let end = end.clone();
        let records_max = PAGE_RECORDS_MAX;
        let page = tx.scan(Range::forwards(start, end, records_max)).await;
        sample.pages += 1;
        let own = Vec::from_iter(page.records.iter().filter(|(name, _)| !tx.has_left(name)));
        sample.records += own.len();
        let times = own.into_iter().filter_map(|(name, record)| time_of(name, record));
        sample.times.extend(times);
        sample.is_whole = page.next.is_none();
        start = page.next.unwrap_or_default();
    }
    sample
}
