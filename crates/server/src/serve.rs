//! `torc serve`: one node, configured by a file, the environment and these flags.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use serde_json::json;

use crate::config::{Config, Layers, Problem, Problems, RedisMode, home, ignored_variables, list, memory};
use crate::{archive, checkup, logging, owners, shell};

/// When the data directory is set aside, so that its replicas are rebuilt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Rebuild {
    /// If it can't be opened for damage.
    Damaged,
    /// Whatever it holds, unless its replicas are being rebuilt already.
    Always,
    /// For a cluster of one node: keep what can be read of damaged tables, and lose the rest.
    Salvage,
}

/// Run one node
#[derive(Clone, Debug, Args)]
pub struct ServeArgs {
    /// The configuration file
    #[arg(long, value_name = "FILE", env = "TORC_CONFIG", value_parser = home::parser())]
    config: Option<PathBuf>,

    /// Report every problem of the configuration and of the data directory, and change nothing: a node may run on it
    #[arg(long)]
    check: bool,

    /// This node's name, for ever
    #[arg(long)]
    name: Option<String>,

    /// The data directory
    #[arg(long)]
    dir: Option<PathBuf>,

    /// The address to bind
    #[arg(long)]
    host: Option<String>,

    /// The address under which the other nodes find this one [default: --host and --base-port]
    #[arg(long, value_name = "HOST[:BASE_PORT]")]
    advertise: Option<String>,

    /// Peers are served on P+1, HTTP on P+2, the Redis protocol on P+3, DynamoDB's on P+4
    #[arg(long, value_name = "P")]
    base_port: Option<u16>,

    /// Peer ports (base port + 1) of any members. Without it, a node with an empty directory founds a cluster. Nodes
    /// that all have the same list of one another found one together
    #[arg(long, value_name = "HOST:PORT,...")]
    join: Option<String>,

    /// The data centre
    #[arg(long)]
    dc: Option<String>,

    /// The rack
    #[arg(long)]
    rack: Option<String>,

    /// The machine that this node shares with others; replicas are spread over machines [default: the node's name]
    #[arg(long)]
    machine: Option<String>,

    /// This node's share of the data, relative to the others
    #[arg(long)]
    capacity: Option<u32>,

    /// What Redis database 0 is in a cluster that this node founds [default: available]
    #[arg(long, value_enum, value_name = "MODE")]
    redis: Option<RedisMode>,

    /// If the data are damaged so that they can't be opened: set them aside in DIR and fetch this node's replicas from
    /// the other nodes. `always`: even if they can be opened. `salvage`: a single node keeps what it can read of
    /// damaged tables
    #[arg(long, value_enum, value_name = "WHEN", num_args = 0..=1, default_missing_value = "damaged")]
    rebuild: Option<Rebuild>,

    /// Serve POST /v1/faults: for tests only
    #[arg(long)]
    allow_faults: bool,

    /// The cluster's token, the same at all nodes: secures this node and its links (`torc token new FILE`)
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,

    /// Passwords of the user `default`, one a line: secures this node. Without a token it stays alone
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,

    /// Exceptions of a secured node: plain_clients, public_metrics, anonymous, plain_peers
    #[arg(long, value_name = "EXCEPTION,...")]
    allow: Option<String>,

    /// Allow binding to an address that others can reach, although the node is not secured
    #[arg(long)]
    insecure: bool,

    /// End when standard input ends, which is when the process that started this one is gone
    #[arg(long, hide = true)]
    exit_with_parent: bool,
}

impl ServeArgs {
    /// Lays these flags over the file and the environment.
    pub fn lay_over(&self, layers: &mut Layers) {
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let texts = [
            ("name", self.name.clone()),
            ("dir", path(&self.dir)),
            ("token_file", path(&self.token_file)),
            ("password_file", path(&self.password_file)),
            ("host", self.host.clone()),
            ("advertise", self.advertise.clone()),
            ("dc", self.dc.clone()),
            ("rack", self.rack.clone()),
            ("machine", self.machine.clone()),
            ("redis", self.redis.map(|mode| mode.name().to_owned())),
        ];
        for (field, text) in texts {
            if let Some(text) = text {
                layers.flag(field, text);
            }
        }
        for (field, items) in [("join", &self.join), ("allow", &self.allow)] {
            if let Some(items) = items {
                layers.flag(field, list(items));
            }
        }
        if let Some(port) = self.base_port {
            layers.flag("base_port", i64::from(port));
        }
        if let Some(capacity) = self.capacity {
            layers.flag("capacity", i64::from(capacity));
        }
        for (field, is_set) in [("allow_faults", self.allow_faults), ("insecure", self.insecure)] {
            if is_set {
                layers.flag(field, true);
            }
        }
    }
}

