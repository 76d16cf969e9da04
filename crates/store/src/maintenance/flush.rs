//! The flusher: the thread that writes each full WAL segment (a file of the log) to tables, and then releases the
//! segment for reuse or deletion. A failed flush is retried, and until it succeeds the WAL keeps everything.
//!
//! A *name* is a storage key, and *facts* are the node's metadata, which have their own tables.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use bytes::Bytes;
use itertools::Itertools;
use torc_core::model::storage::StoreReply;

use crate::base::lock::lock;
use crate::base::priority::{give_way, renew_rests, rest_if_due};
use crate::commit::raft_logs::FLUSHED;
use crate::disk::shrink::shrink;
use crate::metadata;
use crate::shared::state::Shared;
use crate::wal::format::{Extent, NO_RECORD};
use crate::wal::memtable::Name;
use crate::wal::unflushed::IndexedSegment;
use crate::wal::window::Window;

/// The pause before a failure is retried.
const RETRY_PERIOD: Duration = Duration::from_millis(500);
/// The flusher looks this often for segments that nobody needs any more.
const RELEASE_PERIOD: Duration = Duration::from_secs(1);
/// A flush reads its values in rounds, each in one pass through the segment. A round takes about half as much memory as
/// a memtable may, within these bounds.
const ROUND_BYTES_MIN: usize = 4 << 20;
const ROUND_BYTES_MAX: usize = 16 << 20;
/// The memory that a name takes in a round, beside its value.
const ROUND_NAME_BYTES: usize = 48;

