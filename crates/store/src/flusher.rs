//! Flush and compaction. One thread flushes each full WAL segment to a table; another merges tables. Failures are
//! retried, and until a flush succeeds the WAL holds everything. While disk space is short, the merger reclaims it
//! sooner.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use bytes::Bytes;
use itertools::Itertools;
use torc_core::model::storage::StoreReply;

use crate::garbage::Collector;
use crate::health::space_for_merges;
use crate::memtable::Name;
use crate::meta;
use crate::priority::{give_way, renew_rests, rest_if_due};
use crate::raft_logs::FLUSHED;
use crate::read_errors::is_of_medium;
use crate::scrub::Scrubber;
use crate::shared::{Shared, lock};
use crate::shrink::shrink;
use crate::unflushed::Part;
use crate::wal::{Spot, Window};

/// The pause before a failure is retried.
const RETRY_PERIOD: Duration = Duration::from_millis(500);
/// The flusher looks this often for segments that nobody needs any more.
const RELEASE_PERIOD: Duration = Duration::from_secs(1);
/// The merger looks for work after each flush, and this often.
const MERGE_PERIOD: Duration = Duration::from_millis(500);
/// The same after a failure.
const FAILED_MERGE_PERIOD: Duration = Duration::from_secs(10);
/// After it has reclaimed space, the merger pauses four times as long as that took, within these bounds.
const RECLAIM_PAUSE_MIN: Duration = Duration::from_secs(1);
const RECLAIM_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The pause before each 64 KiB read while searching for a damaged file.
const SEARCH_PAUSE: Duration = Duration::from_micros(300);
/// Shorter than any stored record, so it reads as damaged.
const NO_RECORD: &[u8] = &[0];
/// A flush reads names in rounds that take about so much memory, each in one pass through the segment.
const ROUND_BYTES: usize = 4 << 20;
/// What a name takes in a round beside its stored form.
const ROUND_NAME_BYTES: usize = 48;

