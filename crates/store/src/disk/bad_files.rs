//! The files of the tables that have failed a checksum, and how far the repair of each has come.
//!
//! ```text
//! a read fails ──▶ suspected ──verified──▶ mismatched or damaged ──rewritten──▶ forgotten
//!                                                  └──▶ reported ──discarded────────▲
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use torc_core::base::Backoff;

use crate::base::lock::lock;
use crate::base::ranges::NameRange;

/// The pause after a failed step of a repair doubles within these bounds, since each try may copy many tables.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(600));

/// What is known of a file, from the least to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Verdict {
    /// A read has failed, and the file is not verified yet.
    Suspected,
    /// All parts of the file are intact, but the checksum of the whole is wrong. `lsm-tree` records a wrong one when
    /// the system takes only a part of a write.
    Mismatched,
    Damaged,
}

struct BadFile {
    verdict: Verdict,
    /// When the next step of its repair is due.
    due: Instant,
    backoff: Backoff,
    /// The ranges of storage keys that its repair loses, as reported to the node. The repair waits for the node's
    /// order to discard them.
    reported: Vec<NameRange>,
}

#[derive(Default)]
pub(crate) struct BadFiles {
    files: Mutex<BTreeMap<PathBuf, BadFile>>,
    /// How many files were found damaged since the start.
    pub found: AtomicU64,
}

impl BadFiles {
    /// Notes what is known of a file. True if that is worse than a suspicion, and than what was known before.
    pub(crate) fn record(&self, path: &Path, verdict: Verdict) -> bool {
        let mut files = lock(&self.files);
        let file = files.entry(path.to_owned()).or_insert_with(|| BadFile {
            verdict: Verdict::Suspected,
            due: Instant::now(),
            backoff: BACKOFF,
            reported: Vec::new(),
        });
        if verdict <= file.verdict {
            return false;
        }
        file.verdict = verdict;
        self.found.fetch_add(u64::from(verdict == Verdict::Damaged), Relaxed);
        true
    }

    /// Notes the ranges that are reported to the node. An earlier report stays in force, since the next order to
    /// discard may answer that one.
    pub(crate) fn record_report(&self, path: &Path, lost: &[NameRange]) {
        self.record(path, Verdict::Damaged);
        if let Some(file) = lock(&self.files).get_mut(path).filter(|file| file.reported.is_empty()) {
            file.reported = lost.to_vec();
        }
    }

    /// Takes the reported ranges for a discard. If the file outlasts it, its repair goes on after a pause.
    pub(crate) fn take_report(&self, path: &Path, now: Instant) -> Vec<NameRange> {
        self.postpone(path, now);
        let mut files = lock(&self.files);
        files
            .get_mut(path)
            .map_or(Vec::new(), |file| std::mem::take(&mut file.reported))
    }

    pub(crate) fn postpone(&self, path: &Path, now: Instant) {
        if let Some(file) = lock(&self.files).get_mut(path) {
            file.due = now + file.backoff.next_pause();
        }
    }

    /// Forgets the files that are gone, or intact after all. True if there were any.
    pub(crate) fn forget(&self, is_over: impl Fn(&Path) -> bool) -> bool {
        lock(&self.files).extract_if(.., |path, _| is_over(path)).count() > 0
    }

    /// The file whose next step has been due for longest.
    pub(crate) fn next(&self, now: Instant) -> Option<(PathBuf, Verdict)> {
        let files = lock(&self.files);
        let due = files
            .iter()
            .filter(|(_, file)| file.reported.is_empty() && file.due <= now);
        let (path, file) = due.min_by_key(|(_, file)| file.due)?;
        Some((path.clone(), file.verdict))
    }

    pub(crate) fn contains(&self, path: &Path) -> bool {
        lock(&self.files).contains_key(path)
    }

    /// All files whose next step is due.
    pub(crate) fn due(&self, now: Instant) -> Vec<PathBuf> {
        let files = lock(&self.files);
        let due = files.iter().filter(|(_, file)| file.due <= now);
        due.map(|(path, _)| path.clone()).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.files).is_empty()
    }

    /// True if a file needs a rewrite, for which the store needs no order.
    pub(crate) fn await_rewrite(&self) -> bool {
        let awaits = |file: &BadFile| file.verdict > Verdict::Suspected && file.reported.is_empty();
        lock(&self.files).values().any(awaits)
    }

    pub(crate) fn is_damaged(&self, path: &Path) -> bool {
        lock(&self.files)
            .get(path)
            .is_some_and(|file| file.verdict == Verdict::Damaged)
    }

    pub(crate) fn has_damaged_below(&self, folder: &Path) -> bool {
        lock(&self.files)
            .iter()
            .any(|(path, file)| file.verdict == Verdict::Damaged && path.starts_with(folder))
    }

    /// How many files are damaged and not replaced yet.
    pub(crate) fn unrepaired(&self) -> usize {
        lock(&self.files)
            .values()
            .filter(|file| file.verdict == Verdict::Damaged)
            .count()
    }
}
