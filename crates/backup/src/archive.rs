//! The backups at a target: writing, reading and listing their files.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use tokio::task::spawn_blocking;
use torc_core::cluster::Cluster;

use crate::error::{Error, Result};
use crate::manifest::{File, Manifest};
use crate::sealing::{FILE_BYTES_MAX, Keys, hex, random, sha256};
use crate::target::Target;

#[derive(Clone)]
pub struct Archive {
    store: Arc<dyn ObjectStore>,
    pub(crate) name: Arc<str>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) patience: Duration,
}

/// The size of each file at the target, and its date there in milliseconds since 1970.
#[derive(Clone, Debug, Default)]
pub struct Listing(pub(crate) BTreeMap<String, (u64, u64)>);

/// A backup whose manifest is listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    pub path: String,
    /// The id of its cluster.
    pub cluster: String,
    pub id: String,
    pub is_verified: bool,
}

impl Archive {
    /// It waits for the target, and tasks wait for a bucket, for up to `patience`.
    ///
    /// # Errors
    /// The folder is not there, or the settings for S3 can't be used. No connection is made yet.
    pub fn open(target: &Target, keys: Keys, patience: Duration) -> Result<Self> {
        Ok(Self {
            store: target.open(patience)?,
            name: target.name().into(),
            keys: Arc::new(keys),
            patience,
        })
    }

    /// # Errors
    /// [`Error::Target`].
    pub async fn list(&self) -> Result<Listing> {
        let entry = |file: object_store::ObjectMeta| {
            let modified_ms = file.last_modified.timestamp_millis().max(0) as u64;
            (file.location.to_string(), (file.size, modified_ms))
        };
        let files = self.store.list(None).map_ok(entry).try_collect();
        self.ask("list", "its files", files).await.map(Listing)
    }

    /// With a key, one that is not encrypted is refused unless `takes_plain`: whoever can write to the target could
    /// have planted it.
    ///
    /// # Errors
    /// Why it can't be read.
    pub async fn manifest(&self, path: &str, takes_plain: bool) -> Result<Manifest> {
        let (json, is_encrypted) = self.keys.open(path, &self.get(path).await?)?;
        if !is_encrypted && !takes_plain && self.keys.id().is_some() {
            let advice = "though `backup.key_file` is set; if you trust the target, add --unencrypted";
            return Err(Error::Refused(format!("the file {path} is not encrypted, {advice}")));
        }
        let manifest = Manifest::decode(path, &json)?;
        match manifest.key.is_some() == is_encrypted {
            true => Ok(manifest),
            false => Err(Error::damaged(path, "was decrypted, or claims a key that it lacks")),
        }
    }

    pub(crate) async fn put_manifest(&self, manifest: &Manifest) -> Result<()> {
        let json = serde_json::to_vec(manifest).expect("the keys of its maps are text or numbers");
        self.put(&manifest.path, self.keys.seal(&manifest.path, &json)).await
    }

    /// Stores a new file of the backup with this ID.
    pub(crate) async fn put_file(self, folder: String, id: String, content: Vec<u8>, records: u64) -> Result<File> {
        let name = format!("{id}-{}.data", hex(&random::<8>()));
        let (path, unpacked_bytes) = (format!("{folder}/{name}"), content.len() as u64);
        let (keys, sealed_path) = (Arc::clone(&self.keys), path.clone());
        let (sha256, sealed) = aside(move || {
            let sealed = keys.seal(&sealed_path, &content);
            (sha256(&sealed), sealed)
        })
        .await;
        let bytes = sealed.len() as u64;
        self.put(&path, sealed).await?;
        Ok(File {
            name,
            bytes,
            sha256,
            records,
            unpacked_bytes,
        })
    }

    /// The content of a file, if it is the one that the manifest means.
    pub(crate) async fn file(self, folder: String, file: File) -> Result<Bytes> {
        let path = format!("{folder}/{}", file.name);
        let sealed = self.get(&path).await?;
        aside(move || {
            if sealed.len() as u64 != file.bytes {
                let flaw = format!("has {} bytes, and should have {}", sealed.len(), file.bytes);
                Err(Error::damaged(&path, flaw))
            } else if sha256(&sealed) != file.sha256 {
                Err(Error::damaged(&path, "was changed: its SHA-256 is not the manifest's"))
            } else {
                Ok(self.keys.open(&path, &sealed)?.0)
            }
        })
        .await
    }

