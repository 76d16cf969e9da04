//! A bucket of S3 as the place where backups are kept. `object_store` finds credentials and signs the requests. Only
//! ListObjectsV2, GetObject, PutObject and DeleteObject are used, since other stores imitate no more than a part of S3.

pub(crate) mod bucket;
mod connector;
pub(crate) mod listing;
pub(crate) mod proxy;
mod retry;
mod silence;
pub(crate) mod variables;
