//! Watches. One reader for each thread and bucket serves all watches that are up to date. The others catch up alone.

pub(crate) mod delivery;
pub(crate) mod events;
pub(crate) mod hub;
mod index;
mod reader;
mod stream;
