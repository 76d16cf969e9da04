//! Project tasks, run as `cargo xtask <task>`.

mod base;
mod bench;
mod chaos;
mod children;
mod ci;
mod dist;
mod dynamodb;
mod etcd;
mod frameworks;
mod fuzz;
mod go;
mod hosts;
mod leader;
mod old_manual;
mod packages;
mod power_cuts;
mod previous_release;
mod redis_suite;
mod server;
mod simulator;
mod site;
mod tidy;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, Subcommand};
// This import only keeps cargo from warning that the dependency is unused.
use torc_features as _;

/// No task of this project takes longer than a day.
const SIMULATOR_TIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Parser)]
#[command(name = "cargo xtask", about = "Torc's project tasks")]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Run the checks of CI, or the named steps.
    Ci(ci::Options),
    /// Check the rules of this tree that no compiler checks.
    Tidy,
    /// Run the command lines of the last release's manual with that release and with this tree, and compare.
    OldManual(old_manual::Options),
    /// Make the clients ready that process tests use.
    Clients,
    /// Render the manual, with search, into target/site.
    Site,
    /// Make the tarball, the Debian package and the container image in target/artifacts.
    Dist(dist::Options),
    /// Compare Torc with Valkey, Redis, Kvrocks and etcd, and measure what its own mechanisms cost.
    Bench(bench::Options),
    /// Run real nodes under load, ring changes and every kind of fault, and check what clients were promised.
    Chaos(chaos::Options),
    /// Set up three hosts in network namespaces, use them from a fourth, and search their traffic for secrets.
    Hosts(hosts::Options),
    /// Cut the power of real nodes' file systems under load, and check that no acknowledged write is lost.
    PowerCuts(power_cuts::Options),
    /// Let real frameworks and clients work on three nodes while these are killed.
    Frameworks(frameworks::Options),
    /// Check the DynamoDB port with real clients, with moto's tests, and against dynalite and moto.
    Dynamodb(dynamodb::Options),
    /// Check etcd's API with Kubernetes, Patroni, etcdctl and etcd's robustness model, and against etcd.
    Etcd(etcd::Options),
    /// Fuzz every parser that reads bytes from outside.
    Fuzz(fuzz::Options),
    /// Run units of Redis's own test suite against a cluster, and write the totals into docs/reference/redis.md.
    RedisSuite(redis_suite::Options),
    /// Run many seeds of the simulator (arguments are the simulator's: `--seeds N`).
    Sweep {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run one seed of the simulator again and print the last steps of each node.
    Repro {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run every planted bug in the simulator until it is caught.
    Mutants {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
}

fn main() -> ExitCode {
    let root = project_root();
    let simulate = |job, arguments: &[String]| simulator::run(&root, job, arguments, SIMULATOR_TIME_MAX);
    let result = match Arguments::parse().task {
        Task::Ci(options) => ci::run(&root, &options),
        Task::Tidy => tidy::run(&root),
        Task::OldManual(options) => old_manual::run(&root, &options).map(drop),
        Task::Clients => ci::prepare_clients(&root).map(|clients| println!("ready: {clients}")),
        Task::Site => site::render(&root).map(|remark| println!("site: {remark}")),
        Task::Dist(options) => dist::run(&root, &options),
        Task::Bench(options) => bench::run(&root, &options),
        Task::Frameworks(options) => frameworks::run(&root, &options),
        Task::Dynamodb(options) => dynamodb::run(&root, &options),
        Task::Etcd(options) => etcd::run(&root, &options),
        Task::Fuzz(options) => fuzz::run(&root, &options),
        Task::Chaos(options) => chaos::run(&root, &options),
        Task::Hosts(options) => hosts::run(&root, &options),
        Task::PowerCuts(options) => power_cuts::run(&root, &options),
        Task::RedisSuite(options) => redis_suite::run(&root, &options),
        Task::Sweep { arguments } => simulate(simulator::Job::Sweep, &arguments),
        Task::Repro { arguments } => simulate(simulator::Job::Repro, &arguments),
        Task::Mutants { arguments } => simulate(simulator::Job::Mutants, &arguments),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// The root of the project; tasks work from any folder of it.
fn project_root() -> PathBuf {
    let xtask = Path::new(env!("CARGO_MANIFEST_DIR"));
    xtask.parent().expect("xtask stands in the project's root").to_owned()
}
