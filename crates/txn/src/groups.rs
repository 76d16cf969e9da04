//! The driver's interface to split buckets. Several groups divide the slots among them, and jobs over several groups
//! run as transactions, with ordered locks and a two-phase commit. `docs/internals/split-buckets.md` has the protocol.
//!
//! A [`CoordinatorTask`] is the active side. It runs at any node, and does nothing but call groups: it coordinates a
//! transaction, finishes another node's, drives a split, or merges the feed. Its calls are jobs in [`GROUP_LANGUAGE`],
//! so they are routed, repeated, ordered and committed like all others. No clock decides an order or an outcome.

pub use crate::coordinator::routing::map::{GroupJob, Map, Needs, Route, Run};
pub use crate::coordinator::task::{CoordinatorTask, Outgoing, Report};
pub use crate::fuzzing::take_untrusted;
pub use crate::model::access_plan::AccessPlan;
pub use crate::model::job::GROUP_LANGUAGE;
pub use crate::model::redirect::{Need, Redirect};
pub use crate::protocol::fork::Fork;
pub use crate::protocol::locks::GroupNumber;
pub use crate::state::group::record::slots_in;
pub use crate::state::group::recovery_action::RecoveryAction;
