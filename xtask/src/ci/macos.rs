//! The step `macos`: all code, with its tests, passes `cargo check` for a Mac without a warning. No C is compiled, and
//! nothing is linked or run.

use std::path::Path;
use std::process::Command;

use super::aside::STEP_TIME_MAX;
use crate::base::not_run::NotRun;
use crate::children::{self, cargo};

const TARGET: &str = "aarch64-apple-darwin";

pub fn check(root: &Path) -> anyhow::Result<String> {
    provide_library().map_err(|error| NotRun(format!("it needs `rustup target add {TARGET}`: {error:#}")))?;
    let folder = root.join("target/macos");
    std::fs::create_dir_all(&folder)?;
    for scope in ["--workspace --all-targets", "--manifest-path migrate/Cargo.toml"] {
        let mut check = cargo(root);
        check.args(["check", "--locked", "--keep-going", "--target", TARGET]);
        check.args(scope.split(' ')).arg("--target-dir").arg(&folder);
        check
            .env("CARGO_ENCODED_RUSTFLAGS", "-Dwarnings")
            .env("CARGO_INCREMENTAL", "0");
        // Compiling the C of dependencies would take Apple's SDK. Build scripts take `true` for Microsoft's compiler,
        // with which mimalloc is compiled as C++.
        for tool in ["CC", "CXX", "AR"] {
            check.env(format!("{tool}_{}", TARGET.replace('-', "_")), "true");
        }
        children::run_aside(&mut check, &folder.join("output.txt"), STEP_TIME_MAX)?;
    }
    Ok(format!("type-checked for {TARGET}"))
}

/// Has rustup install the target's standard library, unless that is there.
fn provide_library() -> anyhow::Result<()> {
    let library = children::said(Command::new("rustc").args(["--print", "target-libdir", "--target", TARGET]))?;
    if Path::new(&library).is_dir() {
        return Ok(());
    }
    children::run(Command::new("rustup").args(["target", "add", TARGET]), STEP_TIME_MAX)
}
