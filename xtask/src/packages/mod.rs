//! Programs that tasks need: present, installed from Debian, PyPI, npm, Maven Central or conda-forge, or asked for
//! in plain words.

pub mod toolchains;
pub mod tools;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail};

use crate::base::not_run::NotRun;
use crate::children;

const INSTALL_TIME_MAX: Duration = Duration::from_secs(600);

/// Whether a command is on the path.
pub fn is_present(command: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(command).is_file())
}

/// Takes pairs of a command and the Debian package that has it, and installs what is missing. An error says what to
/// install by hand.
pub fn ensure_all(programs: &[(&str, &str)]) -> anyhow::Result<()> {
    let missing = || programs.iter().filter(|(command, _)| !is_present(command));
    let packages = BTreeSet::from_iter(missing().map(|&(_, package)| package));
    if packages.is_empty() {
        return Ok(());
    }
    install(&Vec::from_iter(packages))?;
    if let Some((command, package)) = missing().next() {
        bail!("package {package} is installed, yet there is no `{command}` on the path");
    }
    Ok(())
}

/// Installs packages with apt-get.
pub fn install(packages: &[&str]) -> anyhow::Result<()> {
    let list = packages.join(" ");
    if !is_present("apt-get") {
        bail!("these packages are missing and there is no apt-get to install them: {list}");
    }
    if !rustix::process::geteuid().is_root() {
        bail!("these packages are missing; as root: apt-get install --no-install-recommends {list}");
    }
    println!("installing {list}");
    if apt_get_install(packages).is_err() {
        // A fresh machine has no package lists, an old one has lists of packages that are gone.
        children::run(apt_get().arg("update"), INSTALL_TIME_MAX).context("apt-get update")?;
        apt_get_install(packages).with_context(|| format!("cannot install {list}"))?;
    }
    Ok(())
}

/// Makes `folder` a virtual environment with the listed packages.
pub fn from_pypi(folder: &Path, list: &str) -> anyhow::Result<()> {
    let python = toolchains::require_python()?;
    // An environment keeps the interpreter that made it, so another interpreter needs a new one.
    unless_installed(folder, &format!("{python}\n{list}"), || {
        let make = || {
            children::run(
                Command::new("python3").args(["-m", "venv", "--clear"]).arg(folder),
                INSTALL_TIME_MAX,
            )
        };
        if make().is_err() {
            install(&["python3-venv"])?; // Debian ships `venv` without the part that puts pip into it.
            make()?;
        }
        let mut pip = Command::new(folder.join("bin/python3"));
        pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
        children::run(pip.arg("--no-input").args(list.lines()), INSTALL_TIME_MAX)
    })
}

/// Puts the listed packages into `folder/node_modules`, and runs none of their scripts.
pub fn from_npm(folder: &Path, list: &str) -> anyhow::Result<()> {
    toolchains::require_node()?;
    unless_installed(folder, list, || {
        std::fs::create_dir_all(folder)?;
        let mut npm = Command::new("npm");
        npm.args(["install", "--ignore-scripts", "--omit=optional", "--no-save"]);
        npm.args(["--no-audit", "--no-fund", "--prefix"]).arg(folder);
        children::run(npm.args(list.lines()), INSTALL_TIME_MAX)
    })
}

/// Makes `folder` hold the libraries that the `pom.xml` in `sources` names, and no other versions of them.
pub fn from_maven(folder: &Path, sources: &Path) -> anyhow::Result<()> {
    toolchains::require_java()?;
    unless_installed(folder, &std::fs::read_to_string(sources.join("pom.xml"))?, || {
        if folder.exists() {
            std::fs::remove_dir_all(folder)?;
        }
        let mut maven = Command::new("mvn");
        maven.current_dir(sources).args(["--quiet", "--batch-mode"]);
        maven.args(["enforcer:enforce", "dependency:copy-dependencies"]);
        maven.arg(format!("-DoutputDirectory={}", folder.display()));
        children::run(&mut maven, INSTALL_TIME_MAX)
    })
}

/// Gives the folder below `target/tools` in which `package`, such as `helm=3`, has the file or folder `wanted`.
pub fn from_conda_forge(root: &Path, package: &str, wanted: &str) -> anyhow::Result<PathBuf> {
    let folder = root.join("target/tools").join(package.replace('=', "-"));
    if !folder.join(wanted).exists() {
        if !is_present("micromamba") {
            let why = format!("`{wanted}` is missing, and there is no `micromamba` to install conda-forge's {package}");
            bail!(NotRun(why));
        }
        println!("installing {package}");
        let mut create = Command::new("micromamba");
        create.args("create --yes --quiet --override-channels --channel conda-forge --prefix".split(' '));
        children::run(create.arg(&folder).arg(package), INSTALL_TIME_MAX)?;
    }
    Ok(folder)
}

fn unless_installed(folder: &Path, list: &str, install: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let stamp = folder.join("packages.txt");
    if std::fs::read_to_string(&stamp).ok().as_deref() != Some(list) {
        install().with_context(|| format!("cannot install packages into {}", folder.display()))?;
        std::fs::write(&stamp, list)?;
    }
    Ok(())
}

fn apt_get_install(packages: &[&str]) -> anyhow::Result<()> {
    let mut command = apt_get();
    command
        .args(["install", "--yes", "--no-install-recommends"])
        .args(packages);
    children::run(&mut command, INSTALL_TIME_MAX)
}

