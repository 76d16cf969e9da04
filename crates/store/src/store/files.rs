//! Whether the store could be opened again from its files. The keeper checks that, so nothing here waits for a check.

use std::thread::JoinHandle;
use std::time::Instant;

use super::{KEEPER_THREAD, Store};
use crate::api::missing_files::{FilesState, MissingFiles};
use crate::base::lock::lock;
use crate::wal::segment::Segment;

impl Store {
    /// Has the files checked out of turn. Requests that come together share one check. Returns the time to give to
    /// [`Self::has_checked_files_since`].
    #[must_use]
    pub fn request_files_check(&self) -> Instant {
        let requested_at = Instant::now();
        let mut threads = self.threads.iter().map(JoinHandle::thread);
        if let Some(keeper) = threads.find(|thread| thread.name() == Some(KEEPER_THREAD)) {
            keeper.unpark();
        }
        requested_at
    }

    /// True once every file that was missing at this time is saved, or known to [`Self::why_no_restart`].
    #[must_use]
    pub fn has_checked_files_since(&self, time: Instant) -> bool {
        self.shared.has_checked_files_since(time)
    }

    /// The files that were last found missing, if any were since the store was opened.
    #[must_use]
    pub fn missing_files(&self) -> Option<MissingFiles> {
        lock(&self.shared.missing_files).clone()
    }

    /// What is known to keep the store from being opened again, as of the last check.
    #[must_use]
    pub fn why_no_restart(&self) -> Option<String> {
        if let Some(missing) = self
            .missing_files()
            .filter(|missing| missing.state != FilesState::Saved)
        {
            return Some(missing.to_string());
        }
        if let Some(obstacle) = &*lock(&self.shared.start_obstacle) {
            return Some(obstacle.clone());
        }
        let is_damaged = self.shared.log.bytes_of(Segment::is_damaged) > 0;
        is_damaged.then(|| "a damaged segment of the log is not replaced yet, and may prevent a start".into())
    }
}
