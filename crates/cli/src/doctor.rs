//! `torc doctor`: checks this machine with the rights of the node's account, and has every node of its cluster check
//! its own. Each problem is a *finding*: its kind, from `table`, with its cause and its remedy.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use clap::Args;
use serde_json::json;
use torc_frontends::findings::table;
use torc_frontends::http::api::{CheckupView, Finding, NodeRow, Severity, StatusView};
use torc_host::checkup;
use torc_host::checkup::account::Account;
use torc_host::config::{Config, home};
use torc_host::escaping::one_line;
use torc_host::http_client::{Credentials, Endpoint};

use crate::client::Client;
use crate::client::address::{INSTALLED_CONFIG, local_address};
use crate::client::failover::Nodes;
use crate::failure::{CallError, Failure};
use crate::session::Session;
use crate::session::findings::{Findings, some_of};
use crate::session::global_args::GlobalArgs;
use crate::session::members::{Members, alive};
use crate::terminal::print_line;

/// The account of the unit that `torc setup` writes.
const SERVICE_ACCOUNT: &str = "torc";
const CHECKUP_TIME_MAX: Duration = Duration::from_secs(60);
const CLOCK_SKEW_MS_MAX: u64 = 2_000;

/// Check this machine and its cluster; exit with 1 if something needs attention
///
/// It checks files and their owners, certificates, clocks, disks, ports, the target of backups, and settings that
/// differ between nodes. Run it as root: it then takes the rights of the node's account.
#[derive(Debug, Args)]
pub struct DoctorArgs {
    /// The configuration of this machine's node [default: /etc/torc/torc.toml, if it exists]
    #[arg(long, value_name = "FILE", env = "TORC_CONFIG", value_parser = home::parser())]
    config: Option<PathBuf>,
}

/// What was checked, and what was found.
#[derive(Debug, Default)]
pub struct Diagnosis {
    checked: Vec<String>,
    findings: Findings,
}

pub fn run(args: &DoctorArgs, global: &GlobalArgs) -> ExitCode {
    let profile = match global.profile() {
        Ok(profile) => profile,
        Err(failure) => return failure.report(global.json),
    };
    // If this account may not look for the file, it counts as present.
    let installed = Some(Path::new(INSTALLED_CONFIG)).filter(|path| path.try_exists().unwrap_or(true));
    let names_cluster = !global.addr.is_empty() || !profile.endpoints.is_empty();
    let mut diagnosis = Diagnosis::default();
    let endpoints = match args.config.as_deref().or(installed) {
        Some(path) => match diagnosis.check_machine(path, true) {
            _ if names_cluster => global.endpoints(&profile),
            own => Vec::from_iter(own),
        },
        None => global.endpoints(&profile),
    };
    if !endpoints.is_empty() {
        diagnosis.check_cluster(endpoints, &profile.credentials);
    }
    match global.json {
        true => print_line(&diagnosis.json().to_string()),
        false => diagnosis.print(),
    }
    ExitCode::from(u8::from(!diagnosis.findings.is_healthy()))
}

impl Diagnosis {
    /// For the end of `torc setup`. The cluster is checked only once the node is ready: until then the other machines
    /// are not set up yet.
    pub fn after_setup(path: &Path, is_ready: bool) -> Self {
        let mut diagnosis = Self::default();
        if let Some(own) = diagnosis.check_machine(path, false)
            && is_ready
        {
            diagnosis.check_cluster(vec![own], &Credentials::default());
        }
        diagnosis
    }

