//! The target of backups (the folder or S3 bucket that holds them) as the settings name it, for a node and for commands
//! that need no cluster. Its files of secrets are read for each backup or restore, so they can change while a node
//! runs.

mod credentials;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use rustls::ClientConfig;
use torc_backup::{Archive, Credentials, Error, Keys, ListedBackup, Manifest, Result, Target};
use torc_core::access::TABLE_PREFIX;
use torc_core::base::time::Wall;
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_frontends::http::api::{BackupContent, BackupView, BackupsView};
use torc_frontends::http::rfc3339;
use twox_hash::XxHash3_64;

use crate::config::{BackupConfig, CredentialSource, given};
use crate::files::secrets;
use crate::http_client;
use crate::tls::pem;

/// The timeout of a request to the target while a client or an operator waits for the answer.
pub const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);
/// A listing reads at most this many manifests, the cluster's own first.
const MANIFESTS_MAX: usize = 200;

/// Opens the target. No connection is made yet.
///
/// # Errors
/// There is no target, or a file of the settings can't be used.
pub fn open(config: &BackupConfig, time_max: Duration) -> Result<Archive> {
    let keys = keys(config)?;
    let Some((bucket, prefix)) = config.s3() else {
        return Archive::open(&Target::Folder(config.to.clone().into()), keys, time_max);
    };
    let path = &config.credentials_file;
    let shown = secrets::shown(&config.credentials_file);
    let credentials = match config.credentials {
        CredentialSource::Role => Ok(Credentials::Role),
        CredentialSource::File => read_credentials(path),
    };
    let target = Target::S3 {
        bucket: bucket.into(),
        prefix: prefix.into(),
        endpoint: config.endpoint.clone(),
        region: config.region.clone(),
        credentials: credentials
            .map_err(|why| Error::Refused(format!("`backup.credentials_file` {shown}: {why:#}")))?,
        tls: trust(&config.ca_file)
            .map_err(|why| Error::Refused(format!("`backup.ca_file` {}: {why:#}", config.ca_file.display())))?,
    };
    Archive::open(&target, keys, time_max)
}

/// Why the settings can't be used, as far as this machine's files tell. It may block.
pub fn why_unusable(config: &BackupConfig) -> Option<String> {
    let opened = (!config.to.is_empty()).then(|| open(config, REQUEST_TIME_MAX))?;
    opened.err().map(|error| error.to_string())
}

/// Lists the target, and writes, reads back and deletes one small file there.
///
/// # Errors
/// The step that has failed, and the remedy.
pub async fn probe(config: &BackupConfig) -> Result<()> {
    open_aside(config).await?.probe().await
}

/// Runs a request to the target for a thread that has no runtime.
///
/// # Errors
/// The request's own.
pub fn block_on<T>(request: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Error::Refused(format!("cannot start a runtime: {error}")))?;
    let result = runtime.block_on(request);
    // The runtime is not waited for, since a call on a mounted folder may hang.
    runtime.shutdown_background();
    result
}

/// Opens the target off this thread, since a mount may hang.
///
/// # Errors
/// Those of [`open`], or it hangs.
pub async fn open_aside(config: &BackupConfig) -> Result<Archive> {
    let own = config.clone();
    let time_max = 3 * REQUEST_TIME_MAX;
    let opening = tokio::task::spawn_blocking(move || open(&own, REQUEST_TIME_MAX));
    match tokio::time::timeout(time_max, opening).await {
        Ok(Ok(opened)) => opened,
        Ok(Err(_)) | Err(_) => Err(Error::Target(format!(
            "can't open {}: no answer in {} s; see to its mount",
            config.to,
            time_max.as_secs()
        ))),
    }
}

/// Reads a file of S3 credentials.
///
/// # Errors
/// The file holds no credentials for S3. The caller names it.
pub fn read_credentials(path: &Path) -> anyhow::Result<Credentials> {
    credentials::parse(&secrets::read_lines(path)?)
}

