//! What is recorded during a run, and the report that is made of it.

pub mod mark;
pub mod report;
