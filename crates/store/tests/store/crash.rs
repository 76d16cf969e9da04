//! Crash tests: processes that are killed while they write, and system calls that fail.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};

use torc_core::model::key::RecordKey;
use torc_core::model::storage::{StoreOp, StoreReply};

use crate::harness::{Dir, key, put, record};

const DIR_VARIABLE: &str = "TORC_STORE_TEST_DIR";
/// Numbers the child's keys. Its count of boots would not do: a start that meets a full disk may count two.
const RUN_VARIABLE: &str = "TORC_STORE_TEST_RUN";
/// Enough to fill seven segments, so that files are used again and tables are merged.
const ROUNDS: u8 = 28;

/// What one run of the child writes in a round. The long names fill a segment in four rounds.
fn writes(run: u64, round: u8) -> impl Iterator<Item = (RecordKey, Vec<u8>)> {
    let name = move |number| key(run << 16 | number).with_sort_key(&[round; 5_000]);
    (0..20).map(move |number| (name(number), vec![round; 250 * number as usize]))
}

/// Takes a step for each byte of the parent, and answers it: first it opens the store, then it writes round after
/// round.
#[test]
#[ignore = "no test: the process that other tests start and kill"]
fn child() {
    take_steps();
    // The test runner would print a result, and that write may be refused too.
    std::process::exit(0);
}

fn take_steps() {
    // A socket has system calls of its own, which no test refuses.
    let mut parent = UnixStream::from(std::io::stdin().as_fd().try_clone_to_owned().expect("open"));
    let mut dir = Dir::new();
    std::fs::remove_dir(&dir.options.dir).expect("empty");
    dir.options.dir = std::env::var(DIR_VARIABLE).expect("set by the parent").into();
    let run = std::env::var(RUN_VARIABLE).expect("set by the parent");
    let run = run.parse().expect("a number");
    assert!(exchange(&mut parent));
    let mut tested = match dir.try_open() {
        Ok(tested) => tested,
        Err(error) => return assert!(!error.is_damage(), "{error}"),
    };
    assert!(tested.boot.incarnation >= run, "a boot is forgotten");
    // The next start has the log of a group to read.
    tested.submit(StoreOp::ChangeLog(Box::default()));
    let mut round = 0;
    while exchange(&mut parent) {
        let puts = writes(run, round).map(|(key, value)| put(key, record(&value)));
        let last = puts.fold(None, |_, put| Some(tested.submit(put)));
        if tested.wait(last.expect("some")) != StoreReply::Done {
            return;
        }
        round += 1;
    }
}

/// Sends a byte and waits for one; false if the other process has ended.
fn exchange(socket: &mut UnixStream) -> bool {
    socket.write_all(&[0]).is_ok() && socket.read_exact(&mut [0]).is_ok()
}

fn start(dir: &Dir, run: u64) -> (Child, UnixStream) {
    let (mut ours, theirs) = UnixStream::pair().expect("sockets");
    let mut child = Command::new(std::env::current_exe().expect("this test"));
    child.args(["--exact", "crash::child", "--ignored", "--nocapture"]);
    child.env(RUN_VARIABLE, run.to_string());
    child.env(DIR_VARIABLE, &dir.options.dir).stdin(OwnedFd::from(theirs));
    let child = child.stdout(Stdio::null()).spawn().expect("starts");
    ours.read_exact(&mut [0]).expect("it is ready");
    (child, ours)
}

/// The store must open, and hold the acknowledged rounds of each run.
fn check(dir: &Dir, runs: &[u8]) {
    let mut tested = dir.open();
    assert_eq!(tested.boot.marker, None);
    for (run, &rounds) in (1..).zip(runs) {
        for (key, value) in (0..rounds).flat_map(|round| writes(run, round)) {
            assert!(tested.get(&key) == Ok(record(&value)), "run {run} of {runs:?}");
        }
    }
}

