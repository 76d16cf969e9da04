//! `cargo xtask old-manual`: the command lines of the last release's manual still give what that release gives. The
//! programs in `xtask/old-manual/` replay and compare them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::base::not_run::NotRun;
use crate::{children, packages, previous_release, server};

const TIME_MAX: Duration = Duration::from_secs(60 * 60);

#[derive(clap::Args, Default)]
pub struct Options {
    /// The program of the last release [default: built from the history]
    #[arg(long)]
    old: Option<PathBuf>,
    /// The program to check [default: built from this tree]
    #[arg(long)]
    torc: Option<PathBuf>,
    /// Replay only these scenarios, such as `docs/tour.md`
    scenarios: Vec<String>,
}

/// Returns the counts of lines.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<String> {
    packages::toolchains::require_python()?;
    packages::ensure_all(&[
        ("curl", "curl"),
        ("ip", "iproute2"),
        ("jq", "jq"),
        ("redis-cli", "redis-tools"),
        ("redis-server", "redis-server"),
    ])?;
    if children::ask("unshare", &["-rnpf", "--mount-proc", "true"]).is_none() {
        return Err(NotRun("needs user namespaces, which `unshare -rnpf --mount-proc` can't make".into()).into());
    }
    let old = options.old.clone().map_or_else(|| previous_release::build(root), Ok)?;
    let new = options.torc.clone().map_or_else(|| server::build_quickly(root), Ok)?;
    let source = tempfile::tempdir()?;
    previous_release::unpack(root, previous_release::COMMIT, source.path())?;
    let folder = root.join("xtask/old-manual");
    children::said(
        Command::new("python3")
            .args(["-B", "-m", "doctest"])
            .arg(folder.join("comparison.py")),
    )?;
    let mut replay = Command::new("python3");
    replay.arg("-Bu").arg(folder.join("replay.py")).arg(source.path());
    replay
        .args([old, new, root.join("target/old-manual")])
        .args(&options.scenarios);
    let (output, ended) = children::run_and_read(&mut replay, TIME_MAX)?;
    ended.map(|()| output.lines().last().unwrap_or_default().to_owned())
}
