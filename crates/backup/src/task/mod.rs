//! What the tasks of backups, verifications and restores have in common.

pub(crate) mod backup_points;
pub(crate) mod clock;
pub(crate) mod record_files;
pub(crate) mod worker;
