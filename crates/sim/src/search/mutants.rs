//! Mutation testing with planted bugs: each must be caught by some checker within a bounded number of seeds, or that
//! checker proves nothing.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use torc_core::base::mutants::{Mutant, plant};
use torc_dynamodb::mutants as tables;
use torc_etcd::mutants as etcd;
use torc_txn::mutants as commands;

use crate::checkers::Violation;
use crate::fuzzing::claims;
use crate::gossip::rules;
use crate::run::run;
use crate::scenarios;
use crate::setup::kinds::RunKind;

/// A planted bug, by where it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// In available buckets, the ring, gossip or access control.
    Available(Mutant),
    /// In the group of a consistent bucket.
    Consistent(Mutant),
    /// In the commands of a consistent bucket.
    Command(commands::Mutant),
    /// In DynamoDB's operations.
    Table(tables::Mutant),
    /// In etcd's API.
    Etcd(etcd::Mutant),
}

impl Bug {
    fn all() -> impl Iterator<Item = Self> {
        let consistent = Mutant::CONSISTENT.iter().copied().map(Self::Consistent);
        Mutant::ALL
            .into_iter()
            .map(Self::Available)
            .chain(consistent)
            .chain(etcd::Mutant::ALL.iter().copied().map(Self::Etcd))
            .chain(commands::Mutant::ALL.map(Self::Command))
            .chain(commands::Mutant::OF_TRIMS.map(Self::Command))
            .chain(commands::Mutant::OF_SPLIT_BUCKETS.map(Self::Command))
            .chain(
                tables::Mutant::ALL
                    .iter()
                    .chain(tables::Mutant::OF_SPLIT_POOL)
                    .chain(tables::Mutant::OF_RESCUES)
                    .copied()
                    // One run in thousands leaves orphans, so a test of `torc-dynamodb` plants this bug instead.
                    .filter(|mutant| *mutant != tables::Mutant::RepairKeepsOrphans)
                    .map(Self::Table),
            )
    }

    /// As the command line names it.
    #[must_use]
    pub fn name(self) -> String {
        match self {
            Self::Available(mutant) | Self::Consistent(mutant) => format!("{mutant:?}"),
            Self::Command(mutant) => format!("{mutant:?}"),
            Self::Table(mutant) => format!("{mutant:?}"),
            Self::Etcd(mutant) => format!("{mutant:?}"),
        }
    }

    /// Runs a seed with the bug, or without it. `seed` counts from the first seed of the kind of run that hunts this
    /// bug.
    fn run(self, is_planted: bool, seed: u64) -> Option<Violation> {
        let (in_core, in_commands, in_tables) = match self {
            _ if !is_planted => (None, None, None),
            Self::Available(mutant) | Self::Consistent(mutant) => (Some(mutant), None, None),
            Self::Command(mutant) => (None, Some(mutant), None),
            Self::Table(mutant) => (None, None, Some(mutant)),
            Self::Etcd(_) => (None, None, None),
        };
        etcd::ACTIVE.set(match self {
            Self::Etcd(mutant) if is_planted => Some(mutant),
            _ => None,
        });
        plant(in_core);
        commands::ACTIVE.set(in_commands);
        tables::ACTIVE.set(in_tables);
        match self {
            // The run and the scenario must both find the bug, and both must be clean without it.
            Self::Available(mutant @ Mutant::StaleForEver) => {
                let of_run = run(RunKind::Flushes.seed(seed), 0).violation;
                match judge(mutant, seed) {
                    None if is_planted => None,
                    of_scenario => {
                        if is_planted {
                            of_run
                        } else {
                            of_run.or(of_scenario)
                        }
                    }
                }
            }
            // A run finds these bugs where dead records wait in lists, and a scenario where replicas prove their age.
            Self::Available(
                mutant @ (Mutant::GcEarly
                | Mutant::GcWithHint
                | Mutant::GcWithoutAReplica
                | Mutant::GcUnderGoal
                | Mutant::ExpiryDecidedLocally),
            ) => match judge_by_run(mutant, seed) {
                None if is_planted => None,
                Some(of_run) if !is_planted => Some(of_run),
                _ => judge(mutant, seed),
            },
            // The two consistent bugs need more writes than a disk takes, which only their scenarios send.
            Self::Available(mutant)
            | Self::Consistent(mutant @ (Mutant::IgnoresBackpressure | Mutant::DroppedLogUncounted)) => {
                judge(mutant, seed)
            }
            Self::Consistent(Mutant::PartsUnawaited | Mutant::OrderIgnored)
            | Self::Command(commands::Mutant::BarrierPassed) => run(RunKind::Pipelines.seed(seed), 0).violation,
            // Only runs about split buckets have members with the features that these bugs need.
            Self::Consistent(Mutant::DigestOfNameAlone | Mutant::RepeatRerouted | Mutant::ChildLacksVoter) => {
                run(RunKind::Split.seed(seed), 0).violation
            }
            Self::Consistent(mutant @ Mutant::FoundedChildReplaced) => judge(mutant, seed),
            Self::Command(
                commands::Mutant::FlushSkipsGroup
                | commands::Mutant::CopyOutlastsFlush
                | commands::Mutant::FlushUntracked
                | commands::Mutant::RestoreKeepsSalt
                | commands::Mutant::RestoreCountsFlushed,
            ) => run(RunKind::Flushes.seed(seed), 0).violation,
            Self::Table(mutant) if tables::Mutant::OF_RESCUES.contains(&mutant) => {
                run(RunKind::SplitTablesRescue.seed(seed), 0).violation
            }
            Self::Command(commands::Mutant::SharedUnreconciled) => {
                run(RunKind::SplitTablesRescue.seed(seed), 0).violation
            }
            Self::Consistent(mutant) => {
                let of_run = run(RunKind::Consistent.seed(seed), 0).violation;
                // The run and the scenario must both find the bug, and both must be clean without it.
                match scenarios::catching(mutant) {
                    Some(scenario) if is_planted => of_run.and_then(|_| scenarios::play(scenario, seed).err()),
                    Some(scenario) => of_run.or_else(|| scenarios::play(scenario, seed).err()),
                    None => of_run,
                }
            }
            Self::Table(mutant) if tables::Mutant::OF_SPLIT_POOL.contains(&mutant) => {
                run(RunKind::SplitTables.seed(seed), 0).violation
            }
            Self::Command(commands::Mutant::NoRevisionWithoutKeys) => run(RunKind::SplitTables.seed(seed), 0).violation,
            Self::Command(commands::Mutant::RescueDropsSlots | commands::Mutant::CopyDroppedEarly) => {
                run(RunKind::SplitRescue.seed(seed), 0).violation
            }
            Self::Etcd(_) => run(RunKind::Etcd.seed(seed), 0).violation,
            Self::Table(_) => run(RunKind::Tables.seed(seed), 0).violation,
            Self::Command(mutant) if commands::Mutant::OF_SPLIT_BUCKETS.contains(&mutant) => {
                run(RunKind::Split.seed(seed), 0).violation
            }
            Self::Command(mutant) if commands::Mutant::OF_TRIMS.contains(&mutant) => {
                scenarios::play(scenarios::OF_TRIMS, seed).err()
            }
            Self::Command(_) => run(RunKind::Consistent.seed(seed), 0).violation,
        }
    }
}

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
    let is_wanted = |mutant: &Bug| names.is_empty() || names.contains(&&*mutant.name());
    let wanted: Vec<Bug> = Bug::all().filter(is_wanted).collect();
    let known = remembered();
    let next = AtomicUsize::new(0);
    let hunts = Mutex::new(Vec::new());
    let workers = thread::available_parallelism().map_or(2, usize::from);
    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while let Some(&mutant) = wanted.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let last = known.get(&mutant.name()).copied();
                    let caught = hunt_one(mutant, last.into_iter().chain(first..first + seeds));
                    let mut hunts = hunts.lock().expect("no hunter panics: runs catch their panics");
                    hunts.push(Hunt { mutant, caught });
                }
            });
        }
    });
    let mut hunts = hunts.into_inner().expect("no hunter panics");
    hunts.sort_by_key(|hunt| wanted.iter().position(|mutant| *mutant == hunt.mutant));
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

