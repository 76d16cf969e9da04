//! The active side of a split bucket: routing, and the tasks that call groups. A task may run at any node. It commits a
//! transaction, drives a split, merges the groups' feeds, or recovers from a failure.

pub(crate) mod checkpoints;
pub(crate) mod commit;
pub(crate) mod feed;
pub(crate) mod reconciling;
pub(crate) mod recovery;
pub(crate) mod routing;
pub(crate) mod split;
pub(crate) mod task;
