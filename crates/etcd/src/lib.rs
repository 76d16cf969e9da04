//! etcd's v3 API as a [`Language`](torc_txn::Language) of jobs. It has no IO, no clock and no randomness of its own.
//!
//! ```text
//! the client's thread (`client`):  request ──▶ check ──▶ job             reply ──▶ response
//! the leader (`commands`):                                └──▶ run on records ──┘
//! ```
//!
//! `docs/internals/etcd.md` shows the records.

#![warn(unreachable_pub)]
// Each thread has its own planted bug. Clippy takes this exception only for a whole crate.
#![cfg_attr(feature = "mutants", allow(clippy::disallowed_macros))]

pub mod client;
mod commands;
pub mod fuzzing;
mod job;
mod language;
pub mod limits;
mod memory;
pub mod mutants;
pub mod protocol;
pub mod snapshot;
mod storage;

pub use job::{Reply, Summary, deletion_probe, name_of};
pub use language::Etcd;
pub use memory::InMemory;
pub use protocol::error::{Code, Error, Result};
