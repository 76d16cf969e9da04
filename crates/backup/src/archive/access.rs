//! [`Archive`]: writes, reads and lists the files of backups at a *target* (a folder or an S3 bucket), and turns the
//! target's failures into errors for users. A backup consists of data files, a *manifest* that lists them, and a
//! `.verified` marker once it has been read back.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use tokio::task::spawn_blocking;

use crate::archive::listing::Listing;
use crate::error::{Error, Result};
use crate::format::manifest::{Manifest, SavedFile};
use crate::format::sealing::{FILE_BYTES_MAX, Keys, Unsealed, random, sha256};
use crate::targets::client::TargetClient;
use crate::targets::request::RequestError;
use crate::targets::settings::Target;

#[derive(Clone)]
pub struct Archive {
    pub(crate) client: TargetClient,
    /// The target's name in error messages.
    pub(crate) name: Arc<str>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) timeout: Duration,
}

impl Archive {
    /// Opens the archive at a target. `timeout` is how long requests to S3 are retried, and how long tasks wait for a
    /// bucket that does not answer.
    ///
    /// # Errors
    /// The folder is not there, or the settings for S3 can't be used. No connection is made yet.
    pub fn open(target: &Target, keys: Keys, timeout: Duration) -> Result<Self> {
        Ok(Self {
            client: TargetClient::open(target, timeout)?,
            name: target.name().into(),
            keys: Arc::new(keys),
            timeout,
        })
    }

    /// Lists the files of all clusters. A folder that this node may not list is an error only if no other folder has a
    /// backup.
    ///
    /// # Errors
    /// [`Error::Target`].
    pub async fn list(&self) -> Result<Listing> {
        let failed = |why| self.failed("list", "its files", &why);
        let mut listing = Listing::default();
        for cluster in self.client.clusters().await.map_err(failed)? {
            match self.client.files_of(&cluster).await {
                Ok(entries) => listing.add(entries),
                Err(RequestError::Denied(why)) => drop(listing.unreadable.insert(cluster, why)),
                Err(why) => return Err(failed(why)),
            }
        }
        if let Some((folder, why)) = listing.unreadable().next()
            && listing.backups().is_empty()
        {
            return Err(self.failed("list", folder, &RequestError::Denied(why.into())));
        }
        Ok(listing)
    }

    /// The files in the folder of one cluster.
    pub(crate) async fn list_cluster(&self, cluster: &str) -> Result<Listing> {
        let mut listing = Listing::default();
        let entries = self.client.files_of(cluster).await;
        listing.add(entries.map_err(|why| self.failed("list", "its files", &why))?);
        Ok(listing)
    }

    /// The path of the manifest of a cluster's backup; `None` if the target lacks it. `known` is an earlier answer,
    /// which saves a listing.
    ///
    /// # Errors
    /// [`Error::Target`].
    pub async fn locate(&self, cluster: &str, id: &str, known: Option<&str>) -> Result<Option<String>> {
        if let Some(path) = known.filter(|path| path.ends_with(&format!("/{id}.manifest"))) {
            // Check the `.verified` marker, which is tiny, rather than the manifest, which may have megabytes.
            let mark = path.replace(".manifest", ".verified");
            return match self.client.get(&mark).await {
                Ok(_) | Err(RequestError::Archived) => Ok(Some(path.into())),
                Err(RequestError::Missing) => Ok(None),
                Err(why) => Err(self.failed("read", &mark, &why)),
            };
        }
        let all = self.list_cluster(cluster).await?.backups();
        Ok(all.into_iter().find(|found| found.id == id).map(|found| found.path))
    }

