//! How exports and imports move a consistent bucket: the parts of its snapshot, and its revision.
//!
//! The state of a snapshot says which records the client gets, so it has a *seal*, a keyed checksum.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::StatusCode;
use serde_json::json;
use torc_core::access::TABLE_PREFIX;
use torc_core::model::bucket::Bucket;
use torc_core::model::outcome::{Certainty, Failure, Outcome};
use torc_core::model::seal::Seal;
use torc_dynamodb::SelectedTables;
use torc_redis::operations::EXPORTED;
use torc_txn::Replies;
use torc_txn::feed::{Call, RAISED_MAX, Refusal, SNAPSHOT_KEPT_MS, Selection, Snapshot};

use crate::http::data::consistent::{call, failed, sealed};
use crate::http::data::rendering::{Kind, Planned, Rendering};
use crate::http::encoding::percent;
use crate::http::reply::HttpReply;
use crate::http::reply::problem::{Code, Problem};
use crate::http::request::Request;
use crate::http::request::query::Query;

/// This label goes into the seal of a snapshot's state.
const STATE: &[u8] = b"TORC.SNAPSHOT";

/// A call for the next part of a snapshot.
#[derive(Debug)]
pub(crate) struct Reading {
    snapshot: Snapshot,
    /// `None` for a bucket of keys.
    tables: Option<SelectedTables>,
    seal: Seal,
    now_ms: u64,
}

/// Plans the next part of a bucket, of the table `ddb.NAME`, or with `ddb.` of all tables that the client may read.
pub(crate) fn read(name: &str, query: &Query, request: &Request<'_>) -> Result<Planned, Problem> {
    let decoded = String::from_utf8_lossy(&percent::decode(name).unwrap_or_default()).into_owned();
    let tables = decoded.strip_prefix(TABLE_PREFIX).map(|table| match table {
        "" => request.rights.readable_tables(),
        table => vec![(table, false)],
    });
    let bucket = match &tables {
        Some(_) => (request.catalog.tables_bucket().cloned()).ok_or_else(|| Problem::no_such_bucket(&decoded))?,
        None => request.bucket(name)?,
    };
    if tables.is_none() {
        check_has_keys(&bucket)?;
    }
    // A state is void in a bucket that has replaced this one, and under other grants.
    let mut seal = request.seals.of_bucket(&bucket.sealed_name()).over(STATE);
    seal = seal.over(&bucket.id.0.to_be_bytes());
    for (table, is_prefix) in tables.iter().flatten() {
        seal = seal.over(table.as_bytes()).over(&[u8::from(*is_prefix)]);
    }
    let void = || {
        Problem::bad_request(
            "the body is no `next` of this snapshot, or the bucket was replaced, or the user's grants have changed; \
             begin again",
        )
    };
    let body = URL_SAFE_NO_PAD.decode(&request.body).map_err(|_| void())?;
    let state = (!body.is_empty()).then(|| seal.broken(&body).ok_or_else(void));
    let now_ms = request.now.0;
    let snapshot = Snapshot::resume(state.transpose()?, now_ms).ok_or_else(void)?;
    let command = call(&bucket, snapshot.job(), query.options()?)?;
    let reading = Reading {
        snapshot,
        tables: tables.map(SelectedTables::new),
        seal,
        now_ms,
    };
    let rendering = Rendering::new(Kind::Snapshot(Box::new(reading)), None, request.is_head);
    Ok(Planned { command, rendering })
}

impl Reading {
    pub(crate) fn reply(self, outcome: Outcome) -> Result<HttpReply, Problem> {
        let selection: &dyn Selection = match &self.tables {
            Some(tables) => tables,
            None => &EXPORTED,
        };
        let read = self.snapshot.on_replies(&replies_of(outcome)?, selection, self.now_ms);
        let (part, state) = read.map_err(refused)?;
        let mut document = json!({ "part": STANDARD.encode(part.encode()) });
        if let Some(state) = state {
            document["next"] = sealed(&state, &self.seal).into();
        }
        Ok(HttpReply::document(&document))
    }
}

/// Plans the call that raises a bucket's revision.
pub(crate) fn raise(name: &str, query: &Query, request: &Request<'_>) -> Result<Planned, Problem> {
    let bucket = request.bucket(name)?;
    check_has_keys(&bucket)?;
    if bucket.fence.is_closed() {
        return Err(failed(Failure::refused(torc_core::model::outcome::Cause::ReadOnly)));
    }
    let revision = query.from.unwrap_or(0);
    if revision > RAISED_MAX {
        return Err(Problem::bad_request(format!(
            "a bucket can't continue above revision {revision}: 'from' can be 0 to {RAISED_MAX}"
        )));
    }
    Ok(Planned {
        command: call(&bucket, Call::Raise(revision).job(), query.options()?)?,
        rendering: Rendering::new(Kind::RaisedRevision, None, request.is_head),
    })
}

pub(crate) fn raised(outcome: Outcome) -> Result<HttpReply, Problem> {
    Refusal::check(&replies_of(outcome)?).map_err(refused)?;
    Ok(HttpReply::empty(StatusCode::NO_CONTENT))
}

fn check_has_keys(bucket: &Bucket) -> Result<(), Problem> {
    if bucket.has_consistent_keys() {
        return Ok(());
    }
    let text = format!(
        "this needs a consistent bucket, and '{}' is available, or serves the API of etcd or DynamoDB",
        bucket.name
    );
    Err(Problem::new(Code::WrongMode, text))
}

/// Neither call changes a key, so a failure leaves nothing in doubt.
fn replies_of(outcome: Outcome) -> Result<Replies, Problem> {
    match outcome {
        Outcome::Replies(replies, _) => Ok(replies),
        Outcome::Failed(Failure { cause, .. }) => {
            let certainty = Certainty::NotApplied;
            Err(failed(Failure { cause, certainty }))
        }
        outcome => panic!("{outcome:?} is no outcome of a call"),
    }
}

fn refused(refusal: Refusal) -> Problem {
    match refusal {
        Refusal::TooOld { .. } | Refusal::TooNew { .. } => Problem::new(
            Code::RevisionGone,
            format!(
                "the bucket lacks changes that the snapshot needs: its reader has fallen {} s behind, the disks are \
                 full, or the bucket was rescued; begin again",
                SNAPSHOT_KEPT_MS / 1_000
            ),
        ),
        Refusal::DiskFull => Problem::new(
            Code::DiskFull,
            "the disks of the bucket's replicas are full or lack files",
        ),
        Refusal::Unreadable => Problem::new(
            Code::Unavailable,
            "the bucket's leader can't read a record; ask again, or see `torc doctor`",
        ),
        Refusal::Malformed => Problem::new(Code::Unavailable, "a record is damaged, or of a later release"),
    }
}
