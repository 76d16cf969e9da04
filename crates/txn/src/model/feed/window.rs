//! The watch window: the part of the change feed that watchers may read while backups keep the feed too. It is what the
//! feed would be without the backups. Otherwise each backup would show deleted values to whoever may read the bucket.

/// Who keeps the feed on, or reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consumer {
    Watcher,
    Backup,
}

/// The default value is no window: watchers may read all of the feed. Times are running times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WatchWindow {
    /// The window has the changes after this revision, at which a watcher has opened it.
    pub floor: u64,
    /// Older changes are outside the window; 0 if no watcher has opened it.
    pub kept_ms: u64,
    /// The window closes after this time, unless a watcher renews it.
    pub until_ms: u64,
    /// Backups rely on the feed until this time.
    pub backups_until_ms: u64,
}

impl WatchWindow {
    #[inline]
    pub(crate) fn exists(self) -> bool {
        self.backups_until_ms > 0
    }

    /// Watchers may read the changes after this revision; `None` while they may read none.
    pub(crate) fn floor_at(self, now_ms: u64) -> Option<u64> {
        let is_open = !self.exists() || (self.kept_ms > 0 && now_ms <= self.until_ms);
        is_open.then_some(self.floor)
    }

    /// True if a change of this time is too old for watchers.
    pub(crate) fn has_passed(self, time_ms: u64, now_ms: u64) -> bool {
        self.exists() && time_ms.saturating_add(self.kept_ms) < now_ms
    }

    /// Opens the window after `revision`, or keeps it open.
    pub(crate) fn renew(&mut self, kept_ms: u64, revision: u64, now_ms: u64) {
        if self.floor_at(now_ms).is_none() {
            self.floor = revision;
        }
        let until_ms = now_ms.saturating_add(kept_ms);
        if until_ms >= self.until_ms {
            self.kept_ms = kept_ms;
            self.until_ms = until_ms;
        }
    }
}
