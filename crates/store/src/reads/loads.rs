//! Cache misses: how records are *loaded* from the log or the tables, and which operations wait for each load. A load
//! runs *inline*, on the node's thread, if it need not wait for the disk, and otherwise on a loader thread.
//!
//! A load is *overtaken* if its record is written meanwhile. It still answers those who asked before the write, but
//! must not enter the cache.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Instant;

use smallvec::SmallVec;
use torc_core::base::id::Token;
use torc_core::base::map::FastMap;
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::outline::{Depth, may_be_outline};
use torc_core::model::storage::{StoreError, StoreReply};

use crate::base::lock::lock;
use crate::disk::page_cache::Wait;
use crate::shared::state::Shared;

/// The outcome of an inline load influences read-ahead during this many further loads.
const RECENT_LOADS: u32 = 256;
/// For fewer keys, waking the read-ahead thread (the helper) costs more than it saves.
const READ_AHEAD_KEYS_MIN: usize = 4;
/// More keys would fill the disk's queue, and then the node's thread would wait.
const READ_AHEAD_KEYS_MAX: usize = 64;
/// The share of failed inline loads is a moving average over about this many attempts.
const SHARE_WEIGHT: u32 = 16;
/// If more inline loads than this fail, records go to the loader threads without an attempt: starting a disk read costs
/// the node's thread more than handing it over.
const MISSED_PER_MILLE_MAX: u32 = 400;
/// While attempts are skipped, one record in this many is still attempted, to notice a change.
const PROBE_EVERY: u32 = 16;

/// The other operations that wait for the same record.
pub(crate) type Others = SmallVec<Token, 2>;

#[derive(Debug)]
struct Load {
    key: RecordKey,
    depth: Depth,
    others: Others,
}

/// What is to be done with the result of a load.
#[derive(Default)]
pub(crate) struct FinishedLoad {
    /// The key under which the record may be cached; `None` if a write has overtaken the load, or if it may have
    /// found an outline.
    pub cache_as: Option<RecordKey>,
    pub others: Others,
}

/// The loads under way, as the node thread knows them.
#[derive(Debug, Default)]
pub(crate) struct Loads {
    loads: FastMap<Token, Load>,
    /// The loads that no write has overtaken.
    newest: FastMap<RecordKey, Token>,
}

impl Loads {
    /// Registers `token` as waiting for a record. True if no current load of it to that depth is under way, so the
    /// caller must start one under this token.
    pub(crate) fn wait(&mut self, token: Token, key: &RecordKey, depth: Depth) -> bool {
        if let Some(first) = self.newest.get(key)
            && let Some(load) = self.loads.get_mut(first)
            && (load.depth == Depth::Whole || depth == Depth::Outline)
        {
            load.others.push(token);
            return false;
        }
        self.newest.insert(key.clone(), token);
        self.loads.insert(
            token,
            Load {
                key: key.clone(),
                depth,
                others: Others::new(),
            },
        );
        true
    }

    pub(crate) fn is_any_under_way(&self) -> bool {
        !self.newest.is_empty()
    }

    pub(crate) fn is_under_way(&self, key: &RecordKey) -> bool {
        self.is_any_under_way() && self.newest.contains_key(key)
    }

    /// The record was written, so a load of it in flight is stale.
    pub(crate) fn written(&mut self, key: &RecordKey) {
        if self.is_any_under_way() {
            self.newest.remove(key);
        }
    }

    /// Records were discarded, so all loads in flight are stale.
    pub(crate) fn invalidate_all(&mut self) {
        self.newest.clear();
    }

    /// Finishes a load. `None` if the token is not a load's.
    pub(crate) fn loaded(&mut self, token: Token, reply: &StoreReply) -> Option<FinishedLoad> {
        let Load { key, depth, others } = self.loads.remove(&token)?;
        let is_newest = self.newest.get(&key) == Some(&token);
        if is_newest {
            self.newest.remove(&key);
        }
        let may_be_cut =
            depth == Depth::Outline && matches!(reply, StoreReply::Record(Some(record)) if may_be_outline(record));
        Some(FinishedLoad {
            cache_as: (is_newest && !may_be_cut).then_some(key),
            others,
        })
    }
}

/// What a load finds.
pub(crate) struct Loaded {
    pub record: Option<Arc<Record>>,
    /// Only a whole record may be cached.
    pub depth: Depth,
}

