//! Job languages that only simulated nodes have. They make a consistent bucket record the order in which jobs ran, so
//! that checkers need not search for one.

pub(crate) mod journal;
pub(crate) mod lists;
