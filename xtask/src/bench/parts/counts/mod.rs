//! What one operation takes in user space, counted by valgrind's callgrind: instructions, misses of a simulated cache,
//! allocations and logged bytes; and its messages, their bytes and its commits, from the nodes' metrics. Unlike times,
//! these hardly depend on what else the machine does.
//!
//! Each kind of data gets fresh servers, so that a case has the same counts whichever others are chosen.

mod callgrind;
mod ceilings;
mod clock;
mod figures;
mod items;
mod load;
mod logs;
mod profile;
mod subject;

use std::fmt::Write as _;

use anyhow::{Context, bail, ensure};
use clap::ValueEnum;
use serde::Serialize;

use self::ceilings::Ceilings;
use self::figures::Figures;
use self::load::Setup;
use self::subject::Subject;
use crate::base::not_run::NotRun;
use crate::bench::context::Bench;
use crate::bench::measuring::numbers::grouped;
use crate::bench::options::{Case, CeilingsUse};
use crate::bench::rival::Rival;
use crate::packages;

/// Commands, and their Debian packages.
const TOOLS: [(&str, &str); 4] = [
    ("valgrind", "valgrind"),
    ("vgdb", "valgrind"),
    ("cc", "gcc"),
    ("setpriv", "util-linux"),
];

/// What was counted.
#[derive(Debug, Serialize)]
pub struct Counts {
    versions: Vec<String>,
    rows: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    case: Case,
    /// Each node of Torc, beginning with the coordinator or the leader.
    nodes: Vec<Figures>,
    valkey: Option<Figures>,
}

/// Installs the tools that are missing. `NotRun` where the counts can't be taken.
pub fn provide_tools() -> anyhow::Result<()> {
    if !cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        bail!(NotRun("counts are taken only on Linux for x86-64".to_owned()));
    }
    packages::ensure_all(&TOOLS)
}

/// Counts the chosen cases, and then checks or records the ceilings if that is asked for. Needs [`provide_tools`].
pub fn measure(bench: &Bench, result: &mut Option<Counts>) -> anyhow::Result<()> {
    let options = &bench.options.counts;
    let records = options.ceilings == Some(CeilingsUse::Record);
    ensure!(
        !(records && options.no_misses),
        "ceilings can't be recorded without misses"
    );
    let file = bench.root.join(ceilings::FILE);
    let ceilings = match options.ceilings {
        Some(_) => Ceilings::parse(&std::fs::read_to_string(&file).context(ceilings::FILE)?)?,
        None => Ceilings::default(),
    };
    if let Some(folder) = &options.profiles {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot make {}", folder.display()))?;
    }
    let rivals = bench.options.rival(Rival::Valkey);
    let counts = result.insert(Counts {
        versions: bench.versions(&rivals)?,
        rows: Vec::new(),
    });

    let mut cases = Case::value_variants().to_vec();
    cases.retain(|case| options.cases.is_empty() || options.cases.contains(case));
    for cases in cases.chunk_by(|one, next| Setup::of(*one) == Setup::of(*next)) {
        counts.add(bench, cases, !rivals.is_empty())?;
    }

    match options.ceilings {
        Some(CeilingsUse::Check) => counts.check(&ceilings),
        Some(CeilingsUse::Record) => Ok(std::fs::write(file, counts.record(ceilings)?.text())?),
        None => Ok(()),
    }
}

impl Counts {
    /// Counts cases that have the same setup.
    fn add(&mut self, bench: &Bench, cases: &[Case], with_valkey: bool) -> anyhow::Result<()> {
        let setup = Setup::of(cases[0]);
        let first_row = self.rows.len();
        let mut torc = Subject::torc(bench, setup)?;
        for &case in cases {
            let nodes = count(&mut torc, case, "Torc")?;
            let valkey = None;
            self.rows.push(Row { case, nodes, valkey });
        }
        drop(torc);
        if with_valkey && setup.nodes == 1 {
            let mut valkey = Subject::valkey(bench, setup)?;
            for row in &mut self.rows[first_row..] {
                row.valkey = count(&mut valkey, row.case, "Valkey")?.pop();
            }
        }
        Ok(())
    }

