//! *Languages*, the code that runs clients' jobs in a consistent bucket, that only simulated nodes have. They make the
//! bucket record the order in which jobs ran, so that checkers need not search for one.

pub(crate) mod journal;
pub(crate) mod lists;
