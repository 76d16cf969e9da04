//! The linters of the Python, JavaScript and shell programs, and the type checker of the console. `ruff.toml`, ESLint's
//! configurations and `SHELL_SCRIPTS` say which those are.

use std::path::Path;
use std::process::Command;

use super::aside::STEP_TIME_MAX;
use crate::children;
use crate::packages::{ensure_all, from_npm, from_pypi, toolchains};

const RUFF: &str = "ruff==0.17.9";
const ESLINT: &str = "eslint@10.17.0\n@eslint/js@10.0.1";
const TYPESCRIPT_VERSION: &str = "7.1.2";
const CONSOLE: &str = "crates/console/pages";
const SHELL_SCRIPTS: [&str; 6] = [
    "deploy/debian/postinst",
    "deploy/debian/postrm",
    "deploy/debian/prerm",
    "xtask/old-manual/helpers.sh",
    "xtask/src/hosts/boot.sh",
    "xtask/src/hosts/systemctl.sh",
];

pub fn lint(root: &Path) -> anyhow::Result<String> {
    let folder = root.join("target/linters");
    ensure_all(&[("shellcheck", "shellcheck")])?;
    from_pypi(&folder.join("python"), RUFF)?;
    from_npm(&folder.join("node"), &node_tools()?)?;
    let run = |place: &str, command: &mut Command| {
        children::run_aside(
            command.current_dir(root.join(place)),
            &folder.join("output.txt"),
            STEP_TIME_MAX,
        )
    };
    for place in [
        "xtask/frameworks",
        "xtask/dynamodb",
        "xtask/etcd",
        "xtask/old-manual",
        "deploy/checks",
    ] {
        run(
            place,
            Command::new(folder.join("python/bin/ruff")).args(["check", "--no-cache"]),
        )?;
    }
    let modules = folder.join("node/node_modules");
    for place in ["xtask/frameworks", "xtask/dynamodb", "xtask/etcd/clients", CONSOLE] {
        run(
            place,
            Command::new(modules.join(".bin/eslint")).env("NODE_PATH", &modules),
        )?;
    }
    run(CONSOLE, &mut Command::new(modules.join(".bin/tsc")))?;
    run(".", Command::new("shellcheck").args(SHELL_SCRIPTS))?;
    Ok(String::new())
}

/// `tsc` is a native program in an optional package for each platform. `from_npm` omits those unless they are named.
fn node_tools() -> anyhow::Result<String> {
    toolchains::require_node()?;
    let platform = children::said(Command::new("node").args(["--print", "`${process.platform}-${process.arch}`"]))?;
    Ok(format!(
        "{ESLINT}\ntypescript@{TYPESCRIPT_VERSION}\n@typescript/typescript-{platform}@{TYPESCRIPT_VERSION}"
    ))
}
