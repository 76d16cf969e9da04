//! The simulator's program: it searches and replays seeds, and measures the core. `cargo xtask` builds and calls it.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

// This import only keeps cargo from warning that the dependency is unused.
#[cfg(feature = "default")]
use torc_features as _;
use torc_sim::coverage::Situation;
use torc_sim::run::run;
use torc_sim::search::failed_seeds;
use torc_sim::search::sweep::sweep;
use torc_sim::setup::kinds::{KINDS, RunKind};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "usage: torc-sim kinds | sweep --seeds N [--from S] | sweep --kind NAME [--seeds N] | \
    search --kind NAME [--tenth 0..9] | repro SEED [--steps N] | hash SEED | mutants --seeds N [NAME…] | \
    scenarios --seeds N [PREFIX] | rate | cost | groups | placement | gossip [--nodes N --seconds S]";
/// Failing seeds are named up to this many; more say nothing new.
const FAILURES_MAX: usize = 20;
/// A sweep of so many seeds prints its coverage, and fails if that has a gap.
const COVERAGE_SEEDS_MIN: u64 = 2_000;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (words, options) = split(&arguments);
    // A panic of a seed's run is a finding like any other: the report says it once, with its seed.
    let runs_seeds = matches!(
        words.first(),
        Some(&("sweep" | "search" | "repro" | "hash" | "mutants"))
    );
    if runs_seeds && std::env::var_os("TORC_SIM_PANICS").is_none() {
        std::panic::set_hook(Box::new(|_| {}));
    }
    let number = |name: &str| options.get(name)?.parse::<u64>().ok();
    if let Some(name) = options.keys().find(|name| **name != "--kind" && number(name).is_none()) {
        return usage_error(&format!("{name} takes a whole number, not `{}`", options[name]));
    }
    let seed = words.get(1).and_then(|word| word.parse().ok());
    match (words.first().copied(), seed, number("--seeds")) {
        (Some("kinds"), ..) => kinds_command(),
        (Some("sweep"), ..) if options.contains_key("--kind") => kind_sweep_command(&options),
        (Some("sweep"), _, Some(seeds)) => match number("--from") {
            Some(first) => sweep_command(first, seeds),
            None => plain_sweep_command(seeds),
        },
        (Some("search"), ..) => match (
            options.get("--kind").and_then(|name| RunKind::named(name)),
            number("--tenth"),
        ) {
            (Some(kind), tenth @ (None | Some(0..10))) => search_command(kind, tenth),
            _ => usage_error(USAGE),
        },
        (Some("repro"), Some(seed), _) => repro_command(seed, number("--steps").unwrap_or(60) as usize),
        #[cfg(feature = "mutants")]
        (Some("mutants"), _, Some(seeds)) => mutants_command(number("--from").unwrap_or(0), seeds, &words[1..]),
        (Some("hash"), Some(seed), _) => {
            println!("{:016x}", run(seed, 0).hash);
            ExitCode::SUCCESS
        }
        (Some("rate"), ..) => rate_command(),
        (Some("scenarios"), _, Some(seeds)) => scenarios_command(words.get(1).copied().unwrap_or_default(), seeds),
        (Some("cost"), ..) => cost_command(),
        (Some("groups"), ..) => groups_command(),
        (Some("placement"), ..) => placement_command(),
        (Some("gossip"), ..) => gossip_command(number("--nodes"), number("--seconds")),
        _ => usage_error(USAGE),
    }
}

/// Splits the arguments into positional ones, and options with their values. Of a repeated option the first counts.
fn split(arguments: &[String]) -> (Vec<&str>, BTreeMap<&str, &str>) {
    let mut words = Vec::new();
    let mut options = BTreeMap::new();
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        if argument.starts_with("--") {
            let value = arguments.next().map_or("", String::as_str);
            options.entry(argument.as_str()).or_insert(value);
        } else {
            words.push(argument.as_str());
        }
    }
    (words, options)
}

fn usage_error(message: &str) -> ExitCode {
    eprintln!("{message}");
    ExitCode::from(2)
}

/// Prints one line for each kind of run: name, first seed, seeds of a long search and description, between tabs.
fn kinds_command() -> ExitCode {
    for row in KINDS {
        println!(
            "{}\t{}\t{}\t{}",
            row.name, row.seeds.start, row.search_seeds, row.description
        );
    }
    ExitCode::SUCCESS
}

