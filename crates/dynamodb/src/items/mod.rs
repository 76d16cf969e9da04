//! Operations on items by their keys: singly, in batches and in transactions.

pub(crate) mod keys;
pub(crate) mod write;
