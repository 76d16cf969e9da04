//! The requests that every kind of target serves. Paths are relative to the target. Each request ends within a bound,
//! also if a mount hangs.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::folder::Folder;
use crate::s3::Bucket;

#[derive(Clone)]
pub(crate) struct Store {
    pub kind: Kind,
    pub time_max: Duration,
}

#[derive(Clone)]
pub(crate) enum Kind {
    Folder(Arc<Folder>),
    S3(Arc<Bucket>),
}

pub(crate) struct Entry {
    pub path: String,
    pub bytes: u64,
    /// By the target's clock, in milliseconds since 1970.
    pub modified_ms: u64,
}

/// What a listing has found.
#[derive(Default)]
pub(crate) struct Entries {
    pub files: Vec<Entry>,
    /// The folders whose files are left out, each with the reason.
    pub unreadable: Vec<(String, String)>,
}

/// Why a request has failed. A text ends with the remedy, if one is known.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("it is missing")]
    Missing,
    /// The file is listed, but in a storage class that can't be read.
    #[error("it is archived, as in Glacier")]
    Archived,
    #[error("it has more than {} MiB", crate::sealing::FILE_BYTES_MAX >> 20)]
    TooLarge,
    /// This node lacks the right.
    #[error("{0}")]
    Denied(String),
    #[error("{0}")]
    Other(String),
}

pub(crate) type Answer<T> = Result<T, Failure>;

impl Store {
    /// The names of the clusters' folders.
    pub(crate) async fn clusters(&self) -> Answer<Vec<String>> {
        match &self.kind {
            Kind::Folder(folder) => self.in_folder(folder, "", |folder, _| folder.clusters()).await,
            Kind::S3(bucket) => bucket.clusters().await,
        }
    }

    /// The files of a cluster's backups.
    pub(crate) async fn files_of(&self, cluster: &str) -> Answer<Entries> {
        match &self.kind {
            Kind::Folder(folder) => self.in_folder(folder, cluster, Folder::files_of).await,
            Kind::S3(bucket) => bucket.files_of(cluster).await,
        }
    }

    /// The files of probes; of very many, the first.
    pub(crate) async fn probes(&self) -> Answer<Vec<Entry>> {
        match &self.kind {
            Kind::Folder(folder) => self.in_folder(folder, "", |folder, _| folder.probes()).await,
            Kind::S3(bucket) => bucket.probes().await,
        }
    }

    pub(crate) async fn get(&self, path: &str) -> Answer<Bytes> {
        match &self.kind {
            Kind::Folder(folder) => self.in_folder(folder, path, Folder::get).await,
            Kind::S3(bucket) => bucket.get(path).await,
        }
    }

    /// Fails as `get` would, without fetching the whole file.
    pub(crate) async fn peek(&self, path: &str) -> Answer<()> {
        match &self.kind {
            Kind::Folder(folder) => self.in_folder(folder, path, Folder::peek).await,
            Kind::S3(bucket) => bucket.peek(path).await,
        }
    }

    /// The file appears whole or not at all, and is durable. Its folder must have been made.
    pub(crate) async fn put(&self, path: &str, bytes: Bytes) -> Answer<()> {
        match &self.kind {
            Kind::Folder(folder) => (self.in_folder(folder, path, move |folder, path| folder.put(path, &bytes))).await,
            Kind::S3(bucket) => bucket.put(path, bytes).await,
        }
    }

    /// A file that is missing counts as deleted.
    pub(crate) async fn delete(&self, path: &str) -> Answer<()> {
        let deleted = match &self.kind {
            Kind::Folder(folder) => self.in_folder(folder, path, Folder::delete).await,
            Kind::S3(bucket) => bucket.delete(path).await,
        };
        match deleted {
            Err(Failure::Missing) => Ok(()),
            other => other,
        }
    }

    /// S3 has no folders.
    pub(crate) async fn make_folder(&self, path: &str) -> Answer<()> {
        match &self.kind {
            Kind::Folder(folder) => self.in_folder(folder, path, Folder::make).await,
            Kind::S3(_) => Ok(()),
        }
    }

    /// Removes the empty folders of a cluster's backups whose numbers are lower than this.
    pub(crate) async fn remove_empty_folders(&self, cluster: &str, below_number: u64) {
        if let Kind::Folder(folder) = &self.kind {
            let remove = move |folder: &Folder, cluster: &str| folder.remove_empty(cluster, below_number);
            // An empty folder that stays takes no room.
            drop(self.in_folder(folder, cluster, remove).await);
        }
    }

    async fn in_folder<T: Send + 'static>(
        &self,
        folder: &Arc<Folder>,
        path: &str,
        work: impl FnOnce(&Folder, &str) -> Answer<T> + Send + 'static,
    ) -> Answer<T> {
        let (folder, path) = (Arc::clone(folder), path.to_owned());
        let done = tokio::task::spawn_blocking(move || work(&folder, &path));
        let done = within(self.time_max, done).await?;
        done.unwrap_or_else(|error| Err(Failure::Other(error.to_string())))
    }
}

pub(crate) async fn within<T>(time_max: Duration, request: impl Future<Output = T>) -> Answer<T> {
    let answer = tokio::time::timeout(time_max, request).await;
    answer.map_err(|_| Failure::Other(format!("no answer in {} s", time_max.as_secs())))
}
