//! In a split bucket, each access of a job is checked against its group's slots and against the locks of transactions.
//! This is what those checks remember of the running job.

use crate::model::redirect::Obstacle;

#[derive(Default)]
pub(crate) struct AccessChecks {
    /// Why the job can't continue.
    pub obstacle: Option<Obstacle>,
    /// The job is the group's own work, such as the sweep. It respects slots and locks by itself, so its accesses are
    /// not checked.
    pub is_unchecked: bool,
    /// The job has scanned a page of keys. Its further scans queue for all slots, since a long scan would always meet
    /// some lock.
    pub has_scanned_heads: bool,
}
