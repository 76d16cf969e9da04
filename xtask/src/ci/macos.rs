//! The step `macos`: all code, with its tests, passes `cargo check` for a Mac without a warning. No C is compiled, and
//! nothing is linked or run.

use std::path::Path;
use std::process::Command;

use super::aside::STEP_TIME_MAX;
use crate::base::not_run::NotRun;
use crate::children::{self, cargo};
use crate::packages;

const TARGET: &str = "aarch64-apple-darwin";
/// A standard library fits only the compiler that built it, so conda-forge supplies both in this version.
const CONDA_RUST: &str = "1.96.0";
const DENY_WARNINGS: &str = "-Dwarnings";

/// The environment variables that choose cargo's compiler and its flags.
type Toolchain = Vec<(&'static str, String)>;

pub fn check(root: &Path) -> anyhow::Result<String> {
    let toolchain = toolchain(root).map_err(|error| {
        NotRun(format!(
            "it needs `rustup target add {TARGET}`, or conda-forge: {error:#}"
        ))
    })?;
    let folder = root.join("target/macos");
    std::fs::create_dir_all(&folder)?;
    for scope in ["--workspace --all-targets", "--manifest-path migrate/Cargo.toml"] {
        let mut check = cargo(root);
        check.args(["check", "--locked", "--keep-going", "--target", TARGET]);
        check.args(scope.split(' ')).arg("--target-dir").arg(&folder);
        check.envs(toolchain.clone()).env("CARGO_INCREMENTAL", "0");
        // Compiling the C of dependencies would take Apple's SDK.
        for tool in ["CC", "AR"] {
            check.env(format!("{tool}_{}", TARGET.replace('-', "_")), "true");
        }
        children::run_aside(&mut check, &folder.join("output.txt"), STEP_TIME_MAX)?;
    }
    Ok(format!("type-checked for {TARGET}"))
}

fn toolchain(root: &Path) -> anyhow::Result<Toolchain> {
    let installed = children::said(Command::new("rustc").args(["--print", "target-libdir", "--target", TARGET]))?;
    if Path::new(&installed).is_dir() {
        return Ok(vec![("CARGO_ENCODED_RUSTFLAGS", DENY_WARNINGS.to_owned())]);
    }
    let library = format!("rust-std-{TARGET}={CONDA_RUST}");
    let sysroot = packages::from_conda_forge(root, &library, &format!("lib/rustlib/{TARGET}"))?;
    let compiler = packages::from_conda_forge(root, &format!("rust={CONDA_RUST}"), "bin/rustc")?;
    // With `--target`, cargo keeps these flags from build scripts and macros, which need the host's library.
    let flags = format!("{DENY_WARNINGS}\x1f--sysroot={}", sysroot.display());
    Ok(vec![
        ("RUSTC", compiler.join("bin/rustc").display().to_string()),
        ("CARGO_ENCODED_RUSTFLAGS", flags),
    ])
}
