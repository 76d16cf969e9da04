//! The steps for `torc-migrate`, which is a workspace of its own: `migrate-lints`, and `migrate` with its tests.

use std::path::Path;

use super::aside::{cargo_aside, output_file};
use super::test_count::TestCount;
use crate::children::cargo;

const MANIFEST: &str = "--manifest-path migrate/Cargo.toml";
/// In the server's folder the dependencies are built already, and the tests find `torc` beside their program.
const BUILD: &str = "--target-dir target --locked";

pub fn lint(root: &Path) -> anyhow::Result<String> {
    for words in [
        format!("fmt {MANIFEST} --check"),
        format!("clippy {MANIFEST} {BUILD} --all-targets -- -D warnings"),
    ] {
        cargo_aside(root, "migrate-lints", cargo(root).args(words.split(' ')))?;
    }
    Ok(String::new())
}

/// Needs `torc` to be built.
pub fn test(root: &Path) -> anyhow::Result<String> {
    let words = format!("test {MANIFEST} {BUILD}");
    cargo_aside(root, "migrate", cargo(root).args(words.split(' ')))?;
    let count = TestCount::read(&std::fs::read_to_string(output_file(root, "migrate")?)?);
    anyhow::ensure!(count.passed > 0, "no test has run");
    Ok(format!("{} tests passed", count.passed))
}
