//! The programs that checks need: those on the path, or else from Debian or conda-forge.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;

use crate::children;
use crate::packages::{self, Program};

const INSTALL_TIME_MAX: Duration = Duration::from_secs(600);

/// A command, and the package that has it.
#[derive(Clone, Copy)]
pub enum Tool {
    Debian(&'static str, &'static str),
    /// Installed below `target`, if there is a `micromamba`.
    Conda(&'static str, &'static str),
}

/// Installs what is missing, and gives a `PATH` that has all of it.
pub fn provide(root: &Path, tools: impl Iterator<Item = Tool>) -> anyhow::Result<OsString> {
    let mut path = Vec::from_iter(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    for tool in tools {
        match tool {
            Tool::Debian(command, package) => packages::ensure(&[Program { command, package }])?,
            Tool::Conda(command, _) if packages::is_present(command) => {}
            Tool::Conda(command, package) => {
                let folder = root.join("target/tools").join(package.replace('=', "-"));
                if !folder.join("bin").join(command).exists() {
                    from_conda_forge(command, package, &folder)?;
                }
                path.push(folder.join("bin"));
            }
        }
    }
    Ok(std::env::join_paths(path)?)
}

fn from_conda_forge(command: &str, package: &str, folder: &Path) -> anyhow::Result<()> {
    ensure!(
        packages::is_present("micromamba"),
        "there is no `{command}` on the path, and no `micromamba` to install conda-forge's {package}"
    );
    println!("installing {package}");
    let mut create = Command::new("micromamba");
    create.args("create --yes --quiet --override-channels --channel conda-forge --prefix".split(' '));
    children::run(create.arg(folder).arg(package), INSTALL_TIME_MAX)
}
