//! The languages and libraries of the programs, installed below one folder, and the commands that run a program with
//! them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;

use crate::children;
use crate::packages::{self, ensure_all, toolchains};
use crate::server;

const BUILD_TIME_MAX: Duration = Duration::from_secs(600);
/// Commands, and the Debian packages that have them.
const FOR_FAILOVER: &[(&str, &str)] = &[
    ("sidekiq", "ruby-sidekiq"),
    ("rubocop", "rubocop"),
    ("haproxy", "haproxy"),
];
/// Debian's packages. Libraries have no command, so a line of PHP finds out whether they are there.
const FOR_PHP: &[&str] = &[
    "php-cli",
    "php-codesniffer",
    "php-redis",
    "php-symfony-event-dispatcher",
    "php-symfony-messenger",
    "php-symfony-redis-messenger",
];
const USES_PHP_LIBRARIES: &str = "new Redis(); require 'Symfony/Component/EventDispatcher/autoload.php'; \
    require 'Symfony/Component/Messenger/Bridge/Redis/autoload.php';";

pub struct Tools {
    /// Where the programs are.
    pub sources: PathBuf,
    /// Where libraries, data and logs go.
    pub folder: PathBuf,
}

impl Tools {
    /// Installs the libraries for Python and JavaScript.
    pub fn install(root: &Path) -> anyhow::Result<Self> {
        let sources = root.join("xtask/frameworks");
        let folder = root.join("target/frameworks");
        ensure_all(&[("redis-cli", "redis-tools")])?;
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
        self.build_go("failover/go_redis/main.go")?;
        self.build_java("failover/java/Clients.java", "failover/java")?;
        self.run_in("failover", "rubocop", &["--cache", "false", "sidekiq_jobs.rb"])
    }

    /// Installs what only this program needs. Lints and builds it, if it is in Go, Java or PHP.
    pub fn prepare(&self, program: &str) -> anyhow::Result<()> {
        match program {
            "like_memcached.py" => ensure_all(&[("memcached", "memcached")]),
            "like_memcached_binary.py" => {
                ensure_all(&[("memcached", "memcached"), ("memccapable", "libmemcached-tools")])
            }
            "with_memcached.py" => ensure_all(&[("memccapable", "libmemcached-tools")]),
            "with_monitoring.py" => ensure_all(&[("prometheus-redis-exporter", "prometheus-redis-exporter")]),
            _ if program.ends_with(".go") => self.build_go(program),
            _ if program.ends_with(".java") => self.build_java(program, "java"),
            _ if program.ends_with(".php") => {
                if children::ask("php", &["-r", USES_PHP_LIBRARIES]).is_none() || !packages::is_present("phpcs") {
                    packages::install(FOR_PHP)?;
                }
                self.run_in(".", "phpcs", &["--standard=PSR12", program])
            }
            _ => Ok(()),
        }
    }

    /// Lints and builds a `main.go`.
    pub fn build_go(&self, program: &str) -> anyhow::Result<()> {
        toolchains::require_go()?;
        self.run_in(".", "gofmt", &["-l", "."])?;
        ensure!(
            std::fs::read(self.folder.join("build.txt"))?.is_empty(),
            "run gofmt on the Go programs"
        );
        let place = program.trim_end_matches("main.go");
        let built = self.built(program);
        self.run_in(place, "go", &["vet", "."])?;
        self.run_in(
            place,
            "go",
            &["build", "-buildvcs=false", "-o", &format!("{built}/main"), "."],
        )
    }

    /// Lints and builds it, with the libraries that the `pom.xml` in `place` names.
    pub fn build_java(&self, program: &str, place: &str) -> anyhow::Result<()> {
        let built = self.built(program);
        packages::from_maven(Path::new(&built), &self.sources.join(place))?;
        let libraries = format!("{built}/*");
        let lint = ["-Xlint:all,-classfile,-path", "-Werror"];
        let paths = ["-cp", &libraries, "-sourcepath", place, "-d", &built, program];
        self.run_in(".", "javac", &[&lint[..], &paths].concat())
    }

    /// The folder for what is built of a program, and for its libraries.
    fn built(&self, program: &str) -> String {
        self.folder.join("built").join(program).display().to_string()
    }

    fn run_in(&self, place: &str, program: &str, words: &[&str]) -> anyhow::Result<()> {
        let mut command = Command::new(program);
        command.current_dir(self.sources.join(place)).args(words);
        children::run_aside(&mut command, &self.folder.join("build.txt"), BUILD_TIME_MAX)
    }

    /// Runs a program, named by its path below the sources.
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
            Some("php") => with("php".into()),
            Some("rb") => with("ruby".into()),
            Some("java") => {
                let mut command = Command::new("java");
                let classes = format!("{0}:{0}/*", self.built(program));
                // The JVM is kept small, since four of them run beside the nodes.
                command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", &classes]);
                command.args(source.file_stem());
                command
            }
            Some(_) | None => Command::new(format!("{}/main", self.built(program))),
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
