//! The format of backups: the names of their files, the envelope of each file, manifests and records.

pub(crate) mod manifest;
pub(crate) mod names;
pub(crate) mod records;
pub(crate) mod sealing;
