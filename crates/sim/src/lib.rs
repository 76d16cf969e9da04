//! Deterministic simulation testing: nodes of Torc's core in virtual time, on a faulty network and faulty disks, with
//! clients, and checkers of what the clients were promised. One seed gives one run, always the same.
//!
//! A seed draws a [`setup`], from which a `world` of hosts is built. [`run`] hands that to the driver of its kind:
//! `available`, `consistent` or `access`. [`search`] runs many seeds, and [`scenarios`] stages what they seldom meet.

#![warn(unreachable_pub)]
mod access;
mod available;
mod checkers;
mod consistent;
pub mod coverage;
pub mod excuses;
pub mod fault_free;
mod faults;
pub mod fuzzing;
pub mod gossip;
mod history;
mod languages;
pub mod measure;
pub mod report;
mod rng;
pub mod run;
pub mod scenarios;
pub mod search;
pub mod setup;
mod workloads;
mod world;