/// Sweeps the first seeds of one kind: as many as a long search does, unless `--seeds` is given.
fn kind_sweep_command(options: &BTreeMap<&str, &str>) -> ExitCode {
    let name = options["--kind"];
    let Some(kind) = RunKind::named(name) else {
        let names = Vec::from_iter(KINDS.iter().map(|row| row.name)).join(", ");
        return usage_error(&format!("no kind of run is named '{name}'; the kinds are: {names}"));
    };
    if options.contains_key("--from") {
        return usage_error("--kind and --from both choose the first seed: give only one of them");
    }
    match options.get("--seeds").map(|seeds| seeds.parse::<u64>()) {
        None => sweep_command(kind.seed(0), kind.row().search_seeds),
        Some(Ok(seeds)) => sweep_command(kind.seed(0), seeds),
        Some(Err(_)) => usage_error(USAGE),
    }
}

/// Sweeps each kind's share of the seeds, and stops at the first kind that fails.
fn plain_sweep_command(seeds: u64) -> ExitCode {
    for row in KINDS {
        println!("{}:", row.name);
        let share = seeds.saturating_mul(row.plain_sweep_percent).div_ceil(100);
        let code = sweep_command(row.seeds.start, share);
        if code != ExitCode::SUCCESS {
            return code;
        }
    }
    ExitCode::SUCCESS
}

/// Runs the seeds of a kind that once failed, and then its long search or a tenth of that.
fn search_command(kind: RunKind, tenth: Option<u64>) -> ExitCode {
    let file = Path::new(failed_seeds::FILE);
    let failed_once = match failed_seeds::read(file) {
        Ok(seeds) => seeds,
        Err(error) => return usage_error(&format!("{}: {error}", file.display())),
    };
    for seed in failed_once.into_iter().filter(|seed| RunKind::of(*seed) == kind) {
        if sweep_command(seed, 1) != ExitCode::SUCCESS {
            return ExitCode::FAILURE;
        }
    }
    let seeds = kind.row().search(tenth);
    sweep_and_report(seeds.start, seeds.end - seeds.start, |seed| {
        if let Err(error) = failed_seeds::add(file, seed) {
            eprintln!(
                "cannot add seed {seed} to {}, so add it yourself: {error}",
                file.display()
            );
        }
    })
}

fn sweep_command(first: u64, seeds: u64) -> ExitCode {
    sweep_and_report(first, seeds, |_| {})
}

fn sweep_and_report(first: u64, seeds: u64, on_failure: impl Fn(u64)) -> ExitCode {
    let started = Instant::now();
    let mut done = 0_u64;
    let mut steps = 0_u64;
    let mut failed = Vec::new();
    let due = if seeds >= COVERAGE_SEEDS_MIN {
        Situation::due_in(RunKind::of(first))
    } else {
        Vec::new()
    };
    let mut met = BTreeMap::from_iter(due.into_iter().map(|situation| (situation, 0_usize)));
    sweep(first, seeds, |report| {
        for situation in report.met {
            if matches!(situation, Situation::Excused(_)) || met.contains_key(&situation) {
                *met.entry(situation).or_default() += 1;
            }
        }
        done += 1;
        steps += report.steps;
        if let Some(violation) = report.violation {
            println!("seed {}: {violation}", report.seed);
            failed.push(report.seed);
            on_failure(report.seed);
        }
        if done.is_multiple_of(500) {
            println!(
                "{done} of {seeds} seeds, {} failed, {:.0} s",
                failed.len(),
                started.elapsed().as_secs_f64()
            );
        }
        failed.len() < FAILURES_MAX
    });
    failed.sort_unstable();
    (met.iter()).for_each(|(situation, count)| println!("{count:>7} seeds met {situation:?}"));
    let seconds = started.elapsed().as_secs_f64();
    println!("{done} seeds, {steps} steps in {seconds:.1} s; failed: {failed:?}");
    if let Some(seed) = failed.first() {
        println!("to see one again: cargo xtask repro {seed}");
        ExitCode::FAILURE
    } else if let Some((situation, _)) = met.iter().find(|(_, count)| **count == 0) {
        println!("no seed has met {situation:?}: aim the faults or the clients at it");
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    }
}

