//! The instruments: `torc bench` as a load generator, CPU time, cgroups, and the medians of runs.

pub mod cgroup;
pub mod connection;
pub mod cpu;
pub mod load;
pub mod numbers;
pub mod run;
pub mod statistics;
