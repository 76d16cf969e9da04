//! DynamoDB's API as a language of jobs. It has no IO, no clock and no randomness of its own.
//!
//! ```text
//! the client's thread:  JSON ──▶ model ──▶ compile ──▶ job            reply ──▶ JSON
//! the leader:                                           └──▶ run on records ──┘
//! ```
//!
//! All tables lie in one consistent bucket, the *pool*. `docs/internals/dynamodb.md` shows its records.

#![warn(unreachable_pub)]
// Each thread has its own planted bug. Clippy takes this exception only for a whole crate.
#![cfg_attr(feature = "mutants", allow(clippy::disallowed_macros))]

mod arn;
mod caller;
mod capacity;
mod counts;
mod error;
mod expression;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod items;
mod job;
mod json;
mod language;
pub mod limits;
mod memory;
mod messages;
mod model;
pub mod mutants;
mod names;
mod operations;
mod pages;
mod partiql;
mod pool;
mod refused;
mod reply;
mod retries;
mod schema;
mod streams;
mod sweep;
mod tables;
mod ttl;
mod value;
mod work;

pub use arn::is_name as is_table_name;
pub use caller::{Access, Attempt, Caller, Need, TableNames};
pub use error::{Error, ErrorKind, Result};
pub use job::Call;
pub use language::DynamoDb;
pub use memory::InMemory;
pub use operations::{Operation, Plan};
pub use reply::Response;
pub use tables::{Restore, RestoreStep, Schemas, inventory};
