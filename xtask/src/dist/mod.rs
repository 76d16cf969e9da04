//! `cargo xtask dist`: the tarball, the Debian package and the container image, for this machine's architecture.
//!
//! No Docker engine is needed. All dates are those of the last commit, so the same programs give the same bytes.
//! On macOS it makes only the tarball, and needs GNU's `tar` and `sha256sum` on the path.

mod check;
mod deb;
mod image;
mod licences;
mod stage;
mod tarball;

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};

use crate::base::not_run::{self, NotRun};
use crate::{children, packages, server};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const SUMMARY: &str = "distributed key-value store that speaks HTTP and the Redis protocol";
const BUILD_TIME_MAX: Duration = Duration::from_secs(45 * 60);

#[derive(clap::Args, Default)]
pub struct Options {
    /// Pack this `torc`, and build none with the profile `dist`.
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Pack this `torc-migrate`, and build none.
    #[arg(long, value_name = "PATH")]
    migrate_binary: Option<PathBuf>,
    /// Then install and run what was made, in scratch roots and private namespaces. Needs root.
    #[arg(long)]
    check: bool,
    /// Run only these checks.
    #[arg(long, requires = "check", value_delimiter = ',', value_parser = check::names())]
    only: Vec<String>,
    /// Fail if a check can't run here, as it does where the environment variable CI is set.
    #[arg(long, requires = "check")]
    strict: bool,
}

/// What all artifacts are made from.
struct Release<'a> {
    root: &'a Path,
    /// Where the artifacts go.
    output: PathBuf,
    /// Where they are put together.
    scratch: PathBuf,
    /// The date of every file, in seconds since 1970.
    date: String,
    /// What tarball and package have in common, laid out as below `/usr`.
    common: PathBuf,
}

impl Release<'_> {
    /// The date as `date` prints it with this option.
    fn date_as(&self, format: &str) -> anyhow::Result<String> {
        read(Command::new("date").args(["--utc", &format!("--date=@{}", self.date), format]))
    }
}

pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let torc = match &options.binary {
        Some(path) => path.clone(),
        None => server::build_as_shipped(root)?,
    };
    let migrate = match &options.migrate_binary {
        Some(path) => path.clone(),
        None => build_migrate(root, "release", "release")?,
    };
    let output = root.join("target/artifacts");
    pack(root, &torc, &migrate, &output)?;
    if options.check {
        let must_all_run = options.strict || not_run::is_fatal();
        match check::run(root, &output, options) {
            Err(error) if error.is::<NotRun>() && !must_all_run => println!("dist: {error}"),
            summary => println!("dist: {}", summary?),
        }
    }
    Ok(())
}

/// The step of `cargo xtask ci --all`. It packs the builds that other steps use too, apart from real artifacts.
pub fn step(root: &Path) -> anyhow::Result<String> {
    let output = root.join("target/ci/artifacts");
    let torc = server::build(root)?;
    let migrate = build_migrate(root, "dev", "debug")?;
    pack(root, &torc, &migrate, &output)?;
    check::run(root, &output, &Options::default())
}

fn build_migrate(root: &Path, profile: &str, folder: &str) -> anyhow::Result<PathBuf> {
    let words = "build --locked --manifest-path migrate/Cargo.toml --target-dir target --profile";
    children::run(
        children::cargo(root).args(words.split(' ')).arg(profile),
        BUILD_TIME_MAX,
    )?;
    Ok(root.join("target").join(folder).join("torc-migrate"))
}

fn pack(root: &Path, torc: &Path, migrate: &Path, output: &Path) -> anyhow::Result<()> {
    let is_mac = cfg!(target_os = "macos");
    ensure!(
        is_mac || packages::is_present("dpkg-deb"),
        "the package and the image are made from Debian's tools and libraries: run this on Debian or Ubuntu"
    );
    packages::ensure_all(&[("strip", "binutils")])?;
    let scratch = output.with_extension("partial");
    stage::empty(output)?;
    stage::empty(&scratch)?;
    let release = Release {
        root,
        output: output.to_owned(),
        common: scratch.join("common"),
        scratch,
        date: date(root)?,
    };
    stage_common(&release, torc, migrate)?;
    let mut names = vec![tarball::make(&release)?];
    if !is_mac {
        names.extend([deb::make(&release)?, image::make(&release)?]);
    }
    let sums = read(Command::new("sha256sum").current_dir(output).args(&names))?;
    fs::write(output.join("SHA256SUMS"), sums + "\n")?;
    for name in names.iter().map(String::as_str).chain(["SHA256SUMS"]) {
        println!("{}", output.join(name).display());
    }
    Ok(fs::remove_dir_all(&release.scratch)?)
}

fn stage_common(release: &Release, torc: &Path, migrate: &Path) -> anyhow::Result<()> {
    let Release { root, common, .. } = release;
    for (name, from) in [("torc", torc), ("torc-migrate", migrate)] {
        let to = common.join("bin").join(name);
        stage::copy(from, &to)?;
        // The names of functions stay, for backtraces.
        read(Command::new("strip").arg("-S").arg(&to))?;
        let version = read(Command::new(&to).arg("--version"))?;
        ensure!(
            version.split_whitespace().take(2).eq([name, VERSION]),
            "{} is `{version}`, not {name} {VERSION}",
            from.display()
        );
    }
    let torc = || Command::new(common.join("bin/torc"));
    let manuals = common.join("share/man/man1");
    stage::copy(&root.join("deploy/torc-migrate.1"), &manuals.join("torc-migrate.1"))?;
    read(torc().arg("manpages").arg(&manuals))?;
    for (shell, path) in [
        ("bash", "share/bash-completion/completions/torc"),
        ("fish", "share/fish/vendor_completions.d/torc.fish"),
        ("zsh", "share/zsh/site-functions/_torc"),
    ] {
        stage::write(&common.join(path), read(torc().args(["completions", shell]))? + "\n")?;
    }
    stage::write(&common.join(licences::PATH), licences::of_dependencies(root)?)
}

/// `SOURCE_DATE_EPOCH`, or else the date of the last commit.
fn date(root: &Path) -> anyhow::Result<String> {
    let date = match std::env::var("SOURCE_DATE_EPOCH") {
        Ok(date) => date,
        Err(_) => read(
            Command::new("git")
                .current_dir(root)
                .args(["log", "-1", "--format=%ct"]),
        )
        .context("outside a clone, set SOURCE_DATE_EPOCH")?,
    };
    ensure!(
        date.parse::<u32>().is_ok(),
        "SOURCE_DATE_EPOCH is `{date}`, not a number of seconds since 1970"
    );
    Ok(date)
}

/// This machine's architecture, as Debian and OCI name it.
fn architecture() -> anyhow::Result<&'static str> {
    match std::env::consts::ARCH {
        "x86_64" => Ok("amd64"),
        "aarch64" => Ok("arm64"),
        other => bail!("there are packages for x86-64 and ARM64, not for {other}"),
    }
}

/// Runs a short program; what it printed, without white space at the end.
fn read(command: &mut Command) -> anyhow::Result<String> {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let name = words.map(OsStr::to_string_lossy).collect::<Vec<_>>().join(" ");
    let output = command.env("LC_ALL", "C").stdin(Stdio::null()).output();
    let output = output.with_context(|| format!("cannot start `{name}`"))?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`{name}` failed: {}", complaint.trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}
