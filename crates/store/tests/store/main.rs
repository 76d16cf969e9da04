//! The store's integration tests, with real files and real threads.

mod applying;
mod crash;
mod groups;
mod harness;
mod loads;
mod log;
mod model;
mod opening;
mod records;
mod scrub;
mod space;
