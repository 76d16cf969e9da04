//! The workload: a fixed sequence of steps, the process that takes them, and the state after each.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use torc_core::base::id::GroupId;
use torc_core::base::random::Random;
use torc_core::base::time::Wall;
use torc_core::consistent::records;
use torc_core::model::bucket::Durability::{Buffered, Synced};
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{CleanMarker, GroupLog, Meta, ScrubMemory, StoreOp, Write};

use crate::harness::{Dir, MARKER, Tested, commit, key, record, write};
use crate::{applying, groups};

/// The data directory. The store has to create both folders.
pub const DATA: &str = "torc/n1";
/// The steps of a round. Each round fills one segment of the WAL, in its step `FILLING`.
pub const ROUND: usize = 9;
const FILLING: usize = 5;
const ROUNDS_MAX: usize = 12;
/// A value of this length goes into a value file, or in format 8 into a blob file.
const LONG_BYTES: usize = 4_200;

const ROOT_VARIABLE: &str = "TORC_STORE_TEST_DIR";
const FIRST_VARIABLE: &str = "TORC_STORE_TEST_FIRST_STEP";
const END_VARIABLE: &str = "TORC_STORE_TEST_END_STEP";
const OLD_VARIABLE: &str = "TORC_STORE_TEST_OLD_STEPS";

/// The state after each number of steps. All differ.
pub static STATES: LazyLock<Vec<State>> = LazyLock::new(|| {
    let mut states = vec![State::default()];
    for number in 0..ROUNDS_MAX * ROUND {
        let mut state = states[number].clone();
        state.apply(step(number, &states[number]));
        assert!(!states.contains(&state), "step {number} leads to an earlier state");
        states.push(state);
    }
    states
});

/// All that a store holds.
#[derive(Clone, PartialEq, Default)]
pub struct State {
    pub records: BTreeMap<RecordKey, Arc<Record>>,
    pub logs: BTreeMap<GroupId, GroupLog>,
    /// This stands for the node's metadata, which have their own tree.
    pub scrub: ScrubMemory,
}

/// What the store owes the workload.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Promise {
    /// So many steps are acknowledged as durable.
    pub steps: usize,
    /// So many starts have succeeded.
    pub boots: u64,
}

impl State {
    fn apply(&mut self, op: StoreOp) {
        match op {
            StoreOp::Commit { writes, .. } => {
                for Write { key, record, .. } in writes {
                    match record {
                        Some(record) => self.records.insert(key, record),
                        None => self.records.remove(&key),
                    };
                }
            }
            StoreOp::Apply(apply) => self.apply(records::commit_of(&apply)),
            StoreOp::ChangeLog(change) => self.logs.entry(change.group).or_default().change(&change),
            StoreOp::PutMeta(Meta::Scrub(scrub)) => self.scrub = scrub,
            other => unreachable!("no step is {other:?}"),
        }
    }
}

impl Promise {
    /// One write puts the promise into the trace, in its order among the file calls.
    fn announce(self) {
        let line = format!("promise {} {}\n", self.steps, self.boots);
        std::io::stderr().write_all(line.as_bytes()).expect("a pipe");
    }

    pub fn parse(line: &[u8]) -> Option<Self> {
        let (steps, boots) = str::from_utf8(line).ok()?.strip_prefix("promise ")?.split_once(' ')?;
        Some(Self {
            steps: steps.parse().expect("a number"),
            boots: boots.trim_end().parse().expect("a number"),
        })
    }
}

/// A process that opens the store below `root`, takes these steps, and stops cleanly. It writes format 8 if it begins
/// within the first `old_steps`.
pub fn command(root: &Path, steps: Range<usize>, old_steps: usize) -> Command {
    let mut child = Command::new(std::env::current_exe().expect("this test"));
    child.args(["--exact", "power_loss::workload::child", "--ignored", "--nocapture"]);
    child.env(ROOT_VARIABLE, root);
    child.env(FIRST_VARIABLE, steps.start.to_string());
    child.env(END_VARIABLE, steps.end.to_string());
    child.env(OLD_VARIABLE, old_steps.to_string());
    child
}