/// Reads a record, and notes how long that took. A read that `wait` forbids fails with `Unreadable`.
pub(crate) fn load(shared: &Shared, key: &RecordKey, depth: Depth, wait: Wait) -> Result<Loaded, StoreError> {
    let delay = lock(&shared.faults).read_delay;
    if wait == Wait::Never && !delay.is_zero() {
        return Err(StoreError::Unreadable);
    }
    let found = lock(&shared.unflushed).find(key.as_bytes());
    if found.is_none()
        && wait != Wait::Always
        && let Some(record) = shared.read_ahead.take(key, &shared.tables)
    {
        let depth = Depth::Whole;
        return Ok(Loaded { record, depth });
    }
    let begun = Instant::now();
    let (stored, depth) = match found {
        Some(found) => (found.read(wait)?, Depth::Whole),
        None => shared.tables.get_to(depth, key.as_bytes(), wait)?,
    };
    std::thread::sleep(delay);
    shared.read_latency.record(begun.elapsed());
    let decoded = stored.map(|stored| codec::read(&stored).map(Arc::new)).transpose();
    let record = decoded.map_err(|_| StoreError::Damaged)?;
    Ok(Loaded { record, depth })
}

/// Loads uncached records inline, on the node's thread, where that needs no wait for the disk.
#[derive(Default)]
pub(crate) struct InlineLoads {
    /// The key of the last attempt, if that failed. The core asks for the same record several times in a row.
    missed: Option<RecordKey>,
    /// Counts down from [`RECENT_LOADS`] after an attempt that found a record or failed.
    found_lately: u32,
    /// Counts down from [`RECENT_LOADS`] after an attempt that would have waited for the disk.
    missed_lately: u32,
    /// The share of the last attempts that have failed.
    missed_per_mille: u32,
    /// How many records in a row have gone to the loader threads without an inline attempt.
    skipped: u32,
    /// This many of the next records were read ahead, so they are attempted inline even while other attempts are
    /// skipped.
    ahead: Cell<usize>,
}

impl InlineLoads {
    /// Tries to load a record. `None` if that would probably wait for the disk. A read that fails also gives `None`,
    /// and is left to a loader thread, which reports the error.
    pub(crate) fn load(&mut self, shared: &Shared, key: &RecordKey, depth: Depth) -> Option<Loaded> {
        if self.missed.as_ref() == Some(key) {
            return None;
        }
        let ahead = self.ahead.replace(self.ahead.get().saturating_sub(1));
        if ahead == 0 && self.missed_per_mille > MISSED_PER_MILLE_MAX && self.skipped + 1 < PROBE_EVERY {
            self.skipped += 1;
            self.missed = Some(key.clone());
            return None;
        }
        self.skipped = 0;
        let wait = if shared.read_latency.is_quick() {
            Wait::IfUnknown
        } else {
            Wait::Never
        };
        let loaded = load(shared, key, depth, wait).ok();
        self.missed = loaded.is_none().then(|| key.clone());
        let missed = if loaded.is_none() { 1_000 } else { 0 };
        self.missed_per_mille = (self.missed_per_mille * (SHARE_WEIGHT - 1) + missed) / SHARE_WEIGHT;
        self.found_lately = self.found_lately.saturating_sub(1);
        self.missed_lately = self.missed_lately.saturating_sub(1);
        match &loaded {
            Some(Loaded { record: Some(_), .. }) => self.found_lately = RECENT_LOADS,
            Some(Loaded { record: None, .. }) => {}
            None => {
                self.found_lately = RECENT_LOADS;
                self.missed_lately = RECENT_LOADS;
            }
        }
        loaded
    }

