//! Command handlers: one file per group, one function per command.

pub mod about;
pub mod client;
pub mod cluster;
pub mod config;
pub mod expiry;
pub mod hashes;
pub mod keys;
pub mod messages;
pub mod scans;
pub mod sentinel;
pub mod server;
pub mod strings;
pub mod torc;
pub mod transactions;
