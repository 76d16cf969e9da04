//! Foundations: ids, time, randomness, limits, codecs and planted bugs. This module imports nothing else of the core.

pub(crate) mod cursor;
pub(crate) mod deadlines;
pub mod fair_queue;
pub mod features;
pub mod id;
pub mod limits;
pub mod map;
pub mod mutants;
pub(crate) mod numbers;
pub(crate) mod packed;
pub mod random;
pub mod short_key;
pub mod time;

pub use torc_txn::Backoff;
