//! The two promises, held against the files in `releases/`: what the previous release offered is still offered, and
//! what any release stored opens whole.

mod etcd;
mod etcd_and_counters;
pub mod fixtures;
mod following;
mod format_8;
mod format_9;
mod killed;
mod lists;
mod long_values;
pub mod merging;
mod outages;
mod questions;
mod refused;
mod secured;
mod slot_names;
mod surface;
mod tables;

use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