/// A directory whose process was killed in each run, after the given number of rounds.
fn killed_after(runs: &[u8]) -> Dir {
    let dir = Dir::new();
    for (run, &rounds) in (1..).zip(runs) {
        let (mut child, mut socket) = start(&dir, run);
        assert!((0..=rounds).all(|_| exchange(&mut socket)));
        socket.write_all(&[0]).expect("it listens");
        child.kill().and_then(|()| child.wait()).expect("it ends");
    }
    dir
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn acknowledged_commits_survive_a_kill() {
    let runs = [3, 4, 0, 5, 6, 13, ROUNDS];
    check(&killed_after(&runs), &runs);
}

/// Has strace inject faults into the system calls of the second run, from its start or once the store is open. Returns
/// the acknowledged rounds, or `None` if the store was not opened.
fn traced(dir: &Dir, call: &str, fault: &str, from_start: bool) -> Option<u8> {
    let (mut child, mut socket) = start(dir, 2);
    assert!(from_start || exchange(&mut socket));
    let arguments = format!("-fo /dev/null -e {call} -e inject={call}:{fault} -p {}", child.id());
    let mut strace = Command::new("strace");
    strace.args(arguments.split(' ')).stderr(Stdio::piped());
    let mut strace = strace.spawn().expect("strace is installed");
    let mut said = BufReader::new(strace.stderr.take().expect("piped")).lines();
    assert!(said.next().expect("a line").expect("text").contains("attached"));
    let is_open = !from_start || exchange(&mut socket);
    let rounds = (0..ROUNDS).take_while(|_| exchange(&mut socket)).count();
    drop(socket);
    assert_ne!(child.wait().expect("it ends").code(), Some(101), "it panicked");
    strace.wait().expect("it ends");
    is_open.then_some(rounds as u8)
}

/// Each kind of system call fails, or the process is killed in it: during recovery, and while segments end, are flushed
/// and used again. Nothing is lost, and no start calls it damage. An open store goes on, unless a sync of the log
/// fails.
#[test]
#[ignore = "takes minutes, and strace: cargo xtask ci failing-calls"]
fn any_call_may_fail() {
    const KILL: &str = "signal=KILL";
    let killed = killed_after(&[10]);
    let run = |call, fault, when: &str, from_start| {
        let dir = killed.copy();
        let rounds = traced(&dir, call, &format!("{fault}:when={when}"), from_start);
        println!("{fault} at {when} of {call}, from the start: {from_start}, rounds: {rounds:?}");
        check(&dir, &[10, rounds.unwrap_or(0)]);
        assert!(rounds.is_none_or(|rounds| rounds == ROUNDS) || fault == KILL || call == "fdatasync");
        rounds
    };
    let try_all = &|call| {
        let faults = match call {
            "openat" => &[KILL, "error=EIO", "error=ENOSPC", "error=EMFILE"][..],
            "pread64" | "read" | "getdents64" | "statx" => &[KILL, "error=EIO"],
            _ => &[KILL, "error=EIO", "error=ENOSPC"],
        };
        // Strace counts the calls of each thread. A start that survives the kill has made fewer.
        let of_start = (1..).map(|when| when.to_string());
        for when in of_start.take_while(|when| run(call, KILL, when, true).is_none()) {
            faults[1..].iter().for_each(|fault| _ = run(call, fault, &when, true));
        }
        for when in ["1", "2", "3", "4", "5..6", "7", "9", "14..16", "22", "35"] {
            faults.iter().for_each(|fault| _ = run(call, fault, when, false));
        }
    };
    let calls =
        "openat pwrite64 write ftruncate fdatasync fsync /^rename /^link /^unlink pread64 read getdents64 statx";
    // The cases run in parallel, because they spend most of their time waiting for retries.
    std::thread::scope(|scope| calls.split(' ').for_each(|call| _ = scope.spawn(move || try_all(call))));
}

/// A kill comes after flushes, and before their segments are released. The start flushes them again, so for a while
/// tables hold old records over newer ones.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn what_was_flushed_before_a_kill_is_flushed_again_and_nothing_old_comes_back() {
    let mut tested = Dir::new().open();
    // No segment is released while a directory has the name of the spare.
    let obstacle = tested.dir.join("store/log/00000001.spare");
    std::fs::create_dir(&obstacle).expect("made");
    (1..=4).for_each(|round| tested.fill(0..5_600, |_| vec![round]));
    tested.until(|store| store.stats().flushes >= 3);
    let dir = tested.end();
    std::fs::remove_dir(obstacle).expect("removed");
    assert!(dir.segments().len() >= 4);
    dir.open().holds(0..5_600, |_| vec![4]);
    dir.flush().open().holds(0..5_600, |_| vec![4]);
}
