//! Records the file calls of a process with strace, so that those of `lsm-tree` are seen too.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Command;

use bytes::Bytes;

use super::workload::Promise;
use crate::harness::Dir;

/// A call that is missing here makes the model differ from the real files, which fails the recording.
const TRACED: &str = "trace=/^(open|mkdir|rename|link|unlink),write,pwrite64,ftruncate,fallocate,fsync,fdatasync";

/// A call that has succeeded.
#[derive(Clone)]
pub struct Call {
    pub thread: u32,
    /// From the root of the model, as in `/torc/n1/identity`. The root's own path is empty.
    pub path: String,
    pub action: Action,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Action {
    MakeFolder,
    /// Makes a file, unless it exists.
    Create {
        truncates: bool,
    },
    /// Appends if there is no offset.
    Write {
        offset: Option<u64>,
        bytes: Bytes,
    },
    SetLength(u64),
    LinkFrom(String),
    RenameFrom(String),
    Remove,
    /// So many calls of other threads have ended during the sync. It need not cover those.
    Sync {
        overlapped: usize,
    },
    /// The workload has announced what the store owes it from now on.
    Promise(Promise),
}

impl Call {
    pub fn is_sync(&self) -> bool {
        matches!(self.action, Action::Sync { .. })
    }

    pub fn is_rename(&self) -> bool {
        matches!(self.action, Action::RenameFrom(_))
    }

    pub fn is_creation(&self) -> bool {
        matches!(self.action, Action::Create { .. })
    }

    pub fn describe(&self) -> String {
        let action = match &self.action {
            Action::Write { offset, bytes } => format!("Write {} bytes at {offset:?}", bytes.len()),
            action => format!("{action:?}"),
        };
        format!("thread {}: {} {action}", self.thread, self.path)
    }
}

/// Runs a program to its end. Returns its calls below `root`, in the order in which they ended.
pub fn record(program: &Command, root: &Path) -> Vec<Call> {
    let scratch = Dir::in_memory();
    let mut strace = Command::new("strace");
    // With `-xx` all paths and data are in hex, so they contain no commas or brackets.
    strace.args("-f --seccomp-bpf -qq -y -xx -s 16777216 -e signal=none -e".split(' '));
    strace.args([TRACED, "-o"]).arg(scratch.join("trace"));
    strace.arg(program.get_program()).args(program.get_args());
    strace.envs(program.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let ended = strace.output().expect("strace is installed");
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));

    let root = root.to_str().expect("text");
    let mut calls = Vec::new();
    let mut unfinished = BTreeMap::new();
    for line in BufReader::new(std::fs::File::open(scratch.join("trace")).expect("a trace")).lines() {
        let line = line.expect("text");
        let (thread, text) = line.split_once(' ').expect("a thread's id");
        let thread = thread.parse().expect("a thread's id");
        let text = text.trim_start();
        if let Some(beginning) = text.strip_suffix(" <unfinished ...>") {
            unfinished.insert(thread, (beginning.to_owned(), calls.len()));
        } else if text.starts_with("<...") {
            let (beginning, calls_before) = unfinished.remove(&thread).expect("the call has begun");
            let (_, end) = text.split_once('>').expect("`resumed>`");
            calls.extend(parse(&(beginning + end), thread, calls.len() - calls_before, root));
        } else {
            calls.extend(parse(text, thread, 0, root));
        }
    }
    calls
}

/// Reads `name(arguments) = result`. `None` if the call has failed, or changes nothing below `root`.
fn parse(text: &str, thread: u32, overlapped: usize, root: &str) -> Option<Call> {
    let (call, result) = text.rsplit_once('=')?;
    if result.trim().starts_with(['-', '?']) {
        return None;
    }
    let (name, arguments) = call.trim_end().strip_suffix(')')?.split_once('(')?;
    let arguments = Vec::from_iter(arguments.split(',').map(str::trim));
    let strings = Vec::from_iter(arguments.iter().filter_map(|it| between(it, '"', '"')));
    let number = |at: usize| arguments[at].parse::<u64>().expect("a number");
    let below_root = |path: &[u8]| Some(String::from_utf8_lossy(path).strip_prefix(root)?.to_owned());
    let named = |at: usize| below_root(&strings[at]);
    let opened = || below_root(&between(arguments[0], '<', '>')?);
    let write = |offset| Action::Write {
        offset,
        bytes: strings[0].slice(..result.trim().parse::<usize>().expect("a count")),
    };
    let (path, action) = match name {
        "open" | "openat" if call.contains("O_CREAT") => {
            let truncates = call.contains("O_TRUNC");
            (named(0)?, Action::Create { truncates })
        }
        "mkdir" | "mkdirat" => (named(0)?, Action::MakeFolder),
        "rename" | "renameat" | "renameat2" => (named(1)?, Action::RenameFrom(named(0)?)),
        "link" | "linkat" => (named(1)?, Action::LinkFrom(named(0)?)),
        "unlink" | "unlinkat" => (named(0)?, Action::Remove),
        "write" if arguments[0].starts_with("2<") => (String::new(), Action::Promise(Promise::parse(&strings[0])?)),
        "write" => (opened()?, write(None)),
        "pwrite64" => (opened()?, write(Some(number(3)))),
        "ftruncate" => (opened()?, Action::SetLength(number(1))),
        "fallocate" => (opened()?, Action::SetLength(number(2) + number(3))),
        "fsync" | "fdatasync" => (opened()?, Action::Sync { overlapped }),
        _ => return None,
    };
    Some(Call { thread, path, action })
}

/// Decodes what stands between two delimiters, in the form `\x2f\x61`.
fn between(argument: &str, opening: char, closing: char) -> Option<Bytes> {
    let (_, rest) = argument.split_once(opening)?;
    let (hex, _) = rest.rsplit_once(closing)?;
    let digit = |it: u8| if it <= b'9' { it - b'0' } else { it - b'a' + 10 };
    let mut bytes = Vec::new();
    let mut rest = hex.as_bytes();
    while let [_, _, high, low, later @ ..] = rest {
        bytes.push(digit(*high) << 4 | digit(*low));
        rest = later;
    }
    Some(bytes.into())
}
