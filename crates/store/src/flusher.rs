//! Flush and compaction. One thread flushes each full WAL segment to a table; another merges tables. Failures are
//! retried, and until a flush succeeds the WAL holds everything. While disk space is short, the merger reclaims it
//! sooner.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use bytes::Bytes;
use torc_core::model::storage::StoreReply;

use crate::garbage::Collector;
use crate::health::space_for_merges;
use crate::meta;
use crate::page_cache::Wait;
use crate::priority::{give_way, yield_if_due};
use crate::raft_logs::FLUSHED;
use crate::read_errors::is_of_medium;
use crate::scrub::Scrubber;
use crate::shared::{Shared, lock};
use crate::unflushed::Part;
use crate::wal::Spot;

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
const NO_RECORD: Bytes = Bytes::from_static(&[0]);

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
        if let Err(error) = shared.log.release() {
            tracing::warn!(%error, "a segment of the log that is not needed any more stays for now");
        }
    }
}

/// Tries to write tables until they are there; false if the store is being closed.
fn write_tables(shared: &Shared, part: &Part) -> bool {
    let mut is_told = false;
    // Records first, then facts. If the facts fail, the records are not written again.
    let mut left = vec![meta::range().start, Bytes::new()];
    while let Some(from) = left.last() {
        if shared.queue.is_closed() {
            return false;
        }
        let names = part.names.from(from);
        let of_kind = names.take_while(|(name, _)| meta::is_fact(name) == meta::is_fact(from));
        let of_kind = of_kind.inspect(|_| yield_if_due());
        let items = of_kind.map(|(name, place)| Ok((Bytes::copy_from_slice(name), read(shared, part, name, place)?)));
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

/// Reads a stored form from the WAL. A record that is lost there goes into the table as a damaged one, which the other
/// replicas repair.
fn read(shared: &Shared, part: &Part, name: &[u8], place: Spot) -> io::Result<Option<Bytes>> {
    part.segment.read(place, Wait::Always).or_else(|error| {
        let path = shared.log.path(part.segment.number);
        match shared.tables.read_errors.note(&path, error) {
            error if error.kind() == ErrorKind::InvalidData && !meta::is_fact(name) => Ok(Some(NO_RECORD)),
            error => Err(error),
        }
    })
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
    while !shared.queue.is_closed() {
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
