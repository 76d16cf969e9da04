//! The benchmarks themselves, one for each value of `--only`.

pub mod counts;
pub mod etcd;
pub mod level;
pub mod merging;
pub mod overwrites;
pub mod security;
pub mod shapes;
pub mod single;
pub mod size;
pub mod upkeep;
pub mod ycsb;
