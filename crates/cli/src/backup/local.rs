//! What `torc backup` does without a cluster: it lists and verifies the backups at the target (a folder or S3) that a
//! configuration file names, and makes encryption keys.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::json;
use tokio::sync::mpsc;
use torc_backup::{Archive, Worker};
use torc_core::access::Secret;
use torc_frontends::http::api::{BackupsView, Verification};
use torc_host::archive;
use torc_host::config::Config;
use torc_host::escaping::one_line;
use torc_host::files::secrets;

use crate::failure::Failure;
use crate::session::Session;
use crate::setup;
use crate::terminal::progress::ProgressMeter;

const CHECK_EVERY: Duration = Duration::from_millis(200);

pub(super) fn list(config: &Path) -> Result<BackupsView, Failure> {
    at_target(config, async |archive| archive::list(&archive, None).await)
}

pub(super) fn verify(config: &Path, request: &Verification, session: &Session) -> Result<(), Failure> {
    let (id, records, state, missing) = at_target(config, async |archive| {
        let found = archive
            .list()
            .await?
            .find(request.backup.as_deref().unwrap_or("latest"), None)?;
        let manifest = archive.manifest(&found.path, request.unencrypted).await?;
        let counted = Arc::<Mutex<_>>::default();
        let rate = request.bytes_per_second.unwrap_or(0);
        let worker = Worker::new(archive, rate, Arc::clone(&counted), mpsc::unbounded_channel().0);
        let mut progress = ProgressMeter::new("verified", Some(manifest.records()));
        let mut work = std::pin::pin!(torc_backup::verify(&worker, &manifest, false));
        loop {
            let ended = tokio::time::timeout(CHECK_EVERY, &mut work).await;
            let more = counted.lock().unwrap_or_else(PoisonError::into_inner).records - progress.records();
            progress.add(more, more);
            if let Ok(verdict) = ended {
                let records = progress.finish(true);
                let state = if manifest.missing.is_empty() {
                    "sound".into()
                } else {
                    format!("intact, but {}", manifest.gaps())
                };
                return verdict.map(|()| (found.id, records, state, manifest.missing.clone()));
            }
        }
    })?;
    let words = one_line(format!("The backup {id} is {state}: {records} records."));
    let mut summary = json!({ "backup": id, "state": "done", "records": records });
    if !missing.is_empty() {
        summary["missing"] = json!(missing);
    }
    session.tell(&summary, &words);
    Ok(())
}

fn at_target<T>(config: &Path, work: impl AsyncFnOnce(Archive) -> torc_backup::Result<T>) -> Result<T, Failure> {
    let config =
        Config::load(Some(config), |_| {}).map_err(|problems| Failure::local("bad_config", problems.to_string()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::local("failed", error.to_string()))?;
    let time_max = Duration::from_secs(config.backup.patience_seconds).min(3 * archive::REQUEST_TIME_MAX);
    let done = runtime.block_on(async { work(archive::open(&config.backup, time_max)?).await });
    runtime.shutdown_background();
    done.map_err(|error| Failure::local("failed", error.to_string()))
}

pub(super) fn new_key(file: &Path, session: &Session) -> Result<(), Failure> {
    let key = secrets::draw().map_err(|error| Failure::local("failed", error.to_string()))?;
    let path = file.display();
    secrets::create(file, Secret::new([key.expose(), b"\n"].concat()).expose()).map_err(|error| {
        let text = match error.kind() {
            ErrorKind::AlreadyExists => {
                format!("{path} exists, and was left as it is: backups may need it; name another file")
            }
            _ => format!("cannot make {path}: {error}"),
        };
        Failure::local("failed", text)
    })?;
    let mut words = format!(
        "{path} holds a new key. Give it to every node, and keep a copy elsewhere: no backup opens without it."
    );
    if let Some(more) = setup::give_to_service(file) {
        words = format!("{words} {more}");
    }
    session.tell(&json!({ "file": path.to_string() }), &one_line(words));
    Ok(())
}
