//! The WAL writer: a thread that does group commit, with one write and one sync for all waiting commits (a *batch*) and
//! one call to answer them. A write that lacks disk space or a file descriptor is retried until it succeeds. After
//! other errors it is retried for three seconds. If it still fails, or if a sync of commits fails, the store goes out
//! of service, because what the disk holds is unknown.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use torc_core::base::id::Token;
use torc_core::model::storage::{StoreError, StoreReply};

use crate::api::options::FsyncFault;
use crate::base::lock::lock;
use crate::commit::stalls;
use crate::disk::errors::{is_absent, is_out_of_resources};
use crate::disk::files::has_room;
use crate::shared::state::Shared;
use crate::wal::format::{BATCH_HEAD_BYTES, Item, Position, WalBatch, read_items};
use crate::wal::markers::{Marker, is_marker};
use crate::wal::memtable::Memtable;
use crate::wal::raft_items::is_raft_item;
use crate::wal::reserve::ROOM_BYTES_MIN;
use crate::wal::segment::{SEGMENT_BYTES, Segment};
use crate::wal::unflushed::IndexedSegment;

/// A batch that takes longer is counted as slow, and logged.
const SLOW_BATCH: Duration = Duration::from_millis(50);
/// This long after the last commit, an empty batch (a mark) records that the commit is durable, so that recovery can
/// tell damage to it from a torn tail.
const MARK_AFTER: Duration = Duration::from_millis(100);
/// The pause before a failed write is retried.
const RETRY_PERIOD: Duration = Duration::from_millis(100);
/// The attempts at a write that fails for another reason than lack of space.
const TRIES_MAX: u32 = 30;
/// What a node may commit after its start without waiting for flushes. Each start adds a segment, and on a full disk
/// none is flushed; but Raft groups must still store their votes before they serve reads.
const START_BYTES: usize = 128 << 10;
/// How far ahead a new file is filled with zeros. A sync that extends a file waits for the disk a second time, for
/// block allocation; one that overwrites zeros does not, as in PostgreSQL (`wal_init_zero`).
const ZEROS_BYTES: u64 = 512 << 10;
/// No zeros follow a batch of this size: to write as many bytes twice costs more than the second wait.
const LARGE_BATCH_BYTES: usize = 128 << 10;
const PAGE_BYTES: u64 = 4 << 10;
static ZEROS: [u8; ZEROS_BYTES as usize] = [0; ZEROS_BYTES as usize];

pub(crate) struct Writer {
    shared: Arc<Shared>,
    sync_interval: Duration,
    /// A segment (one file of the log) ends when its memtable takes this much memory.
    memtable_bytes_max: usize,
    segment: Arc<Segment>,
    /// The length of the segment's file, including preallocated zeros.
    file_bytes: u64,
    /// The pages of the file up to here were written whole since the segment began.
    paged_bytes: u64,
    /// The log has been written up to here.
    written: Position,
    /// The log has been synced up to here.
    durable: Position,
    /// Up to here the log is written however far flushes and merges are behind.
    unstalled_until: Position,
    /// When the first commit that is not synced yet was written.
    unsynced_since: Option<Instant>,
    /// When the last commit was written; `None` once an empty batch (see `MARK_AFTER`) has recorded it as durable.
    unmarked_since: Option<Instant>,
    /// The batch headers that [`FsyncFault::Lie`] has kept out of the file, each with its position.
    held_back: Vec<(Position, [u8; BATCH_HEAD_BYTES])>,
    /// Whether failed writes are retried. False while the store is being opened, since a start must fail rather than
    /// wait for space.
    may_wait: bool,
}

impl Writer {
    /// Begins the log's next segment, which gets the queue's first batch.
    pub(crate) fn new(
        shared: &Arc<Shared>,
        sync_interval: Duration,
        memtable_bytes_max: usize,
        end_before: Position,
    ) -> io::Result<Self> {
        let segment = begin(shared, end_before, memtable_bytes_max)?;
        let begin = Position::first_of(segment.number);
        shared.queue.begin(begin);
        let mut writer = Self {
            shared: Arc::clone(shared),
            sync_interval,
            memtable_bytes_max,
            file_bytes: segment.file().metadata()?.len(),
            segment,
            paged_bytes: 0,
            written: begin,
            durable: begin,
            unstalled_until: begin.plus(START_BYTES),
            unsynced_since: None,
            unmarked_since: None,
            held_back: Vec::new(),
            may_wait: false,
        };
        writer.preallocate();
        Ok(writer)
    }

    /// Writes one commit durably on the calling thread, before [`Self::run`] begins or after it has ended. If that
    /// fails, the store is out of service.
    pub(crate) fn write_now<T>(&mut self, encode: impl FnOnce(&mut WalBatch) -> T) -> io::Result<()> {
        self.shared.queue.push(Token(0), true, encode);
        let mut batch = WalBatch::default();
        self.shared.queue.take(&mut batch, Duration::ZERO);
        self.try_to(|writer| writer.write(&mut batch))
    }

