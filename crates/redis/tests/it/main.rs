//! The commands, driven over records in memory.

mod additions;
mod claims;
mod collections;
mod jobs;
mod key_model;
mod keys;
mod lines;
mod operations;
mod strings;
mod sweep;