/// Steps per second of CPU time; the best of several rounds, since other processes only ever take time away.
fn rate_command() -> ExitCode {
    const STEPS: u64 = 2_000_000;
    const ROUNDS: u64 = 5;
    let mut best = 0.0_f64;
    for round in 0..ROUNDS {
        let before = cpu_seconds();
        let rate = torc_sim::measure::rate::measure(STEPS, round);
        let seconds = cpu_seconds() - before;
        let steps = rate.steps as f64 / seconds;
        println!(
            "{steps:.0} steps and {:.0} requests per CPU-second",
            rate.requests as f64 / seconds
        );
        best = best.max(steps);
    }
    println!("best of {ROUNDS}: {best:.0} steps per CPU-second, three nodes");
    ExitCode::SUCCESS
}

/// Runs every scenario with so many seeds. A scenario that fails names its line.
fn scenarios_command(prefix: &str, seeds: u64) -> ExitCode {
    let failures = torc_sim::scenarios::failures(prefix, seeds);
    println!("scenarios that failed: {failures:#?}");
    ExitCode::from(u8::from(!failures.is_empty()))
}

/// What a request costs all nodes together at each size; the best of several rounds.
fn cost_command() -> ExitCode {
    const REQUESTS: u64 = 10_000;
    for nodes in [3, 10, 100, 1_000] {
        let mut cluster = torc_sim::fault_free::FaultFreeCluster::of_size(nodes, 1_024, 1);
        // One key keeps few nodes busy. Their state stays in the cache, as if each had its own processor.
        for keys in [1, 10_000] {
            let mut steps = 0;
            let mut seconds = f64::MAX;
            for _ in 0..4 {
                let before = cpu_seconds();
                steps = torc_sim::measure::rate::one_by_one(&mut cluster, REQUESTS, keys);
                seconds = seconds.min(cpu_seconds() - before);
            }
            let [steps, us] = [steps as f64, seconds * 1e6].map(|all| all / REQUESTS as f64);
            println!("{nodes:>5} nodes, {keys:>5} keys: {steps:.2} steps and {us:.1} µs of CPU for a request");
        }
    }
    ExitCode::SUCCESS
}

fn groups_command() -> ExitCode {
    use torc_sim::measure::groups::{Client, steps_for_a_write};
    for (nodes, groups) in [(3, 36), (9, 36), (3, 16), (6, 32), (12, 64), (25, 128), (100, 512)] {
        for client in [Client::Plain, Client::Cluster] {
            let steps = steps_for_a_write(nodes, groups, client, 20_000);
            let busiest = steps.at_busiest_node;
            let all = steps.at_all_nodes;
            println!(
                "{nodes:>3} nodes, {groups:>3} groups, {client:?} client: {busiest:.3} steps for a write at the \
                 busiest, {all:.1} at all"
            );
        }
    }
    ExitCode::SUCCESS
}

