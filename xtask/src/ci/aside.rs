//! Runs a step's command beside other steps, with its output in a file of `target/ci`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::children;

pub const STEP_TIME_MAX: Duration = Duration::from_secs(45 * 60);

/// Runs cargo beside another step: its words would be mixed with the other's.
pub fn cargo_aside(root: &Path, name: &str, command: &mut Command) -> anyhow::Result<()> {
    children::run_aside(command, &output_file(root, name)?, STEP_TIME_MAX)
}

pub fn output_file(root: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let folder = root.join("target/ci");
    std::fs::create_dir_all(&folder)?;
    Ok(folder.join(name).with_extension("txt"))
}