    /// Reads a manifest. If a key is configured, an unencrypted manifest is refused unless `takes_plain` is set, since
    /// anyone who can write to the target could have planted it.
    ///
    /// # Errors
    /// The manifest is missing, damaged or refused, or the target does not answer.
    pub async fn manifest(&self, path: &str, takes_plain: bool) -> Result<Manifest> {
        let Unsealed { content, is_encrypted } = self.keys.open(path, &self.get(path).await?)?;
        if !is_encrypted && !takes_plain && self.keys.id().is_some() {
            let advice = "though `backup.key_file` is set; if you trust the target, add --unencrypted";
            return Err(Error::Refused(format!("the file {path} is not encrypted, {advice}")));
        }
        let manifest = Manifest::decode(path, &content)?;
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
    pub(crate) async fn put_file(
        self,
        folder: String,
        id: String,
        content: Vec<u8>,
        records: u64,
    ) -> Result<SavedFile> {
        let name = format!("{id}-{}.data", HEXLOWER.encode(&random::<8>()));
        let path = format!("{folder}/{name}");
        let unpacked_bytes = content.len() as u64;
        let keys = Arc::clone(&self.keys);
        let sealed_path = path.clone();
        let (sha256, sealed) = run_blocking(move || {
            let sealed = keys.seal(&sealed_path, &content);
            (sha256(&sealed), sealed)
        })
        .await;
        let bytes = sealed.len() as u64;
        self.put(&path, sealed).await?;
        Ok(SavedFile {
            name,
            bytes,
            sha256,
            records,
            unpacked_bytes,
        })
    }

    /// Reads a file of a backup, checks its size and SHA-256 against the manifest's, and returns its content.
    pub(crate) async fn file(self, folder: String, file: SavedFile) -> Result<Bytes> {
        let path = format!("{folder}/{}", file.name);
        let sealed = self.get(&path).await?;
        file.check_size(&path, sealed.len() as u64)?;
        let keys = Arc::clone(&self.keys);
        let sealed_path = path.clone();
        let open = move || (sha256(&sealed) == file.sha256).then(|| keys.open(&sealed_path, &sealed));
        if let Some(opened) = run_blocking(open).await {
            return Ok(opened?.content);
        }
        self.mark_damaged(&path).await;
        Err(Error::damaged(&path, "was changed: its SHA-256 is not the manifest's"))
    }

    /// Creates a folder. This must precede writing into it, because `put` creates no folders.
    pub(crate) async fn make_folder(&self, path: &str) -> Result<()> {
        let made = self.client.make_folder(path).await;
        made.map_err(|why| self.failed("write", path, &why))
    }

    pub(crate) async fn put(&self, path: &str, bytes: Bytes) -> Result<()> {
        let written = self.client.put(path, bytes).await;
        written.map_err(|why| self.failed("write", path, &why))
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<()> {
        let deleted = self.client.delete(path).await;
        deleted.map_err(|why| self.failed("delete", path, &why))
    }

    async fn get(&self, path: &str) -> Result<Bytes> {
        self.client.get(path).await.map_err(|why| self.unreadable(path, &why))
    }

    /// Fails as reading the file would, without fetching it.
    pub(crate) async fn peek(&self, path: &str) -> Result<()> {
        self.client.peek(path).await.map_err(|why| self.unreadable(path, &why))
    }

    fn unreadable(&self, path: &str, why: &RequestError) -> Error {
        match why {
            RequestError::Missing => {
                Error::damaged(path, "is missing; if the target is a folder, all nodes must share it")
            }
            RequestError::Archived => Error::damaged(
                path,
                "is archived, as in Glacier (InvalidObjectState); have S3 restore the files of its folder first",
            ),
            RequestError::TooLarge => Error::damaged(path, format!("has more than {} MiB", FILE_BYTES_MAX >> 20)),
            RequestError::Denied(_) | RequestError::Other(_) => self.failed("read", path, why),
        }
    }

    pub(crate) fn failed(&self, verb: &str, what: &str, why: &RequestError) -> Error {
        Error::Target(format!("can't {verb} {what} at {}: {why}", self.name))
    }
}

/// Runs compression or hashing on another thread. It takes tens of milliseconds, in which the task can continue.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    spawn_blocking(work).await.expect("it does not panic")
}
