//! Where backups go: a folder, or a bucket of S3.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::local::LocalFileSystem;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, RetryConfig};
use rustls::ClientConfig;
use torc_core::access::Secret;

use crate::connector::Connector;
use crate::error::{Error, Result};

/// A file of 8 MiB passes in this time at 70 KB/s.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(120);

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

    /// Requests that fail are repeated for up to `patience`.
    pub(crate) fn open(&self, patience: Duration) -> Result<Arc<dyn ObjectStore>> {
        let unusable = |error: object_store::Error| Error::Target(format!("{} can't be used: {error}", self.name()));
        let Self::S3 {
            bucket,
            prefix,
            endpoint,
            region,
            credentials,
            tls,
        } = self
        else {
            // A folder that is not mounted must not be created on the node's own disk.
            let folder = LocalFileSystem::new_with_prefix(self.name()).map_err(|_| {
                let text = "is no folder that this node can read; create or mount it at every node";
                Error::Target(format!("{} {text}", self.name()))
            })?;
            return Ok(Arc::new(folder.with_fsync(true).with_automatic_cleanup(true)));
        };
        let text = |secret: &Secret| String::from_utf8_lossy(secret.expose()).into_owned();
        let builder = match credentials {
            Credentials::Role => AmazonS3Builder::from_env(),
            Credentials::Key { id, secret, token } => {
                let builder = (AmazonS3Builder::new().with_access_key_id(id)).with_secret_access_key(text(secret));
                token
                    .iter()
                    .fold(builder, |builder, token| builder.with_token(text(token)))
            }
        };
        let builder = match endpoint.as_str() {
            "" => builder,
            endpoint => (builder.with_endpoint(endpoint)).with_allow_http(endpoint.starts_with("http://")),
        };
        let retry = RetryConfig {
            max_retries: 20,
            retry_timeout: patience.min(REQUEST_TIME_MAX),
            ..RetryConfig::default()
        };
        let connector = Connector {
            tls: tls.clone(),
            request_time_max: patience.min(REQUEST_TIME_MAX),
        };
        let builder = builder.with_bucket_name(bucket).with_region(region).with_retry(retry);
        // Object Lock takes no file without a checksum.
        let builder = builder.with_checksum_algorithm(Checksum::SHA256);
        let store = builder.with_http_connector(connector).build().map_err(unusable)?;
        Ok(Arc::new(PrefixStore::new(store, prefix.as_str())))
    }
}