/// Runs a node until it is told to stop.
///
/// # Errors
/// What keeps it from starting.
pub fn run(args: &ServeArgs, as_json: bool) -> anyhow::Result<ExitCode> {
    let config = Config::load(args.config.as_deref(), |layers| args.lay_over(layers));
    let migration = |config: &Config| config.migration_problem(args.config.as_deref(), args.dir.as_deref());
    if args.check {
        let mut warnings = Vec::from_iter(ignored_variables());
        let problems = match config {
            Ok(config) => {
                warnings.extend(config.tilde_warning().into_iter().chain(config.directory_warning()));
                warnings.extend(memory::limit_warning(&config));
                warnings.extend(shell::Files::warnings(&config));
                warnings.extend(archive::why_unusable(&config.backup).map(|why| checkup::backup_unusable(why).cause));
                let files = shell::Files::read(&config, &shell::PeerTrust::default())
                    .errors
                    .into_iter();
                let files = files.map(|why| Problem::new("a file can't be used", why, "correct it"));
                let mut directory = migration(&config).or_else(|| config.directory_problem());
                match owners::barred_file(&config) {
                    // Root itself could start the node.
                    Some(barred) if rustix::process::geteuid().is_root() => warnings.push(barred.to_string()),
                    barred => directory = barred.or(directory),
                }
                files.chain(directory).collect()
            }
            Err(Problems(problems)) => problems,
        };
        return Ok(report(&problems, &warnings, as_json));
    }
    let config = config?;
    // Before the log is opened, which may lie in the directory. Plain `--rebuild` is for damage, and this is none.
    if let Some(problem) = migration(&config).filter(|_| args.rebuild != Some(Rebuild::Always)) {
        anyhow::bail!("{problem}");
    }
    let mut warnings = Vec::from_iter(owners::create_files_as_owner(&config.dir, Some(&config)));
    let barred = owners::barred_file(&config);
    warnings.extend(barred.as_ref().map(ToString::to_string));
    // Whatever error such a file causes deep in the store, its owner is what the operator needs to know.
    start(config, args, warnings).map_err(|error| match barred {
        Some(barred) if !rustix::process::geteuid().is_root() => anyhow::anyhow!("{error:#}\n{barred}"),
        Some(_) | None => error,
    })
}

fn start(config: Config, args: &ServeArgs, mut warnings: Vec<String>) -> anyhow::Result<ExitCode> {
    std::fs::create_dir_all(&config.dir)
        .with_context(|| format!("cannot make the data directory {}", config.dir.display()))?;
    let log = logging::start(config.log, &config.log_level, &config.dir)?;
    warnings.extend(ignored_variables().into_iter().chain(config.tilde_warning()));
    warnings.extend(memory::limit_warning(&config));
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    shell::serve(config, log, args.exit_with_parent, args.rebuild)
}

/// What `--check` found: all of it at once.
fn report(problems: &[Problem], warnings: &[String], as_json: bool) -> ExitCode {
    let told: Vec<String> = problems.iter().map(ToString::to_string).collect();
    match (told.is_empty(), as_json) {
        (_, false) => {
            warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
            told.iter().for_each(|problem| eprintln!("{problem}"));
            if told.is_empty() {
                println!("the configuration is sound, and the data directory fits it");
            }
        }
        (true, true) => println!("{}", json!({ "problems": [], "warnings": warnings })),
        (false, true) => {
            let message = format!("the configuration has {} problems", told.len());
            let error = json!({
                "error": "bad_configuration", "message": message, "outcome": "not_applied", "problems": told,
                "warnings": warnings,
            });
            eprintln!("{error}");
        }
    }
    if told.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
