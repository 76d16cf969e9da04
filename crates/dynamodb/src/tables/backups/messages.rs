//! Errors of operations on backups.

use crate::protocol::error::{Error, ErrorKind};
use crate::protocol::messages::{excerpt, invalid_parameter};

pub(crate) fn no_backups() -> Error {
    let text = "The cluster has no target for backups; set `backup.to` at every node";
    Error::new(ErrorKind::ContinuousBackupsUnavailable, text)
}

pub(crate) fn no_backup(arn: &str) -> Error {
    Error::new(ErrorKind::BackupNotFound, format!("Backup not found: {}", excerpt(arn)))
}

pub(crate) fn bad_backup_arn(arn: &str) -> Error {
    Error::validation(format!("Invalid Backup ARN: {}", excerpt(arn)))
}

pub(crate) fn backup_in_use(arn: &str) -> Error {
    Error::new(ErrorKind::BackupInUse, format!("Backup is being created: {arn}"))
}

pub(crate) fn no_recovery(table: &str) -> Error {
    let text = format!("Point in time recovery is not enabled for table '{table}'");
    Error::new(ErrorKind::PointInTimeRecoveryUnavailable, text)
}

pub(crate) fn not_backed_up(table: &str) -> Error {
    let text = format!("Table '{table}' can be restored to a point in time once a backup of the cluster has ended");
    Error::new(ErrorKind::PointInTimeRecoveryUnavailable, text)
}

pub(crate) fn bad_restore_time() -> Error {
    let text = "RestoreDateTime must be between EarliestRestorableDateTime and LatestRestorableDateTime";
    Error::new(ErrorKind::InvalidRestoreTime, text)
}

pub(crate) fn target_exists(table: &str) -> Error {
    Error::new(ErrorKind::TableAlreadyExists, format!("Table already exists: {table}"))
}

pub(crate) fn target_in_use(table: &str) -> Error {
    Error::new(ErrorKind::TableInUse, format!("Table is being restored: {table}"))
}

pub(crate) fn not_one_of(first: &str, second: &str) -> Error {
    invalid_parameter(format!("Exactly one of {first} and {second} must be specified"))
}

pub(crate) fn other_index(index: &str) -> Error {
    invalid_parameter(format!(
        "Index {index} does not match a secondary index of the source table, and cannot be created during a restore"
    ))
}
