//! The client of a *target*, the place where backups are kept: the same requests for a folder and for S3. Paths are
//! relative to the target. Every request has a timeout, so it ends even if a mount hangs.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::error::{Error, Result};
use crate::targets::folder::Folder;
use crate::targets::request::{Entries, Entry, RequestError, RequestResult, within};
use crate::targets::s3::bucket::S3Bucket;
use crate::targets::s3::variables::Variables;
use crate::targets::settings::Target;

#[derive(Clone)]
pub(crate) struct TargetClient {
    pub backend: Backend,
    pub time_max: Duration,
}

#[derive(Clone)]
pub(crate) enum Backend {
    Folder(Arc<Folder>),
    S3(Arc<S3Bucket>),
}

impl TargetClient {
    /// Requests to S3 that fail are repeated for up to `timeout`.
    pub(crate) fn open(target: &Target, timeout: Duration) -> Result<Self> {
        // Long enough for S3's retries to give up first, since their error says more than a timeout.
        let time_max = 3 * timeout;
        let backend = match target {
            Target::Folder(path) => Folder::open(path).map(|folder| Backend::Folder(folder.into())),
            Target::S3 { .. } => {
                let bucket = S3Bucket::open(target, &Variables::of_process(), timeout, time_max);
                bucket
                    .map(|bucket| Backend::S3(bucket.into()))
                    .map_err(RequestError::Other)
            }
        };
        let why = match backend {
            Ok(backend) => return Ok(Self { backend, time_max }),
            Err(RequestError::Missing) => {
                "is no folder that this node can read; create or mount it at every node".into()
            }
            Err(failure) => format!("can't be used: {failure}"),
        };
        Err(Error::Target(format!("{} {why}", target.name())))
    }

    /// The names of the clusters' folders.
    pub(crate) async fn clusters(&self) -> RequestResult<Vec<String>> {
        match &self.backend {
            Backend::Folder(folder) => self.in_folder(folder, "", |folder, _| folder.clusters()).await,
            Backend::S3(bucket) => bucket.clusters().await,
        }
    }

    /// The files of a cluster's backups.
    pub(crate) async fn files_of(&self, cluster: &str) -> RequestResult<Entries> {
        match &self.backend {
            Backend::Folder(folder) => self.in_folder(folder, cluster, Folder::files_of).await,
            Backend::S3(bucket) => bucket.files_of(cluster).await,
        }
    }

    /// The files that probes (tests of the access to the target) have left. S3 returns only the first page of them.
    pub(crate) async fn probes(&self) -> RequestResult<Vec<Entry>> {
        match &self.backend {
            Backend::Folder(folder) => self.in_folder(folder, "", |folder, _| folder.probes()).await,
            Backend::S3(bucket) => bucket.probes().await,
        }
    }

    pub(crate) async fn get(&self, path: &str) -> RequestResult<Bytes> {
        match &self.backend {
            Backend::Folder(folder) => self.in_folder(folder, path, Folder::get).await,
            Backend::S3(bucket) => bucket.get(path).await,
        }
    }

    /// Fails as `get` would, without fetching the whole file.
    pub(crate) async fn peek(&self, path: &str) -> RequestResult<()> {
        match &self.backend {
            Backend::Folder(folder) => self.in_folder(folder, path, Folder::peek).await,
            Backend::S3(bucket) => bucket.peek(path).await,
        }
    }

    /// Writes a file atomically and durably. Its folder must exist.
    pub(crate) async fn put(&self, path: &str, bytes: Bytes) -> RequestResult<()> {
        match &self.backend {
            Backend::Folder(folder) => {
                (self.in_folder(folder, path, move |folder, path| folder.put(path, &bytes))).await
            }
            Backend::S3(bucket) => bucket.put(path, bytes).await,
        }
    }

    /// Deletes a file. A missing file counts as deleted.
    pub(crate) async fn delete(&self, path: &str) -> RequestResult<()> {
        let deleted = match &self.backend {
            Backend::Folder(folder) => self.in_folder(folder, path, Folder::delete).await,
            Backend::S3(bucket) => bucket.delete(path).await,
        };
        match deleted {
            Err(RequestError::Missing) => Ok(()),
            other => other,
        }
    }

    /// Creates a folder. For S3, which has no folders, it does nothing.
    pub(crate) async fn make_folder(&self, path: &str) -> RequestResult<()> {
        match &self.backend {
            Backend::Folder(folder) => self.in_folder(folder, path, Folder::make).await,
            Backend::S3(_) => Ok(()),
        }
    }

    /// Removes the empty folders of a cluster's backups whose numbers are lower than `below_number`.
    pub(crate) async fn remove_empty_folders(&self, cluster: &str, below_number: u64) {
        if let Backend::Folder(folder) = &self.backend {
            let remove = move |folder: &Folder, cluster: &str| folder.remove_empty(cluster, below_number);
            // A failure is ignored, since an empty folder takes no space.
            drop(self.in_folder(folder, cluster, remove).await);
        }
    }

    async fn in_folder<T: Send + 'static>(
        &self,
        folder: &Arc<Folder>,
        path: &str,
        work: impl FnOnce(&Folder, &str) -> RequestResult<T> + Send + 'static,
    ) -> RequestResult<T> {
        let folder = Arc::clone(folder);
        let path = path.to_owned();
        let done = tokio::task::spawn_blocking(move || work(&folder, &path));
        let done = within(self.time_max, done).await?;
        done.unwrap_or_else(|error| Err(RequestError::Other(error.to_string())))
    }
}
