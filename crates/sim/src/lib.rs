//! The simulated world: nodes of Torc's core in virtual time on a hostile network and hostile disks, clients, and
//! checkers that judge what the clients were promised. One seed gives one run, always the same.

pub mod checkers;
pub mod consistent;
pub mod gossip;
pub mod history;
pub mod measure;
#[cfg(feature = "mutants")]
pub mod mutants;
pub mod rng;
pub mod run;
pub mod scenarios;
pub mod setup;
pub mod sweep;
pub mod workloads;
pub mod world;
