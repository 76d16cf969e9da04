//! Mutation testing with planted bugs: each must be caught by some checker within a bounded number of seeds, or that
//! checker proves nothing.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use crate::checkers::Violation;
use crate::search::hunters::{Bug, Check, hunted_bugs};

/// The file with the seed that caught each bug last, as lines of `NAME SEED`. That seed is tried first; if it no longer
/// catches the bug, that costs one run.
fn seeds_file() -> PathBuf {
    // Cargo also sets this variable when it runs a program. That value is the right one if the build was made in
    // another checkout.
    let dir = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    PathBuf::from(dir).join("mutant_seeds.txt")
}

/// What became of one planted bug.
#[derive(Clone, Debug)]
pub struct Hunt {
    pub mutant: Bug,
    /// The seed that caught it and what was broken; `None` if none did.
    pub caught: Option<(u64, &'static str)>,
}

/// Plants each bug in turn, or those of these names, and runs up to `seeds` seeds until one breaks something.
#[must_use]
pub fn hunt(first: u64, seeds: u64, names: &[&str]) -> Vec<Hunt> {
    let mut wanted = hunted_bugs();
    wanted.retain(|(bug, _)| names.is_empty() || names.contains(&&*bug.name()));
    let known = remembered();
    let next = AtomicUsize::new(0);
    let hunts = Mutex::new(Vec::new());
    let workers = thread::available_parallelism().map_or(2, usize::from);
    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while let Some(&(mutant, ref checks)) = wanted.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let last = known.get(&mutant.name()).copied();
                    let caught = hunt_one(mutant, checks, last.into_iter().chain(first..first + seeds));
                    let mut hunts = hunts.lock().expect("no hunter panics: runs catch their panics");
                    hunts.push(Hunt { mutant, caught });
                }
            });
        }
    });
    let mut hunts = hunts.into_inner().expect("no hunter panics");
    hunts.sort_by_key(|hunt| wanted.iter().position(|(bug, _)| *bug == hunt.mutant));
    hunts
}

fn remembered() -> BTreeMap<String, u64> {
    let text = std::fs::read_to_string(seeds_file()).unwrap_or_default();
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    pairs
        .filter_map(|(name, seed)| Some((name.to_owned(), seed.parse().ok()?)))
        .collect()
}

/// Notes the seeds that caught something, for the next hunt.
pub fn remember(hunts: &[Hunt]) -> std::io::Result<()> {
    let mut seeds = remembered();
    seeds.extend(
        hunts
            .iter()
            .filter_map(|hunt| Some((hunt.mutant.name(), hunt.caught?.0))),
    );
    let lines = seeds.iter().map(|(name, seed)| format!("{name} {seed}\n"));
    std::fs::write(seeds_file(), lines.collect::<String>())
}

/// Finds the first seed at which every check fails with the bug, and none without it.
fn hunt_one(bug: Bug, checks: &[Check], seeds: impl Iterator<Item = u64>) -> Option<(u64, &'static str)> {
    for seed in seeds {
        set_planted(bug, true);
        let violations: Option<Vec<Violation>> = checks.iter().map(|check| check(seed)).collect();
        set_planted(bug, false);
        if let Some(violations) = violations
            && checks.iter().all(|check| check(seed).is_none())
        {
            return Some((seed, violations[0].property));
        }
    }
    None
}

/// Turns a bug on or off for this thread.
fn set_planted(bug: Bug, is_planted: bool) {
    match bug {
        Bug::Core(mutant) => torc_core::base::mutants::plant(is_planted.then_some(mutant)),
        Bug::Txn(mutant) => torc_txn::mutants::ACTIVE.set(is_planted.then_some(mutant)),
        Bug::DynamoDb(mutant) => torc_dynamodb::mutants::ACTIVE.set(is_planted.then_some(mutant)),
        Bug::Etcd(mutant) => torc_etcd::mutants::ACTIVE.set(is_planted.then_some(mutant)),
    }
}
