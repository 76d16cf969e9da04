//! Tests that run whole commands and also need the crate's internals. The others are in `tests/it/`.

mod backups;
mod collections;
mod separators;
mod set_algebra;
