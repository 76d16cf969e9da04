//! An archive of `releases/0.1.0`, unpacked and moved to free ports.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use serde::Deserialize;
use serde_json::Value;
use tempfile::TempDir;
use torc_core::base::id::Token;
use torc_core::model::storage::{BootState, StoreHealth, StoreReply};
use torc_store::{Completions, Store, StoreOptions};

use crate::node::{Client, Process};

pub const MIGRATE: &str = env!("CARGO_BIN_EXE_torc-migrate");
/// Node i of an archive has the base port that is 10·i above this. Tests take the hundreds that follow.
pub const WRITTEN_BASE_PORT: u16 = 10_000;

/// `expected.json`: what the old release has said before it was stopped.
#[derive(Default, Deserialize)]
pub struct Expected {
    /// By question.
    pub answers: BTreeMap<String, Value>,
    /// The context of the first of the two siblings of `default/siblings`.
    pub context: String,
    /// How many hints each node kept.
    pub hints: BTreeMap<u16, usize>,
}

pub struct Fixture {
    dir: TempDir,
    pub base_port: u16,
    pub expected: Expected,
}

/// The files below a folder: what the short ones hold, and of the long ones length and time.
pub type Files = BTreeMap<PathBuf, Vec<u8>>;

pub fn archive(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../releases/0.1.0/{name}.tar.gz"))
}

/// Runs a program to its end. Gives all that it has said, as an error if it has failed.
pub fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().expect("the program is there");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(said) } else { Err(said) }
}

impl Fixture {
    /// A folder with nothing in it.
    pub fn empty(base_port: u16) -> Self {
        Self {
            dir: tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder"),
            base_port,
            expected: Expected::default(),
        }
    }

    pub fn unpack(name: &str) -> Self {
        Self::unpack_at(name, free_base_port())
    }

    pub fn unpack_at(name: &str, base_port: u16) -> Self {
        let mut fixture = Self::empty(base_port);
        run(fixture.command("tar", "-xzf").arg(archive(name))).expect("an archive");
        fixture.expected =
            serde_json::from_slice(&fs::read(fixture.at("expected.json")).expect("there")).expect("JSON");
        for path in (1..=5).map(|node| fixture.at(&format!("n{node}.toml"))) {
            if let Ok(text) = fs::read_to_string(&path) {
                let hundred = |port: u16| format!("base_port = {}", port / 100);
                fs::write(path, text.replace(&hundred(WRITTEN_BASE_PORT), &hundred(base_port))).expect("writable");
            }
        }
        fixture
    }

    pub fn at(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    /// A program that runs in the folder, without the caller's settings for Torc.
    pub fn command(&self, program: impl AsRef<Path>, words: &str) -> Command {
        let mut command = Command::new(program.as_ref());
        command.current_dir(self.dir.path()).args(words.split_whitespace());
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("TORC_")) {
            command.env_remove(name);
        }
        command
    }

    pub fn torc(&self, words: &str) -> Command {
        self.command(Path::new(MIGRATE).with_file_name("torc"), words)
    }

    pub fn migrate(&self, words: &str) -> Result<String, String> {
        run(&mut self.command(MIGRATE, words))
    }

    /// Runs the commands that a refusal names.
    pub fn follow(&self, refusal: &str) -> usize {
        let commands = refusal
            .split(['`', '\n'])
            .filter(|part| part.trim().starts_with("torc-migrate "));
        let run = |command: &str| {
            let script = format!("PATH='{}' {command}", Path::new(MIGRATE).with_file_name("").display());
            run(self.command("bash", "-c").arg(script)).expect("converted")
        };
        commands.map(run).count()
    }

    pub fn client(&self, node: u16) -> Client {
        Client(self.base_port + 10 * node)
    }

    /// Starts nodes with their files, and waits until they are ready.
    pub fn serve(&self, nodes: &[u16]) -> Vec<Process> {
        let start = |node| Process::start(&mut self.torc(&format!("serve --config n{node}.toml")));
        let mut processes: Vec<Process> = nodes.iter().map(start).collect();
        for (process, &node) in processes.iter_mut().zip(nodes) {
            process.ready(self.client(node));
        }
        processes
    }

    /// The same for the node that has no file.
    pub fn serve_plain(&self) -> Process {
        let mut process = Process::start(&mut self.plain(self.torc("serve")));
        process.ready(self.client(1));
        process
    }

    /// Gives `torc serve` the flags and variables of that node.
    pub fn plain(&self, mut serve: Command) -> Command {
        serve.args(["--name", "alone", "--dc", "far east", "--dir", "my data", "--base-port"]);
        serve.arg(self.client(1).0.to_string());
        serve.envs([
            ("TORC_CLUSTER", "shop"),
            ("TORC_PARTITIONS", "16"),
            ("TORC_LOG", "file"),
        ]);
        serve
    }

    /// Those of the chosen questions that a node answers otherwise than the old release.
    pub fn differences(&self, node: u16, is_chosen: impl Fn(&str) -> bool) -> Vec<String> {
        let chosen = Vec::from_iter(self.expected.answers.iter().filter(|(question, _)| is_chosen(question)));
        assert!(!chosen.is_empty());
        let differs = |(question, was): (&String, &Value)| {
            let now = self.client(node).ask(question);
            (now != *was).then(|| format!("{question}: {:.200}, was {:.200}", now.to_string(), was.to_string()))
        };
        chosen.into_iter().filter_map(differs).collect()
    }

    pub fn assert_all_answers(&self, node: u16) {
        assert_eq!(self.differences(node, |_| true), [""; 0]);
    }

    pub fn files(&self, folder: &str) -> Files {
        let root = self.at(folder);
        let mut files = Files::new();
        let mut left = vec![root.clone()];
        while let Some(path) = left.pop() {
            let about = fs::metadata(&path).expect("there");
            let content = if about.is_dir() {
                left.extend(
                    fs::read_dir(&path)
                        .expect("a folder")
                        .map(|entry| entry.expect("there").path()),
                );
                Vec::new()
            } else if about.len() < 4_096 {
                fs::read(&path).expect("readable")
            } else {
                format!("{} {:?}", about.len(), about.modified().expect("a time")).into_bytes()
            };
            files.insert(path.strip_prefix(&root).expect("below").to_owned(), content);
        }
        files
    }

    /// Opens a converted node's store as the node would.
    pub fn open(&self, node: u16) -> (Store, BootState) {
        let options = StoreOptions {
            dir: self.at(&format!("n{node}")),
            cluster: "torc".into(),
            node: format!("n{node}"),
            sync_interval: std::time::Duration::from_secs(1),
            ..StoreOptions::default()
        };
        let opened = Store::open(options, Arc::new(Deaf)).expect("a store");
        (opened.store, opened.boot)
    }
}

struct Deaf;

impl Completions for Deaf {
    fn stored(&self, _: &mut Vec<(Token, StoreReply)>) {}

    fn health(&self, _: StoreHealth) {}
}

fn free_base_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(WRITTEN_BASE_PORT + 100);
    let is_free = |base: &u16| (*base..base + 100).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
    let mut bases = std::iter::repeat_with(|| NEXT.fetch_add(100, Ordering::Relaxed));
    bases.find(is_free).expect("the search has no end")
}
