//! Tests of the Redis frontend, against a whole node with an in-memory store: what a client sends, and what it gets.

mod access;
mod batches;
mod discovery;
mod docs;
mod hash_scans;
mod jobs;
mod long_transactions;
mod memcached;
mod memory_budget;
mod merging;
mod node;
mod options;
mod order;
mod parts;
mod programs;
mod protocol;
mod pubsub;
mod readonly;
mod redis;
mod statistics;
mod torc;
mod tracking;
mod transactions;
mod transfers;
