//! The benchmarks themselves, one for each value of `--only`.

pub mod counts;
pub mod etcd;
pub mod interfaces;
pub mod level;
pub mod memory;
pub mod merging;
pub mod overwrites;
pub mod shapes;
pub mod single;
pub mod upkeep;
