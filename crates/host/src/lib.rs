//! What a Torc node and the command line both need of the machine that they run on: the configuration, the data
//! directory, files of secrets, TLS, an HTTP client, the target of backups, and the checks of `torc doctor`.
//!
//! Nothing here writes to the log: problems are returned, so that each caller can report them in its own way.

#![warn(unreachable_pub)]

pub mod archive;
pub mod build_profile;
pub mod checkup;
pub mod config;
pub mod data_dir;
pub mod escaping;
pub mod files;
pub mod http_client;
pub mod http_response;
pub mod security;
pub mod tls;