    /// Gives the node's endpoint if it runs. With `should_run`, a node that has run before and is down is a finding.
    fn check_machine(&mut self, path: &Path, should_run: bool) -> Option<Endpoint> {
        let shown = path.display();
        let config = match (std::fs::File::open(path), Config::load(Some(path), |_| {})) {
            (_, Ok(config)) => config,
            (Err(error), _) if error.kind() == std::io::ErrorKind::PermissionDenied => {
                self.findings.extend(
                    None,
                    [table::NOT_CHECKED.found(format!("cannot read {shown}: {error}"))],
                );
                return None;
            }
            (_, Err(problems)) => {
                let invalid = problems
                    .0
                    .iter()
                    .map(|problem| table::CONFIG_INVALID.found(problem.to_string()));
                self.findings.extend(None, invalid);
                return None;
            }
        };
        let running = endpoint_if_running(&config);
        let is_down = running.is_none() && !checkup::is_locked(&config.dir);
        let check = || {
            let mut found = checkup::machine(&config);
            if let Err(error) = std::fs::File::open(path) {
                found.push(table::CONFIG_INVALID.found(format!("the node's account can't read {shown}: {error}")));
            }
            if is_down {
                found.extend(checkup::before_start(&config));
            }
            found
        };
        let of_unit = (path == Path::new(INSTALLED_CONFIG))
            .then(|| Account::named(SERVICE_ACCOUNT))
            .flatten();
        let checked = match of_unit.or_else(|| Account::owning(&config.dir)) {
            Some(account) => account.run(check),
            None => Ok(check()),
        };
        let name = Some(&*config.name);
        let may_ask = checked.is_ok();
        match checked {
            Ok(mut found) => {
                // The service may reach S3 by environment variables that this shell lacks. It probes the target itself,
                // so a failure from here is dropped.
                if config.backup.s3().is_some() && running.as_ref().is_some_and(|node| has_target(node, &config)) {
                    found.retain(|finding| !finding.is(&table::BACKUP_UNUSABLE));
                }
                self.checked.push(format!("this machine, by {shown}"));
                self.findings.extend(name, found);
            }
            Err(why) => self
                .findings
                .extend(name, [table::NOT_CHECKED.found(format!("{why:#}"))]),
        }
        self.findings.extend(name, checkup::check_time_service());
        if running.is_none() && should_run && may_ask && config.dir.join("identity").exists() {
            let node = &config.name;
            let down = match is_down {
                true => table::NODE_DOWN.found(format!("node '{node}' does not run")),
                false => (table::NODE_DOWN.found(format!("node '{node}' runs, and gives no answer")))
                    .with_remedy("It may be starting, frozen, or running with other settings. Look at its log."),
            };
            self.findings.extend(None, [down.about("peer", node)]);
        }
        running
    }

    fn check_cluster(&mut self, endpoints: Vec<Endpoint>, credentials: &Credentials) {
        let connect = || {
            // A session would wait a minute for a node that is frozen.
            let mut probes = endpoints.iter().map(|it| Client::probe(it, credentials, "/healthz"));
            if probes.all(|probe| matches!(probe, Err(CallError::Lost(_)))) {
                return Err(Failure::local(
                    "unreachable",
                    format!("{} gives no answer", endpoints[0]),
                ));
            }
            let nodes = Nodes::new(endpoints, credentials, true);
            let nodes = nodes.map_err(|error| Failure::local("no_connection", error.to_string()))?;
            let mut session = Session::new(nodes, true);
            Ok::<_, Failure>((session.cluster()?, session))
        };
        let (cluster, session) = match connect() {
            Ok(both) => both,
            Err(why) => {
                let kind = if is_denied(&why) {
                    &table::NOT_CHECKED
                } else {
                    &table::NODE_DOWN
                };
                return self.findings.extend(None, [kind.found(why.message())]);
            }
        };
        let members = Members::of(&session);
        let checkups = std::thread::scope(|scope| {
            let asked = Vec::from_iter(alive(&cluster).map(|node| scope.spawn(|| (&node.name, ask(&members, node)))));
            Vec::from_iter(asked.into_iter().filter_map(|asked| asked.join().ok()))
        });
        let mut settings = Settings::new();
        for (node, (status, checkup)) in checkups {
            self.findings.add_status(node, status.as_ref());
            match checkup {
                Ok(checkup) => {
                    self.findings.extend(Some(node), checkup.findings.into_iter().flatten());
                    for (name, value) in checkup.settings {
                        settings
                            .entry(name)
                            .or_default()
                            .entry(value)
                            .or_default()
                            .push(node.clone());
                    }
                }
                Err(why) if status.is_ok() => {
                    let cause = format!("the node has not checked its machine: {}", why.message());
                    let unchecked = table::NOT_CHECKED.found(cause);
                    let unchecked = match why.error["error"] == "not_found" {
                        true => unchecked.with_remedy("Upgrade it."),
                        false => unchecked,
                    };
                    self.findings.extend(Some(node), [unchecked]);
                }
                Err(_) => {}
            }
        }
        self.findings.extend(None, check_settings(&settings));
        self.findings = std::mem::take(&mut self.findings).without_consequences();
        let nodes = Vec::from_iter(alive(&cluster).map(|node| node.name.clone()));
        self.checked
            .push(format!("cluster {}, at {}", cluster.cluster, some_of(&nodes)));
    }

