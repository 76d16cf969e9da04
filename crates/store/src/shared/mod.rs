//! What a store's threads share: the state of the engine, and the queues of the reader threads.

pub(crate) mod readers;
pub(crate) mod state;
