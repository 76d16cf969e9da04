//! Reading a request: its bucket, query parameters, headers and JSON body.

pub(crate) mod headers;
pub(crate) mod object;
pub(crate) mod origin;
pub(crate) mod query;
pub(crate) mod raw;

use std::sync::Arc;

use bytes::Bytes;
use http::HeaderMap;
use torc_core::access::Rights;
use torc_core::base::time::Wall;
use torc_core::model::bucket::{Bucket, Catalog, Standing};
use torc_core::model::command::Target;
use torc_core::model::seal::{Seal, Seals};

use crate::http::encoding::percent;
use crate::http::reply::problem::Problem;

/// What is needed to turn a request into a command: its own parts, and the node's buckets, secret and clock.
pub(crate) struct Request<'a> {
    pub(crate) headers: &'a HeaderMap,
    pub(crate) body: Bytes,
    pub(crate) catalog: &'a Catalog,
    pub(crate) seals: &'a Seals,
    pub(crate) now: Wall,
    pub(crate) rights: &'a Rights,
    pub(crate) is_head: bool,
    /// Which buckets without a name the request may reach by their labels.
    pub(crate) reaches: &'static [Standing],
}

/// The bucket of a percent-encoded name.
pub(crate) fn bucket_of(name: &str, catalog: &Catalog) -> Result<Arc<Bucket>, Problem> {
    if let Some(bucket) = catalog.named(name) {
        return Ok(Arc::clone(bucket));
    }
    let decoded = percent::decode(name).map_err(|error| Problem::bad_request(format!("the bucket: {error}")))?;
    let decoded = String::from_utf8_lossy(&decoded);
    let bucket = catalog.named(&decoded).cloned();
    bucket.ok_or_else(|| Problem::no_such_bucket(&decoded))
}

impl Request<'_> {
    /// The bucket of a percent-encoded name.
    pub(crate) fn bucket(&self, name: &str) -> Result<Arc<Bucket>, Problem> {
        bucket_of(name, self.catalog).or_else(|problem| {
            let labelled = self.catalog.labelled(name).cloned();
            labelled
                .filter(|bucket| self.reaches.contains(&bucket.standing))
                .ok_or(problem)
        })
    }

    /// The seal (a keyed checksum) that binds a causal context to this record, so that it is refused for any other.
    pub(crate) fn seal(&self, bucket: &Bucket, target: &Target) -> Seal {
        self.seals.of_key(&bucket.sealed_name(), &target.key).over(&target.sort)
    }
}

pub(crate) fn target(bucket: &Bucket, key: &str, sort: Bytes) -> Result<Target, Problem> {
    let key = percent::decode(key).map_err(|error| Problem::bad_request(format!("the key: {error}")))?;
    Ok(Target {
        bucket: bucket.id,
        key,
        sort,
    })
}
