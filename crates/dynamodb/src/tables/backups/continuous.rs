//! The replies to DescribeContinuousBackups and UpdateContinuousBackups. Their job knows only the table's setting. The
//! node replaces the job's reply with what the cluster's backups can restore.

use crate::protocol::reply::{BackupReply, Reply, date};
use crate::tables::recovery::{Recovery, describe_backups};

const DAY_MS: u64 = 86_400_000;

#[derive(Clone, Debug, PartialEq)]
pub struct ContinuousBackups {
    pub is_update: bool,
    recovery: Option<Recovery>,
    is_lenient: bool,
}

/// Moments to all of which the tables can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    pub earliest_ms: u64,
    pub latest_ms: u64,
    /// The change feed continues the last backup, so that `latest_ms` is the present.
    pub is_open: bool,
}

impl ContinuousBackups {
    /// Reads the body of a job's successful response; `None` for the other operations.
    pub fn of(operation: &str, body: &[u8], is_lenient: bool) -> Option<Self> {
        let is_update = operation == "UpdateContinuousBackups";
        (is_update || operation == "DescribeContinuousBackups").then(|| Self {
            is_update,
            recovery: Recovery::of_body(body),
            is_lenient,
        })
    }

    pub fn is_enabled(&self) -> bool {
        self.recovery.is_some()
    }

    /// The part of the cluster's window that holds for the table. It begins on a whole second, since some SDKs drop the
    /// milliseconds of a date that is passed back. So an open window may begin up to a second after its end.
    pub fn narrow(&self, window: Window) -> Option<Window> {
        let Recovery { since_ms, days } = self.recovery?;
        let period_ms = u64::from(days) * DAY_MS;
        let earliest_ms = (window.earliest_ms.max(since_ms)).max(window.latest_ms.saturating_sub(period_ms));
        let rounded_ms = earliest_ms.checked_next_multiple_of(1_000)?;
        let has_moments = window.is_open && earliest_ms <= window.latest_ms || rounded_ms <= window.latest_ms;
        has_moments.then_some(Window {
            earliest_ms: rounded_ms,
            ..window
        })
    }

    /// The reply of a cluster that keeps backups for `keep_days`, or for ever if that is 0. It names a period only
    /// while changes are being recorded.
    pub fn describe(&self, keep_days: u64, window: Option<Window>) -> BackupReply {
        let days_max = if keep_days == 0 { u64::MAX } else { keep_days };
        let period = self.recovery.map(|recovery| {
            let days = u64::from(recovery.days).min(days_max);
            Reply::new()
                .with_some("RecoveryPeriodInDays", window.filter(|it| it.is_open).map(|_| days))
                .with_some("EarliestRestorableDateTime", window.map(|it| date(it.earliest_ms)))
                .with_some("LatestRestorableDateTime", window.map(|it| date(it.latest_ms)))
        });
        BackupReply(describe_backups("ENABLED", period))
    }

    /// Terraform fails unless the status that it has asked for is shown. So a lenient node shows that, but no period.
    pub(super) fn without_backups(&self) -> BackupReply {
        let period = (self.is_lenient && self.is_enabled()).then(Reply::new);
        BackupReply(describe_backups("DISABLED", period))
    }
}
