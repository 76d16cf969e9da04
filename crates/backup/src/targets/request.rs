//! What a request to a *target* (the folder or S3 bucket that keeps backups) returns, whichever kind it is.

use std::time::Duration;

use crate::format::sealing::FILE_BYTES_MAX;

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
pub(crate) enum RequestError {
    #[error("it is missing")]
    Missing,
    /// The file is listed, but in a storage class that can't be read.
    #[error("it is archived, as in Glacier")]
    Archived,
    #[error("it has more than {} MiB", FILE_BYTES_MAX >> 20)]
    TooLarge,
    /// This node lacks the permission.
    #[error("{0}")]
    Denied(String),
    #[error("{0}")]
    Other(String),
}

pub(crate) type RequestResult<T> = Result<T, RequestError>;

pub(crate) async fn within<T>(time_max: Duration, request: impl Future<Output = T>) -> RequestResult<T> {
    let answer = tokio::time::timeout(time_max, request).await;
    answer.map_err(|_| RequestError::Other(format!("no answer in {} s", time_max.as_secs())))
}
