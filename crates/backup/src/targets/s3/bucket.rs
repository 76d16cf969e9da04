//! Lists, reads, writes and deletes the files of backups in an S3 bucket, by calls of `object_store`.

use std::time::Duration;

use bytes::Bytes;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{GetOptions, ListResult, ObjectMeta, ObjectStore, ObjectStoreExt, RetryConfig};
use torc_core::access::Secret;

use crate::format::names;
use crate::targets::request::{Entries, Entry, RequestError, RequestResult, within};
use crate::targets::s3::connector::Connector;
use crate::targets::s3::proxy::Proxies;
use crate::targets::s3::retry::Retrying;
use crate::targets::s3::variables::{self, Variables};
use crate::targets::settings::{Credentials, Target};

/// An error message of the library or the server is cut to this length.
const MESSAGE_CHARS_MAX: usize = 900;

/// S3's error codes, and what cures them.
const REMEDIES: [(&[&str], &str); 6] = [
    (&["NoSuchBucket"], "create the bucket, or correct `backup.to`"),
    (
        &[
            "InvalidAccessKeyId",
            "SignatureDoesNotMatch",
            "ExpiredToken",
            "InvalidToken",
        ],
        "correct or renew the credentials",
    ),
    (
        &["AccessDenied"],
        "the credentials need s3:ListBucket, s3:GetObject, s3:PutObject and s3:DeleteObject",
    ),
    (&["AuthorizationHeaderMalformed"], "set `backup.region` to the bucket's"),
    (&["RequestTimeTooSkewed"], "set this machine's clock"),
    (
        &["NotImplemented", "MethodNotAllowed"],
        "the server must offer ListObjectsV2, GetObject, PutObject and DeleteObject",
    ),
];

pub(crate) struct S3Bucket {
    s3: AmazonS3,
    /// The prefix of all keys: empty, or ending in a slash.
    prefix: String,
    time_max: Duration,
}

impl S3Bucket {
    /// Configures the client. No connection is made yet.
    pub(crate) fn open(
        target: &Target,
        variables: &Variables,
        timeout: Duration,
        time_max: Duration,
    ) -> Result<Self, String> {
        let Target::S3 {
            bucket,
            prefix,
            endpoint,
            region,
            credentials,
            tls,
        } = target
        else {
            unreachable!("a folder is no bucket")
        };
        let text = |secret: &Secret| String::from_utf8_lossy(secret.expose()).into_owned();
        let mut builder = match credentials {
            Credentials::Role => variables.builder(bucket, endpoint)?,
            Credentials::Key { id, secret, token } => {
                let builder = (AmazonS3Builder::new().with_access_key_id(id)).with_secret_access_key(text(secret));
                (token.iter()).fold(builder, |builder, token| builder.with_token(text(token)))
            }
        };
        if !endpoint.is_empty() {
            builder = builder.with_endpoint(endpoint);
        }
        let connector = Connector {
            tls: tls.clone(),
            proxies: Proxies::new(variables, variables::endpoint_of(&builder).as_deref()),
        };
        // The library's own retries are off: it limits them by count, and gives up on some transient failures.
        // `Retrying` limits them by time.
        let no_retries = RetryConfig {
            max_retries: 0,
            ..RetryConfig::default()
        };
        let builder = (builder.with_bucket_name(bucket).with_region(region))
            .with_http_connector(Retrying::new(connector, timeout))
            .with_retry(no_retries)
            // Object Lock takes no file without a checksum.
            .with_checksum_algorithm(Checksum::SHA256)
            // Google's and Alibaba's stores lack DeleteObjects.
            .with_disable_bulk_delete(true);
        let parts = prefix.split('/').filter(|part| !part.is_empty());
        Ok(Self {
            s3: builder.build().map_err(|error| error.to_string())?,
            prefix: parts.map(|part| format!("{}/", Path::from(part))).collect(),
            time_max,
        })
    }

    pub(crate) async fn clusters(&self) -> RequestResult<Vec<String>> {
        let mut clusters = Vec::new();
        let take = |page: ListResult| {
            let files = page.objects.into_iter().map(|file| file.location);
            for path in page.common_prefixes.into_iter().chain(files) {
                let name = self.relative(&path).split('/').next().unwrap_or_default();
                if names::is_cluster(name) && !clusters.iter().any(|known| known == name) {
                    clusters.push(name.to_owned());
                }
            }
        };
        self.list("", Some("/"), take).await?;
        Ok(clusters)
    }

    pub(crate) async fn files_of(&self, cluster: &str) -> RequestResult<Entries> {
        let mut found = Entries::default();
        let take = |page: ListResult| {
            let files = page.objects.iter().map(|file| self.entry(file));
            (found.files).extend(files.filter(|file| names::backup_of(&file.path).is_some()));
        };
        self.list(&format!("{cluster}/"), None, take).await?;
        Ok(found)
    }

