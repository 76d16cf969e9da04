//! Split buckets: several groups share out the slots, and jobs over several of them run as transactions with ordered
//! locks and a two-phase commit. `docs/internals/split-buckets.md` has the protocol.
//!
//! A [`Routine`] is the active side. It runs at any node, and does nothing but call groups: it coordinates a
//! transaction, finishes another node's, drives a split, or merges the feed. Its calls are jobs in [`GROUP_LANGUAGE`],
//! so they are routed, repeated, ordered and committed like all others. No clock decides an order or an outcome.

mod aligning;
mod backups;
mod checkpoints;
mod claims;
mod coordinator;
mod directory;
mod effects;
mod fetcher;
mod fuzzing;
mod granted;
mod group;
mod handover;
#[cfg(test)]
mod helpers;
mod history;
mod kept;
mod language;
mod ledger;
mod locks;
mod map;
mod merging;
mod participant;
#[cfg(test)]
mod planted;
mod reach;
mod reconciling;
mod recovery;
mod requests;
mod routine;
mod scope;
mod shared;
mod splitting;
mod turns;

pub(crate) use checkpoints::{ask_for_checkpoint, wants_checkpoint};
pub use directory::Plan;
pub use fuzzing::take_untrusted;
pub use group::slots_in;
pub(crate) use group::{delete_leftovers, open};
pub use history::Fork;
pub use language::GROUP_LANGUAGE;
pub(crate) use language::GroupLanguage;
pub use map::{GroupJob, GroupNumber, Map, Needs, Route};
pub use recovery::Errand;
pub use routine::{Outgoing, Report, Routine};
pub use scope::{Need, Redirect};
pub(crate) use scope::{Obstacle, Scope};
