//! `cargo xtask dynamodb`: the DynamoDB port of three real nodes, checked by other people's programs.
//!
//! What runs is in `xtask/dynamodb`. It gets dummy keys and an endpoint on this machine, and none of the user's
//! settings for AWS.

mod clients;
mod tools;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use self::tools::Tools;
use crate::children;
use crate::server::{self, Durability, Kind, Server};

const SUITE_TIME_MAX: Duration = Duration::from_secs(30 * 60);
const SEED_TIME_MAX: Duration = Duration::from_secs(120);

#[derive(Parser)]
pub struct Options {
    #[command(subcommand)]
    check: Check,
    /// A `torc` to use in place of this tree's.
    #[arg(long, value_name = "BIN", global = true)]
    torc: Option<PathBuf>,
    /// Split the tables over so many groups. The leader of the first is killed.
    #[arg(long, value_name = "N", global = true)]
    groups: Option<u16>,
}

#[derive(Subcommand)]
enum Check {
    /// SDKs, lock clients and OpenTofu work through a load balancer while the leader is killed.
    Clients {
        /// Only the programs whose names contain this, such as `boto3` or `lock`.
        #[arg(default_value = "", hide_default_value = true)]
        only: String,
    },
    /// The tests of moto that its authors have verified on AWS.
    Moto {
        /// Arguments for pytest, after `--`.
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Random requests: wherever dynalite and moto agree, Torc must too.
    Differential(Seeds),
}

#[derive(Args)]
struct Seeds {
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// How many. Each makes about 170 requests.
    #[arg(long, default_value_t = 40)]
    seeds: u32,
    /// Also show where all three differ.
    #[arg(long)]
    verbose: bool,
}

/// One of the checks with its arguments, as a step of `ci`.
pub fn step(root: &Path, words: &str) -> anyhow::Result<String> {
    run(
        root,
        &Options::try_parse_from(["dynamodb"].into_iter().chain(words.split(' ')))?,
    )
    .map(|()| String::new())
}

pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let tools = Tools::install(root)?;
    let torc = options.torc.clone().map_or_else(|| server::build_quickly(root), Ok)?;
    let start = || {
        let server = Server::start(Kind::TorcDev, &torc, &tools.emptied("cluster")?, Durability::Always)?;
        options.groups.map(|groups| server.split("ddb.", groups)).transpose()?;
        anyhow::Ok(server)
    };
    match &options.check {
        Check::Clients { only } => {
            let programs = clients::prepare(&tools, only)?;
            clients::run(&tools, programs, &mut start()?)
        }
        Check::Moto { arguments } => {
            let package = tools.unpack_moto()?;
            let server = start()?;
            let mut suite = tools.python("moto_suite.py");
            suite.current_dir(package).args(arguments);
            children::run(tools.aim(&mut suite, &server.dynamodb()[0]), SUITE_TIME_MAX)
        }
        Check::Differential(Seeds { from, seeds, verbose }) => {
            let server = start()?;
            let mut trial = tools.python("differential/main.py");
            trial.args([format!("--from={from}"), format!("--seeds={seeds}")]);
            trial.args(verbose.then_some("--verbose"));
            children::run(tools.aim(&mut trial, &server.dynamodb()[0]), SEED_TIME_MAX * *seeds)
        }
    }
}
