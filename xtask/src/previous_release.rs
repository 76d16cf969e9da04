//! The previous release, built from the history of this repository.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Context;

use crate::children;

const BUILD_TIME_MAX: Duration = Duration::from_secs(45 * 60);
/// Release 0.5.0.
pub const COMMIT: &str = "0430592d312a319bb4f7a7f446e791c2e8abe6db";

/// Builds the previous release once, optimised a little, and returns the path of its program.
pub fn build(root: &Path) -> anyhow::Result<PathBuf> {
    let folder = root.join("target/releases").join(COMMIT);
    let program = folder.join("torc");
    if program.exists() {
        return Ok(program);
    }
    let source = folder.join("source");
    unpack(root, COMMIT, &source)?;
    let words = ["build", "--locked", "--package", "torc", "--target-dir", "target"];
    let mut cargo = children::cargo(&source);
    cargo.env("CARGO_PROFILE_DEV_OPT_LEVEL", "1");
    // This is built only once, and a crate in one codegen unit optimises its inline functions only once.
    cargo.env("CARGO_INCREMENTAL", "0");
    cargo.env("CARGO_PROFILE_DEV_CODEGEN_UNITS", "1");
    children::run(cargo.args(words), BUILD_TIME_MAX)?;
    std::fs::rename(source.join("target/debug/torc"), &program)?;
    std::fs::remove_dir_all(source)?;
    Ok(program)
}

/// Writes the files of a commit into a folder.
pub fn unpack(root: &Path, commit: &str, folder: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder)?;
    let archive = folder.join("source.tar");
    let mut git = Command::new("git");
    git.current_dir(root)
        .args(["archive", commit, "--output"])
        .arg(&archive);
    children::run(&mut git, BUILD_TIME_MAX)
        .with_context(|| format!("cannot read commit {commit}; a shallow clone needs `git fetch --unshallow`"))?;
    children::run(
        Command::new("tar").current_dir(folder).arg("-xf").arg(&archive),
        BUILD_TIME_MAX,
    )?;
    Ok(std::fs::remove_file(archive)?)
}
