//! Where backups go: a folder, or a bucket of S3.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::ClientConfig;
use torc_core::access::Secret;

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
    /// The credentials of the machine, the container or the pod. Only this variant contacts the cloud's metadata
    /// service.
    Role,
}

impl Target {
    /// The target's name in error messages.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Folder(path) => path.display().to_string(),
            Self::S3 { bucket, prefix, .. } => format!("s3://{bucket}/{prefix}"),
        }
    }
}
