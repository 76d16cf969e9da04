//! How Torc stands among the other servers in one case, and the tables of such cases.

use std::fmt::Write as _;

use serde::Serialize;

use super::entrants::{Mode, Role};
use super::measuring::numbers::grouped;
use super::measuring::run::Runs;
use super::rival::Rival;

#[derive(Debug, Serialize)]
pub struct Standing {
    pub case: String,
    pipeline: u64,
    torc: Runs,
    others: Vec<Runs>,
    /// The index in `others` of the server whose rate is the denominator of the ratios.
    reference: Option<usize>,
}

impl Standing {
    /// `runs` are in the order of `roles`, which have a Torc in this mode. Ratios are over the older Torc, or else over
    /// the faster of Valkey and Redis, or else over Kvrocks.
    pub fn of(case: String, pipeline: u64, mode: Mode, roles: &[Role], runs: &[Runs]) -> Self {
        let mut torc = None;
        let mut others = Vec::new();
        let mut ranks = Vec::new();
        for (&role, runs) in roles.iter().zip(runs) {
            let runs = Runs {
                server: role.heading(),
                ..runs.clone()
            };
            let precedence = match role {
                Role::Torc(own) if own == mode => {
                    torc = Some(runs);
                    continue;
                }
                Role::Before(own) if own == mode => 2,
                Role::Rival(Rival::Valkey | Rival::Redis) => 1,
                Role::Rival(Rival::Kvrocks) => 0,
                Role::Torc(_) | Role::Before(_) => continue,
            };
            ranks.push((precedence, runs.rate() as u64));
            others.push(runs);
        }
        Self {
            case,
            pipeline,
            torc: torc.expect("a Torc has run in this mode"),
            others,
            reference: (0..ranks.len()).max_by_key(|&at| ranks[at]),
        }
    }

    /// One line, for whoever waits for the tables.
    pub fn progress(&self) -> String {
        format!(
            "{}, pipeline {}: {} operations/s at {:.2} µs, ratio {}",
            self.case,
            self.pipeline,
            grouped(self.torc.rate()),
            self.torc.median.cpu_us,
            decimal(self.ratio())
        )
    }

    /// Torc's rate over the reference's: above 1 is better.
    fn ratio(&self) -> Option<f64> {
        Some(self.torc.rate() / self.reference()?.rate())
    }

    fn cpu_ratio(&self) -> Option<f64> {
        Some(self.torc.median.cpu_us / self.reference()?.median.cpu_us)
    }

    fn reference(&self) -> Option<&Runs> {
        self.others.get(self.reference?)
    }

    fn all(&self) -> impl Iterator<Item = &Runs> {
        std::iter::once(&self.torc).chain(&self.others)
    }
}

/// The cases and the lengths of pipelines, each once and in the order in which they were measured.
fn axes(standings: &[Standing]) -> (Vec<&str>, Vec<u64>) {
    let mut cases = Vec::new();
    let mut pipelines = Vec::new();
    for standing in standings {
        if !cases.contains(&standing.case.as_str()) {
            cases.push(standing.case.as_str());
        }
        if !pipelines.contains(&standing.pipeline) {
            pipelines.push(standing.pipeline);
        }
    }
    (cases, pipelines)
}

fn find<'a>(standings: &'a [Standing], case: &str, pipeline: u64) -> Option<&'a Standing> {
    let mut standings = standings.iter();
    standings.find(|standing| standing.case == case && standing.pipeline == pipeline)
}

fn pipeline_name(pipeline: u64) -> String {
    match pipeline {
        1 => "one at a time".to_owned(),
        _ => format!("pipelines of {pipeline}"),
    }
}

/// A table of the ratios, and one of what they come from. All standings have the same servers.
pub fn append(text: &mut String, standings: &[Standing]) {
    let Some(first) = standings.first() else {
        return;
    };
    if first.reference.is_some() {
        append_ratios(text, standings);
    }
    let servers = Vec::from_iter(first.all().map(|runs| runs.server.as_str()));
    let _ = writeln!(
        text,
        "\nA server's cell has its operations a second, and its CPU time for one. The core thread, the WAL writer and \
         the load generator are those of Torc's runs. The spread is (highest − lowest) / median of each server's \
         rates.\n\n| case | pipeline | {} | core thread, µs | WAL writer, µs | generator, µs | spread, % |\n|---|{}",
        servers.join(" | "),
        "--:|".repeat(servers.len() + 5)
    );
    for standing in standings {
        let cell = |runs: &Runs| format!("{}; {:.2} µs", grouped(runs.rate()), runs.median.cpu_us);
        let spreads = standing.all().map(|runs| format!("{:.0}", runs.spread * 100.0));
        let torc = &standing.torc.median;
        let _ = writeln!(
            text,
            "| {} | {} | {} | {:.2} | {:.2} | {:.2} | {} |",
            standing.case,
            standing.pipeline,
            Vec::from_iter(standing.all().map(cell)).join(" | "),
            torc.main_us,
            torc.writer_us,
            torc.generator_us,
            Vec::from_iter(spreads).join(", "),
        );
    }
}

fn append_ratios(text: &mut String, standings: &[Standing]) {
    let (cases, pipelines) = axes(standings);
    text.push_str("\n| Torc over theirs |");
    for measure in ["rate", "CPU"] {
        for &pipeline in &pipelines {
            let _ = write!(text, " {measure}, {} |", pipeline_name(pipeline));
        }
    }
    let _ = writeln!(text, "\n|---|{}", "--:|".repeat(2 * pipelines.len()));
    for case in cases {
        let _ = write!(text, "| {case} |");
        for ratio in [Standing::ratio, Standing::cpu_ratio] {
            for &pipeline in &pipelines {
                let _ = write!(text, " {} |", decimal(find(standings, case, pipeline).and_then(ratio)));
            }
        }
        text.push('\n');
    }
}

fn decimal(ratio: Option<f64>) -> String {
    ratio.map_or("–".to_owned(), |ratio| format!("{ratio:.2}"))
}

#[cfg(test)]
mod tests {
    use super::{Mode, Rival, Role, Standing};
    use crate::bench::measuring::run::{Run, Runs};

    fn ratio(rates: &[(Role, f64)]) -> Option<f64> {
        let runs = |&(_, operations_per_second): &(Role, f64)| {
            let run = Run {
                operations_per_second,
                ..Run::default()
            };
            Runs::of("", vec![run])
        };
        let roles = Vec::from_iter(rates.iter().map(|(role, _)| *role));
        let runs = Vec::from_iter(rates.iter().map(runs));
        Standing::of(String::new(), 1, Mode::Consistent, &roles, &runs).ratio()
    }

    #[test]
    fn a_ratio_is_over_the_older_torc_or_else_the_faster_of_valkey_and_redis() {
        let all = [
            (Role::Torc(Mode::Consistent), 100.0),
            (Role::Torc(Mode::Available), 900.0),
            (Role::Rival(Rival::Kvrocks), 1_000.0),
            (Role::Rival(Rival::Valkey), 400.0),
            (Role::Rival(Rival::Redis), 200.0),
            (Role::Before(Mode::Available), 800.0),
            (Role::Before(Mode::Consistent), 50.0),
        ];
        let ratios = [2, 3, 6, 7].map(|count| ratio(&all[..count]));
        assert_eq!(ratios, [None, Some(0.1), Some(0.25), Some(2.0)]);
    }
}