    pub fn json(&self) -> serde_json::Value {
        let (notices, findings): (Vec<_>, Vec<_>) = self
            .findings
            .0
            .iter()
            .partition(|it| it.finding.severity == Severity::Notice);
        json!({ "health": self.findings.health(), "checked": self.checked, "findings": findings, "notices": notices })
    }

    pub fn print(&self) {
        self.findings.lines(true).iter().for_each(|line| print_line(line));
        let checked = if self.checked.is_empty() {
            "nothing".into()
        } else {
            self.checked.join("; and ")
        };
        let verdict = match self.findings.health() {
            "healthy" => "Nothing needs attention.",
            _ => "The findings above need attention.",
        };
        print_line(&one_line(format!("Checked {checked}. {verdict}")));
    }
}

/// Where the node of this configuration answers. Another node on its port does not count.
fn endpoint_if_running(config: &Config) -> Option<Endpoint> {
    let endpoint = match config.admin_socket() {
        Some(socket) => Endpoint::Unix(socket),
        None => Endpoint::Plain(local_address(config)),
    };
    let status = document(&endpoint, "/v1/status")?;
    // A node that waits for its founders has no status yet.
    let is_own = status
        .get("name")
        .map_or(status.get("outcome").is_some(), |name| *name == *config.name);
    is_own.then_some(endpoint)
}

/// True if the node runs with the target of backups that its configuration has now.
fn has_target(node: &Endpoint, config: &Config) -> bool {
    document(node, "/v1/backup").is_some_and(|status| status["target"] == config.backup.to)
}

fn document(node: &Endpoint, path: &str) -> Option<serde_json::Value> {
    serde_json::from_slice(&Client::probe(node, &Credentials::default(), path).ok()?.body).ok()
}

fn is_denied(why: &Failure) -> bool {
    why.error["error"] == "forbidden" || why.error["error"] == "unauthenticated"
}

/// Asks a node for its status, and for its checkup of its own machine. A finding is added to the checkup if the node's
/// clock is too far from this machine's.
fn ask(members: &Members, node: &NodeRow) -> (Result<StatusView, Failure>, Result<CheckupView, Failure>) {
    let now_ms = || {
        SystemTime::UNIX_EPOCH
            .elapsed()
            .map_or(0, |since| since.as_millis() as u64)
    };
    let give_up = Instant::now() + CHECKUP_TIME_MAX;
    let checkup = loop {
        let asked_ms = now_ms();
        let mut checkup: CheckupView = match members.read(node, "/v1/checkup") {
            Ok(checkup) => checkup,
            Err(why) => break Err(why),
        };
        if let Some(findings) = &mut checkup.findings {
            let off_ms = checkup
                .now_ms
                .abs_diff(checkup.now_ms.clamp(asked_ms, now_ms().max(asked_ms)));
            if off_ms > CLOCK_SKEW_MS_MAX {
                let cause = format!("the node's clock is {} s off that of this machine", off_ms / 1_000);
                findings.push(table::CLOCK_UNSYNCHRONIZED.found(cause));
            }
            break Ok(checkup);
        } else if Instant::now() > give_up {
            break Err(Failure::local(
                "deadline",
                "its checks hang; look at its disk and the target of backups",
            ));
        }
    };
    (members.read(node, "/v1/status"), checkup)
}

/// For each setting, the nodes by their value of it.
type Settings = BTreeMap<String, BTreeMap<String, Vec<String>>>;

fn check_settings(settings: &Settings) -> Vec<Finding> {
    let differing = settings
        .iter()
        .filter(|(_, values)| values.len() > 1)
        .map(|(name, values)| {
            let values = Vec::from_iter(
                values
                    .iter()
                    .map(|(value, nodes)| format!("{value} at {}", some_of(nodes))),
            );
            table::SETTINGS_DIFFER.found(format!("{name} is {}", values.join("; ")))
        });
    let is_unscheduled = settings
        .get("backup.every_hours")
        .is_some_and(|values| values.keys().eq(["0"]));
    let unscheduled = is_unscheduled.then(|| table::NO_BACKUPS.found(table::NO_BACKUPS.meaning));
    differing.chain(unscheduled).collect()
}
