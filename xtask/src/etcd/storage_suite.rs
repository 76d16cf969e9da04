//! Kubernetes's storage suite. It runs in a copy of its module, in which one file is replaced by one that starts Torc.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};
use serde::Deserialize;

use super::{PROGRAM_TIME_MAX, Programs};
use crate::packages::toolchains;
use crate::{children, go, server};

const MODULE: &str = "k8s.io/apiserver@v0.38.0";
const PACKAGE: &str = "./pkg/storage/etcd3";
/// The whole suite has at least so many tests and subtests. Fewer mean that some did not run.
const TESTS_MIN: usize = 500;

/// A line of `go test -json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Event {
    action: String,
    test: Option<String>,
}

pub fn run(programs: &Programs, only: &str) -> anyhow::Result<()> {
    let module = copy_module(programs)?;
    let replacement = programs.sources.join("storage");
    go::check_format(&replacement)?;
    let replaced = module.join(PACKAGE).join("testserver/test_server.go");
    std::fs::copy(replacement.join("test_server.go"), replaced)?;
    let mut test = Command::new("go");
    test.current_dir(&module);
    test.args([
        "test",
        "-json",
        "-count=1",
        "-vet=off",
        "-timeout=35m",
        "-run",
        only,
        PACKAGE,
    ]);
    programs.equip(&mut test, &[])?;
    let output = programs.folder.join("storage.json");
    println!("building and running the suite; its output is in {}", output.display());
    let ended = children::run_aside(&mut test, &output, PROGRAM_TIME_MAX);
    let text = std::fs::read_to_string(&output)?;
    let events = Vec::from_iter(text.lines().filter_map(|line| serde_json::from_str::<Event>(line).ok()));
    let [passed, failed, skipped] = ["pass", "fail", "skip"].map(|action| {
        let with_action = events.iter().filter(|event| event.action == action);
        Vec::from_iter(with_action.filter_map(|event| event.test.as_deref()))
    });
    println!("{} tests and subtests passed; skipped: {skipped:?}", passed.len());
    ensure!(failed.is_empty(), "these failed: {failed:#?}");
    ended?;
    ensure!(
        only != "." || passed.len() >= TESTS_MIN,
        "fewer than {TESTS_MIN} tests ran"
    );
    Ok(())
}

fn copy_module(programs: &Programs) -> anyhow::Result<PathBuf> {
    let copy = programs.folder.join(MODULE.replace('/', "-"));
    if copy.exists() {
        return Ok(copy);
    }
    toolchains::require_go()?;
    let mut download = Command::new("go");
    download
        .current_dir(&programs.folder)
        .args(["mod", "download", "-json", MODULE]);
    let told: serde_json::Value = serde_json::from_str(&children::said(&mut download)?)?;
    let cached = told["Dir"].as_str().context("go has named no folder for the module")?;
    let partial = server::emptied(programs.folder.join("partial"))?;
    let mut command = Command::new("cp");
    children::said(
        command
            .args(["-r", "--no-preserve=mode", &format!("{cached}/.")])
            .arg(&partial),
    )?;
    std::fs::rename(partial, &copy)?;
    Ok(copy)
}
