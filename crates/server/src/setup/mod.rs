//! `torc setup`: makes this machine a node under systemd, and starts it. All is checked before anything is changed, and
//! nothing is overwritten, so it may be repeated.

mod account;
mod layout;
mod secret_files;
mod service;
mod settings;
mod unit;

use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args};
use serde_json::json;

use crate::cli::print_line;
use crate::config::{Config, home};
use crate::serve::ServeArgs;
use account::Account;
use layout::Layout;
use secret_files::SecretFiles;
use service::State;
use settings::Settings;
use unit::Unit;

/// The flags of `torc serve` that set nothing in a configuration.
const NO_SETTINGS: [&str; 4] = ["config", "check", "rebuild", "exit_with_parent"];

/// Make this machine a node: its account, /etc/torc/torc.toml, its token and its systemd unit; then start it
///
/// The flags of `torc serve` go into the configuration. Give all nodes of a cluster the same --join. Nothing is
/// overwritten, so the command may be repeated.
#[derive(Debug, Args)]
#[command(
    mut_args(|flag| if NO_SETTINGS.contains(&flag.get_id().as_str()) { flag.hide(true) } else { reworded(flag) })
)]
pub struct SetupArgs {
    #[command(flatten)]
    node: ServeArgs,

    /// Make the cluster's token: at one node only. The others ask for it, or take --token-file [default without --join]
    #[arg(long, conflicts_with_all = ["token_file", "insecure"])]
    new_token: bool,

    /// Neither enable nor start the service
    #[arg(long)]
    no_start: bool,

    /// Put all files below this directory, and name them there in the configuration; no account is made, and nothing
    /// is started
    #[arg(long, value_name = "DIR", value_parser = home::parser())]
    root: Option<PathBuf>,
}

/// The help of the flags that mean more here than to `torc serve`.
fn reworded(flag: Arg) -> Arg {
    match flag.get_id().as_str() {
        "name" => flag.help("This node's name, for ever [default: the machine's]"),
        "dir" => flag.help("The data directory [default: /var/lib/torc]"),
        "redis" => flag.help("What Redis database 0 is in a cluster that this node founds [default: consistent]"),
        "token_file" => flag.help("A file with the cluster's token; it is copied to /etc/torc/token"),
        "password_file" => flag.help("A file with passwords of the user `default`; it is copied to /etc/torc/password"),
        _ => flag,
    }
}

/// `matches` are those of the whole command line.
///
/// # Errors
/// What is in the way. Once that is cured, the same command goes on where this one stopped.
pub fn run(args: &SetupArgs, matches: &ArgMatches, as_json: bool) -> anyhow::Result<ExitCode> {
    let own = matches.subcommand().map_or(matches, |(_, own)| own);
    for name in NO_SETTINGS {
        let is_given = own.value_source(name) == Some(ValueSource::CommandLine);
        ensure!(!is_given, "--{} is only for `torc serve`", name.replace('_', "-"));
    }
    let layout = Layout::new(args.root.as_deref())?;
    let will_start = layout.has_systemd() && !args.no_start;
    let (settings, unit, secrets) = check(args, &layout, will_start).context("nothing was changed")?;
    let config = &settings.config;

    let mut made = Vec::new();
    let applied = apply(&layout, &settings, &unit, &secrets, &mut made);
    if !as_json {
        made.iter().for_each(|what| print_line(&format!("Made {what}.")));
    }
    applied?;
    if !as_json {
        if made.is_empty() {
            print_line("All files are there, and were left as they are.");
        }
        secrets.tell_token(config, std::io::stdout().is_terminal());
    }
    let state = if will_start {
        service::start(config)?
    } else {
        State::NotStarted
    };
    let (name, message) = outcome(&state, config, &layout);
    if as_json {
        let told = json!({
            "node": config.name, "config": layout.config(), "made": made, "state": name, "message": message,
            "token_fingerprint": secrets.fingerprint(),
        });
        print_line(&told.to_string());
    } else {
        print_line(&message);
    }
    Ok(ExitCode::SUCCESS)
}

/// Reads and validates; the token is asked for last.
fn check(args: &SetupArgs, layout: &Layout, will_start: bool) -> anyhow::Result<(Settings, Unit, SecretFiles)> {
    let settings = Settings::plan(args, layout)?;
    let config = &settings.config;
    let account = if layout.is_of_this_machine() {
        Account::find()?
    } else {
        None
    };
    if layout.is_of_this_machine() {
        account::check_directory(&config.dir, account)?;
    }
    let unit = Unit::plan(layout, config)?;
    if will_start && settings.text.is_some() {
        service::check_ports(config)?;
    }
    let secrets = SecretFiles::plan(&settings, args.new_token, layout)?;
    Ok((settings, unit, secrets))
}

fn apply(
    layout: &Layout,
    settings: &Settings,
    unit: &Unit,
    secrets: &SecretFiles,
    made: &mut Vec<String>,
) -> anyhow::Result<()> {
    let account = layout.is_of_this_machine().then(|| Account::make(made)).transpose()?;
    secrets.write(account, made)?;
    account::make_directory(&settings.config.dir, account, made)?;
    // systemd would make this one, but the node may be started by hand.
    let (state, socket) = (layout.path(layout::STATE), settings.config.admin_socket());
    if socket.is_some_and(|socket| socket.parent() == Some(&state)) {
        account::make_directory(&state, account, made)?;
    }
    if let Some(text) = &settings.text {
        // The operator may add `secret`.
        layout::create(&layout.config(), text.as_bytes(), 0o640, made)?;
        account.map_or(Ok(()), |account| account.share(&layout.config()))?;
    }
    unit.write(made)
}

/// A state's name, and what the operator does next.
fn outcome(state: &State, config: &Config, layout: &Layout) -> (&'static str, String) {
    let name = &config.name;
    match state {
        State::Ready if config.is_secured() => (
            "ready",
            format!(
                "{name} is ready. For a key, run: sudo torc user create NAME --grant admin --save-profile NAME.toml"
            ),
        ),
        State::Ready => ("ready", format!("{name} is ready.")),
        State::Waiting(why) => (
            "waiting",
            format!("{name} runs, and is not ready yet: {why}\n`sudo torc cluster wait` returns once all nodes are."),
        ),
        State::NotStarted => (
            "not_started",
            format!(
                "{name} is not started. To start it, run: {}",
                service::start_command(layout)
            ),
        ),
    }
}
