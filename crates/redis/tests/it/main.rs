//! The commands, driven over records in memory.

mod additions;
mod backlog;
mod chunks;
mod claims;
mod collections;
mod dumps;
mod eviction;
mod fields;
mod groups;
mod jobs;
mod key_model;
mod keys;
mod lines;
mod memcached;
mod node_forms;
mod notifications;
mod numbers;
mod operations;
mod places;
mod sizes;
mod split;
mod stored;
mod strings;
mod sweep;
mod trims;
