//! The step `migrate`: format, lints and tests of `torc-migrate`, which is a workspace of its own.

use std::path::Path;

use super::aside::STEP_TIME_MAX;
use super::test_count::TestCount;
use crate::children::{self, cargo};

const MANIFEST: &str = "--manifest-path migrate/Cargo.toml";
/// In the server's folder the dependencies are built already, and the tests find `torc` beside their program.
const BUILD: &str = "--target-dir target --locked";

/// Needs `torc` to be built.
pub fn check(root: &Path) -> anyhow::Result<String> {
    let output = root.join("target/ci/migrate.txt");
    std::fs::create_dir_all(root.join("target/ci"))?;
    for words in [
        format!("fmt {MANIFEST} --check"),
        format!("clippy {MANIFEST} {BUILD} --all-targets -- -D warnings"),
        format!("test {MANIFEST} {BUILD}"),
    ] {
        children::run_aside(cargo(root).args(words.split(' ')), &output, STEP_TIME_MAX)?;
    }
    let count = TestCount::read(&std::fs::read_to_string(output)?);
    anyhow::ensure!(count.passed > 0, "no test has run");
    Ok(format!("{} tests passed", count.passed))
}