/// Flushes the segments that it is sent, and notifies the merger of each, until the channel closes. What is left then
/// stays in the WAL.
pub(crate) fn flush(
    shared: &Shared,
    memtable_bytes_max: usize,
    segments: &Receiver<Arc<IndexedSegment>>,
    flushed: &Sender<()>,
) {
    give_way();
    let round_bytes = (memtable_bytes_max / 2).clamp(ROUND_BYTES_MIN, ROUND_BYTES_MAX);
    loop {
        match segments.recv_timeout(RELEASE_PERIOD) {
            Ok(indexed) => {
                if !write_tables(shared, &indexed, round_bytes, &mut Window::default()) {
                    return;
                }
                lock(&shared.stats).flushes += 1;
                lock(&shared.unflushed).segments.pop_front();
                indexed.segment.flushed();
                shared.completions.stored(&mut vec![(FLUSHED, StoreReply::Done)]);
                // This fails only if the merger has ended, and then nothing is to be merged.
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

/// Releases the segments that nobody needs. While the node has clients and no flush waits, their files are deleted
/// gradually.
fn release_segments(shared: &Shared) -> io::Result<()> {
    let is_idle = || lock(&shared.unflushed).segments.len() <= 1 && !shared.queue.is_closed();
    for deleted in shared.log.release()? {
        // Whatever is left of the file is freed when it is closed.
        let _ = shrink(&deleted, 0, || shared.tables.are_rests_allowed() && is_idle());
    }
    Ok(())
}

/// Writes a segment's records and facts to tables, and retries until that succeeds. False if the store is closed first.
fn write_tables(shared: &Shared, indexed: &IndexedSegment, round_bytes: usize, window: &mut Window) -> bool {
    renew_rests();
    let mut is_reported = false;
    // Records first, then facts. If the facts fail, the records are not written again.
    let mut left = vec![metadata::range().start, Bytes::new()];
    while let Some(from) = left.last() {
        if shared.queue.is_closed() {
            return false;
        }
        let names = indexed.memtable.from(from);
        let of_kind = names.take_while(|(name, _)| metadata::is_fact(name) == metadata::is_fact(from));
        let rounds = of_kind.batching(|names| read_round(shared, indexed, names, round_bytes, window).transpose());
        let items = rounds
            .flatten_ok()
            .inspect(|_| rest_if_due(|| may_rest(shared, indexed)));
        let Err(error) = shared.tables.flush(items) else {
            left.pop();
            continue;
        };
        if !std::mem::replace(&mut is_reported, true) {
            tracing::error!(%error, "tables can't be written: the log keeps what is to be in them until they can");
        }
        std::thread::sleep(RETRY_PERIOD);
    }
    true
}

/// Whether the flush may pause in favour of clients: only if no other flush waits, and the next memtable is less than
/// half as large as this one.
fn may_rest(shared: &Shared, indexed: &IndexedSegment) -> bool {
    if !shared.tables.are_rests_allowed() || shared.queue.is_closed() {
        return false;
    }
    let unflushed = lock(&shared.unflushed);
    let is_far_behind = |next: &Arc<IndexedSegment>| 2 * next.memtable.bytes < indexed.memtable.bytes;
    unflushed.segments.len() <= 2 && unflushed.segments.back().is_some_and(is_far_behind)
}

/// Reads the values of the next names from the WAL, in the order in which they lie there; `None` if no names are left.
/// A record that is lost in the WAL goes into the table as a damaged one, which the other replicas repair.
fn read_round<'a, I: Iterator<Item = (&'a Name, Extent)>>(
    shared: &Shared,
    indexed: &IndexedSegment,
    names: &mut I,
    round_bytes: usize,
    window: &mut Window,
) -> io::Result<Option<impl Iterator<Item = (Bytes, Option<Bytes>)> + use<'a, I>>> {
    let mut round = Vec::new();
    let mut extents = Vec::new();
    let mut bytes = 0;
    while bytes < round_bytes
        && let Some((name, extent)) = names.next()
    {
        extents.push((extent, round.len()));
        round.push((name, 0..0));
        bytes += ROUND_NAME_BYTES + extent.bytes as usize;
    }
    extents.sort_unstable_by_key(|(extent, _)| extent.at);
    let mut all = Vec::with_capacity(bytes);
    for (at, &(extent, number)) in extents.iter().enumerate() {
        rest_if_due(|| may_rest(shared, indexed));
        let (name, within) = &mut round[number];
        let later = extents[at + 1..].iter().map(|(extent, _)| *extent);
        let stored = window.read(&indexed.segment, extent, later).or_else(|error| {
            let path = shared.log.path(indexed.segment.number);
            match shared.tables.read_errors.record(&path, error) {
                error if error.kind() == ErrorKind::InvalidData && !metadata::is_fact(name) => Ok(Some(NO_RECORD)),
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

#[cfg(test)]
mod tests {
    use torc_core::base::id::BucketId;
    use torc_core::model::key::RecordKey;

    use super::*;
    use crate::commit::testing::new_log;
    use crate::disk::page_cache::Wait;
    use crate::wal::format::Position;
    use crate::wal::memtable::Memtable;
    use crate::wal::segment::SEGMENT_BYTES;

    fn name(number: u64) -> Bytes {
        RecordKey::new(BucketId(2), number, b"k", b"").to_bytes()
    }

    /// The names lie in the log in another order than their own, and every seventh is removed.
    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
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
        let indexed = Arc::clone(&lock(&shared.unflushed).segments[0]);
        assert!(write_tables(&shared, &indexed, ROUND_BYTES_MIN, &mut Window::default()));
        for number in 0..NAMES {
            let found = shared.tables.get(&name(number), Wait::Always);
            assert_eq!(found, Ok(stored(number).map(Bytes::from)), "{number}");
        }
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn a_full_segment_of_short_values_is_flushed_with_fewer_than_a_thousand_reads() {
        let (_dir, shared, mut writer) = new_log();
        let written = writer.write_now(|batch| {
            let mut number = 0_u64;
            while (batch.bytes.len() as u64) < SEGMENT_BYTES {
                number += 1;
                let name = name(number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
                batch.store(&name, |into| into.extend_from_slice(&[1; 110]));
            }
        });
        written.expect("written");
        let indexed = Arc::clone(&lock(&shared.unflushed).segments[0]);
        let mut names = indexed.memtable.from(b"");
        let mut window = Window::default();
        let mut count = 0;
        while let Some(round) = read_round(&shared, &indexed, &mut names, ROUND_BYTES_MAX, &mut window).expect("read") {
            count += round.count();
        }
        assert!(
            count > 450_000 && window.reads < 1_000,
            "{} reads for {count}",
            window.reads
        );
    }

    #[test]
    fn a_flush_rests_only_beside_clients_and_while_the_writer_is_far_from_the_next_one() {
        let (_dir, shared, _writer) = new_log();
        let begin = |names: u64| {
            let segment = shared.log.newest();
            let at = Position::default();
            let mut indexed = IndexedSegment {
                segment,
                memtable: Memtable::default(),
            };
            (0..names).for_each(|number| indexed.memtable.inserter().insert(&name(number), Extent::stored(at, 1)));
            lock(&shared.unflushed).begin(indexed);
        };
        lock(&shared.unflushed).segments.clear();
        begin(100);
        let indexed = Arc::clone(&lock(&shared.unflushed).segments[0]);
        begin(49);
        assert!(!may_rest(&shared, &indexed), "without clients");
        shared.tables.allow_rests(true);
        assert!(may_rest(&shared, &indexed));
        lock(&shared.unflushed).segments.pop_back();
        begin(50);
        assert!(!may_rest(&shared, &indexed), "the next segment is half as full");
        begin(0);
        assert!(!may_rest(&shared, &indexed), "another one waits");
    }
}
