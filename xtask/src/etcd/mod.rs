//! `cargo xtask etcd`: etcd's API at three real nodes, checked by other people's programs. What runs is in
//! `xtask/etcd`.

mod storage_suite;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::packages::tools::{self, Tool};
use crate::{bench, children, go, packages, server};

const PROGRAM_TIME_MAX: Duration = Duration::from_secs(40 * 60);
const FOR_KUBERNETES: &[Tool] = &[
    Tool::Exact("kube-apiserver", "kubernetes-server=1.34"),
    Tool::Debian("openssl", "openssl"),
];

#[derive(Parser)]
pub struct Options {
    #[command(subcommand)]
    check: Check,
    /// A `torc` to use in place of this tree's.
    #[arg(long, value_name = "BIN", global = true)]
    torc: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Check {
    /// Kubernetes's storage suite, from the module k8s.io/apiserver.
    Storage {
        /// Only the tests that match this, as for `go test -run`.
        #[arg(default_value = ".")]
        only: String,
    },
    /// kube-apiserver and the controller manager, while each node is killed in turn.
    Kubernetes {
        /// How many objects are listed in pages.
        #[arg(long, default_value_t = 100_000)]
        objects: u32,
    },
    /// kube-apiserver in its default settings fills its cache of large secrets, while each node is killed in turn.
    Secrets {
        /// The size of all secrets.
        #[arg(long, default_value_t = 1_000)]
        megabytes: u32,
    },
    /// A Kubernetes moves from etcd to Torc and back, by snapshots.
    Moves,
    /// The clients for Java, Node and Python.
    Clients,
    /// Patroni fails a PostgreSQL over.
    Patroni,
    /// etcdctl's everyday commands, its locks and its elections.
    Etcdctl,
    /// Random requests must get the same answers from etcd.
    Differential(Seeds),
    /// etcd's robustness model judges its own traffic and Kubernetes's, under faults.
    Robustness {
        /// How long each traffic runs.
        #[arg(long, default_value_t = 60)]
        seconds: u32,
    },
}

#[derive(Args)]
struct Seeds {
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// How many. Each makes 1,000 requests and a watch.
    #[arg(long, default_value_t = 50)]
    seeds: u32,
}

/// Runs a check that is named as on the command line.
pub fn step(root: &Path, words: &str) -> anyhow::Result<String> {
    let options = Options::try_parse_from(["etcd"].into_iter().chain(words.split(' ')))?;
    run(root, &options).map(|()| String::new())
}

pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let torc = options.torc.clone().map_or_else(|| server::build_quickly(root), Ok)?;
    let programs = Programs::new(root, &torc)?;
    match &options.check {
        Check::Storage { only } => storage_suite::run(&programs, only),
        Check::Kubernetes { objects } => programs.python("with_kubernetes.py", &objects.to_string(), FOR_KUBERNETES),
        Check::Secrets { megabytes } => programs.python("with_secrets.py", &megabytes.to_string(), FOR_KUBERNETES),
        Check::Moves => {
            programs.link(&bench::build_etcd(root)?.join("etcd"), "etcd")?;
            programs.build("go.etcd.io/etcd/etcdctl/v3", "etcdctl")?;
            programs.build("go.etcd.io/etcd/etcdutl/v3", "etcdutl")?;
            programs.python("moving_kubernetes.py", "", FOR_KUBERNETES)
        }
        Check::Clients => {
            programs.build_clients()?;
            programs.python("with_clients.py", "../java:../java/* ../node/node_modules", &[])
        }
        Check::Patroni => programs.python("with_patroni.py", "", &[Tool::Debian("pg_lsclusters", "postgresql")]),
        Check::Etcdctl => {
            programs.build("go.etcd.io/etcd/etcdctl/v3", "etcdctl")?;
            programs.python("with_etcdctl.py", "", &[])
        }
        Check::Differential(Seeds { from, seeds }) => {
            programs.link(&bench::build_etcd(root)?.join("etcd"), "etcd")?;
            programs.python("differential.py", &format!("{from} {seeds}"), &[])
        }
        Check::Robustness { seconds } => {
            programs.build(".", "robustness")?;
            let run = |traffic| programs.python("with_robustness.py", &format!("{seconds} {traffic}"), &[]);
            ["etcd", "kubernetes"].into_iter().try_for_each(run)
        }
    }
}

