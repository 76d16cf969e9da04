//! The database, driven over records in memory by a tiny language.

mod feed;
mod jobs;
mod kv;
mod lines;
mod scans;
