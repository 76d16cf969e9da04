//! Lints and builds the programs in Go that checks and benchmarks run.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;

use crate::children;
use crate::packages::toolchains;

const BUILD_TIME_MAX: Duration = Duration::from_secs(20 * 60);

pub fn check_format(sources: &Path) -> anyhow::Result<()> {
    toolchains::require_go()?;
    let unformatted = children::said(Command::new("gofmt").arg("-l").arg(sources))?;
    ensure!(unformatted.is_empty(), "run gofmt on {unformatted}");
    Ok(())
}

/// Builds a package of the module in `sources`, or one that the module requires. Its own program, `.`, is linted too.
pub fn build(sources: &Path, package: &str, built: &Path) -> anyhow::Result<()> {
    check_format(sources)?;
    let mut go = Command::new("go");
    go.current_dir(sources).args(["build", "-buildvcs=false", "-o"]);
    children::run(go.arg(built).arg(package), BUILD_TIME_MAX)?;
    if package == "." {
        children::run(Command::new("go").current_dir(sources).arg("vet"), BUILD_TIME_MAX)?;
    }
    Ok(())
}
