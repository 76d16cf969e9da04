//! The toolchains that the checks' programs are written for. Debian's are too old, so a missing one is asked for and
//! never installed.

use std::process::Command;

use anyhow::ensure;

use crate::children;

/// The oldest releases that the checks accept. Each `go.mod` names Go's, and `xtask/pom.xml` those of Java and Maven.
const PYTHON_MIN: &str = include_str!("../../../.python-version");
const NODE_MIN: &str = "26";

/// Gives what the interpreter says of its version.
pub fn require_python() -> anyhow::Result<String> {
    require_version("python3", PYTHON_MIN.trim())
}

pub fn require_node() -> anyhow::Result<()> {
    require_version("node", NODE_MIN)?;
    require("npm")
}

pub fn require_go() -> anyhow::Result<()> {
    require("go")
}

pub fn require_java() -> anyhow::Result<()> {
    require("javac")?;
    require("mvn")
}

fn require(command: &str) -> anyhow::Result<()> {
    ensure!(
        super::is_present(command),
        "`{command}` is missing: install the release that CONTRIBUTING.md names, and put it on the path"
    );
    Ok(())
}

/// Gives what `command --version` says, unless that is older than `oldest`.
fn require_version(command: &str, oldest: &str) -> anyhow::Result<String> {
    require(command)?;
    let found = children::said(Command::new(command).arg("--version"))?;
    ensure!(
        version_numbers(&found) >= version_numbers(oldest),
        "`{command}` is {found}, but the checks need {oldest} or newer: put one first on the path"
    );
    Ok(found)
}

fn version_numbers(text: &str) -> Vec<u32> {
    let parts = text.split(|letter: char| !letter.is_ascii_digit());
    parts.filter_map(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert!(version_numbers("Python 3.9.18") < version_numbers("3.15"));
        assert!(version_numbers("Python 3.15.0") >= version_numbers("3.15"));
        assert!(version_numbers("v18.20.4") < version_numbers("26"));
        assert!(version_numbers("v26.0.0") >= version_numbers("26"));
    }

    #[test]
    fn a_missing_toolchain_is_asked_for() {
        let error = require_version("no-such-program-here", "1").expect_err("it is not on the path");
        assert!(error.to_string().contains("is missing: install"), "{error}");
    }
}