    fn check(&self, ceilings: &Ceilings) -> anyhow::Result<()> {
        let mut complaints = Vec::new();
        for row in &self.rows {
            complaints.extend(ceilings.complaints(row.case, &Figures::sum(&row.nodes)));
        }
        ensure!(
            complaints.is_empty(),
            "{}. If that is intended, run `{}`",
            complaints.join("; "),
            ceilings::HOW_TO_RECORD
        );
        Ok(())
    }

    fn record(&self, mut ceilings: Ceilings) -> anyhow::Result<Ceilings> {
        for row in &self.rows {
            ceilings.record(row.case, &Figures::sum(&row.nodes))?;
        }
        Ok(ceilings)
    }

    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## Counts for one operation\n\n{}. User space under callgrind, without flushes and compactions. Misses \
             are of a simulated cache of 1 MiB. Cells with a slash give Torc/Valkey. Several nodes are added up, \
             beginning with the coordinator or the leader.\n\n\
             | case | instructions | ratio | data misses | allocations | bytes logged | messages | peer bytes | \
             commits |\n|---|--:|--:|--:|--:|--:|--:|--:|--:|",
            self.versions.join(", ")
        );
        for row in &self.rows {
            let _ = writeln!(text, "{}", row.markdown());
        }
    }
}

fn count(subject: &mut Subject, case: Case, name: &str) -> anyhow::Result<Vec<Figures>> {
    let context = || format!("{case} in {name}");
    let nodes = subject.count(case).with_context(context)?;
    for figures in &nodes {
        ceilings::ensure_measured(case, figures).with_context(context)?;
    }
    println!("{}: {} instructions", context(), instructions(&nodes));
    Ok(nodes)
}

/// As in `900` or `500 + 200 + 200 = 900`.
fn instructions(nodes: &[Figures]) -> String {
    let all = grouped(Figures::sum(nodes).instructions);
    if nodes.len() == 1 {
        return all;
    }
    let each = Vec::from_iter(nodes.iter().map(|node| grouped(node.instructions)));
    format!("{} = {all}", each.join(" + "))
}

impl Row {
    fn markdown(&self) -> String {
        let torc = Figures::sum(&self.nodes);
        let cell = |pick: fn(&Figures) -> Option<String>| {
            let sides = [Some(torc), self.valkey].into_iter().flatten();
            Vec::from_iter(sides.filter_map(|side| pick(&side))).join("/")
        };
        let (instructions, ratio) = match self.valkey {
            Some(valkey) => (
                cell(|side| Some(grouped(side.instructions))),
                format!("{:.2}", torc.instructions / valkey.instructions),
            ),
            None => (instructions(&self.nodes), String::new()),
        };
        format!(
            "| {} | {instructions} | {ratio} | {} | {} | {} | {:.2} | {} | {:.2} |",
            self.case,
            cell(|side| side.data_misses.map(|misses| format!("{misses:.1}"))),
            cell(|side| Some(format!("{:.1}", side.allocations))),
            cell(|side| Some(grouped(side.logged_bytes))),
            torc.messages,
            grouped(torc.peer_bytes),
            torc.commits,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_nodes_are_shown_and_judged_by_their_sum() -> anyhow::Result<()> {
        let node = |instructions| Figures {
            instructions,
            data_misses: Some(1.5),
            allocations: 2.0,
            logged_bytes: 100.0,
            messages: 0.25,
            peer_bytes: 50.0,
            commits: 0.5,
        };
        let row = Row {
            case: Case::ThreeSet,
            nodes: [4_000.0, 2_000.0, 2_100.0].map(node).into(),
            valkey: None,
        };
        let line = "| three-set | 4,000 + 2,000 + 2,100 = 8,100 |  | 4.5 | 6.0 | 300 | 0.75 | 150 | 1.50 |";
        assert_eq!(row.markdown(), line);
        let counts = Counts {
            versions: Vec::new(),
            rows: vec![row],
        };
        counts.check(&Ceilings::parse("three-set 8100 5 6 300 1 150 2")?)?;
        assert!(
            counts
                .check(&Ceilings::parse("three-set 8099 5 6 300 1 150 2")?)
                .is_err()
        );
        Ok(())
    }
}
