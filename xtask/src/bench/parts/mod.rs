//! The benchmarks themselves, one for each value of `--only`.

pub mod dynamodb;
pub mod etcd;
pub mod expiry;
pub mod failover;
pub mod level;
pub mod loading;
pub mod repair;
pub mod security;
pub mod shards;
pub mod single;
pub mod size;
pub mod upkeep;
pub mod ycsb;
