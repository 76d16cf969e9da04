//! `torc setup`: makes this machine a node under systemd, or several, and starts them. All is checked before anything
//! is changed. Only the `--backup-` flags and a larger `--nodes` change an existing file, so the command may be
//! repeated.

mod account;
mod backups;
mod layout;
mod nodes;
mod preflight;
mod secret_files;
mod service;
mod settings;
mod unit;

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, ensure};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args};
use serde_json::json;
use torc_host::config::flags::ServeArgs;
use torc_host::config::{Config, home};

use crate::doctor::Diagnosis;
use crate::terminal::{note, print_line};
use account::Account;
use backups::BackupArgs;
use layout::Layout;
use secret_files::SecretFiles;
use service::State;
use settings::{ConfigFile, Settings};
use unit::Unit;

/// The flags of `torc serve` that set nothing in a configuration.
const NO_SETTINGS: [&str; 4] = ["config", "check", "rebuild", "exit_with_parent"];

/// Make this machine a node: its account, /etc/torc/torc.toml, its token and its systemd unit; then start it
///
/// The flags of `torc serve` go into the configuration. Give all nodes of a cluster the same --join. Only the
/// --backup- flags and a larger --nodes change a file that is there, so the command may be repeated.
#[derive(Debug, Args)]
#[command(
    mut_args(|flag| if NO_SETTINGS.contains(&flag.get_id().as_str()) { flag.hide(true) } else { reworded(flag) })
)]
pub struct SetupArgs {
    #[command(flatten)]
    node: ServeArgs,

    /// Run this many nodes, ten ports apart, each with its share of the memory. A larger number adds nodes to a machine
    /// that is set up [default: as many as there are, at first 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(nodes::NODES_MAX)))]
    nodes: Option<u16>,

    /// Make the cluster's token: at one node only. The others ask for it, or take --token-file [default without --join]
    #[arg(long, conflicts_with_all = ["token_file", "insecure"])]
    new_token: bool,

    #[command(flatten)]
    backups: BackupArgs,

    /// Neither enable, start nor restart the service
    #[arg(long)]
    no_start: bool,

    /// Put all files below this directory, and name them there in the configuration; no account is made, and nothing
    /// is started
    #[arg(long, value_name = "DIR", value_parser = home::parser())]
    root: Option<PathBuf>,
}

/// One node of the machine, with all that is to be written for it.
struct Planned {
    layout: Layout,
    settings: Settings,
    unit: Unit,
}

impl Planned {
    /// True if a running node needs a restart. It reads the files of its backups for each backup, but its settings and
    /// its unit only when it starts.
    fn has_changed(&self, has_backup_flags: bool) -> bool {
        match self.settings.file {
            ConfigFile::New => false,
            ConfigFile::Changed => true,
            ConfigFile::Kept => has_backup_flags && !self.unit.is_in_place(),
        }
    }
}