    /// Writes until the queue is closed and empty.
    pub(crate) fn run(mut self) -> Self {
        self.may_wait = true;
        let mut batch = WalBatch::default();
        while self.shared.queue.take(&mut batch, self.idle_timeout()) {
            self.commit(&mut batch);
        }
        if self.unsynced_since.is_some() {
            // No commit waits for this sync. If it fails, `try_to` marks the store as out of service.
            let _ = self.try_to(Self::sync);
        }
        self
    }

    /// How long the writer may sleep without a commit before a sync or a mark is due.
    fn idle_timeout(&self) -> Duration {
        let sync_at = self.unsynced_since.map(|since| since + self.sync_interval);
        let at = sync_at.or(self.unmarked_since.map(|since| since + MARK_AFTER));
        let at = if self.shared.is_out_of_service() { None } else { at };
        at.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()))
    }

    /// Writes a batch, durably if one of its commits asks for it, and answers them.
    fn commit(&mut self, batch: &mut WalBatch) {
        // For the health watchdog a stall counts as part of the batch, since nothing becomes durable meanwhile.
        *lock(&self.shared.batch_since) = Some(Instant::now());
        if batch.end() > self.unstalled_until {
            stalls::wait(&self.shared, batch.len());
        }
        stalls::wait_for_files(&self.shared);
        let begun = Instant::now();
        let written = self.try_to(|writer| writer.write(batch));
        let took = begun.elapsed();
        if took > SLOW_BATCH {
            lock(&self.shared.stats).slow_batches += 1;
            tracing::warn!(
                ms = took.as_millis() as u64,
                commits = batch.answers.len(),
                "a commit took long"
            );
        }
        if written.is_ok() {
            let mut stats = lock(&self.shared.stats);
            stats.commits += batch.answers.len() as u64;
            stats.batches += 1;
        } else {
            for (_, reply) in &mut batch.answers {
                *reply = StoreReply::Failed(StoreError::OutOfService);
            }
        }
        if !batch.answers.is_empty() {
            self.shared.completions.stored(&mut batch.answers);
        }
        // The next segment is begun only now, so that the batch's commits don't wait for it.
        if batch.ends_segment {
            let _ = self.try_to(Self::begin_segment);
        }
        if batch.bytes.len() < LARGE_BATCH_BYTES {
            self.preallocate();
        }
        *lock(&self.shared.batch_since) = None;
    }

    /// Runs `work` unless the store is out of service. If `work` fails, the store goes out of service.
    fn try_to(&mut self, work: impl FnOnce(&mut Self) -> io::Result<()>) -> io::Result<()> {
        if self.shared.is_out_of_service() {
            return Err(io::Error::other("the store is out of service"));
        }
        work(self).inspect_err(|error| {
            tracing::error!(%error, "the log can't be written: the store is out of service until it is reopened");
            self.shared.out_of_service.store(true, Ordering::Release);
        })
    }

    fn write(&mut self, batch: &mut WalBatch) -> io::Result<()> {
        let begun = Instant::now();
        let has_commits = !batch.answers.is_empty();
        // A batch without commits is a mark. It says that all before it is durable, so that is synced first.
        if !has_commits && (self.unsynced_since.is_some() || !self.held_back.is_empty()) {
            self.sync()?;
        }
        batch.seal(self.durable, self.shared.log.salt);
        if lock(&self.shared.faults).fsync == FsyncFault::Lie {
            // Without its header the batch's values can be read, but recovery ignores them, so a kill loses the batch.
            let head = batch.bytes.first_chunk_mut().expect("a batch has a head");
            self.held_back
                .push((batch.at, std::mem::replace(head, [0; BATCH_HEAD_BYTES])));
        }
        self.write_pages(batch)?;
        self.written = batch.end();
        self.unmarked_since = has_commits.then_some(begun);
        if has_commits && self.unsynced_since.is_none() {
            self.unsynced_since = Some(begun);
        }
        let is_due = |since: Instant| since.elapsed() >= self.sync_interval;
        if batch.must_sync || batch.ends_segment || self.unsynced_since.is_some_and(is_due) {
            self.sync()?;
        }
        self.record_names(batch);
        Ok(())
    }

    /// Writes a batch. If it ends in a page of a reused file that is not written yet, zeros fill that page: Linux would
    /// otherwise read it from the disk first.
    fn write_pages(&mut self, batch: &mut WalBatch) -> io::Result<()> {
        let bytes = batch.bytes.len();
        let end = batch.end().offset();
        if end > self.paged_bytes {
            self.paged_bytes = end.next_multiple_of(PAGE_BYTES).min(self.file_bytes).max(end);
            batch.bytes.resize(bytes + (self.paged_bytes - end) as usize, 0);
        }
        let written = self.retry(|writer| writer.segment.write_at(&batch.bytes, batch.at.offset()));
        batch.bytes.truncate(bytes);
        self.file_bytes = self.file_bytes.max(end);
        written
    }

    /// Adds the batch's storage keys to the memtable, and those of the entries that its markers name, so that reads see
    /// them. Raft items are left out: they have their own index.
    fn record_names(&self, batch: &mut WalBatch) {
        let mut unflushed = lock(&self.shared.unflushed);
        let mut memtable = unflushed.newest().inserter();
        let mut marked = std::mem::take(&mut batch.marked).into_iter();
        let note = |Item { name, stored, extent }: Item<'_>| {
            if is_marker(name) {
                Marker::read(name, stored, extent.at)?.index(&marked.next()?, &mut memtable);
            } else if !is_raft_item(name) {
                memtable.insert(name, extent);
            }
            Some(())
        };
        let noted = read_items(&batch.bytes[BATCH_HEAD_BYTES..], batch.end(), note);
        noted.expect("this program has encoded them");
        drop(memtable);
        if unflushed.newest().is_full(self.memtable_bytes_max) {
            self.shared.queue.end_segment(self.segment.number);
        }
    }

    /// Makes all that was written durable. A failure is final, even for lack of space: the kernel may have dropped the
    /// dirty pages, and a second sync would succeed without them.
    fn sync(&mut self) -> io::Result<()> {
        let begun = Instant::now();
        let fault = lock(&self.shared.faults).fsync;
        match fault {
            FsyncFault::Ok => self.sync_really()?,
            FsyncFault::Slow(by) => {
                std::thread::sleep(by);
                self.sync_really()?;
            }
            FsyncFault::Fail => return Err(io::Error::other("a fault asks for it")),
            FsyncFault::Lie => {}
        }
        self.unsynced_since = None;
        let mut stats = lock(&self.shared.stats);
        stats.syncs += 1;
        stats.sync_times.record(begun.elapsed());
        Ok(())
    }

    /// Writes the headers that were held back, and syncs, regardless of injected faults.
    fn sync_really(&mut self) -> io::Result<()> {
        for (at, head) in self.held_back.drain(..) {
            self.segment.write_at(&head, at.offset())?;
        }
        self.segment.file().sync_data()?;
        self.durable = self.written;
        let durable_bytes = &self.segment.durable_bytes;
        durable_bytes.store(self.durable.offset(), Ordering::Release);
        Ok(())
    }

    /// Switches to the next segment. Everything before it must be durable first, even under [`FsyncFault::Lie`].
    fn begin_segment(&mut self) -> io::Result<()> {
        if self.durable != self.written {
            self.sync_really()?;
        }
        self.segment = self.retry(|writer| begin(&writer.shared, writer.written, writer.memtable_bytes_max))?;
        self.file_bytes = self.retry(|writer| writer.segment.file().metadata())?.len();
        self.paged_bytes = 0;
        self.written = Position::first_of(self.segment.number);
        self.durable = self.written;
        Ok(())
    }

    /// Retries a failed write. Each attempt must write all its bytes again, since the kernel may have dropped them
    /// after an error.
    fn retry<T>(&mut self, mut attempt: impl FnMut(&mut Self) -> io::Result<T>) -> io::Result<T> {
        let mut tries = 0;
        let mut is_reported = false;
        let mut first_failed_at = None;
        loop {
            let may_wait = self.may_wait && !self.shared.queue.is_closed();
            let error = match attempt(self) {
                Err(error) if may_wait => error,
                result => return result,
            };
            let failed_at = *first_failed_at.get_or_insert_with(Instant::now);
            // The keeper puts a deleted folder back, but on a busy machine it may take longer than all tries to notice.
            let awaits_keeper = is_absent(&error) && !self.shared.has_checked_files_since(failed_at);
            let may_pass = is_out_of_resources(&error) || awaits_keeper || self.shared.must_hold_commits();
            tries += u32::from(!may_pass);
            if tries == TRIES_MAX || self.shared.is_out_of_service() {
                return Err(error);
            }
            if !std::mem::replace(&mut is_reported, true) {
                tracing::error!(%error, "the log can't be written for now: commits wait");
            }
            std::thread::sleep(RETRY_PERIOD);
        }
    }

    /// Fills the file with zeros ahead of the writer. A failure costs only speed.
    fn preallocate(&mut self) {
        let wanted = (self.written.offset() + ZEROS_BYTES).min(SEGMENT_BYTES);
        while self.file_bytes < wanted && has_room(&self.segment.file(), ROOM_BYTES_MIN) {
            if let Err(error) = self.segment.write_at(&ZEROS, self.file_bytes) {
                tracing::debug!(%error, "no zeros are laid ahead in the log");
                return;
            }
            self.file_bytes += ZEROS_BYTES;
        }
    }
}

