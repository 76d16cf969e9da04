//! The ceilings of Torc's counts, their file, and the verdict on a run.
//!
//! A ceiling also sets a floor. A count far below it means that little was measured, or that the ceiling is so old that
//! it would let a large slowdown pass.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::{Context, anyhow, bail};
use clap::ValueEnum;

use super::figures::Figures;
use super::load::Setup;
use crate::bench::options::Case;

pub const FILE: &str = "xtask/count-ceilings.txt";
pub const HOW_TO_RECORD: &str = "cargo xtask bench --only counts --ceilings record";

/// No node takes part in an operation with fewer instructions. An idle one stays below this.
const INSTRUCTIONS_MIN: f64 = 300.0;

/// How far above a count its ceiling is put.
struct Margin {
    share: f64,
    /// For counts near 0, of which a share is less than their noise.
    more: f64,
}

/// In the order of [`Figures::NAMES`]. Each is a few times the spread between runs of one build on a busy machine:
/// under 1 % for instructions, allocations and logged bytes, and up to 6 % for misses and for what peers send and
/// commit.
const MARGINS: [Margin; Figures::NAMES.len()] = [
    Margin { share: 0.02, more: 0.0 },
    Margin { share: 0.15, more: 2.0 },
    Margin { share: 0.03, more: 0.3 },
    Margin { share: 0.03, more: 1.0 },
    Margin {
        share: 0.15,
        more: 0.02,
    },
    Margin { share: 0.15, more: 5.0 },
    Margin {
        share: 0.15,
        more: 0.02,
    },
];

/// The least share for cases of several nodes, whose instructions and allocations spread by 2 %.
const SEVERAL_NODES_SHARE_MIN: f64 = 0.05;

/// For each case, in the order of [`Figures::NAMES`]. Those of several nodes are for all together.
#[derive(Debug, Default, PartialEq)]
pub struct Ceilings(BTreeMap<Case, [f64; Figures::NAMES.len()]>);

impl Ceilings {
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let mut ceilings = Self::default();
        for (number, line) in (1..).zip(text.lines()) {
            if !line.trim().is_empty() && !line.starts_with('#') {
                ceilings.add(line).with_context(|| format!("{FILE}:{number}"))?;
            }
        }
        Ok(ceilings)
    }

    fn add(&mut self, line: &str) -> anyhow::Result<()> {
        let mut words = line.split_whitespace();
        let name = words.next().unwrap_or_default();
        let case = Case::from_str(name, false).map_err(|_| anyhow!("there is no case `{name}`"))?;
        let number = |word: &str| word.parse().ok().filter(|number: &f64| number.is_finite());
        let numbers = words.map(number).collect::<Option<Vec<_>>>();
        let numbers = numbers.and_then(|numbers| numbers.try_into().ok());
        if self
            .0
            .insert(case, numbers.context("a case has seven numbers")?)
            .is_some()
        {
            bail!("`{case}` has two lines");
        }
        Ok(())
    }

    /// The content of the file.
    pub fn text(&self) -> String {
        let mut text = format!(
            "# The most that one operation may take in a `release` build for x86-64; see docs/internals/counts.md.\n\
             # Written by `{HOW_TO_RECORD}`.\n\n{:18}",
            "# case"
        );
        text.extend(Figures::NAMES.map(|name| format!("{name:>14}")));
        for (case, [instructions, rest @ ..]) in &self.0 {
            let _ = write!(text, "\n{:18}{instructions:14.0}", case.to_string());
            text.extend(rest.map(|ceiling| format!("{ceiling:14.2}")));
        }
        text + "\n"
    }

    /// Puts a case's ceilings a margin above these counts.
    pub fn record(&mut self, case: Case, counts: &Figures) {
        let share_min = if Setup::of(case).nodes > 1 {
            SEVERAL_NODES_SHARE_MIN
        } else {
            0.0
        };
        let mut ceilings = [0.0; Figures::NAMES.len()];
        for ((ceiling, count), margin) in ceilings.iter_mut().zip(counts.values()).zip(MARGINS) {
            let share = margin.share.max(share_min);
            *ceiling = count * (1.0 + share) + margin.more;
        }
        self.0.insert(case, ceilings);
    }

    /// What is wrong with a case's counts, a sentence for each.
    pub fn complaints(&self, case: Case, counts: &Figures) -> Vec<String> {
        let Some(ceilings) = self.0.get(&case) else {
            return vec![format!("{case} has no ceilings")];
        };
        let mut complaints = Vec::new();
        for (at, name) in Figures::NAMES.iter().enumerate() {
            let count = counts.values()[at];
            let ceiling = ceilings[at];
            if count > ceiling {
                complaints.push(format!("{case}: {count:.2} {name}, above the ceiling of {ceiling}"));
            } else if count < ceiling / 2.0 - MARGINS[at].more {
                complaints.push(format!(
                    "{case}: {count:.2} {name}, under half the ceiling of {ceiling}"
                ));
            }
        }
        complaints
    }
}

