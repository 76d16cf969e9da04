//! HTTP requests to consistent buckets, which replicate by Raft. Each becomes one typed operation, encoded as a *job*
//! for the bucket's leader, and an [`Awaited`] that says how to render its result.

mod conditions;
mod etcd;
mod replies;

use bytes::Bytes;
use torc_core::base::limits::{CONTENT_TYPE_BYTES_MAX, PARTITION_KEY_BYTES_MAX};
use torc_core::model::bucket::{Api, Bucket};
use torc_core::model::causality::Value;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Cause, Failure};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::seal::Seal;
use torc_redis::operations::Operation;
use torc_txn::{Job, kv};

use crate::http::data::rendering::{Kind, Planned, Rendering};
use crate::http::data::search::Search;
use crate::http::reply::names;
use crate::http::reply::problem::{Code, Problem, bad_cursor, value_too_large};
use crate::http::request::headers::{content_type, request_id, wants_json};
use crate::http::request::query::Query;
use crate::http::request::{Request, target};
use crate::http::table::Endpoint;
pub(crate) use conditions::Conditions;
pub(crate) use etcd::is_no_etcd_bucket;
pub(crate) use replies::{Awaited, failed, push_result, sealed};

/// These labels go into the seal (the keyed checksum) of a cursor, so that one listing refuses the other's cursors.
/// They must not change, since clients keep cursors across upgrades.
const KEYS_CURSOR: &[u8] = b"TORC.KVKEYS";
const RECORDS_CURSOR: &[u8] = b"TORC.EXPORT";

/// A validated key, with the request's options for it.
pub(crate) struct Access<'a> {
    bucket: &'a Bucket,
    key: Bytes,
    pub(crate) conditions: Conditions,
    request_id: &'a [u8],
}

impl<'a> Access<'a> {
    pub(crate) fn new(bucket: &'a Bucket, key: Bytes, sort: &[u8], has_context: bool) -> Result<Self, Problem> {
        let limit = PARTITION_KEY_BYTES_MAX as u64;
        let actual = key.len() as u64;
        if actual > limit {
            Err(Failure::refused(Cause::KeyTooLarge { limit, actual }).into())
        } else if key.is_empty() {
            Err(Problem::bad_request("the key is empty; a key has 1 to 2,048 bytes"))
        } else if !sort.is_empty() {
            Err(no_sort_keys(bucket))
        } else if has_context {
            let text = "a consistent bucket has revisions, not contexts; send the ETag of your last read as If-Match";
            Err(Problem::new(Code::BadContext, text))
        } else {
            Ok(Self {
                bucket,
                key,
                conditions: Conditions::default(),
                request_id: b"",
            })
        }
    }

    pub(crate) fn get(self, wants_json: bool) -> (Job, Awaited) {
        (
            Operation::Get(&self.key).job_at_revision(),
            Awaited::Value {
                wants_json,
                conditions: self.conditions,
            },
        )
    }

    pub(crate) fn put(self, value: &Value, ttl_seconds: Option<u64>) -> Result<(Job, Awaited), Problem> {
        let limit = self.bucket.value_bytes_max.into();
        let actual = value.data.len() as u64;
        if actual > limit {
            return Err(value_too_large(limit, Some(actual)));
        }
        if value.content_type.len() > CONTENT_TYPE_BYTES_MAX {
            return Err(Problem::bad_request(format!(
                "a content type can have {CONTENT_TYPE_BYTES_MAX} bytes"
            )));
        }
        let value = kv::Value {
            data: &value.data,
            content_type: &value.content_type,
            ttl_ms: ttl_seconds.unwrap_or(0) * 1_000,
        };
        Ok((Operation::Put(self.write(), value).job(), Awaited::Write))
    }

    pub(crate) fn delete(self) -> (Job, Awaited) {
        (Operation::Delete(self.write()).job(), Awaited::Write)
    }

    fn write(&self) -> kv::Write<'_> {
        kv::Write {
            key: &self.key,
            if_match: self.conditions.if_match(),
            if_none_match: self.conditions.if_none_match(),
            request_id: self.request_id,
        }
    }
}

