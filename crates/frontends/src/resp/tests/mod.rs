//! Commands against a whole node with a store in memory: what a client sends, what it gets.

mod discovery;
mod hash_scans;
mod jobs;
mod messages;
mod node;
mod order;
mod parts;
mod protocol;
mod readonly;
mod redis;
mod room;
mod torc;
