//! Small tools that depend on nothing else here.

pub mod draw;
pub mod not_run;
pub mod retry;