/// Finds the first seed that catches a bug. A seed counts only if nothing is broken without the bug.
fn hunt_one(mutant: Bug, seeds: impl Iterator<Item = u64>) -> Option<(u64, &'static str)> {
    for seed in seeds {
        if let Some(found) = mutant.run(true, seed)
            && mutant.run(false, seed).is_none()
        {
            return Some((seed, found.property));
        }
    }
    None
}

/// Hunts a bug with its scenario, if it has one, and otherwise with a run.
fn judge(mutant: Mutant, seed: u64) -> Option<Violation> {
    if let Some(scenario) = scenarios::catching(mutant) {
        return scenarios::play(scenario, seed).err();
    }
    judge_by_run(mutant, seed)
}

/// Hunts a bug with the kind of run that is most likely to show it.
///
/// Bugs of gossip need the gossip simulation: in the whole world a wrong belief only costs time. Bugs that trust
/// clients need the fuzzer, since other clients send back only what they were given. Bugs about two primary replicas
/// need runs without faults, since faults end updates as `unknown`, and little can be said of those.
fn judge_by_run(mutant: Mutant, seed: u64) -> Option<Violation> {
    match mutant {
        Mutant::DeadOnOneSource | Mutant::PauseIsSilence => rules::check(seed).err(),
        Mutant::ClockFollowsClients => claims::check(seed).err(),
        Mutant::ServesWhileChanging => run(RunKind::QueuedWrites.seed(seed), 0).violation,
        Mutant::GcEarly => run(RunKind::OvertakenWrites.seed(seed), 0).violation,
        Mutant::StalePlanTaken
        | Mutant::EpochOfNode
        | Mutant::CheckedOnce
        | Mutant::ReadOfOldRing
        | Mutant::AloneWhileMoving
        | Mutant::OldSideAlone
        | Mutant::UnionCounts
        | Mutant::ComparedEarly => run(RunKind::RingOnly.seed(seed), 0).violation,
        Mutant::CopyKept
        | Mutant::HintsStray
        | Mutant::TwoAtOnce
        | Mutant::EmptyNeverArrives
        | Mutant::ShrinkUnread
        | Mutant::LostLeaderNamed => run(RunKind::Moves.seed(seed), 0).violation,
        Mutant::GcUnderGoal | Mutant::NewReplicaIsOld => run(RunKind::MovesWithGc.seed(seed), 0).violation,
        Mutant::RemovedGetsSnapshot | Mutant::SecuredTooSoon | Mutant::SecuredUnasked | Mutant::BatchCheckedOnce => {
            run(RunKind::Access.seed(seed), 0).violation
        }
        Mutant::IncrementRecomputed => run(RunKind::Merging.seed(seed), 0).violation,
        Mutant::SecretsOnAnyLink => run(RunKind::AccessWithDowngrades.seed(seed), 0).violation,
        _ => run(seed, 0).violation,
    }
}
