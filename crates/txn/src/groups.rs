//! Split buckets: several groups share out the slots, and jobs over several of them run as transactions with ordered
//! locks and a two-phase commit. `docs/internals/split-buckets.md` has the protocol.
//!
//! A [`Routine`] is the active side. It runs at any node, and does nothing but call groups: it coordinates a
//! transaction, finishes another node's, drives a split, or merges the feed. Its calls are jobs in [`GROUP_LANGUAGE`],
//! so they are routed, repeated, ordered and committed like all others. No clock decides an order or an outcome.

pub use crate::coordinator::recovery::Errand;
pub use crate::coordinator::routing::directory::Plan;
pub use crate::coordinator::routing::map::{GroupJob, GroupNumber, Map, Needs, Route};
pub use crate::coordinator::task::{Outgoing, Report, Routine};
pub use crate::fuzzing::take_untrusted;
pub use crate::participant::language::GROUP_LANGUAGE;
pub use crate::protocol::fork::Fork;
pub use crate::state::access::{Need, Redirect};
pub use crate::state::group::slots_in;
