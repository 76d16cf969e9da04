//! Where backups go: a folder, or a bucket of S3.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use torc_core::access::Secret;

use crate::error::{Error, Result};
use crate::folder::Folder;
use crate::s3::{Bucket, Variables};
use crate::store::{Failure, Kind, Store};

#[derive(Clone, Debug)]
pub enum Target {
    Folder(PathBuf),
    S3 {
        bucket: String,
        prefix: String,
        /// Empty for AWS.
        endpoint: String,
        region: String,
        credentials: Credentials,
        tls: Option<Arc<ClientConfig>>,
    },
}

#[derive(Clone, Debug)]
pub enum Credentials {
    Key {
        id: String,
        secret: Secret,
        token: Option<Secret>,
    },
    /// Those of the machine, the container or the pod. Only this asks the cloud's metadata service.
    Role,
}

impl Target {
    /// As errors name it.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Folder(path) => path.display().to_string(),
            Self::S3 { bucket, prefix, .. } => format!("s3://{bucket}/{prefix}"),
        }
    }

    /// Requests to S3 that fail are repeated for up to `patience`.
    pub(crate) fn open(&self, patience: Duration) -> Result<Store> {
        // S3's retries end sooner, and say more.
        let time_max = 3 * patience;
        let kind = match self {
            Self::Folder(path) => Folder::open(path).map(|folder| Kind::Folder(folder.into())),
            Self::S3 { .. } => {
                let bucket = Bucket::open(self, &Variables::of_process(), patience, time_max);
                bucket.map(|bucket| Kind::S3(bucket.into())).map_err(Failure::Other)
            }
        };
        let why = match kind {
            Ok(kind) => return Ok(Store { kind, time_max }),
            Err(Failure::Missing) => "is no folder that this node can read; create or mount it at every node".into(),
            Err(failure) => format!("can't be used: {failure}"),
        };
        Err(Error::Target(format!("{} {why}", self.name())))
    }
}
