//! What a member of a Raft group refuses on a full disk. `leader::disk_shortage` decides what happens when no majority
//! of the group has room.

use crate::model::storage::DiskSpace;
use crate::site::Site;

/// True if the jobs (batches of commands) that run here may not add data. A job's context tells its commands so, and
/// they do the refusing, since only they know which writes free space.
#[must_use]
pub(super) fn refuses_new_data(site: &Site) -> bool {
    site.health.space != DiskSpace::Enough
}

/// True if this member takes neither log entries nor a snapshot. While space is merely scarce it takes both.
#[must_use]
pub(super) fn refuses_replication(site: &Site) -> bool {
    site.health.space == DiskSpace::Gone
}
