//! The requests that every kind of target serves. Paths are relative to the target. Each request ends within a bound,
//! also if a mount hangs.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::error::{Error, Result};
use crate::targets::folder::Folder;
use crate::targets::request::{Answer, Entries, Entry, Failure, within};
use crate::targets::s3::bucket::Bucket;
use crate::targets::s3::variables::Variables;
use crate::targets::settings::Target;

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

impl Store {
    /// Requests to S3 that fail are repeated for up to `patience`.
    pub(crate) fn open(target: &Target, patience: Duration) -> Result<Self> {
        // S3's retries end sooner, and say more.
        let time_max = 3 * patience;
        let kind = match target {
            Target::Folder(path) => Folder::open(path).map(|folder| Kind::Folder(folder.into())),
            Target::S3 { .. } => {
                let bucket = Bucket::open(target, &Variables::of_process(), patience, time_max);
                bucket.map(|bucket| Kind::S3(bucket.into())).map_err(Failure::Other)
            }
        };
        let why = match kind {
            Ok(kind) => return Ok(Self { kind, time_max }),
            Err(Failure::Missing) => "is no folder that this node can read; create or mount it at every node".into(),
            Err(failure) => format!("can't be used: {failure}"),
        };
        Err(Error::Target(format!("{} {why}", target.name())))
    }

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
