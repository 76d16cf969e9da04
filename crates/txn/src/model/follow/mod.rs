//! The stored state and the calls by which one bucket [follows](crate::follow) another.

pub(crate) mod calls;
pub(crate) mod state;