/// Fails if a server's counts can't be those of its work, whatever the ceilings are.
pub fn ensure_measured(case: Case, counts: &Figures) -> anyhow::Result<()> {
    let missing = if counts.instructions < INSTRUCTIONS_MIN {
        "instructions"
    } else if counts.data_misses == 0.0 {
        "data misses"
    } else if case.writes() && counts.allocations == 0.0 {
        "allocations, which need the program's symbols,"
    } else if case.writes() && counts.logged_bytes == 0.0 {
        "bytes logged"
    } else {
        return Ok(());
    };
    bail!("{case}: the {missing} were not measured: {counts:?}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SET: Figures = Figures {
        instructions: 16_000.0,
        data_misses: 80.0,
        allocations: 3.0,
        logged_bytes: 176.0,
        messages: 0.0,
        peer_bytes: 0.0,
        commits: 0.02,
    };

    fn set_with(change: fn(&mut Figures)) -> Figures {
        let mut counts = SET;
        change(&mut counts);
        counts
    }

    #[test]
    fn a_complaint_names_case_count_and_ceiling() -> anyhow::Result<()> {
        let ceilings = Ceilings::parse("# a comment\n\nset 16000 90 3.5 180 0 0 0.03\n")?;
        let complaints = |change| ceilings.complaints(Case::Set, &set_with(change)).join("; ");
        assert_eq!(complaints(|_| ()), "");
        assert_eq!(
            complaints(|counts| (counts.instructions, counts.allocations) = (16_001.0, 4.0)),
            "set: 16001.00 instructions, above the ceiling of 16000; set: 4.00 allocations, above the ceiling of 3.5"
        );
        assert_eq!(
            complaints(|counts| counts.data_misses = 91.0),
            "set: 91.00 data misses, above the ceiling of 90"
        );
        assert_eq!(
            complaints(|counts| counts.logged_bytes = 80.0),
            "set: 80.00 bytes logged, under half the ceiling of 180"
        );
        assert_eq!(ceilings.complaints(Case::Get, &SET), ["get has no ceilings"]);
        Ok(())
    }

    #[test]
    fn recorded_counts_pass_and_other_cases_keep_their_ceilings() -> anyhow::Result<()> {
        let get = set_with(|counts| {
            counts.allocations = 0.0;
            counts.logged_bytes = 0.0;
        });
        let mut ceilings = Ceilings::parse("hset 1 2 3 4 5 6 7\nset 1 1 1 1 1 1 1")?;
        ceilings.record(Case::Get, &get);
        ceilings.record(Case::Set, &SET);
        let read = Ceilings::parse(&ceilings.text())?;
        assert_eq!(read.0[&Case::Hset], [1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0]);
        assert!(read.complaints(Case::Get, &get).is_empty() && read.complaints(Case::Set, &SET).is_empty());
        let slower = set_with(|counts| counts.instructions *= 1.1);
        assert_eq!(read.complaints(Case::Set, &slower).len(), 1);
        Ok(())
    }

    #[test]
    fn a_bad_line_is_refused_with_its_number() {
        for line in [
            "sat 1 2 3 4 5 6 7",
            "set 1 2 3 4 5 6",
            "set 1 2 3 4 5 6 7 8",
            "set 1 2 3 4 5 6 NaN",
            "get 1 2 3 4 5 6 7",
        ] {
            let error = Ceilings::parse(&format!("get 1 2 3 4 5 6 7\n{line}")).expect_err(line);
            assert_eq!(error.to_string(), format!("{FILE}:2"));
        }
    }

    #[test]
    fn counts_of_nothing_are_refused() {
        let is_measured = |case, change| ensure_measured(case, &set_with(change)).is_ok();
        assert!(is_measured(Case::Set, |_| ()));
        assert!(is_measured(Case::Get, |counts| counts.logged_bytes = 0.0));
        assert!(!is_measured(Case::Get, |counts| counts.instructions = 40.0));
        assert!(!is_measured(Case::Get, |counts| counts.data_misses = 0.0));
        assert!(!is_measured(Case::Set, |counts| counts.allocations = 0.0));
        assert!(!is_measured(Case::Set, |counts| counts.logged_bytes = 0.0));
    }

    #[test]
    fn the_committed_file_has_every_case() -> anyhow::Result<()> {
        let ceilings = Ceilings::parse(include_str!("../../../../count-ceilings.txt"))?;
        assert_eq!(Vec::from_iter(ceilings.0.into_keys()), Case::value_variants());
        Ok(())
    }
}
