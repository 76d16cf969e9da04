//! The planted bugs of all crates, each with the checks of the simulator that its row names.

use torc_txn::mutants::Hunter;

use crate::checkers::Violation;
use crate::fuzzing::claims;
use crate::gossip::rules;
use crate::run::run;
use crate::scenarios;
use crate::setup::kinds::RunKind;

/// A planted bug, by its crate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    Core(torc_core::base::mutants::Mutant),
    Txn(torc_txn::mutants::Mutant),
    DynamoDb(torc_dynamodb::mutants::Mutant),
    Etcd(torc_etcd::mutants::Mutant),
}

impl Bug {
    /// The bug's name on the command line.
    #[must_use]
    pub fn name(self) -> String {
        match self {
            Self::Core(mutant) => format!("{mutant:?}"),
            Self::Txn(mutant) => format!("{mutant:?}"),
            Self::DynamoDb(mutant) => format!("{mutant:?}"),
            Self::Etcd(mutant) => format!("{mutant:?}"),
        }
    }
}

/// Runs a seed, and returns what it breaks. For a kind of run, the seed counts from the kind's first.
pub type Check = Box<dyn Fn(u64) -> Option<Violation> + Sync>;

/// Every bug that the simulator hunts, with its checks. Panics if a row names a hunter that does not exist.
#[must_use]
pub fn hunted_bugs() -> Vec<(Bug, Vec<Check>)> {
    let mut bugs = resolve(torc_core::base::mutants::Mutant::ROWS, Bug::Core);
    bugs.extend(resolve(torc_txn::mutants::Mutant::ROWS, Bug::Txn));
    bugs.extend(resolve(torc_dynamodb::mutants::Mutant::ROWS, Bug::DynamoDb));
    bugs.extend(resolve(torc_etcd::mutants::Mutant::ROWS, Bug::Etcd));
    bugs.retain(|(_, checks)| !checks.is_empty());
    bugs
}

fn resolve<M: Copy>(rows: &[(M, &[Hunter])], bug_of: fn(M) -> Bug) -> Vec<(Bug, Vec<Check>)> {
    rows.iter()
        .map(|(mutant, hunters)| (bug_of(*mutant), hunters.iter().filter_map(check_of).collect()))
        .collect()
}

/// `None` for a hunter outside the simulator.
fn check_of(hunter: &Hunter) -> Option<Check> {
    match *hunter {
        Hunter::Run(name) => {
            let kind = kind_named(name);
            Some(Box::new(move |seed| run(kind.seed(seed), 0).violation))
        }
        Hunter::Scenario(name) => {
            let scenario = scenarios::find(name).unwrap_or_else(|| panic!("no scenario is named {name}"));
            Some(Box::new(move |seed| scenarios::play(scenario, seed).err()))
        }
        Hunter::GossipSimulation => Some(Box::new(|seed| rules::check(seed).err())),
        Hunter::ContextFuzzer => Some(Box::new(|seed| claims::check(seed).err())),
        Hunter::UnitTest => None,
    }
}

fn kind_named(name: &str) -> RunKind {
    RunKind::named(name).unwrap_or_else(|| panic!("no kind of run is named {name}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::hunted_bugs;

    #[test]
    fn every_hunter_exists_and_no_two_bugs_share_a_name() {
        let mut names = BTreeSet::new();
        for (bug, _) in hunted_bugs() {
            assert!(names.insert(bug.name()), "{bug:?} has the name of another bug");
        }
    }
}
