//! The data model: buckets, keys, versioned records, quorums, commands and outcomes, and the storage interface.

pub mod bucket;
pub mod causality;
pub mod command;
pub(crate) mod digest;
pub mod hashes;
pub mod key;
pub mod keyspace;
pub mod loss;
pub mod outcome;
pub mod outline;
pub(crate) mod question;
pub mod quorum;
pub mod read;
pub mod seal;
pub mod storage;
pub mod summary;