/// The help of the flags that mean more here than to `torc serve`.
fn reworded(flag: Arg) -> Arg {
    match flag.get_id().as_str() {
        "name" => flag.help("This node's name, for ever [default: the machine's]"),
        "dir" => flag.help("The data directory [default: /var/lib/torc]"),
        "token_file" => flag.help("A file with the cluster's token; it is copied to /etc/torc/token"),
        "password_file" => flag.help("A file with passwords of the user `default`; it is copied to /etc/torc/password"),
        "etcd_client_ca_file" => {
            flag.help("The authorities, as PEM, of those ports' clients; it is copied if the service can't read it")
        }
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
    let (nodes, secrets) = check(args, &layout, will_start).context("nothing was changed")?;
    let settings = &nodes[0].settings;
    let config = &nodes[0].settings.config;

    let mut made = Vec::new();
    let mut changed = Vec::new();
    let applied = apply(&nodes, &secrets, &mut made, &mut changed);
    if !as_json {
        made.iter().for_each(|what| print_line(&format!("Made {what}.")));
        changed.iter().for_each(|what| print_line(&format!("Changed {what}.")));
    }
    applied?;
    let ca_copy = config.etcd.client_ca_file.display().to_string();
    if !as_json
        && made.contains(&ca_copy)
        && let Some(source) = &settings.etcd_ca_source
    {
        print_line(&format!(
            "The service can't read {}, so it uses a copy. To change the authorities, change {ca_copy}.",
            source.display()
        ));
    }
    let backups = settings.backups.as_ref().map(|backups| backups.summary(&config.backup));
    if !as_json {
        if made.is_empty() && changed.is_empty() {
            print_line("All files are there, and were left as they are.");
        }
        secrets.tell_token(config, std::io::stdout().is_terminal());
        backups.iter().for_each(|summary| print_line(summary));
    }
    let unstarted = |node: &Planned| match node.has_changed(backups.is_some()) {
        true => State::NeedsRestart(None),
        false => State::NotStarted,
    };
    let states = match will_start {
        true => start(&nodes, backups.is_some())?,
        false => nodes.iter().map(unstarted).collect(),
    };
    let outcomes = nodes.iter().zip(&states);
    let outcomes = Vec::from_iter(outcomes.map(|(node, state)| outcome(state, &node.settings.config, &node.layout)));
    // The machine is set up whatever the doctor finds, so that changes no exit code.
    let diagnosis = Diagnosis::after_setup(&layout.config(), matches!(states[0], State::Ready));
    if as_json {
        let each = nodes.iter().zip(&outcomes).map(|(Planned { layout, settings, .. }, (state, message))| {
            json!({
                "node": settings.config.name, "config": layout.config(), "service": layout.service(), "state": state,
                "message": message,
            })
        });
        let (name, message) = &outcomes[0];
        let told = json!({
            "node": config.name, "config": layout.config(), "made": made, "state": name, "message": message,
            "token_fingerprint": secrets.fingerprint(), "changed": changed, "backups": backups,
            "doctor": diagnosis.json(), "nodes": Vec::from_iter(each),
        });
        print_line(&told.to_string());
    } else {
        outcomes.iter().for_each(|(_, message)| print_line(message));
        diagnosis.print();
    }
    Ok(ExitCode::SUCCESS)
}

/// Reads and validates, and asks for the token. The machine's first node comes first.
fn check(args: &SetupArgs, layout: &Layout, will_start: bool) -> anyhow::Result<(Vec<Planned>, SecretFiles)> {
    let mut first = Settings::plan(args, layout)?;
    let further = nodes::further(&mut first, args.nodes, layout)?;
    let account = if layout.is_of_this_machine() {
        Account::find()?
    } else {
        None
    };
    let named_folder = first
        .backups
        .as_ref()
        .and_then(|backups| backups.folder())
        .map(Path::to_owned);
    let mut nodes = Vec::new();
    for (layout, settings) in [(layout.clone(), first)].into_iter().chain(further) {
        let config = &settings.config;
        let is_new = settings.file == ConfigFile::New;
        if layout.is_of_this_machine() {
            account::check_directory(&config.dir, account)?;
        }
        let store = config.dir.join("store");
        ensure!(
            !named_folder.as_ref().is_some_and(|folder| folder.starts_with(&store)),
            "--backup-to names a folder in {}, which a rebuild of the node moves away; name one on another disk",
            store.display()
        );
        // A new node takes part in the backups that the machine makes already.
        let held_folder = Some(Path::new(&config.backup.to)).filter(|to| is_new && to.is_absolute());
        let unit = Unit::plan(&layout, config, named_folder.as_deref().or(held_folder))?;
        if will_start && is_new {
            service::check_ports(config)?;
        }
        nodes.push(Planned { layout, settings, unit });
    }
    if nodes.iter().any(|node| node.settings.file == ConfigFile::New) {
        preflight::check_neighbours(nodes.iter().map(|node| &node.settings.config))?;
    }
    let secrets = SecretFiles::plan(&nodes[0].settings, args.new_token, layout)?;
    for Planned { layout, settings, .. } in nodes.iter().filter(|node| node.settings.file != ConfigFile::Kept) {
        let checked = preflight::check(&settings.config, &secrets, layout, account);
        let could_not_run = format!("{} could not run as a service", settings.config.name);
        // The build of an image, for one, sets a node up before its certificates and drop-ins are there.
        for unmet in checked.context(could_not_run.clone())? {
            ensure!(!will_start, "{could_not_run}: {unmet}");
            note(&format!("warning: {could_not_run} yet: {unmet}"));
        }
    }
    Ok((nodes, secrets))
}

fn apply(
    nodes: &[Planned],
    secrets: &SecretFiles,
    made: &mut Vec<String>,
    changed: &mut Vec<String>,
) -> anyhow::Result<()> {
    let account = nodes[0]
        .layout
        .is_of_this_machine()
        .then(|| Account::make(made))
        .transpose()?;
    secrets.write(account, made)?;
    for Planned { layout, settings, unit } in nodes {
        account::make_directory(&settings.config.dir, account, made)?;
        // systemd would create the state directory, but the node may be started by hand.
        let state = layout.state();
        let socket = settings.config.admin_socket();
        if socket.is_some_and(|socket| socket.parent() == Some(&state)) {
            account::make_directory(&state, account, made)?;
        }
        if let Some(backups) = &settings.backups {
            backups.write(account, made, changed)?;
        }
        // The unit is written first, because a repeated run takes a node that has its configuration file for complete.
        unit.write(made, changed)?;
        match settings.file {
            ConfigFile::New => {
                // Others may not read the file, because the operator may add `secret` to it.
                layout::create(&layout.config(), settings.text.as_bytes(), 0o640, made)?;
                account.map_or(Ok(()), |account| account.share(&layout.config()))?;
            }
            ConfigFile::Changed => layout::replace(&layout.config(), settings.text.as_bytes(), changed)?,
            ConfigFile::Kept => {}
        }
    }
    Ok(())
}

/// Starts all nodes before it waits for any, since they may found a cluster together. Only the flags of backups restart
/// a node that runs, one after the other.
fn start(nodes: &[Planned], has_backup_flags: bool) -> anyhow::Result<Vec<State>> {
    let may_restart = |node: &Planned| has_backup_flags && node.settings.file != ConfigFile::New;
    let is_stale = |node: &Planned| !may_restart(node) && node.has_changed(false) && service::is_active(&node.layout);
    let stale = Vec::from_iter(nodes.iter().map(is_stale));
    for node in nodes.iter().filter(|node| !may_restart(node)) {
        service::start(&node.layout)?;
    }
    let started = Instant::now();
    let mut states = Vec::new();
    for (node, is_stale) in nodes.iter().zip(stale) {
        let layout = &node.layout;
        let config = &node.settings.config;
        states.push(if may_restart(node) {
            service::start_with_backups(layout, config, node.has_changed(true))?
        } else if is_stale {
            State::NeedsRestart(None)
        } else {
            service::await_ready(layout, config, started)?
        });
    }
    Ok(states)
}

/// Lets the service read a file of secrets that root has made, if this machine has its account. It gives a sentence
/// for the operator, or nothing.
pub fn give_to_service(file: &Path) -> Option<String> {
    let layout = Layout::new(None).ok()?;
    let account = Account::find().ok()??;
    let is_in_reach = std::fs::canonicalize(file).is_ok_and(|file| unit::can_reach(&layout, &file));
    Some(match account.let_read(file) {
        Ok(()) if is_in_reach => format!("It belongs to the account {}.", account::NAME),
        Ok(()) | Err(_) => {
            "The service can't read it there; `torc setup --backup-key-file FILE` copies it to /etc/torc.".into()
        }
    })
}

/// A state's name, and what the operator does next.
fn outcome(state: &State, config: &Config, layout: &Layout) -> (&'static str, String) {
    let name = &config.name;
    match state {
        State::Ready if config.is_secured() && layout.is_first() => (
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
        State::NeedsRestart(why) => {
            let why = why
                .as_ref()
                .map_or(String::new(), |why| format!(", which it can't have now: {why}"));
            let how = match layout.has_systemd() {
                true => format!(
                    "Run: sudo torc cluster may-stop {name} --timeout 600 && sudo systemctl daemon-reload && sudo \
                     systemctl restart {}",
                    layout.service()
                ),
                false => format!(
                    "Stop it if it runs, one node at a time, and run: {}",
                    service::start_command(layout)
                ),
            };
            (
                "needs_restart",
                format!("{name} takes the new settings with a restart{why}.\n{how}"),
            )
        }
        State::NotStarted => (
            "not_started",
            format!(
                "{name} is not started. To start it, run: {}",
                service::start_command(layout)
            ),
        ),
    }
}
