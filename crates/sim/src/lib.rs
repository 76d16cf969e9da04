//! The simulated world: nodes of Torc's core in virtual time on a hostile network and hostile disks, clients, and
//! checkers that judge what the clients were promised. One seed gives one run, always the same.

pub mod calm;
pub mod chance;
pub mod changes;
pub mod checkers;
pub mod claims;
pub mod clients;
pub mod consistent;
pub mod crowd;
mod decisions;
pub mod delays;
pub mod faults;
mod forgery;
pub mod gossip;
pub mod history;
mod homes;
pub mod keys;
mod last_look;
pub mod leavers;
pub mod lookup;
pub mod measurements;
#[cfg(feature = "mutants")]
pub mod mutants;
pub mod operator;
pub mod placements;
pub mod places;
pub mod rate;
pub mod redis;
pub mod run;
pub mod scenario;
pub mod scenes;
mod scratch;
pub mod shown;
pub mod signatures;
pub mod sweep;
pub mod village_rules;
pub mod world;
