//! Redis jobs: the batches of commands that a node sends to a bucket's leader, and how the leader runs them.

pub(crate) mod encoding;
pub(crate) mod language;
pub mod operations;
pub(crate) mod xread_pinning;
