//! Fuzzing of a fault-free cluster with clients and peers that send altered data. `fuzz/` drives it by coverage.

pub mod claims;
mod forgery;
