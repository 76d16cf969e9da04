//! A node's life as a process: opening the store, starting the tasks, and graceful shutdown.

mod open_store;
mod salvage;
pub mod start;
mod stop;
