//! Etcd buckets at the HTTP port. It shows and exports their keys and values, and takes the copy that `torc load`
//! makes. All other writes come by etcd's API.

use bytes::Bytes;
use http::StatusCode;
use serde_json::json;
use torc_core::model::bucket::Bucket;
use torc_core::model::seal::Seal;
use torc_etcd::client::{Call, Dump, Page};
use torc_etcd::{Error, Reply};
use torc_txn::kv::{Found, Listing};
use torc_txn::{Job, Replies};

use super::replies::{keys_page, sealed, value};
use super::{Access, Conditions, KEYS_CURSOR, cursor};
use crate::http::data::search::Search;
use crate::http::reply::problem::{Code, Problem};
use crate::http::reply::{HttpReply, names};
use crate::http::request::Request;
use crate::http::request::headers::wants_json;
use crate::http::request::query::Query;
use crate::http::table::Endpoint;

/// This label goes into the seal of a dump's cursor.
const DUMP_CURSOR: &[u8] = b"TORC.ETCD";

/// The kind of result that the request expects.
#[derive(Debug)]
pub(crate) enum Awaited {
    Value {
        wants_json: bool,
        conditions: Conditions,
    },
    /// A page of at most so many keys, with the seal of its cursor.
    Keys(u32, Seal, Option<Search>),
    Loaded,
    /// A part of a dump, with the seal of its cursor.
    Dumped(Seal),
}

/// `None` for a request that is planned as in any consistent bucket, and which the bucket then refuses.
pub(super) fn plan(
    endpoint: Endpoint,
    bucket: &Bucket,
    key: &Bytes,
    query: &Query,
    request: &Request<'_>,
) -> Result<Option<(Job, Awaited)>, Problem> {
    Ok(Some(match endpoint {
        Endpoint::GetValue => {
            let key = Access::new(bucket, key.clone(), &query.sort, false)?.key;
            let wants_json = wants_json(request.headers);
            let conditions = Conditions::of(request.headers)?;
            (Page::job_for_key(&key), Awaited::Value { wants_json, conditions })
        }
        Endpoint::ListKeys => {
            let seal = request.seals.of_bucket(&bucket.sealed_name()).over(KEYS_CURSOR);
            let start = cursor(&seal, query)?.unwrap_or_default();
            let limit = Search::limit(query);
            (
                Page::job_for_keys(start, limit),
                Awaited::Keys(limit, seal, Search::of(query)),
            )
        }
        Endpoint::LoadEtcd => (Call::of_load(&request.body).map_err(problem)?.job, Awaited::Loaded),
        Endpoint::DumpEtcd => {
            let seal = request.seals.of_bucket(&bucket.sealed_name()).over(DUMP_CURSOR);
            (
                Dump::job(cursor(&seal, query)?.unwrap_or_default()),
                Awaited::Dumped(seal),
            )
        }
        _ => return Ok(None),
    }))
}

/// The refusal of a copy for a bucket of another kind.
pub(crate) fn is_no_etcd_bucket(bucket: &Bucket) -> Problem {
    let text = format!(
        "bucket '{}' does not serve etcd's API; `torc bucket create NAME --api etcd` makes one that does",
        bucket.name
    );
    Problem::new(Code::WrongMode, text)
}

impl Awaited {
    pub(super) fn reply(&self, replies: &Replies) -> HttpReply {
        self.read(replies).unwrap_or_else(|problem| problem.reply())
    }

    fn read(&self, replies: &Replies) -> Result<HttpReply, Problem> {
        let (mut reply, revision) = match self {
            Self::Loaded => {
                let revision = Reply::of(replies).map_err(problem)?.revision as u64;
                (HttpReply::empty(StatusCode::NO_CONTENT), revision)
            }
            Self::Dumped(seal) => {
                let Dump { part, next } = Dump::of(Reply::of(replies)).map_err(problem)?;
                let mut document = json!({ "part": part.as_json() });
                if let Some(next) = next {
                    document["next"] = sealed(&next, seal).into();
                }
                (HttpReply::document(&document), part.revision as u64)
            }
            Self::Value { wants_json, conditions } => {
                let mut page = Page::of(replies, 1).map_err(problem)?;
                let found = page.kvs.pop().map(|kv| Found {
                    revision: kv.mod_revision as u64,
                    expires_ms: None,
                    content_type: Bytes::new(),
                    data: kv.value,
                });
                let revision = page.revision as u64;
                (value(found, revision, *wants_json, conditions), revision)
            }
            Self::Keys(limit, seal, search) => {
                let Page { kvs, next, revision } = Page::of(replies, *limit).map_err(problem)?;
                let items = kvs.into_iter().map(|kv| kv.key).collect();
                let revision = revision as u64;
                (
                    keys_page(Listing { items, next }, revision, seal, search.as_ref())?,
                    revision,
                )
            }
        };
        reply.headers.push((names::TORC_REVISION.clone(), revision.into()));
        Ok(reply)
    }
}

fn problem(error: Error) -> Problem {
    use torc_etcd::Code as Status;
    match error.code {
        _ if error == Error::NO_SPACE => Problem::new(
            Code::DiskFull,
            "the disks of the bucket's replicas are full or lack files",
        ),
        _ if error == Error::TOO_LARGE => Problem::new(
            Code::ValueTooLarge,
            "a value is longer than the bucket allows; `torc bucket set --value-bytes-max` raises that",
        ),
        Status::Unimplemented => Problem::new(Code::WrongMode, error.message),
        Status::FailedPrecondition => Problem::new(Code::PreconditionFailed, error.message),
        Status::Unavailable | Status::Internal | Status::DataLoss => Problem::new(Code::Unavailable, error.message),
        _ => Problem::bad_request(error.message),
    }
}
