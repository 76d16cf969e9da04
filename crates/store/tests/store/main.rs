//! The store's integration tests, with real files and real threads.

mod applying;
mod crash;
mod foreign_files;
mod formats;
mod groups;
mod harness;
mod loads;
mod log;
mod long_values;
mod missing_files;
mod model;
mod opening;
mod power_loss;
mod records;
mod reserve;
mod scrub;
mod small_keys;
mod space;
mod start_obstacles;
#[path = "../../src/base/test_machine.rs"]
mod test_machine;