fn apt_get() -> Command {
    let mut command = Command::new("apt-get");
    command
        .env("DEBIAN_FRONTEND", "noninteractive")
        .args(["--quiet", "-o", "Dpkg::Use-Pty=0"]);
    command
}

/// Fetches and unpacks the source package `name` below `folder`, and gives back where it was unpacked.
///
/// The machine's own apt sources are used, as source archives, from a private configuration below `folder`: nothing of
/// the system's apt is changed and no host is named here.
pub fn unpack_source(name: &str, folder: &Path) -> anyhow::Result<PathBuf> {
    let unpacked = folder.join(name);
    if unpacked.is_dir() {
        return Ok(unpacked);
    }
    if !is_present("apt-get") {
        bail!("the source package `{name}` is fetched with apt-get, which this system does not have");
    }
    if !is_present("dpkg-source") {
        install(&["dpkg-dev"])?;
    }
    let apt = folder.join("apt");
    for part in ["sources", "lists/partial", "cache/archives/partial", "download"] {
        std::fs::create_dir_all(apt.join(part)).context("cannot make the private apt folders")?;
    }
    let (lines, stanzas) = source_archives(Path::new("/etc/apt"))?;
    std::fs::write(apt.join("sources/source.list"), lines)?;
    std::fs::write(apt.join("sources/source.sources"), stanzas)?;
    let private = |command: &mut Command| {
        for (option, part) in [
            ("Dir::Etc::sourceparts", "sources"),
            ("Dir::State::lists", "lists"),
            ("Dir::Cache", "cache"),
        ] {
            command.arg("-o").arg(format!("{option}={}", apt.join(part).display()));
        }
        command.args(["-o", "Dir::Etc::sourcelist=/dev/null", "-o", "APT::Sandbox::User=root"]);
    };
    let mut update = apt_get();
    private(&mut update);
    children::run(update.arg("update"), INSTALL_TIME_MAX)?;
    let mut download = apt_get();
    private(&mut download);
    download
        .args(["source", "--download-only", name])
        .current_dir(apt.join("download"));
    children::run(&mut download, INSTALL_TIME_MAX)?;

    let mut descriptions = std::fs::read_dir(apt.join("download"))?
        .flatten()
        .map(|entry| entry.path());
    let description = descriptions
        .find(|path| path.extension().is_some_and(|extension| extension == "dsc"))
        .context("apt-get source fetched no .dsc file")?;
    let partial = folder.join(format!("{name}.partial"));
    if partial.exists() {
        std::fs::remove_dir_all(&partial)?;
    }
    let mut unpack = Command::new("dpkg-source");
    unpack.args(["--no-check", "--extract"]).arg(&description).arg(&partial);
    children::run(&mut unpack, INSTALL_TIME_MAX)?;
    std::fs::rename(&partial, &unpacked)?; // A half-unpacked tree never has the final name.
    std::fs::remove_dir_all(&apt)?;
    Ok(unpacked)
}

/// The machine's apt sources as source archives: (one-line form, stanza form).
fn source_archives(etc_apt: &Path) -> anyhow::Result<(String, String)> {
    let mut files = vec![etc_apt.join("sources.list")];
    files.extend(
        std::fs::read_dir(etc_apt.join("sources.list.d"))
            .into_iter()
            .flatten()
            .flatten()
            .map(|e| e.path()),
    );
    files.sort();
    let mut lines = String::new();
    let mut stanzas = String::new();
    for file in files {
        let Ok(text) = std::fs::read_to_string(&file) else {
            continue;
        };
        match file.extension().and_then(|extension| extension.to_str()) {
            Some("list") => lines.push_str(&as_source_lines(&text)),
            Some("sources") => stanzas.push_str(&as_source_stanzas(&text)),
            Some(_) | None => {}
        }
    }
    if lines.is_empty() && stanzas.is_empty() {
        bail!("no apt sources found below {}", etc_apt.display());
    }
    Ok((lines, stanzas))
}

fn as_source_lines(text: &str) -> String {
    let binary = text.lines().filter_map(|line| line.trim().strip_prefix("deb "));
    binary.map(|rest| format!("deb-src {rest}\n")).collect()
}

fn as_source_stanzas(text: &str) -> String {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let lines = lines.map(|line| {
        if line.starts_with("Types:") {
            "Types: deb-src"
        } else {
            line
        }
    });
    lines.map(|line| format!("{line}\n")).collect::<String>() + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_apt_sources_become_source_archives() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let parts = folder.path().join("sources.list.d");
        std::fs::create_dir(&parts).expect("the folder is writable");
        std::fs::write(
            folder.path().join("sources.list"),
            "# x\ndeb [a=b] http://h/d s main\ndeb-src http://h/d s x\n",
        )
        .expect("the folder is writable");
        std::fs::write(
            parts.join("a.sources"),
            "Types: deb\n# x\nURIs: http://h/d\nSuites: s\n",
        )
        .expect("writable");
        std::fs::write(parts.join("b.list.off"), "deb http://other/ s main\n").expect("writable");
        let (lines, stanzas) = source_archives(folder.path()).expect("there are sources");
        assert_eq!(lines, "deb-src [a=b] http://h/d s main\n");
        assert_eq!(stanzas, "Types: deb-src\nURIs: http://h/d\nSuites: s\n\n");
    }

    #[test]
    fn a_missing_program_is_seen() {
        assert!(is_present("sh"));
        assert!(!is_present("no-such-program-here"));
    }
}