/// The TLS configuration for the target; `None` if there is no authority to trust. The system's authorities count too:
/// a role's credentials come from a public server.
fn trust(ca_file: &Path) -> anyhow::Result<Option<Arc<ClientConfig>>> {
    let mut roots = None;
    if let Some(path) = given(ca_file) {
        let own = roots.insert(pem::roots(secrets::read_text(path)?.expose())?);
        own.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    Ok(http_client::Credentials::new(roots, None).tls().ok())
}

/// A hash that is equal at nodes that have the same target and key.
///
/// # Errors
/// There is no target, or the keys can't be read.
pub fn fingerprint(config: &BackupConfig) -> Result<u64> {
    let parts = [&config.to, &config.endpoint, &keys(config)?.id().unwrap_or_default()];
    Ok(XxHash3_64::oneshot(parts.map(String::as_str).join("\n").as_bytes()))
}

/// Reads the keys of `backup.key_file`.
///
/// # Errors
/// There is no target, or the keys can't be read.
pub fn keys(config: &BackupConfig) -> Result<Keys> {
    if config.to.is_empty() {
        let text = "this node has no target for backups; set `backup.to` at every node, and restart them";
        return Err(Error::Refused(text.into()));
    }
    let read = given(&config.key_file).map_or(Ok(Vec::new()), secrets::read_keys);
    let shown = secrets::shown(&config.key_file);
    read.map(Keys)
        .map_err(|why| Error::Refused(format!("`backup.key_file` {shown}: {why:#}")))
}

/// All backups at the target. `own` is the folder of the cluster that asks.
///
/// # Errors
/// The target can't be listed.
pub async fn list(archive: &Archive, own: Option<&str>) -> Result<BackupsView> {
    let listing = archive.list().await?;
    let mut all = listing.backups();
    all.sort_by_key(|found| Some(&*found.cluster) != own);
    let view = async |(at, found): (usize, ListedBackup)| {
        let manifest = match at < MANIFESTS_MAX {
            true => archive.manifest(&found.path, true).await,
            false => Err(Error::Refused(format!(
                "only the first {MANIFESTS_MAX} manifests are read"
            ))),
        };
        let error = match &manifest {
            Ok(manifest) => archive.check_files(manifest, &listing).await.err(),
            Err(error) => Some(error.clone()),
        };
        // A manifest that was refused, as for another key, says nothing against its backup.
        let is_in_doubt = matches!(error, Some(Error::Damaged { .. } | Error::Target(_)));
        BackupView {
            own: Some(&*found.cluster) == own,
            id: found.id,
            cluster_id: found.cluster,
            verified: found.is_verified && !is_in_doubt,
            content: manifest.as_ref().ok().map(content),
            error: error.map(|error| error.to_string()),
        }
    };
    let views = stream::iter(all.into_iter().enumerate()).map(view).buffered(8);
    let mut backups: Vec<_> = views.collect().await;
    for (folder, why) in listing.unreadable() {
        let (cluster, id) = folder.split_once('/').unwrap_or((folder, ""));
        backups.push(BackupView {
            own: Some(cluster) == own,
            id: id.into(),
            cluster_id: cluster.into(),
            verified: false,
            content: None,
            error: Some(format!("the folder {folder} can't be listed: {why}")),
        });
    }
    Ok(BackupsView { backups })
}

/// Summarises a backup's manifest for operators. DynamoDB's tables are listed singly, not as the bucket that holds
/// them.
pub fn content(manifest: &Manifest) -> BackupContent {
    let mut buckets = Vec::new();
    for bucket in &manifest.buckets {
        match bucket.content.group() {
            Some(group) if bucket.id == TABLES_BUCKET_ID.0 => {
                buckets.extend(group.tables.iter().map(|table| format!("{TABLE_PREFIX}{table}")))
            }
            _ => buckets.push(bucket.name.clone()),
        }
    }
    buckets.sort();
    BackupContent {
        cluster: manifest.cluster.clone(),
        began_at: rfc3339(Wall(manifest.began_ms)),
        ended_at: rfc3339(Wall(manifest.ended_ms)),
        base: (manifest.full_id() != manifest.id()).then(|| manifest.full_id().into()),
        bytes: manifest.own_bytes(),
        encrypted: manifest.key.is_some(),
        buckets,
        missing: manifest.missing.clone(),
        partial: manifest.partial.clone(),
    }
}
