//! Participant.

pub(crate) mod backups;
pub(crate) mod checkpoints;
pub(crate) mod commit;
pub(crate) mod effects;
pub(crate) mod language;
pub(crate) mod retained_copies;
pub(crate) mod shared_records;
pub(crate) mod split;
pub(crate) mod turns;