/// How gossip fares at each size, or at one: a death, and a while of a fifth of all messages lost.
fn gossip_command(nodes: Option<u64>, seconds: Option<u64>) -> ExitCode {
    use torc_sim::gossip::LinkQuality;
    use torc_sim::measure::gossip::{death, steady_state};
    const DEATHS: u64 = 5;
    const DAY_S: u64 = 86_400;
    let sizes = match nodes {
        Some(nodes) => vec![(nodes as usize, seconds.unwrap_or(600))],
        None => vec![(3, DAY_S), (10, DAY_S), (100, 600), (1_000, 600)],
    };
    let mut false_deaths = 0;
    for (nodes, seconds) in sizes {
        let started = Instant::now();
        let steady_state = steady_state(nodes, LinkQuality::LOSSY, seconds, 1);
        println!(
            "{nodes:>5} nodes, loss 20 %, {seconds} s: {} false deaths, {} suspicions, {:.0} bytes and {:.1} messages \
             per node and second ({:.1} s to simulate)",
            steady_state.false_deaths,
            steady_state.suspicions,
            steady_state.bytes_a_second,
            steady_state.messages_a_second,
            started.elapsed().as_secs_f64()
        );
        for (name, links) in [("none", LinkQuality::LOSSLESS), ("20 %", LinkQuality::LOSSY)] {
            let deaths = if nodes < 1_000 { DEATHS } else { 2 };
            let spreads: Vec<_> = (1..=deaths).map(|seed| death(nodes, links, seed * 7_919)).collect();
            let suspected = spreads.iter().map(|spread| spread.suspected_s).sum::<f64>() / deaths as f64;
            let noticed = spreads.iter().map(|spread| spread.noticed_s).sum::<f64>() / deaths as f64;
            let rounds = spreads.iter().map(|spread| spread.rounds).sum::<f64>() / deaths as f64;
            println!(
                "{nodes:>5} nodes, loss {name}: suspected after {suspected:.1} s, dead after {noticed:.1} s, all know \
                 {rounds:.1} periods later"
            );
        }
        false_deaths += steady_state.false_deaths;
    }
    if false_deaths == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// What a plan costs at each size, in CPU time, and how many replicas it moves.
fn placement_command() -> ExitCode {
    use torc_sim::measure::placements::{ChangeRequest, PlannedCluster};
    println!(
        "{:>6} {:>10}  {:<24} {:>9} {:>8}",
        "nodes", "partitions", "change", "copies", "seconds"
    );
    for (nodes, partitions) in [(3, 256), (10, 256), (100, 1_024), (1_000, 4_096), (1_000, 16_384)] {
        let before = cpu_seconds();
        let planned = PlannedCluster::new(nodes, partitions);
        let print = |change_request: &str, copies: usize, seconds: f64| {
            println!("{nodes:>6} {partitions:>10}  {change_request:<24} {copies:>9} {seconds:>8.3}");
        };
        print(
            "all join, one bucket",
            usize::from(partitions) * 3,
            cpu_seconds() - before,
        );
        for change_request in [
            ChangeRequest::OneJoins,
            ChangeRequest::OneIsLost,
            ChangeRequest::AsManyJoin,
        ] {
            let planned = planned.with(change_request);
            let before = cpu_seconds();
            let moves = planned.moves();
            print(change_request.name(), moves, cpu_seconds() - before);
        }
    }
    ExitCode::SUCCESS
}

/// CPU time that this process has used, in seconds, as Linux counts it; wall-clock time elsewhere.
fn cpu_seconds() -> f64 {
    let schedstat = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    let nanoseconds: Option<f64> = schedstat.split(' ').next().and_then(|word| word.parse().ok());
    nanoseconds.map_or_else(
        || {
            std::time::SystemTime::UNIX_EPOCH
                .elapsed()
                .map_or(0.0, |since| since.as_secs_f64())
        },
        |nanoseconds| nanoseconds / 1e9,
    )
}

/// Prints who caught which planted bug; fails if one was not caught.
#[cfg(feature = "mutants")]
fn mutants_command(first: u64, seeds: u64, names: &[&str]) -> ExitCode {
    let started = Instant::now();
    let hunts = torc_sim::search::mutants::hunt(first, seeds, names);
    if let Err(error) = torc_sim::search::mutants::remember(&hunts) {
        eprintln!("cannot note the seeds in mutant_seeds.txt, so the next hunt searches again: {error}");
    }
    println!("{:<26} {:>6}  checker", "planted bug", "seed");
    for hunt in &hunts {
        let name = hunt.mutant.name();
        match hunt.caught {
            Some((seed, checker)) => println!("{name:<26} {seed:>6}  {checker}"),
            None => println!("{name:<26}      –  NOT CAUGHT within {seeds} seeds"),
        }
    }
    let caught = hunts.iter().filter(|hunt| hunt.caught.is_some()).count();
    println!(
        "{caught} of {} planted bugs caught in {:.1} s",
        hunts.len(),
        started.elapsed().as_secs_f64()
    );
    if caught == hunts.len() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn repro_command(seed: u64, steps_kept: usize) -> ExitCode {
    let report = run(seed, steps_kept);
    println!("{:#?}", torc_sim::setup::Setup::draw(seed));
    println!("\nwhat befell them:");
    for event in &report.incidents {
        println!("{event}");
    }
    for (host, steps) in report.last_steps.iter().enumerate() {
        println!("\nthe last steps of host {host}:");
        for step in steps {
            println!("{step}");
        }
    }
    for trace in &report.traces {
        println!("\n{trace}");
    }
    println!("\nsituations that it has met: {:?}", report.met);
    println!("\nseed {seed}: {} steps, hash {:016x}", report.steps, report.hash);
    match report.violation {
        None => {
            println!("nothing is broken");
            ExitCode::SUCCESS
        }
        Some(violation) => {
            println!("{violation}");
            ExitCode::FAILURE
        }
    }
}