/// Flushes the segments that it is sent, and notifies the merger of each, until the channel closes. What is left then
/// stays in the WAL.
pub(crate) fn flush(shared: &Shared, parts: &Receiver<Arc<Part>>, flushed: &Sender<()>) {
    give_way();
    loop {
        match parts.recv_timeout(RELEASE_PERIOD) {
            Ok(part) => {
                if !write_tables(shared, &part) {
                    return;
                }
                lock(&shared.stats).flushes += 1;
                lock(&shared.unflushed).parts.pop_front();
                part.segment.flushed();
                shared.completions.stored(&mut vec![(FLUSHED, StoreReply::Done)]);
                // Without a merger nothing needs to be merged any more.
                let _ = flushed.send(());
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        if let Err(error) = release_segments(shared) {
            tracing::warn!(%error, "a segment of the log that is not needed any more stays for now");
        }
    }
}

/// Releases the segments that nobody needs. Beside clients their files shrink gradually, unless a flush waits.
fn release_segments(shared: &Shared) -> io::Result<()> {
    let is_idle = || lock(&shared.unflushed).parts.len() <= 1 && !shared.queue.is_closed();
    for deleted in shared.log.release()? {
        // What is left of it goes when it is closed.
        let _ = shrink(&deleted, 0, || shared.tables.are_rests_allowed() && is_idle());
    }
    Ok(())
}

/// Tries to write tables until they are there; false if the store is being closed.
fn write_tables(shared: &Shared, part: &Part) -> bool {
    renew_rests();
    let mut is_told = false;
    // Records first, then facts. If the facts fail, the records are not written again.
    let mut left = vec![meta::range().start, Bytes::new()];
    while let Some(from) = left.last() {
        if shared.queue.is_closed() {
            return false;
        }
        let names = part.names.from(from);
        let of_kind = names.take_while(|(name, _)| meta::is_fact(name) == meta::is_fact(from));
        let rounds = of_kind.batching(|names| read_round(shared, part, names).transpose());
        let items = rounds.flatten_ok().inspect(|_| rest_if_due(|| may_rest(shared, part)));
        let Err(error) = shared.tables.flush(items) else {
            left.pop();
            continue;
        };
        if !std::mem::replace(&mut is_told, true) {
            tracing::error!(%error, "tables can't be written: the log keeps what is to be in them until they can");
        }
        std::thread::sleep(RETRY_PERIOD);
    }
    true
}

/// A flush is in no hurry while no other waits, and the next segment is less than half as full.
fn may_rest(shared: &Shared, part: &Part) -> bool {
    if !shared.tables.are_rests_allowed() || shared.queue.is_closed() {
        return false;
    }
    let unflushed = lock(&shared.unflushed);
    let is_far_behind = |next: &Arc<Part>| 2 * next.names.bytes < part.names.bytes;
    unflushed.parts.len() <= 2 && unflushed.parts.back().is_some_and(is_far_behind)
}

/// Reads the stored forms of the next names from the WAL, in the order in which they lie there; `None` if there are no
/// more. A record that is lost there goes into the table as a damaged one, which the other replicas repair.
fn read_round<'a, I: Iterator<Item = (&'a Name, Spot)>>(
    shared: &Shared,
    part: &Part,
    names: &mut I,
) -> io::Result<Option<impl Iterator<Item = (Bytes, Option<Bytes>)> + use<'a, I>>> {
    let (mut round, mut places, mut bytes) = (Vec::new(), Vec::new(), 0);
    while bytes < ROUND_BYTES
        && let Some((name, place)) = names.next()
    {
        places.push((place, round.len()));
        round.push((name, 0..0));
        bytes += ROUND_NAME_BYTES + place.bytes as usize;
    }
    places.sort_unstable_by_key(|(place, _)| place.at);
    let (mut window, mut all) = (Window::default(), Vec::with_capacity(bytes));
    for (at, &(place, number)) in places.iter().enumerate() {
        rest_if_due(|| may_rest(shared, part));
        let ((name, within), later) = (&mut round[number], places[at + 1..].iter().map(|(place, _)| *place));
        let stored = window.read(&part.segment, place, later).or_else(|error| {
            let path = shared.log.path(part.segment.number);
            match shared.tables.read_errors.note(&path, error) {
                error if error.kind() == ErrorKind::InvalidData && !meta::is_fact(name) => Ok(Some(NO_RECORD)),
                error => Err(error),
            }
        })?;
        let start = all.len();
        all.extend_from_slice(stored.unwrap_or_default());
        *within = start..all.len();
    }
    let all = Bytes::from(all);
    let item = move |(name, within): (&Name, Range<usize>)| {
        let stored = (!within.is_empty()).then(|| all.slice(within));
        (Bytes::copy_from_slice(name), stored)
    };
    Ok((!round.is_empty()).then(|| round.into_iter().map(item)))
}

/// Merges tables that are due, until there will be no more flushes.
pub(crate) fn merge(shared: &Shared, flushed: &Receiver<()>) {
    give_way();
    // What kind of failure the last merge has ended with.
    let mut told = None;
    let mut reclaim_at = Instant::now();
    let mut collector = Collector::new();
    while flushed.recv_timeout(told.map_or(MERGE_PERIOD, |_| FAILED_MERGE_PERIOD))
        != Err(RecvTimeoutError::Disconnected)
    {
        let mut failure = merge_due(shared).err();
        let begun = Instant::now();
        if shared.is_space_short.load(Relaxed) && begun >= reclaim_at && !shared.queue.is_closed() {
            failure = failure.or(reclaim(shared).err());
            reclaim_at = Instant::now() + (4 * begun.elapsed()).clamp(RECLAIM_PAUSE_MIN, RECLAIM_PAUSE_MAX);
        }
        if failure.is_none() && !shared.is_space_short.load(Relaxed) {
            failure = collector.go_on(shared).err();
        }
        let kind = failure.as_ref().map(io::Error::kind);
        let before = std::mem::replace(&mut told, kind);
        if let Some(error) = failure
            && kind != before
        {
            tracing::error!(%error, "tables can't be merged for now");
            let may_be_damage =
                matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::Other) || is_of_medium(&error);
            if may_be_damage && find_damage(shared) {
                // When that file is gone, the next failure has another cause.
                told = None;
            }
        }
    }
}

