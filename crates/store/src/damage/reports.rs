//! Reports files that can't be read as corrupt, and withdraws the reports of those that are back.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::base::lock::lock;
use crate::tables::trees::Tables;
use crate::tables::verify::corrupt;

/// A file that still awaits its repair is reported again this often.
const REPORT_PERIOD: Duration = Duration::from_secs(60);

/// The files that were reported for one cause.
pub(super) struct Reports {
    cause: &'static str,
    reported: BTreeSet<PathBuf>,
    reported_at: Instant,
}

impl Reports {
    pub(super) fn new(cause: &'static str) -> Self {
        Self {
            cause,
            reported: BTreeSet::new(),
            reported_at: Instant::now(),
        }
    }

    /// Takes all files to which the cause applies now.
    pub(super) fn update(&mut self, tables: &Tables, bad: BTreeSet<PathBuf>) {
        self.reported.difference(&bad).for_each(|path| withdraw(tables, path));
        if bad.is_empty() && !self.reported.is_empty() {
            tables.resume_merges();
        }
        if self.reported_at.elapsed() > REPORT_PERIOD && !tables.is_damaged() {
            self.reported.clear();
        }
        let new = &bad - &self.reported;
        if !new.is_empty() {
            for (&number, file) in tables.files().iter().filter(|(_, file)| new.contains(&file.path)) {
                tables.add_corruption(corrupt(tables, number, file, self.cause));
            }
            self.reported_at = Instant::now();
        }
        self.reported = bad;
    }
}

/// Withdraws the report of a file that is readable again or replaced. A paused scrub may not have taken it yet.
pub(super) fn withdraw(tables: &Tables, file: &Path) {
    lock(&tables.corrupt).retain(|corrupt| Path::new(&corrupt.file) != file);
    tables.forget_bad_files(|path| path == file);
}
