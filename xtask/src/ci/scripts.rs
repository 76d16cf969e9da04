//! The linters of the Python and JavaScript programs. `ruff.toml` and `eslint.config.js` say which those are.

use std::path::Path;
use std::process::Command;

use super::steps::STEP_TIME_MAX;
use crate::children;
use crate::packages::{Program, ensure, from_npm, from_pypi};

const RUFF: &str = "ruff==0.17.8";
const ESLINT: &str = "eslint@9.39.1\n@eslint/js@9.39.1";

pub fn lint(root: &Path) -> anyhow::Result<String> {
    let (folder, sources) = (root.join("target/linters"), root.join("xtask/frameworks"));
    let needed = [("python3", "python3"), ("node", "nodejs"), ("npm", "npm")];
    ensure(&needed.map(|(command, package)| Program { command, package }))?;
    from_pypi(&folder.join("python"), RUFF)?;
    from_npm(&folder.join("node"), ESLINT)?;
    let run = |command: &mut Command| {
        children::run_aside(command.current_dir(&sources), &folder.join("output.txt"), STEP_TIME_MAX)
    };
    run(Command::new(folder.join("python/bin/ruff")).args(["check", "--no-cache"]))?;
    let checks = root.join("deploy/checks");
    run(Command::new(folder.join("python/bin/ruff"))
        .args(["check", "--no-cache"])
        .arg(checks))?;
    let modules = folder.join("node/node_modules");
    run(Command::new(modules.join(".bin/eslint")).env("NODE_PATH", &modules))?;
    Ok(String::new())
}
