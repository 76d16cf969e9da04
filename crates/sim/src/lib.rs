//! Deterministic simulation testing: nodes of Torc's core in virtual time, on a faulty network and faulty disks, with
//! clients, and checkers of what the clients were promised. One seed gives one run, always the same.

#![warn(unreachable_pub)]
pub mod access;
mod checkers;
pub mod consistent;
pub mod coverage;
pub mod gossip;
mod history;
pub mod measure;
#[cfg(feature = "mutants")]
pub mod mutants;
mod rng;
pub mod run;
pub mod scenarios;
pub mod setup;
pub mod sweep;
pub mod workloads;
mod world;
