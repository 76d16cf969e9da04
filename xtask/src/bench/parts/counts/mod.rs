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

use anyhow::{Context, bail, ensure};
use clap::ValueEnum;

use self::ceilings::Ceilings;
use self::figures::Figures;
use self::load::Setup;
use self::subject::Subject;
use crate::base::not_run::NotRun;
use crate::bench::context::Bench;
use crate::bench::measuring::numbers::grouped;
use crate::bench::options::{Case, CeilingsUse};
use crate::packages;

/// Commands, and their Debian packages.
const TOOLS: [(&str, &str); 4] = [
    ("valgrind", "valgrind"),
    ("vgdb", "valgrind"),
    ("cc", "gcc"),
    ("setpriv", "util-linux"),
];

/// Installs the tools that are missing. `NotRun` where the counts can't be taken.
pub fn provide_tools() -> anyhow::Result<()> {
    if !cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        bail!(NotRun("counts are taken only on Linux for x86-64".to_owned()));
    }
    packages::ensure_all(&TOOLS)
}

/// Counts the chosen cases, and then checks or records the ceilings if that is asked for. Needs [`provide_tools`].
pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    let options = &bench.options.counts;
    let file = bench.root.join(ceilings::FILE);
    let mut ceilings = Ceilings::parse(&std::fs::read_to_string(&file).context(ceilings::FILE)?)?;
    if let Some(folder) = &options.profiles {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot make {}", folder.display()))?;
    }
    println!(
        "## Counts for one operation\n\nUser space under callgrind, without flushes and compactions. Misses are of a \
         simulated cache of 1 MiB. Several nodes are added up, beginning with the coordinator or the leader.\n\n\
         | case | {} |\n|---|{}",
        Figures::NAMES.join(" | "),
        "--:|".repeat(Figures::NAMES.len())
    );

    let mut cases = Case::value_variants().to_vec();
    cases.retain(|case| options.cases.is_empty() || options.cases.contains(case));
    let mut complaints = Vec::new();
    for cases in cases.chunk_by(|one, next| Setup::of(*one) == Setup::of(*next)) {
        let mut subject = Subject::start(bench, Setup::of(cases[0]))?;
        for &case in cases {
            let nodes = subject.count(case).with_context(|| case.to_string())?;
            println!("{}", row(case, &nodes));
            nodes
                .iter()
                .try_for_each(|node| ceilings::ensure_measured(case, node))?;
            match options.ceilings {
                Some(CeilingsUse::Check) => complaints.extend(ceilings.complaints(case, &Figures::sum(&nodes))),
                Some(CeilingsUse::Record) => ceilings.record(case, &Figures::sum(&nodes)),
                None => {}
            }
        }
    }
    if options.ceilings == Some(CeilingsUse::Record) {
        std::fs::write(file, ceilings.text())?;
    }
    ensure!(
        complaints.is_empty(),
        "{}. If that is intended, run `{}`",
        complaints.join("; "),
        ceilings::HOW_TO_RECORD
    );
    Ok(())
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

fn row(case: Case, nodes: &[Figures]) -> String {
    let sum = Figures::sum(nodes);
    format!(
        "| {case} | {} | {:.1} | {:.1} | {} | {:.2} | {} | {:.2} |",
        instructions(nodes),
        sum.data_misses,
        sum.allocations,
        grouped(sum.logged_bytes),
        sum.messages,
        grouped(sum.peer_bytes),
        sum.commits,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_nodes_are_shown_and_judged_by_their_sum() -> anyhow::Result<()> {
        let node = |instructions| Figures {
            instructions,
            data_misses: 1.5,
            allocations: 2.0,
            logged_bytes: 100.0,
            messages: 0.25,
            peer_bytes: 50.0,
            commits: 0.5,
        };
        let nodes = [4_000.0, 2_000.0, 2_100.0].map(node);
        let line = "| three-set | 4,000 + 2,000 + 2,100 = 8,100 | 4.5 | 6.0 | 300 | 0.75 | 150 | 1.50 |";
        assert_eq!(row(Case::ThreeSet, &nodes), line);
        for (instructions, complaints) in [(8_100, 0), (8_099, 1)] {
            let ceilings = Ceilings::parse(&format!("three-set {instructions} 5 6 300 1 150 2"))?;
            assert_eq!(
                ceilings.complaints(Case::ThreeSet, &Figures::sum(&nodes)).len(),
                complaints
            );
        }
        Ok(())
    }
}
