//! What a database keeps in memory, and the synchronous changes of it. Nothing here reads a record: whatever must wait
//! for the store lies in [`crate::tx`] or above.
//!
//! `job/`, `table/`, `background/` and `group/` define the parts, [`leader::State`] holds them all, and the files
//! above `leader.rs` add its methods by subject.

pub(crate) mod access;
mod adoption;
pub(crate) mod background;
pub(crate) mod changed_keys;
pub(crate) mod deletions;
pub(crate) mod feed;
pub(crate) mod group;
pub(crate) mod group_status;
pub(crate) mod held_locks;
pub(crate) mod job;
pub(crate) mod keys;
pub(crate) mod leader;
pub(crate) mod locking;
pub(crate) mod reads;
mod roles;
pub(crate) mod savepoints;
pub(crate) mod scope;
pub(crate) mod size;
pub(crate) mod table;
