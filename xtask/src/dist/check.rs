//! `cargo xtask dist --check`: runs the programs in `deploy/checks`, which use the artifacts as their users would.
//!
//! Each has namespaces of its own for mounts, network and processes. So it reaches no other machine, installs nothing
//! on this one, and leaves no process behind. A check that can't run here is named, and never counts as passed.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::builder::PossibleValuesParser;

use super::{BUILD_TIME_MAX, Options, read, stage};
use crate::base::not_run::NotRun;
use crate::packages::tools::Tool::{self, Conda, Debian, Exact};
use crate::packages::{toolchains, tools};
use crate::{children, previous_release};

const CHECK_TIME_MAX: Duration = Duration::from_secs(20 * 60);
const NAMESPACES: [&str; 6] = ["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];

const IP: Tool = Debian("ip", "iproute2");
const CURL: Tool = Debian("curl", "curl");
const REDIS_CLI: Tool = Debian("redis-cli", "redis-tools");
const SKOPEO: Tool = Debian("skopeo", "skopeo");
const OPENSSL: Tool = Debian("openssl", "openssl");
const SHELLCHECK: Tool = Conda("shellcheck", "shellcheck");
const HELM: Tool = Conda("helm", "kubernetes-helm=4.2");
const KUBECTL: Tool = Conda("kubectl", "kubernetes-client=1.34");
const ETCD: Tool = Conda("etcd", "etcd");
const KUBERNETES_1_33: Tool = Exact("kube-apiserver", "kubernetes-server=1.33");
const KUBERNETES_1_34: Tool = Exact("kube-apiserver", "kubernetes-server=1.34");

/// The name of each check, and its tools. A name is that of the check's program; hyphens set off its arguments.
const CHECKS: &[(&str, &[Tool])] = &[
    ("tarball", &[CURL, REDIS_CLI, Debian("objdump", "binutils")]),
    ("source", &[CURL, REDIS_CLI]),
    ("deb", &[Debian("lintian", "lintian"), SHELLCHECK]),
    (
        "unit",
        &[Debian("systemd-analyze", "systemd"), Debian("strace", "strace")],
    ),
    ("image", &[SKOPEO]),
    (
        "compose",
        &[SKOPEO, REDIS_CLI, Conda("docker-compose", "docker-compose=5.5")],
    ),
    (
        "chart",
        &[SKOPEO, REDIS_CLI, OPENSSL, HELM, KUBECTL, ETCD, KUBERNETES_1_34],
    ),
    // The controllers of these two versions differ in how they replace pods.
    ("upgrade-1.33", &[SKOPEO, OPENSSL, HELM, KUBECTL, ETCD, KUBERNETES_1_33]),
    ("upgrade-1.34", &[SKOPEO, OPENSSL, HELM, KUBECTL, ETCD, KUBERNETES_1_34]),
    ("workflow", &[Conda("actionlint", "actionlint=1.7"), SHELLCHECK, HELM]),
];

pub fn names() -> PossibleValuesParser {
    PossibleValuesParser::new(CHECKS.iter().map(|(name, _)| *name))
}

/// Checks the artifacts in a folder, and sums up. If none failed and one could not run, the error is [`NotRun`].
pub fn run(root: &Path, artifacts: &Path, options: &Options) -> anyhow::Result<String> {
    let mut passed = Vec::new();
    let mut failed = Vec::new();
    let mut not_run = Vec::new();
    let mut reasons = String::new();
    for &(name, tools) in CHECKS {
        if !options.only.is_empty() && !options.only.iter().any(|only| only == name) {
            continue;
        }
        println!("-- {name}");
        let started = Instant::now();
        match prepare(root, tools).map(|path| run_one(root, artifacts, name, path)) {
            Ok(Ok(())) => {
                println!("-- {name}: ok in {:.1} s", started.elapsed().as_secs_f32());
                passed.push(name);
            }
            Ok(Err(error)) => {
                println!("-- {name}: FAILED: {error:#}");
                failed.push(name);
            }
            Err(error) => {
                println!("-- {name}: NOT RUN: {error:#}");
                not_run.push(name);
                reasons += &format!("\n{name}: {error:#}");
            }
        }
    }
    let groups = [("passed", &passed), ("failed", &failed), ("NOT RUN", &not_run)];
    let groups = groups.iter().filter(|(_, names)| !names.is_empty());
    let summary = Vec::from_iter(groups.map(|(how, names)| format!("{how}: {}", names.join(", ")))).join("; ");
    ensure!(failed.is_empty(), summary);
    ensure!(not_run.is_empty(), NotRun(summary + &reasons));
    Ok(summary)
}

/// Gives the check's `PATH`, or says why it can't run here.
fn prepare(root: &Path, tools: &[Tool]) -> anyhow::Result<OsString> {
    read(Command::new("unshare").args(NAMESPACES).arg("true")).context("only root can make its namespaces")?;
    toolchains::require_python()?;
    tools::provide(root, [IP].iter().chain(tools).copied())
}

fn run_one(root: &Path, artifacts: &Path, name: &str, path: OsString) -> anyhow::Result<()> {
    let folder = root.join("target/checks").join(name);
    stage::empty(&folder)?;
    let mut words = name.split('-');
    let program = words.next().unwrap_or(name);
    if program == "upgrade" {
        stage_previous(root, &folder.join("previous"))?;
    }
    if program == "source" {
        // This runs outside the check's namespaces, because cargo may need the network.
        let words = ["install", "--locked", "--path", "crates/server", "--root"];
        children::run(children::cargo(root).args(words).arg(&folder), BUILD_TIME_MAX)?;
    }
    let mut check = Command::new("unshare");
    check.args(NAMESPACES).args(["python3", "-B", "-u"]);
    check.arg(root.join(format!("deploy/checks/{program}.py")));
    check.arg(artifacts).args(words);
    // The caller's settings, such as TORC_ADDR, KUBECONFIG or a proxy, must not reach it.
    check.env_clear().env("PATH", path).env("HOME", &folder);
    children::run(check.current_dir(&folder), CHECK_TIME_MAX)
        .with_context(|| format!("its files and logs are in {}", folder.display()))?;
    Ok(std::fs::remove_dir_all(&folder)?)
}

/// Puts the program and the chart of the previous release into a folder.
fn stage_previous(root: &Path, folder: &Path) -> anyhow::Result<()> {
    stage::copy(&previous_release::build(root)?, &folder.join("torc"))?;
    let archive = folder.join("chart.tar");
    let words = ["archive", previous_release::COMMIT, "deploy/helm", "--output"];
    read(Command::new("git").current_dir(root).args(words).arg(&archive))?;
    read(Command::new("tar").current_dir(folder).arg("-xf").arg(&archive)).map(drop)
}
