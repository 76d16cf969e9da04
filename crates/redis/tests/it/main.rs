//! The commands, driven over records in memory.

mod additions;
mod claims;
mod collections;
mod dumps;
mod fields;
mod groups;
mod jobs;
mod key_model;
mod keys;
mod lines;
mod operations;
mod places;
mod strings;
mod sweep;
