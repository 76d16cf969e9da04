//! What the leader of a split bucket's group does at the request of a [coordinator task](crate::coordinator): its part
//! in transactions, splits, watches and backups. `language.rs` dispatches the requests.

pub(crate) mod backups;
pub(crate) mod blocking;
pub(crate) mod checkpoints;
pub(crate) mod commit;
pub(crate) mod effects;
pub(crate) mod language;
pub(crate) mod open;
pub(crate) mod orphaned_ranges;
pub(crate) mod recovery;
pub(crate) mod retained_copies;
pub(crate) mod script_copies;
pub(crate) mod shared_records;
pub(crate) mod split;
