//! The long steps of the simulator: the search of seeds, and the planted bugs.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};

use super::aside::STEP_TIME_MAX;
use super::git;
use super::plan::{Part, Step, Work};
use crate::simulator::{self, Job};

/// A tenth of the seeds. Each commit takes the next tenth.
pub const SEARCH: Step = Step {
    name: "search",
    needs: &[],
    work: Work::InParts(|root| search(root, Some(git::commit_count(root).unwrap_or(0) % 10))),
};
pub const FULL_SEARCH: Step = Step {
    name: "full-search",
    work: Work::InParts(|root| search(root, None)),
    ..SEARCH
};

/// Seeds that each planted bug has to be caught within.
const MUTANT_SEEDS: u32 = 5_000;
/// The search shares the processors with other steps, and has the lower priority.
const KIND_TIME_MAX: Duration = Duration::from_secs(3 * 60 * 60);

#[derive(Debug, PartialEq, Eq)]
struct SeedKind {
    name: String,
    /// How many seeds of this kind a long search runs.
    seeds: u64,
}

/// A long sweep of each kind of seeds. The simulator lists the kinds, so none can be forgotten here.
fn search(root: &Path, tenth: Option<u64>) -> anyhow::Result<Vec<Part>> {
    let part = |line: &str| {
        let root = root.to_owned();
        let SeedKind { name, seeds } = parse(line)?;
        let mut words = vec!["--kind".to_owned(), name.clone()];
        let mut remark = format!("{seeds} seeds");
        if let Some(tenth) = tenth {
            words.extend(["--tenth".to_owned(), tenth.to_string()]);
            remark = format!("tenth {tenth} of {remark}");
        }
        let run = Box::new(move || {
            simulator::run(&root, Job::Search, &words, KIND_TIME_MAX)?;
            Ok(remark.clone())
        });
        Ok(Part { name, run })
    };
    simulator::kinds(root, KIND_TIME_MAX)?.lines().map(part).collect()
}

/// A line of `torc-sim kinds`: name, first seed, seeds of a long search and description, with tabs between them.
fn parse(line: &str) -> anyhow::Result<SeedKind> {
    let [name, _, seeds, _, ..] = Vec::from_iter(line.split('\t'))[..] else {
        bail!("`torc-sim kinds` printed a line without four fields: {line}");
    };
    Ok(SeedKind {
        name: name.to_owned(),
        seeds: seeds.parse().with_context(|| format!("the seeds of `{name}`"))?,
    })
}

pub fn mutants(root: &Path) -> anyhow::Result<String> {
    let words = ["--seeds".to_owned(), MUTANT_SEEDS.to_string()];
    simulator::run(root, Job::Mutants, &words, STEP_TIME_MAX)?;
    Ok(format!("each caught within {MUTANT_SEEDS} seeds"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_is_no_kind_is_an_error_and_not_left_out() {
        let kind = parse("moves\t1000000000\t5000\tPartitions move").expect("it is a kind");
        assert_eq!((kind.name.as_str(), kind.seeds), ("moves", 5_000));
        assert!(parse("moves 1 2 text").is_err());
        assert!(parse("moves\t1\tmany\ttext").is_err());
    }
}
