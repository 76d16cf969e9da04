//! `GET /v1/checkup`: the node checks its own machine for `torc doctor`. The command can't do that itself, since only
//! the node runs with the service's account, environment variables and sandbox.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use data_encoding::HEXLOWER;
use tokio::sync::watch;
use tokio::time::timeout;
use torc_frontends::findings::table;
use torc_frontends::http::api::CheckupView;
use torc_host::config::flags::ServeArgs;
use torc_host::files::secrets;
use torc_host::{archive, checkup};

use super::{backups, on_thread, settings};
use crate::shell::state::Shell;
use crate::shell::state::health::{CheckupResult, RunningCheckup};

/// How long a request waits for the checks. It is less than the timeout of a request that another node relays here.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// A result that nobody has fetched for this long is stale, and the checks run again.
const FRESH_FOR: Duration = Duration::from_secs(5);

/// The settings that must be equal at all nodes, so that the cluster behaves the same whichever node leads or is asked.
/// None is a secret.
const SHARED: [&str; 23] = [
    "allow",
    "backup.endpoint",
    "backup.every_hours",
    "backup.full_every_days",
    "backup.keep_days",
    "backup.region",
    "backup.to",
    "dynamodb.enabled",
    "dynamodb.lenient",
    "dynamodb.retry_once",
    "dynamodb.stale_reads",
    "feed_seconds",
    "group_bytes_max",
    "memcached.bucket",
    "redis_cluster",
    "redis_cluster_leaders",
    "redis_cluster_stale_reads",
    "scaling.busy_percent_max",
    "scaling.disk_percent_max",
    "scaling.max",
    "scaling.min",
    "scaling.mode",
    "sentinel_names",
];

pub async fn answer(shell: &Shell) -> CheckupView {
    let config = &shell.shared.config;
    let is_current = |running: &RunningCheckup| running.borrow().as_ref().is_none_or(|it| it.at.elapsed() < FRESH_FOR);
    let current = shell.health.borrow_mut().checkup.take().filter(is_current);
    let mut running = current.unwrap_or_else(|| begin(shell, shell.health.borrow().args.clone()));
    shell.health.borrow_mut().checkup = Some(running.clone());
    drop(timeout(ANSWER_WITHIN, running.wait_for(Option::is_some)).await);
    let checked = running.borrow().clone();
    let mut settings = shared_settings(shell);
    if let Some(checked) = &checked {
        shell.health.borrow_mut().checkup = None;
        settings.extend(checked.key_id.clone().map(|id| ("backup.key_file".into(), id)));
    }
    CheckupView {
        name: config.name.clone(),
        now_ms: shell.shared.clock.now().wall.0,
        settings,
        findings: checked.map(|checked| checked.findings),
    }
}

fn begin(shell: &Shell, args: Option<ServeArgs>) -> RunningCheckup {
    let config = shell.shared.config.clone();
    let check_backup = backups::check_anew(shell);
    let (done, running) = watch::channel(None);
    tokio::task::spawn_local(async move {
        let work = move || {
            let key_id = archive::keys(&config.backup).ok().map(|keys| keys.id());
            let mut findings = checkup::machine(&config);
            findings.extend(args.iter().flat_map(|args| settings::check(&config, args)));
            (
                findings,
                key_id.map(|id| id.map_or("none".into(), |id| format!("key {id}"))),
            )
        };
        let no_thread = || {
            (
                vec![table::NOT_CHECKED.found("the node has no thread for its checks")],
                None,
            )
        };
        let (checked, lost) = tokio::join!(on_thread(work), on_thread(check_backup));
        let (mut findings, key_id) = checked.unwrap_or_else(no_thread);
        findings.extend(lost.flatten());
        let at = Instant::now();
        done.send_replace(Some(CheckupResult { at, findings, key_id }));
    });
    running
}

fn shared_settings(shell: &Shell) -> BTreeMap<String, String> {
    let config = &shell.shared.config;
    let security = &shell.shared.security;
    let all = settings::by_name(config);
    let value = |name: &str| all.get(name).cloned().unwrap_or_default().to_string();
    let mut settings = BTreeMap::from_iter(SHARED.map(|name| (name.to_owned(), value(name))));
    // The cluster's random secret salts the fingerprints, so they can't be used to guess a password.
    let ring = shell.shared.ring();
    let salt = ring.cluster().access().and_then(|access| access.secret());
    let fingerprint = |secret: &[u8]| {
        let hash = secrets::hash(&[salt.map_or(&[][..], |salt| salt.expose()), secret].concat());
        if secret.is_empty() {
            "none".into()
        } else {
            format!("fingerprint {}", HEXLOWER.encode(&hash.0[..3]))
        }
    };
    settings.extend([
        ("secret".into(), fingerprint(config.secret.as_bytes())),
        (
            "token_file".into(),
            fingerprint(security.peer_trust().fingerprints.concat().as_bytes()),
        ),
        ("password_file".into(), fingerprint(&security.password_hashes())),
        ("the release".into(), env!("CARGO_PKG_VERSION").into()),
    ]);
    settings
}
