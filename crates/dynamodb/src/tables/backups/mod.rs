//! DynamoDB's operations on backups. They make no job: the node answers them from the backups of its cluster. A
//! *backup of a table* is that table within one of those. This folder checks the requests and words the replies.

mod backup;
mod continuous;
mod conversion;
mod create;
mod list;
mod messages;
mod resources;
mod restore;

pub use backup::{Backup, BackupName};
pub use continuous::{ContinuousBackups, Window};
pub use conversion::Conversion;
pub use create::CreateBackup;
pub use list::ListBackups;
pub use resources::{BackupArn, NamedTable};
pub use restore::{RestoreSource, RestoreTable};

use crate::command::Compile;
use crate::protocol::caller::{Access, Attempt, Need};
use crate::protocol::error::Result;
use crate::protocol::reply::BackupReply;
use crate::tables::target::need;

pub(crate) const OPERATIONS: &[(&str, Compile<BackupRequest>)] = &[
    ("CreateBackup", |json, caller| {
        create::compile(json, caller).map(BackupRequest::Create)
    }),
    ("DescribeBackup", |json, caller| {
        BackupArn::of(json, caller).map(BackupRequest::Describe)
    }),
    ("ListBackups", |json, caller| {
        list::compile(json, caller).map(BackupRequest::List)
    }),
    ("RestoreTableFromBackup", |json, caller| {
        restore::from_backup(json, caller).map(BackupRequest::Restore)
    }),
    ("RestoreTableToPointInTime", |json, caller| {
        restore::to_point_in_time(json, caller).map(BackupRequest::Restore)
    }),
];

/// A compiled request about backups, ready to be authorized.
#[derive(Clone, Debug, PartialEq)]
pub struct BackupCall {
    pub request: BackupRequest,
    pub attempt: Option<Attempt>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum BackupRequest {
    Create(CreateBackup),
    Describe(BackupArn),
    List(ListBackups),
    Restore(RestoreTable),
    /// The second half of DescribeContinuousBackups and UpdateContinuousBackups, after their job.
    Continuous(ContinuousBackups),
}

impl BackupRequest {
    /// The grants that the caller must have.
    pub fn needs(&self) -> Vec<Need> {
        match self {
            Self::Create(create) => need(Access::Manage, &create.table.name),
            Self::Describe(arn) => need(Access::Describe, &arn.table.name),
            Self::List(_) | Self::Continuous(_) => Vec::new(),
            Self::Restore(restore) => [
                need(Access::Manage, &restore.target),
                need(Access::Read, &restore.source.table().name),
            ]
            .concat(),
        }
    }

    /// The answer of a cluster that has no target for backups.
    pub fn without_backups(&self) -> Result<BackupReply> {
        match self {
            Self::Create(_) => Err(messages::no_backups()),
            Self::Describe(arn) => Err(arn.not_found()),
            Self::List(list) => Ok(list.page(Vec::new(), None)),
            Self::Restore(restore) => Err(match &restore.source {
                RestoreSource::Backup(arn) => arn.not_found(),
                RestoreSource::Moment { table, .. } => messages::no_recovery(&table.name),
            }),
            Self::Continuous(continuous) => Ok(continuous.without_backups()),
        }
    }
}
