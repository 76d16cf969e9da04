//! Keys as portable elements and pieces: the form that exports, imports, DUMP and RDB files share.
//!
//! The commands that use it are in `commands/backup/` and `commands/keys/dumps.rs`.

pub(crate) mod building;
pub(crate) mod element;
pub(crate) mod fingerprint;
pub(crate) mod piece;
pub(crate) mod reading;
