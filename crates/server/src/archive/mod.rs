//! The target of backups as the settings name it, for a node and for commands that need no cluster. Its files of
//! secrets are read for each job, so they can change while a node runs.

mod credentials;

use std::time::Duration;

use futures_util::{StreamExt, stream};
use torc_backup::{Archive, Credentials, Error, Found, Keys, Manifest, Result, Target};
use torc_core::access::TABLE_PREFIX;
use torc_core::base::time::Wall;
use torc_core::model::bucket::POOL_ID;
use torc_frontends::http::api::{BackupContent, BackupView, BackupsView};
use torc_frontends::http::rfc3339;
use twox_hash::XxHash3_64;

use crate::config::{BackupConfig, CredentialSource, given};
use crate::{http_client, secrets};

/// How long somebody who waits for an answer waits for the target.
pub const REQUEST_PATIENCE: Duration = Duration::from_secs(10);
/// A listing reads so many manifests, the cluster's own first.
const MANIFESTS_MAX: usize = 200;

/// No connection is made yet.
///
/// # Errors
/// There is no target, or a file of the settings can't be used.
pub fn open(config: &BackupConfig, patience: Duration) -> Result<Archive> {
    let keys = keys(config)?;
    let Some((bucket, prefix)) = config.s3() else {
        return Archive::open(&Target::Folder(config.to.clone().into()), keys, patience);
    };
    let (path, shown) = (&config.credentials_file, secrets::shown(&config.credentials_file));
    let credentials = match config.credentials {
        CredentialSource::Role => Ok(Credentials::Role),
        CredentialSource::File => secrets::read_lines(path).and_then(|lines| credentials::parse(&lines)),
    };
    let target = Target::S3 {
        bucket: bucket.into(),
        prefix: prefix.into(),
        endpoint: config.endpoint.clone(),
        region: config.region.clone(),
        credentials: credentials
            .map_err(|why| Error::Refused(format!("`backup.credentials_file` {shown}: {why:#}")))?,
        tls: http_client::Credentials::default().tls().ok(),
    };
    Archive::open(&target, keys, patience)
}

/// Why the settings can't be used, as far as this machine's files tell. It may block.
pub fn why_unusable(config: &BackupConfig) -> Option<String> {
    let opened = (!config.to.is_empty()).then(|| open(config, REQUEST_PATIENCE))?;
    opened.err().map(|error| error.to_string())
}

pub async fn probe(config: &BackupConfig) -> Result<()> {
    open(config, REQUEST_PATIENCE)?.list().await.map(drop)
}

/// Equal at nodes that have the same target and key.
///
/// # Errors
/// There is no target, or the keys can't be read.
pub fn fingerprint(config: &BackupConfig) -> Result<u64> {
    let parts = [&config.to, &config.endpoint, &keys(config)?.id().unwrap_or_default()];
    Ok(XxHash3_64::oneshot(parts.map(String::as_str).join("\n").as_bytes()))
}

/// # Errors
/// There is no target, or they can't be read.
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
    let mut all = archive.list().await?.backups();
    all.sort_by_key(|found| Some(&*found.cluster) != own);
    let view = async |(at, found): (usize, Found)| {
        let manifest = match at < MANIFESTS_MAX {
            true => archive.manifest(&found.path, true).await,
            false => Err(Error::Refused(format!(
                "only the first {MANIFESTS_MAX} manifests are read"
            ))),
        };
        BackupView {
            own: Some(&*found.cluster) == own,
            id: found.id,
            cluster_id: found.cluster,
            verified: found.is_verified,
            content: manifest.as_ref().ok().map(content),
            error: manifest.err().map(|error| error.to_string()),
        }
    };
    let backups = stream::iter(all.into_iter().enumerate())
        .map(view)
        .buffered(8)
        .collect()
        .await;
    Ok(BackupsView { backups })
}

pub fn content(manifest: &Manifest) -> BackupContent {
    let mut buckets = Vec::new();
    for bucket in &manifest.buckets {
        match bucket.content.group().filter(|_| bucket.id == POOL_ID.0) {
            Some(pool) => buckets.extend(pool.tables.iter().map(|table| format!("{TABLE_PREFIX}{table}"))),
            None => buckets.push(bucket.name.clone()),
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
    }
}
