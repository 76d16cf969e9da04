//! Model feed.

pub(crate) mod calls;
pub(crate) mod entries;
