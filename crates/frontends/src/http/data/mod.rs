//! The data path: requests about keys and locks become commands for the core, and their outcomes become replies.

pub(crate) mod available;
pub(crate) mod batch;
pub(crate) mod consistent;
pub(crate) mod import;
pub(crate) mod inspect;
pub(crate) mod redis;
pub(crate) mod rendering;
pub(crate) mod search;
pub(crate) mod snapshot;