fn merge_due(shared: &Shared) -> io::Result<()> {
    renew_rests();
    while !shared.queue.is_closed() {
        shared.tables.empty_trash();
        shared.tables.fit_indexes();
        shared.tables.fit_into(space_for_merges(shared));
        if !shared.tables.merge()? {
            break;
        }
        lock(&shared.stats).merges += 1;
    }
    Ok(())
}

/// Without writes no segment gets full and no merge is due. So a store that refuses writes must not wait for either.
fn reclaim(shared: &Shared) -> io::Result<()> {
    shared.log.remove_spare();
    let space = space_for_merges(shared);
    if let [only] = lock(&shared.unflushed).parts.make_contiguous()
        && only.names.bytes > 0
        && space > 0
    {
        shared.queue.end_segment(only.segment.number);
    }
    let is_merged = shared.tables.reclaim(space)?;
    lock(&shared.stats).merges += u64::from(is_merged);
    Ok(())
}

/// Looks for the file that stops merges, so that the next scrub reports it. True if it finds one. Files with I/O errors
/// are left to the prober.
fn find_damage(shared: &Shared) -> bool {
    let must_stop = || {
        std::thread::sleep(SEARCH_PAUSE);
        shared.queue.is_closed()
    };
    let corrupt = Scrubber::default().first_corruption(&shared.tables, must_stop);
    shared.tables.add_corruption(corrupt.clone());
    !corrupt.is_empty()
}

#[cfg(test)]
mod tests {
    use torc_core::base::id::BucketId;
    use torc_core::model::key::RecordKey;

    use super::*;
    use crate::memtable::Memtable;
    use crate::page_cache::Wait;
    use crate::shared::tests::new_log;
    use crate::wal::Position;

    fn name(number: u64) -> Bytes {
        RecordKey::new(BucketId(2), number, b"k", b"").to_bytes()
    }

    /// The names lie in the log in another order than their own, and every seventh is removed.
    #[test]
    fn a_flush_of_several_rounds_gives_each_name_its_own_stored_form() {
        const NAMES: u64 = 10_007;
        let (_dir, shared, mut writer) = new_log();
        let stored = |number: u64| (!number.is_multiple_of(7)).then(|| number.to_le_bytes().repeat(150));
        let written = writer.write_now(|batch| {
            for number in (0..NAMES).map(|at| at * 4_001 % NAMES) {
                match stored(number) {
                    Some(stored) => batch.store(&name(number), |into| into.extend(stored)),
                    None => batch.remove(&name(number)),
                };
            }
        });
        written.expect("written");
        let part = Arc::clone(&lock(&shared.unflushed).parts[0]);
        assert!(write_tables(&shared, &part));
        for number in 0..NAMES {
            let found = shared.tables.get(&name(number), Wait::Always);
            assert_eq!(found, Ok(stored(number).map(Bytes::from)), "{number}");
        }
    }

    #[test]
    fn a_flush_rests_only_beside_clients_and_while_the_writer_is_far_from_the_next_one() {
        let (_dir, shared, _writer) = new_log();
        let begin = |names: u64| {
            let (segment, at) = (shared.log.newest(), Position::default());
            let mut part = Part {
                segment,
                names: Memtable::default(),
            };
            (0..names).for_each(|number| part.names.insert(&name(number), Spot { at, bytes: 1 }));
            lock(&shared.unflushed).begin(part);
        };
        lock(&shared.unflushed).parts.clear();
        begin(100);
        let part = Arc::clone(&lock(&shared.unflushed).parts[0]);
        begin(49);
        assert!(!may_rest(&shared, &part), "without clients");
        shared.tables.allow_rests(true);
        assert!(may_rest(&shared, &part));
        lock(&shared.unflushed).parts.pop_back();
        begin(50);
        assert!(!may_rest(&shared, &part), "the next segment is half as full");
        begin(0);
        assert!(!may_rest(&shared, &part), "another one waits");
    }
}
