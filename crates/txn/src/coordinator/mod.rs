//! Coordinator.

pub(crate) mod checkpoints;
pub(crate) mod commit;
pub(crate) mod feed;
pub(crate) mod reconciling;
pub(crate) mod recovery;
pub(crate) mod routing;
pub(crate) mod split;
pub(crate) mod task;