#[test]
#[ignore = "no test: the process whose calls other tests record"]
fn child() {
    let Some(root) = std::env::var_os(ROOT_VARIABLE) else {
        return;
    };
    let number = |name| std::env::var(name).expect("set").parse::<usize>().expect("a number");
    let steps = number(FIRST_VARIABLE)..number(END_VARIABLE);
    let old_steps = number(OLD_VARIABLE);
    let mut dir = Dir::new();
    dir.options.dir = Path::new(&root).join(DATA);
    // A periodic sync could hide a missing one.
    dir.options.sync_interval = Duration::from_secs(3_600);
    dir.options.writes_format_8 = steps.start < old_steps;
    let mut tested = dir.open();
    let boots = tested.boot.incarnation;
    let promise = |steps| Promise { steps, boots }.announce();
    // A node shows what its start has found, so that must stay even if it was never acknowledged.
    promise(steps.start);
    for number in steps.clone() {
        if number % ROUND == FILLING {
            await_tables(&mut tested);
        }
        let op = step(number, &STATES[number]);
        let is_buffered = matches!(
            op,
            StoreOp::Apply(_)
                | StoreOp::Commit {
                    durability: Buffered,
                    ..
                }
        );
        tested.run([op]);
        if !is_buffered {
            promise(number + 1);
        }
    }
    await_tables(&mut tested);
    tested.until(|_| dir.segments().len() == 1);
    if old_steps > 0 && steps.contains(&old_steps) {
        tested.until(|store| store.stats().unconverted_bytes == 0 && store.stats().cleaner_written_bytes > 0);
    }
    let marker = CleanMarker {
        incarnation: boots,
        ..MARKER
    };
    tested.store.stop(Some(marker), b"trees").expect("a clean stop");
    promise(steps.end);
}

/// Waits for the last round's flush and compaction, so that a busy machine sees as many compactions as an idle one.
fn await_tables(tested: &mut Tested) {
    let dir = tested.dir.clone();
    tested.until(|store| store.stats().names_bytes < 100_000);
    tested.until(|_| dir.files("store/tables/records/tables").len() <= 4);
}

fn step(number: usize, before: &State) -> StoreOp {
    let round = (number / ROUND) as u64;
    let index = round + 1;
    let entry = applying::data(&[(index % 4, Some(&index.to_le_bytes())), ((index + 2) % 4, None)]);
    let mut writes = writes(number as u64);
    match number % ROUND {
        0 => {
            // This value is never replaced, so it has to be moved out of its file.
            writes.push(write(key(100 + round), noise(round, LONG_BYTES)));
            commit(writes, Synced)
        }
        1 => applying::log(index, &entry),
        2 => applying::apply(&[(index, entry)]),
        FILLING => {
            // Removing long names that don't exist fills the WAL index, and leaves the tables small.
            writes.extend((0..80).map(|at| write(key(at).with_sort_key(&[1; 5_000]), None)));
            commit(writes, Buffered)
        }
        6 => StoreOp::PutMeta(Meta::Scrub(ScrubMemory {
            begun: Wall(index),
            ..ScrubMemory::default()
        })),
        7 => groups::change(round, &mut before.logs.clone(), GroupId(2)),
        _ => commit(writes, Buffered),
    }
}

/// A long value, a short value and a removal. The keys recur, so these replace what earlier rounds have flushed.
fn writes(number: u64) -> Vec<Write> {
    vec![
        write(key(number % 23), noise(number, LONG_BYTES)),
        write(key((number + 7) % 23), noise(number, 30)),
        write(key((number + 13) % 23), None),
    ]
}

fn noise(seed: u64, bytes: usize) -> Option<Arc<Record>> {
    let mut random = Random::new(seed);
    let words = Vec::from_iter((0..bytes.div_ceil(8)).map(|_| random.next_u64().to_le_bytes()));
    record(&words.as_flattened()[..bytes])
}
