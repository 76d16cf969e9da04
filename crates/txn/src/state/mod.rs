//! State.

pub(crate) mod access;
pub(crate) mod background;
pub(crate) mod feed;
pub(crate) mod group;
pub(crate) mod held_locks;
pub(crate) mod job;
pub(crate) mod leader;