/// What a request asks of a consistent bucket; `None` if the bucket's mode makes no difference to it.
pub(crate) fn plan(
    endpoint: Endpoint,
    bucket: &Bucket,
    key: &str,
    query: &Query,
    request: &Request<'_>,
) -> Result<Option<Planned>, Problem> {
    let key = target(bucket, key, Bytes::new())?.key;
    let (_, id) = request_id(request.headers)?;
    // A write with a causal context is refused: only available buckets use contexts, and the client would wrongly
    // believe that it protects the write.
    let has_context = matches!(endpoint, Endpoint::PutValue | Endpoint::DeleteValue)
        && request.headers.contains_key(&names::TORC_CONTEXT);
    let access = || {
        Ok::<_, Problem>(Access {
            conditions: Conditions::of(request.headers)?,
            request_id: id.as_ref().map_or(&[], |id| id.as_bytes()),
            ..Access::new(bucket, key.clone(), &query.sort, has_context)?
        })
    };
    let (job, awaited) = match endpoint {
        _ if bucket.api == Api::Etcd
            && let Some((job, awaited)) = etcd::plan(endpoint, bucket, &key, query, request)? =>
        {
            (job, Awaited::Etcd(awaited))
        }
        Endpoint::GetValue => access()?.get(wants_json(request.headers)),
        Endpoint::PutValue => {
            let data = request.body.clone();
            let content_type = content_type(request.headers)?;
            access()?.put(&Value { data, content_type }, query.ttl_seconds)?
        }
        Endpoint::DeleteValue => access()?.delete(),
        Endpoint::AcquireLock | Endpoint::RenewLock | Endpoint::ReleaseLock => lock(endpoint, &access()?, query)?,
        Endpoint::ListSortKeys => return Err(no_sort_keys(bucket)),
        Endpoint::ListKeys => {
            let seal = request.seals.of_bucket(&bucket.sealed_name()).over(KEYS_CURSOR);
            (
                Operation::List(Search::limit(query), cursor(&seal, query)?).job_at_revision(),
                Awaited::Keys(seal, Search::of(query)),
            )
        }
        Endpoint::ExportRecords => {
            let seal = request.seals.of_bucket(&bucket.sealed_name()).over(RECORDS_CURSOR);
            (
                Operation::Export(query.limit(), cursor(&seal, query)?).job(),
                Awaited::Records(seal),
            )
        }
        Endpoint::ImportRecord if !query.sort.is_empty() => return Err(no_sort_keys(bucket)),
        Endpoint::ImportRecord => import(&key, request)?,
        _ => return Ok(None),
    };
    Ok(Some(Planned {
        command: call(bucket, job, query.options()?)?,
        rendering: Rendering::new(Kind::Call(awaited), id, request.is_head),
    }))
}

/// The command that runs a job. Every read sees the last write, so any `r` is met; a `w` above a majority is refused.
pub(crate) fn call(bucket: &Bucket, job: Job, options: Options) -> Result<Command, Problem> {
    let is_met = |size| match size {
        QuorumSize::Count(count) => count <= bucket.n / 2 + 1,
        size => size == QuorumSize::One || size == QuorumSize::Quorum,
    };
    if job.may_write() && !options.write.is_none_or(is_met) {
        let text = "a consistent bucket answers once a majority has the write, and can't wait for more; leave 'w' out";
        return Err(Problem::new(Code::WrongMode, text));
    }
    Ok(Command::Call(Call {
        bucket: bucket.id,
        job,
        wait_ms: 0,
        options,
    }))
}

fn lock(endpoint: Endpoint, access: &Access<'_>, query: &Query) -> Result<(Job, Awaited), Problem> {
    if !access.request_id.is_empty() || access.conditions != Conditions::default() {
        return Err(Problem::bad_request(
            "a lock takes no Torc-Request-Id and no conditions: its owner and its token make it safe to ask again",
        ));
    }
    let name = &access.key[..];
    let owner = &query.owner[..];
    let ttl_ms = query.ttl_ms;
    let token = query.token;
    Ok(match endpoint {
        Endpoint::AcquireLock => (Operation::Lock { name, owner, ttl_ms }.job(), Awaited::Token),
        Endpoint::RenewLock => (Operation::Renew { name, token, ttl_ms }.job(), Awaited::Holder),
        _ => (Operation::Unlock { name, token }.job(), Awaited::Holder),
    })
}

/// The job that imports one record. Its key may be empty, as at the Redis port.
fn import(key: &[u8], request: &Request<'_>) -> Result<(Job, Awaited), Problem> {
    if Conditions::of(request.headers)? != Conditions::default() {
        return Err(Problem::bad_request(
            "an import takes no conditions: it never changes a key that exists",
        ));
    }
    Ok((Operation::Import(key, &request.body).job(), Awaited::Import))
}

fn cursor<'a>(seal: &Seal, query: &'a Query) -> Result<Option<&'a [u8]>, Problem> {
    if query.start.is_empty() {
        return Ok(None);
    }
    seal.broken(&query.start).map(Some).ok_or_else(bad_cursor)
}

pub(crate) fn no_sort_keys(bucket: &Bucket) -> Problem {
    let text = format!(
        "bucket '{}' is consistent, and has no sort keys; make the sort key a part of the key, or use a hash or a \
         sorted set at the Redis port",
        bucket.name
    );
    Problem::new(Code::WrongMode, text)
}
