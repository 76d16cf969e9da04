//! The places where backups can be kept, a folder or a bucket of S3, as plain stores of files.

pub(crate) mod client;
mod folder;
pub(crate) mod request;
pub(crate) mod s3;
pub(crate) mod settings;
