//! What lies at a target: the names of the files, their envelope, manifests and records.

pub(crate) mod manifest;
pub(crate) mod names;
pub(crate) mod records;
pub(crate) mod sealing;