    pub(crate) async fn probes(&self) -> RequestResult<Vec<Entry>> {
        let page = self.page(names::PROBE_PREFIX, Some("/"), None).await?.result;
        let files = page.objects.iter().map(|file| self.entry(file));
        Ok(files.filter(|file| names::is_probe(&file.path)).collect())
    }

    pub(crate) async fn get(&self, path: &str) -> RequestResult<Bytes> {
        self.ask(async { self.s3.get(&self.key(path)).await?.bytes().await })
            .await
    }

    /// Reads one byte. HEAD would not do: it succeeds for an archived file.
    pub(crate) async fn peek(&self, path: &str) -> RequestResult<()> {
        let first_byte = GetOptions::new().with_range(Some(0..1));
        match self.ask(self.s3.get_opts(&self.key(path), first_byte)).await {
            // The server has ignored the range and sent the whole file, so the file is readable.
            Err(RequestError::Other(why)) if why.contains("non-partial response") => Ok(()),
            // The file is empty, so it has no first byte.
            Err(RequestError::Other(why)) if why.contains("<Code>InvalidRange</Code>") => Ok(()),
            other => other.map(drop),
        }
    }

    pub(crate) async fn put(&self, path: &str, bytes: Bytes) -> RequestResult<()> {
        self.ask(self.s3.put(&self.key(path), bytes.into())).await.map(drop)
    }

    pub(crate) async fn delete(&self, path: &str) -> RequestResult<()> {
        self.ask(self.s3.delete(&self.key(path))).await
    }

    /// Lists the keys that begin with `below`, and passes each page to `take`. The keys may come in any order.
    async fn list(
        &self,
        below: &str,
        delimiter: Option<&'static str>,
        mut take: impl FnMut(ListResult),
    ) -> RequestResult<()> {
        let mut token = None;
        loop {
            let page = self.page(below, delimiter, token.clone()).await?;
            take(page.result);
            match page.page_token {
                None => return Ok(()),
                next if next == token => {
                    return Err(RequestError::Other("the server repeats a page of the list".into()));
                }
                next => token = next,
            }
        }
    }

    async fn page(
        &self,
        below: &str,
        delimiter: Option<&'static str>,
        page_token: Option<String>,
    ) -> RequestResult<PaginatedListResult> {
        let prefix = Some(format!("{}{below}", self.prefix)).filter(|prefix| !prefix.is_empty());
        let options = PaginatedListOptions {
            delimiter: delimiter.map(Into::into),
            page_token,
            ..PaginatedListOptions::default()
        };
        match self.ask(self.s3.list_paginated(prefix.as_deref(), options)).await {
            Err(RequestError::Missing) => Err(RequestError::Other(
                "the server says 404 Not Found; check `backup.endpoint`, and the bucket in `backup.to`".into(),
            )),
            other => other,
        }
    }

    fn key(&self, path: &str) -> Path {
        let key = format!("{}{path}", self.prefix);
        Path::parse(&key).unwrap_or_else(|_| Path::from(key))
    }

    fn relative<'a>(&self, key: &'a Path) -> &'a str {
        key.as_ref().strip_prefix(&self.prefix).unwrap_or_default()
    }

    fn entry(&self, file: &ObjectMeta) -> Entry {
        Entry {
            path: self.relative(&file.location).to_owned(),
            bytes: file.size,
            modified_ms: file.last_modified.timestamp_millis().max(0) as u64,
        }
    }

    async fn ask<T>(&self, request: impl Future<Output = object_store::Result<T>>) -> RequestResult<T> {
        within(self.time_max, request).await?.map_err(|error| failure(&error))
    }
}

fn failure(error: &object_store::Error) -> RequestError {
    // Cut the text after S3's message: the rest repeats parts of the request, such as the session token.
    let text = error.to_string();
    let end = ["</Message>", "</Code>"]
        .iter()
        .find_map(|tag| Some(text.find(tag)? + tag.len()));
    let message = text[..end.unwrap_or(text.len())].chars().take(MESSAGE_CHARS_MAX);
    let mut message = String::from_iter(message.map(|c| if c.is_control() { ' ' } else { c }));
    let has_code = |code: &&str| text.contains(&format!("<Code>{code}</Code>"));
    if let Some((_, remedy)) = REMEDIES.iter().find(|(codes, _)| codes.iter().any(has_code)) {
        message = format!("{message}; {remedy}");
    }
    match error {
        _ if has_code(&"InvalidObjectState") => RequestError::Archived,
        object_store::Error::NotFound { .. } if !has_code(&"NoSuchBucket") => RequestError::Missing,
        object_store::Error::PermissionDenied { .. } => RequestError::Denied(message),
        _ if has_code(&"AccessDenied") => RequestError::Denied(message),
        _ => RequestError::Other(message),
    }
}
