//! The programs that checks need: those on the path, or else from Debian or conda-forge.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use crate::packages;

/// A command, and the package that has it.
#[derive(Clone, Copy)]
pub enum Tool {
    Debian(&'static str, &'static str),
    /// A package of conda-forge. It is installed below `target`, if there is a `micromamba`.
    Conda(&'static str, &'static str),
    /// Like `Conda`, but another version on the path does not do.
    Exact(&'static str, &'static str),
}

/// Installs what is missing, and gives a `PATH` that has all of it.
pub fn provide(root: &Path, tools: impl Iterator<Item = Tool>) -> anyhow::Result<OsString> {
    let mut path = Vec::from_iter(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    for tool in tools {
        match tool {
            Tool::Debian(command, package) => packages::ensure_all(&[(command, package)])?,
            Tool::Conda(command, _) if packages::is_present(command) => {}
            Tool::Conda(command, package) => path.push(install(root, command, package)?),
            Tool::Exact(command, package) => path.insert(0, install(root, command, package)?),
        }
    }
    Ok(std::env::join_paths(path)?)
}

/// Gives the folder of the package's programs.
fn install(root: &Path, command: &str, package: &str) -> anyhow::Result<PathBuf> {
    Ok(packages::from_conda_forge(root, package, &format!("bin/{command}"))?.join("bin"))
}