    pub(crate) async fn put(&self, path: &str, bytes: Bytes) -> Result<()> {
        let location = Path::from(path);
        self.ask("write", path, self.store.put(&location, bytes.into()))
            .await
            .map(drop)
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<()> {
        match self.ask("delete", path, self.store.delete(&Path::from(path))).await {
            Err(Error::Damaged { .. }) => Ok(()),
            other => other,
        }
    }

    async fn get(&self, path: &str) -> Result<Bytes> {
        let found = self.ask("read", path, self.store.get(&Path::from(path))).await?;
        if found.meta.size > FILE_BYTES_MAX as u64 {
            return Err(Error::damaged(
                path,
                format!("has more than {} MiB", FILE_BYTES_MAX >> 20),
            ));
        }
        self.ask("read", path, found.bytes()).await
    }

    async fn ask<T>(
        &self,
        verb: &str,
        what: &str,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        // The store's own retries end sooner, and say more. This is for a folder that hangs.
        let why = match tokio::time::timeout(3 * self.patience, request).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(object_store::Error::NotFound { .. })) if matches!(verb, "read" | "delete") => {
                return Err(Error::damaged(
                    what,
                    "is missing; if the target is a folder, all nodes must share it",
                ));
            }
            Ok(Err(error)) => {
                // After its message, S3 repeats parts of the request, such as the session token.
                let text = error.to_string();
                let said = text.split_inclusive("</Message>").next().unwrap_or_default();
                said.chars().take(600).collect()
            }
            Err(_) => format!("no answer in {} s", 3 * self.patience.as_secs()),
        };
        Err(Error::Target(format!("can't {verb} {what} at {}: {why}", self.name)))
    }
}

/// Compression and hashes take a processor for tens of milliseconds, in which the task can go on.
async fn aside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    spawn_blocking(work).await.expect("it does not panic")
}

impl Listing {
    /// The newest of each cluster first. Their numbers tell the order, since a clock may have been wrong.
    #[must_use]
    pub fn backups(&self) -> Vec<Found> {
        let found = |path: &String| {
            let stem = path.strip_suffix(".manifest")?;
            let [cluster, _, id] = Vec::from_iter(stem.split('/')).try_into().ok()?;
            Some(Found {
                path: path.clone(),
                cluster: cluster.into(),
                id: id.into(),
                is_verified: self.0.contains_key(&format!("{stem}.verified")),
            })
        };
        let mut all = Vec::from_iter(self.0.keys().filter_map(found));
        all.sort_by_key(|found| (found.cluster.clone(), Reverse(number_in(&found.id))));
        all
    }

    /// The backup of this ID, for a running cluster. Its `latest` is its last good one.
    ///
    /// # Errors
    /// There is none.
    pub fn find_for(&self, id: &str, cluster: &Cluster) -> Result<Found> {
        let last_good = cluster.backups().last_good.as_ref().filter(|_| id == "latest");
        self.find(
            last_good.map_or(id, |(id, _)| id),
            Some(&crate::save::folder_of(cluster)),
        )
    }

    /// The backup of this ID; for `latest`, the newest verified one of the cluster with this id.
    ///
    /// # Errors
    /// There is none.
    pub fn find(&self, id: &str, cluster: Option<&str>) -> Result<Found> {
        let all = self.backups();
        // Without a cluster to ask, `latest` is clear if only one has backups here.
        let only = all
            .first()
            .filter(|first| all.iter().all(|other| other.cluster == first.cluster));
        let cluster = cluster.or(only.map(|only| &*only.cluster));
        let is_latest = |found: &Found| id == "latest" && found.is_verified && Some(&*found.cluster) == cluster;
        let found = all.iter().find(|found| found.id == id || is_latest(found));
        found.cloned().ok_or_else(|| {
            Error::Refused(match id {
                "latest" => {
                    "this cluster has no verified backup at the target; `torc backup list` shows the IDs of all".into()
                }
                _ => format!("the target has no backup '{id:.80}'; `torc backup list` shows the IDs of all"),
            })
        })
    }
}

/// An ID is its time, a hyphen, and the number of the job before it.
pub(crate) fn number_in(id: &str) -> u64 {
    id.rsplit('-')
        .next()
        .and_then(|digits| digits.parse().ok())
        .unwrap_or(0)
}
