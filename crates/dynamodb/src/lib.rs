//! DynamoDB's API as a [`Language`](torc_txn::Language) of jobs. It has no IO, no clock and no randomness of its own.
//!
//! ```text
//! the client's thread:  JSON ──▶ check ──▶ compile ──▶ job            reply ──▶ JSON
//! the leader:                                           └──▶ run on records ──┘
//! ```
//!
//! All tables lie in one consistent bucket, the *tables' bucket*. `docs/internals/dynamodb.md` shows its records.

#![warn(unreachable_pub)]
// Each thread has its own planted bug. Clippy takes this exception only for a whole crate.
#![cfg_attr(feature = "mutants", allow(clippy::disallowed_macros))]

mod command;
mod dispatch;
mod expression;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod idempotency;
mod indexes;
mod items;
pub mod limits;
pub mod mutants;
mod partiql;
mod protocol;
mod query_scan;
mod storage;
mod streams;
mod sweep;
mod tables;
mod ttl;
mod validation;
mod value;

pub use dispatch::job::{Call, inventory, operation_of};
pub use dispatch::language::DynamoDb;
pub use dispatch::memory::InMemory;
pub use dispatch::operations::{Operation, RequestPlan};
pub use dispatch::response::Response;
pub use dispatch::snapshot::SelectedTables;
pub use protocol::caller::{Access, Attempt, Caller, Need, TableNames};
pub use protocol::error::{Error, ErrorKind, Result};
pub use protocol::reply::BackupReply;
pub use protocol::table_names::is_table_name;
pub use tables::backups::{
    Backup, BackupArn, BackupCall, BackupName, BackupRequest, ContinuousBackups, Conversion, CreateBackup, ListBackups,
    NamedTable, RestoreSource, RestoreTable, Window,
};
pub use tables::{Restore, RestoreStep, SavedTable, SavedTables, Schemas};
