//! Command handlers: one file per group, one function per command.

pub(crate) mod acl;
pub(crate) mod auth;
pub(crate) mod call;
pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod config;
pub(crate) mod counters;
pub(crate) mod databases;
pub(crate) mod expiry;
pub(crate) mod handlers;
pub(crate) mod hashes;
pub(crate) mod info;
pub(crate) mod introspection;
pub(crate) mod keys;
pub(crate) mod monitor;
mod other_clients;
pub(crate) mod pubsub;
pub(crate) mod redirects;
pub(crate) mod scans;
pub(crate) mod sentinel;
pub(crate) mod server;
pub(crate) mod sets;
pub(crate) mod statistics;
pub(crate) mod strings;
pub(crate) mod torc;
mod tracking;
pub(crate) mod transactions;
