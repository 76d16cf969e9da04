//! Starts the node through systemd, and learns whether it is ready.

use std::net::TcpListener;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};
use torc_host::config::{Config, HTTP_PORT, PEER_PORT, RESP_PORT, given};
use torc_host::escaping::shell_word;
use torc_host::http_client::{Credentials, Endpoint};

use super::layout::Layout;
use super::{account, unit};
use crate::client::Client;
use crate::client::address::local_address;

/// Enough to found or join a cluster whose nodes run.
const WAIT_TIME_MAX: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(crate) enum State {
    Ready,
    /// The node is not ready; the text is its own account of what it waits for.
    Waiting(String),
    NotStarted,
    /// It may run with its old settings. Why it was not restarted, if that was tried.
    NeedsRestart(Option<String>),
}

/// # Errors
/// A new node could not bind its ports.
pub(crate) fn check_ports(config: &Config) -> anyhow::Result<()> {
    for address in [PEER_PORT, HTTP_PORT, RESP_PORT].map(|port| config.address(port)) {
        if let Err(error) = TcpListener::bind(&address) {
            bail!(
                "cannot bind {address}: {error}; --host is an address of this machine, and --base-port moves the ports"
            );
        }
    }
    Ok(())
}

/// Enables the service, and starts it unless it runs.
///
/// # Errors
/// It does not start.
pub(crate) fn start(layout: &Layout) -> anyhow::Result<()> {
    enable(layout)?;
    let started = run("systemctl", &["start", &layout.service()]);
    started.with_context(|| format!("the node does not start; {}", see_log(layout)))
}

fn enable(layout: &Layout) -> anyhow::Result<()> {
    run("systemctl", &["daemon-reload"])?;
    run("systemctl", &["enable", &layout.service()])
}

pub(crate) fn is_active(layout: &Layout) -> bool {
    output("systemctl", &["is-active", &layout.service()]).is_ok_and(|it| it.stdout.starts_with(b"activ"))
}

fn see_log(layout: &Layout) -> String {
    format!("`journalctl -u {}` says why", layout.service())
}

/// Like [`start`], but a node that runs is restarted if its files have changed, or if it has other settings for
/// backups. That is left to the operator if the cluster needs the node now.
///
/// # Errors
/// It does not start, or ends again.
pub(crate) fn start_with_backups(layout: &Layout, config: &Config, has_changed: bool) -> anyhow::Result<State> {
    let ask = |target| {
        let answer = Client::probe(&endpoint(config), &Credentials::default(), target).ok()?;
        let document: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        Some((answer.status == 200, document))
    };
    let backup = &config.backup;
    let running = ask("/v1/backup");
    let wanted = json!([
        backup.to,
        given(&backup.key_file).is_some(),
        backup.every_hours,
        backup.keep_days
    ]);
    let is_stale = match &running {
        Some((true, has)) => {
            has_changed || json!([has["target"], has["encrypted"], has["every_hours"], has["keep_days"]]) != wanted
        }
        Some((false, _)) => has_changed,
        None => has_changed && is_active(layout),
    };
    if !is_stale {
        start(layout)?;
        return await_ready(layout, config, Instant::now());
    }
    enable(layout)?;
    let is_alone = |(_, cluster): (bool, Value)| cluster["nodes"].as_array().is_some_and(|nodes| nodes.len() == 1);
    match ask("/v1/cluster/may_stop") {
        Some((true, _)) => {}
        // The only node is always needed. Any other objection counts for it too.
        Some((_, refusal)) if refusal["error"] == "change_refused" && ask("/v1/cluster").is_some_and(is_alone) => {}
        refusal => {
            let why = refusal.as_ref().and_then(|(_, refusal)| refusal["message"].as_str());
            return Ok(State::NeedsRestart(Some(
                why.unwrap_or("it does not answer").to_owned(),
            )));
        }
    }
    let restarted = run("systemctl", &["restart", &layout.service()]);
    restarted.with_context(|| format!("the node does not restart; {}", see_log(layout)))?;
    await_ready(layout, config, Instant::now())
}

fn endpoint(config: &Config) -> Endpoint {
    (config.admin_socket()).map_or_else(|| Endpoint::Plain(local_address(config)), Endpoint::Unix)
}

/// # Errors
/// The node has ended again.
pub(crate) fn await_ready(layout: &Layout, config: &Config, started: Instant) -> anyhow::Result<State> {
    let endpoint = endpoint(config);
    let give_up = started + WAIT_TIME_MAX;
    let see_log = see_log(layout);
    loop {
        match Client::probe(&endpoint, &Credentials::default(), "/readyz") {
            Ok(answer) if answer.status == 200 => return Ok(State::Ready),
            _ if Instant::now() < give_up => std::thread::sleep(POLL),
            Ok(answer) => {
                let refusal: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
                return Ok(State::Waiting(
                    refusal["message"].as_str().unwrap_or(&see_log).to_owned(),
                ));
            }
            Err(error) => bail!("the node was started, and does not answer ({error}); {see_log}"),
        }
    }
}

/// What an operator types to start the node.
pub(crate) fn start_command(layout: &Layout) -> String {
    let enable = format!("systemctl enable --now {}", layout.service());
    if layout.has_systemd() {
        return format!("sudo {enable}");
    }
    let [program, config] =
        [unit::program(layout), layout.config()].map(|path| shell_word(&path.display().to_string()));
    let serve = format!("{program} serve --config {config}");
    if layout.is_of_this_machine() {
        let name = account::NAME;
        format!("runuser -u {name} -- {serve}\nsystemd does not run here; where it does: {enable}")
    } else {
        serve
    }
}

/// Runs one of the system's tools.
///
/// # Errors
/// It fails; with what it said.
pub(crate) fn run(program: &str, words: &[&str]) -> anyhow::Result<()> {
    let Output { status, stderr, .. } = output(program, words)?;
    let said = String::from_utf8_lossy(&stderr);
    ensure!(
        status.success(),
        "`{program} {}` ended with {status}: {}",
        words.join(" "),
        said.trim()
    );
    Ok(())
}

/// Runs one of the system's tools, and returns its output whatever its exit code.
///
/// # Errors
/// It can't be started.
pub(crate) fn output(program: &str, words: &[&str]) -> anyhow::Result<Output> {
    // After a plain `su`, PATH lacks the folders of useradd.
    let mut path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    path.push(":/usr/sbin:/sbin");
    let output = Command::new(program)
        .args(words)
        .env("PATH", path)
        .stdin(Stdio::null())
        .output();
    output.with_context(|| format!("cannot run {program}"))
}
