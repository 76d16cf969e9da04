//! The languages and libraries of the programs, installed below one folder, and the commands that run a program with
//! them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;

use crate::children;
use crate::packages::{self, ensure_all};
use crate::server;

const BUILD_TIME_MAX: Duration = Duration::from_secs(600);
/// Commands, and the Debian packages that have them.
const FOR_ALL: &[(&str, &str)] = &[
    ("python3", "python3"),
    ("node", "nodejs"),
    ("npm", "npm"),
    ("redis-cli", "redis-tools"),
];
const FOR_BUILDS: &[(&str, &str)] = &[("go", "golang-go"), ("javac", "default-jdk-headless"), ("mvn", "maven")];
const FOR_FAILOVER: &[(&str, &str)] = &[
    ("sidekiq", "ruby-sidekiq"),
    ("rubocop", "rubocop"),
    ("haproxy", "haproxy"),
];

pub struct Tools {
    /// Where the programs are.
    pub sources: PathBuf,
    /// Where libraries, data and logs go.
    pub folder: PathBuf,
}

impl Tools {
    /// Python and JavaScript.
    pub fn install(root: &Path) -> anyhow::Result<Self> {
        let (sources, folder) = (root.join("xtask/frameworks"), root.join("target/frameworks"));
        ensure_all(FOR_ALL)?;
        packages::from_pypi(
            &folder.join("python"),
            &std::fs::read_to_string(sources.join("pypi.txt"))?,
        )?;
        packages::from_npm(&folder.join("node"), &std::fs::read_to_string(sources.join("npm.txt"))?)?;
        Ok(Self { sources, folder })
    }

    /// Lints and builds the programs in Go, Java and Ruby.
    pub fn build_for_failover(&self) -> anyhow::Result<()> {
        ensure_all(FOR_FAILOVER)?;
        self.build("failover", "java/Clients.java")?;
        self.run_in("failover", "rubocop", &["--cache", "false", "sidekiq_jobs.rb"])
    }

    /// Lints and builds the programs in Go and Java of one folder of the sources.
    pub fn build(&self, place: &str, java_file: &str) -> anyhow::Result<()> {
        ensure_all(FOR_BUILDS)?;
        let below = |name: &str| self.folder.join(name).display().to_string();
        let go = &format!("{place}/go_redis");
        self.run_in(go, "gofmt", &["-l", "."])?;
        ensure!(
            std::fs::read(self.folder.join("build.txt"))?.is_empty(),
            "run gofmt on the Go program"
        );
        self.run_in(go, "go", &["vet", "."])?;
        self.run_in(go, "go", &["build", "-buildvcs=false", "-o", &below("go_redis"), "."])?;
        let into = format!("-DoutputDirectory={}", below("java"));
        self.run_in(
            "failover/java",
            "mvn",
            &["--quiet", "--batch-mode", "dependency:copy-dependencies", &into],
        )?;
        let (lint, libraries) = ("-Xlint:all,-classfile,-path", below("java/*"));
        self.run_in(
            place,
            "javac",
            &[lint, "-Werror", "-cp", &libraries, "-d", &below("java"), java_file],
        )
    }

    fn run_in(&self, place: &str, program: &str, words: &[&str]) -> anyhow::Result<()> {
        let mut command = Command::new(program);
        command.current_dir(self.sources.join(place)).args(words);
        children::run_aside(&mut command, &self.folder.join("build.txt"), BUILD_TIME_MAX)
    }

    /// Runs a program, named by its path below the sources. The one in Go is that of the last [`Self::build`].
    pub fn command(&self, program: &str) -> Command {
        let source = self.sources.join(program);
        let with = |runner: PathBuf| {
            let mut command = Command::new(runner);
            command.arg(&source);
            command
        };
        let mut command = match source.extension().and_then(|extension| extension.to_str()) {
            Some("py") => with(self.folder.join("python/bin/python3")),
            Some("js") => with("node".into()),
            Some("rb") => with("ruby".into()),
            Some("java") => {
                let mut command = Command::new("java");
                let classes = format!("{0}:{0}/*", self.folder.join("java").display());
                // Four of them run beside the nodes.
                command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", &classes]);
                command.args(source.file_stem());
                command
            }
            Some(_) | None => Command::new(self.folder.join("go_redis")),
        };
        command
            .env("NODE_PATH", self.folder.join("node/node_modules"))
            .env("PYTHONPATH", source.with_file_name(""))
            .env("PYTHONDONTWRITEBYTECODE", "1");
        command
    }

    /// An empty folder of this name.
    pub fn emptied(&self, name: &str) -> anyhow::Result<PathBuf> {
        server::emptied(self.folder.join(name))
    }
}