    /// Starts reading the uncached records that will be asked for next. It does nothing if recent loads found no
    /// records, since Bloom filters answer quickly for new keys.
    pub(crate) fn read_ahead<'a>(&self, shared: &Shared, keys: impl Iterator<Item = &'a RecordKey>, depth: Depth) {
        if self.found_lately == 0 {
            return;
        }
        let keys: Arc<[RecordKey]> = keys.take(READ_AHEAD_KEYS_MAX).cloned().collect();
        if keys.len() < READ_AHEAD_KEYS_MIN {
            return;
        }
        self.ahead.set((self.ahead.get() + keys.len()).min(READ_AHEAD_KEYS_MAX));
        let for_helper = Arc::clone(&keys);
        let look_up = move |shared: &Shared| shared.read_ahead.look_up(&for_helper, depth, &shared.tables);
        shared.read_ahead_helper.hint(look_up);
        if self.missed_lately > 0 {
            shared.read_ahead.fetch(&keys, &shared.tables);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use torc_core::base::id::BucketId;
    use torc_core::base::time::Hlc;

    use super::*;
    use crate::commit::testing::{new_log, new_log_in};

    #[test]
    fn the_load_of_an_outline_answers_no_get_and_fills_the_cache_only_with_a_short_record() {
        let key = RecordKey::new(BucketId(2), 1, b"k", b"");
        let found = |bytes| StoreReply::Record(Some(Record::plain(vec![1; bytes].into()).into()));
        let mut loads = Loads::default();
        for (bytes, is_cached) in [(64, false), (100, true)] {
            assert!(loads.wait(Token(1), &key, Depth::Outline));
            let finished = loads.loaded(Token(1), &found(bytes)).expect("a load");
            assert_eq!(finished.cache_as.is_some(), is_cached);
        }
        assert!(loads.wait(Token(2), &key, Depth::Outline));
        assert!(loads.wait(Token(3), &key, Depth::Whole));
        assert!(!loads.wait(Token(4), &key, Depth::Outline));
    }

    #[test]
    fn while_most_attempts_fail_few_are_made_and_all_again_once_they_succeed() {
        let (_dir, shared, _writer) = new_log();
        let mut inline = InlineLoads::default();
        let mut loaded = |count| {
            let keys = (0..count).map(|number| RecordKey::new(BucketId(2), number, b"k", b""));
            keys.filter(|key| inline.load(&shared, key, Depth::Whole).is_some())
                .count()
        };
        assert_eq!(loaded(100), 100);
        lock(&shared.faults).read_delay = Duration::from_secs(1);
        (0..100).for_each(|_| shared.read_latency.record(Duration::from_secs(1)));
        assert_eq!(loaded(100), 0);
        lock(&shared.faults).read_delay = Duration::ZERO;
        assert_eq!(loaded(u64::from(PROBE_EVERY)), 1);
        loaded(500);
        assert_eq!(loaded(100), 100);
    }

    /// A pipeline of such reads would hold up the node's thread for seconds.
    #[test]
    fn a_long_record_in_the_log_is_left_to_a_loader_once_reads_are_slow() {
        // The usual folder may be in memory, where the lack of `RWF_NOWAIT` leaves any record to a loader.
        let program = std::env::current_exe().expect("a path");
        let on_disk = tempfile::tempdir_in(program.with_file_name("")).expect("writable");
        let (_dir, shared, mut writer) = new_log_in(on_disk);
        let key = RecordKey::new(BucketId(2), 1, b"k", b"");
        let record = Record::plain(vec![1; 1 << 20].into());
        let encode = |stored: &mut Vec<u8>| codec::encode_into(&record, stored);
        let written = writer.write_now(|batch| batch.store(key.as_bytes(), encode));
        written.expect("written");
        (0..100).for_each(|_| shared.read_latency.record(Duration::from_millis(1)));
        assert!(InlineLoads::default().load(&shared, &key, Depth::Whole).is_none());
        let loaded = load(&shared, &key, Depth::Whole, Wait::Always).map(|loaded| loaded.record);
        assert!(loaded == Ok(Some(record.into())));
    }

    #[test]
    fn what_the_helper_has_found_is_used_unless_the_log_or_later_tables_have_another_record() {
        let (_dir, shared, mut writer) = new_log();
        let tables = &shared.tables;
        let ahead = &shared.read_ahead;
        let record = |at| Record::partition_head(Hlc(at));
        let flush = |key: &RecordKey, at| {
            let item = Ok((key.to_bytes(), Some(codec::encode(&record(at)).into())));
            tables.flush(std::iter::once(item)).expect("flushed");
        };
        for (number, expected) in [(0, 1), (1, 2), (2, 3)] {
            let key = RecordKey::new(BucketId(2), number, b"", b"");
            flush(&key, 1);
            // Reading a block twice in a row caches it, so the helper finds it on any file system.
            (0..2).for_each(|_| drop(tables.get(key.as_bytes(), Wait::Always)));
            ahead.look_up(std::slice::from_ref(&key), Depth::Whole, tables);
            match expected {
                1 => assert_eq!(ahead.take(&key, tables), Some(Some(record(1).into()))),
                2 => flush(&key, 2),
                _ => {
                    let encode = |stored: &mut Vec<u8>| codec::encode_into(&record(3), stored);
                    let written = writer.write_now(|batch| batch.store(key.as_bytes(), encode));
                    written.expect("written");
                }
            }
            let loaded = load(&shared, &key, Depth::Whole, Wait::IfUnknown).map(|loaded| loaded.record);
            assert_eq!(loaded, Ok(Some(record(expected).into())));
        }
    }
}
