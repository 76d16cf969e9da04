//! The settings of backups, and how long the change feed is kept.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::problem::Problem;
use super::{ByteSize, Config, given, home};

/// `[backup]`; `section_fields.rs` says what each field is for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BackupConfig {
    pub to: String,
    pub endpoint: String,
    pub region: String,
    pub credentials: CredentialSource,
    pub credentials_file: PathBuf,
    pub ca_file: PathBuf,
    pub key_file: PathBuf,
    pub every_hours: u64,
    pub full_every_days: u64,
    pub keep_days: u64,
    pub bytes_per_second: ByteSize,
    pub patience_seconds: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CredentialSource {
    File,
    Role,
}

impl Default for BackupConfig {
    fn default() -> Self {
        Self {
            to: String::new(),
            endpoint: String::new(),
            region: "us-east-1".into(),
            credentials: CredentialSource::File,
            credentials_file: PathBuf::new(),
            ca_file: PathBuf::new(),
            key_file: PathBuf::new(),
            every_hours: 0,
            full_every_days: 7,
            keep_days: 0,
            bytes_per_second: ByteSize(16 << 20),
            patience_seconds: 600,
        }
    }
}

impl Config {
    /// How long a bucket goes on writing its feed (its log of changes) after a backup has asked for it, in
    /// milliseconds. It outlasts one missed backup.
    pub fn feed_ms(&self) -> u64 {
        self.feed_seconds.max(2 * self.backup.every_hours * 3_600) * 1_000
    }
}

impl BackupConfig {
    /// The interval of the schedule; 0 if there is none.
    pub fn every_ms(&self) -> u64 {
        self.every_hours * 3_600_000
    }

    /// The bucket and the prefix, if the target is in S3.
    pub fn s3(&self) -> Option<(&str, &str)> {
        let rest = self.to.strip_prefix("s3://")?;
        Some(rest.split_once('/').unwrap_or((rest, "")))
    }

    /// Replaces a leading `~` in its paths, and drops slashes at the end of the target.
    pub(super) fn resolve(&mut self, problems: &mut Vec<Problem>) {
        let mut to = PathBuf::from(self.to.trim_end_matches('/'));
        for (field, path) in [
            ("to", &mut to),
            ("credentials_file", &mut self.credentials_file),
            ("ca_file", &mut self.ca_file),
            ("key_file", &mut self.key_file),
        ] {
            match home::resolve(&*path) {
                Ok(resolved) => *path = resolved,
                Err(why) => problems.push(Problem::new(format!("`backup.{field}`"), why, "write the whole path")),
            }
        }
        self.to = to.display().to_string();
        self.endpoint = self.endpoint.trim_end_matches('/').into();
    }

    pub(super) fn validate(&self, problems: &mut Vec<Problem>) {
        let mut refuse = |what: &str, why: &str, advice: &str| problems.push(Problem::new(what, why, advice));
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._/".contains(&byte);
        let is_name =
            |text: &str| text.bytes().all(is_plain) && !text.split('/').any(|part| [".", ".."].contains(&part));
        match self.s3() {
            None if self.to.is_empty() && self.every_hours > 0 => {
                refuse(
                    "`backup.every_hours` is set",
                    "backups have no target",
                    "set `backup.to`",
                );
            }
            None if self.to.is_empty() || Path::new(&self.to).is_absolute() => {}
            Some((bucket, prefix)) if !bucket.is_empty() && is_name(bucket) && is_name(prefix) => {
                if given(&self.credentials_file).is_some() == (self.credentials == CredentialSource::Role) {
                    let advice = "set either `backup.credentials_file`, or `backup.credentials = \"role\"`";
                    refuse("`backup.to` is in S3", "that needs one source of credentials", advice);
                }
            }
            // The target is not repeated in the message: a URL may hold a password.
            _ => refuse(
                "`backup.to`",
                "it names no target",
                "write the whole path of a folder, or s3://BUCKET/PREFIX with letters, digits and -._/",
            ),
        }
        let is_url = |url: http::Uri| {
            let has_host = url.authority().is_some_and(|host| !host.as_str().contains('@'));
            matches!(url.scheme_str(), Some("http" | "https")) && has_host && url.query().is_none()
        };
        if !self.endpoint.is_empty() && !self.endpoint.parse().is_ok_and(is_url) {
            refuse(
                "`backup.endpoint`",
                "it is no URL of a server",
                "write https://HOST or http://HOST:PORT",
            );
        }
        if self.region.is_empty() || !is_name(&self.region) {
            refuse(
                "`backup.region`",
                "no region has this name",
                "write one such as eu-central-1",
            );
        }
    }
}