/// Begins the next segment, with an empty memtable.
fn begin(shared: &Shared, end_before: Position, memtable_bytes_max: usize) -> io::Result<Arc<Segment>> {
    let segment = shared.log.begin(end_before)?;
    let memtable = Memtable::sized_for(memtable_bytes_max);
    lock(&shared.unflushed).begin(IndexedSegment { segment, memtable });
    Ok(shared.log.newest())
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::commit::testing::new_log;
    use crate::wal::format::Extent;

    /// A start that waited for space would not hear the signal to stop.
    #[test]
    #[ignore = "needs Linux: cargo xtask ci slow-tests"]
    fn a_start_that_finds_no_space_ends() {
        let (_dir, _, mut writer) = new_log();
        let full = File::options().read(true).write(true).open("/dev/full");
        writer.segment = Arc::new(Segment::new(1, full.expect("as on every Linux")));
        let error = writer.write_now(|batch| batch.remove(b"a")).expect_err("no space");
        assert!(is_out_of_resources(&error), "{error}");
    }

    /// Linux would read the rest of the page from the disk.
    #[test]
    fn a_write_fills_the_page_of_a_reused_file_that_it_enters_and_no_other() -> io::Result<()> {
        let (dir, _, mut writer) = new_log();
        let path = dir.path().join(format!("log/{:08x}.log", writer.segment.number));
        writer.segment.write_at(&[7; 12_000], writer.written.offset())?;
        writer.file_bytes = path.metadata()?.len();
        for pages in [1, 1, 2] {
            writer.write_now(|batch| batch.store(b"a", |stored| stored.resize(stored.len() + 1_500, 1)))?;
            let rest = std::fs::read(&path)?.split_off(writer.written.offset() as usize);
            let zeros = rest.iter().take_while(|byte| **byte == 0).count() as u64;
            assert_eq!(writer.written.offset() + zeros, pages * PAGE_BYTES);
        }
        Ok(())
    }

    #[test]
    fn only_failures_other_than_lack_of_space_use_up_the_tries_of_a_write() {
        let (_dir, _, mut writer) = new_log();
        writer.may_wait = true;
        let mut attempts = 0;
        let written = writer.retry(|_| -> io::Result<()> {
            attempts += 1;
            let kind = if attempts <= 3 {
                io::ErrorKind::StorageFull
            } else {
                io::ErrorKind::TimedOut
            };
            Err(kind.into())
        });
        assert_eq!((written.is_err(), attempts), (true, 3 + TRIES_MAX));
    }

    #[test]
    fn a_missing_folder_uses_up_no_try_until_the_keeper_has_looked() {
        let (_dir, shared, mut writer) = new_log();
        writer.may_wait = true;
        let mut attempts = 0;
        let written = writer.retry(|_| -> io::Result<()> {
            attempts += 1;
            if attempts == 4 {
                *lock(&shared.files_checked_at) = Some(Instant::now());
            }
            Err(io::ErrorKind::NotFound.into())
        });
        assert_eq!((written.is_err(), attempts), (true, 3 + TRIES_MAX));
    }

    /// Commits twice with a pause between. Returns `batch_since` as it was after the pause, and the extent of the
    /// second commit.
    fn commit_twice(shared: &Shared, writer: Writer) -> (Option<Instant>, Extent) {
        let commit = || shared.queue.push(Token(1), true, |batch| batch.remove(b"a"));
        commit();
        shared.queue.write_out();
        let writer = std::thread::spawn(|| writer.run());
        while lock(&shared.stats).commits == 0 && !shared.is_out_of_service() {
            std::thread::yield_now();
        }
        std::thread::sleep(RETRY_PERIOD);
        let found = (*lock(&shared.batch_since), commit());
        shared.queue.close();
        writer.join().expect("no panic");
        found
    }

    /// After a failed sync the writer must not spin.
    #[test]
    fn a_writer_that_has_failed_rests() {
        let (_dir, shared, writer) = new_log();
        lock(&shared.faults).fsync = FsyncFault::Fail;
        let (_, extent) = commit_twice(&shared, writer);
        assert!(extent.at.offset() < 1_000, "many batches in a moment: {extent:?}");
    }

    /// With no file descriptor for the next segment every commit waits, so the store must report that it has no space.
    #[test]
    #[ignore = "needs Linux: cargo xtask ci slow-tests"]
    fn a_wait_for_the_next_segment_is_seen() {
        let (dir, shared, writer) = new_log();
        symlink("/dev/full", dir.path().join("log/00000002.log")).expect("writable");
        shared.queue.end_segment(1);
        assert!(commit_twice(&shared, writer).0.is_some());
    }
}
