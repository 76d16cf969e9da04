//! `torc export` and `torc import`, and the file formats that they share.

mod conversion;
mod etcd;
pub(crate) mod export;
pub(crate) mod import;
mod lines;
pub(crate) mod output;
mod pieces;
mod proof;
mod revisions;
mod settings;
mod snapshot;
mod sorted_file;
mod sources;
mod spool;
mod tables;
