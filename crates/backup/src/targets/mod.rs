//! The place where backups are kept, a folder or a bucket of S3, as a plain store of files.

pub(crate) mod client;
mod folder;
pub(crate) mod request;
pub(crate) mod s3;
pub(crate) mod settings;