/// Where the checks find their programs.
struct Programs {
    root: PathBuf,
    sources: PathBuf,
    /// Where libraries, data and logs go.
    folder: PathBuf,
    /// A folder of links, which is first on the path. Each run has its own, so two can use different builds.
    links: tempfile::TempDir,
}

impl Programs {
    fn new(root: &Path, torc: &Path) -> anyhow::Result<Self> {
        let programs = Self {
            root: root.to_owned(),
            sources: root.join("xtask/etcd"),
            folder: root.join("target/etcd"),
            links: tempfile::tempdir()?,
        };
        std::fs::create_dir_all(&programs.folder)?;
        programs.link(torc, "torc")?;
        Ok(programs)
    }

    fn link(&self, program: &Path, name: &str) -> anyhow::Result<()> {
        Ok(std::os::unix::fs::symlink(
            program.canonicalize()?,
            self.links.path().join(name),
        )?)
    }

    /// Builds and links the program in `robustness`, or another that its module pins.
    fn build(&self, package: &str, name: &str) -> anyhow::Result<()> {
        let built = self.folder.join(name);
        go::build(&self.sources.join("robustness"), package, &built)?;
        self.link(&built, name)
    }

    /// Installs the libraries of the programs in `clients`, and lints and builds the one in Java.
    fn build_clients(&self) -> anyhow::Result<()> {
        let sources = self.sources.join("clients");
        let built = self.folder.join("java").display().to_string();
        packages::from_npm(
            &self.folder.join("node"),
            &std::fs::read_to_string(sources.join("npm.txt"))?,
        )?;
        packages::from_maven(Path::new(&built), &sources)?;
        let mut javac = Command::new("javac");
        javac.args(["-Xlint:all,-classfile,-path", "-Werror"]);
        javac.args(["-cp", &format!("{built}/*"), "-d", &built, "WithJetcd.java"]);
        children::run(javac.current_dir(&sources), PROGRAM_TIME_MAX)
    }

    /// Gives a command these tools and the linked programs, and takes away what could name another server.
    fn equip(&self, command: &mut Command, needed: &[Tool]) -> anyhow::Result<()> {
        let path = tools::provide(&self.root, needed.iter().copied())?;
        let folders = [self.links.path().to_owned()]
            .into_iter()
            .chain(std::env::split_paths(&path));
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy().to_uppercase();
            if ["ETCD", "KUBE", "PATRONI", "PG", "TORC_"]
                .iter()
                .any(|start| text.starts_with(start))
            {
                command.env_remove(name);
            }
        }
        command.env("PATH", std::env::join_paths(folders)?);
        command.env("NO_PROXY", "127.0.0.1,localhost");
        Ok(())
    }

    /// Runs a program in an empty folder of its own, which keeps its logs.
    fn python(&self, program: &str, arguments: &str, needed: &[Tool]) -> anyhow::Result<()> {
        let python = self.folder.join("python");
        packages::from_pypi(&python, &std::fs::read_to_string(self.sources.join("pypi.txt"))?)?;
        let mut command = Command::new(python.join("bin/python3"));
        command.args(["-u", "-B"]).arg(self.sources.join(program));
        command.args(arguments.split_whitespace());
        command.current_dir(server::emptied(self.folder.join(program.trim_end_matches(".py")))?);
        self.equip(&mut command, needed)?;
        children::run(&mut command, PROGRAM_TIME_MAX)
    }
}
