//! The table that compares one node of Torc with its rivals. Its ratios are over the fastest rival.

use super::measuring::numbers::grouped;
use super::measuring::run::Runs;
use super::rival::Rival;

pub fn print_head(rivals: &[Rival]) {
    let names = Vec::from_iter(rivals.iter().map(|rival| format!("{rival:?}")));
    println!(
        "\nRatios are Torc's figure over that of the fastest other server. A server's cell has its operations a \
         second, their spread between runs, and its CPU time for one.\n\n\
         | case | pipeline | rate | CPU | Torc | {} |\n|---|{}",
        names.join(" | "),
        "--:|".repeat(names.len() + 4)
    );
}

/// There must be at least one rival.
pub fn row(case: &str, pipeline: u64, torc: &Runs, rivals: &[Runs]) -> String {
    let fastest = rivals.iter().max_by(|one, other| one.rate.total_cmp(&other.rate));
    let fastest = fastest.expect("a comparison has a rival");
    let cells = Vec::from_iter(std::iter::once(torc).chain(rivals).map(cell));
    format!(
        "| {case} | {pipeline} | **{:.2}** | **{:.2}** | {} |",
        torc.rate / fastest.rate,
        torc.cpu_us / fastest.cpu_us,
        cells.join(" | ")
    )
}

pub fn cell(runs: &Runs) -> String {
    let percent = runs.spread * 100.0;
    format!("{}; {percent:.0} %; {:.2} µs", grouped(runs.rate), runs.cpu_us)
}

#[cfg(test)]
mod tests {
    use crate::bench::measuring::run::{Run, Runs};

    #[test]
    fn both_ratios_are_over_the_fastest_rival() {
        let runs = |operations_per_second, cpu_us| {
            Runs::of(&[Run {
                operations_per_second,
                cpu_us,
                ..Run::default()
            }])
        };
        let row = super::row("GET", 16, &runs(100.0, 6.0), &[runs(400.0, 3.0), runs(200.0, 1.0)]);
        assert!(row.starts_with("| GET | 16 | **0.25** | **2.00** | 100;"), "{row}");
    }
}
