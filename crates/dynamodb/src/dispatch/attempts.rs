//! Applies a write once, however many attempts at it an SDK sends. The job of the write stores the reply in an attempt
//! record, and other attempts answer with that. `idempotency::records` has the layout.

use bytes::Bytes;
use torc_txn::Name;
use torc_txn::codec::{Reader, put_number};

use crate::command::{Command, Mode};
use crate::dispatch::job::Request;
use crate::dispatch::response::StatusReply;
use crate::idempotency::records::{ATTEMPT, load, record_name, store};
use crate::items::{self, Applied, CheckedWrite, Unprocessed};
use crate::mutants::{Mutant, active};
use crate::protocol::caller::Attempt;
use crate::protocol::error::{ErrorKind, Result};
use crate::protocol::job_errors::damaged;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::Hash;
use crate::tables::{self, RestoreStep};

/// How a write has ended.
#[derive(Debug, Default, PartialEq)]
struct AttemptOutcome {
    /// Which writes of a batch were not applied. The items themselves are not stored, since each attempt brings them
    /// again.
    unprocessed: Unprocessed,
    /// The HTTP status of an error; `None` for success.
    error_status: Option<u16>,
    body: Reply,
}

/// Runs a write and stores its reply. If another attempt of it has ended before, returns that attempt's reply instead.
pub(crate) async fn once(bucket: &Bucket, request: &Request, attempt: Attempt) -> StatusReply {
    let checked = match request {
        Request::Items(items::Request::Write(single)) => single.checked(bucket).await,
        _ => None,
    };
    let name = match &checked {
        Some(write) => record_name(write.hash_prefix(), ATTEMPT, attempt.id),
        // Without the box, every job's future would have room for this one.
        None => Box::pin(name_of(bucket, request, attempt)).await,
    };
    let is_retry = attempt.number > 1;
    // Even the first attempt must check for a stored reply, since it may arrive after its retry.
    let record = if is_retry || !active(Mutant::FirstAttemptUnchecked) {
        load(bucket, &name).await
    } else {
        None
    };
    let outcome = match record.as_ref().map(AttemptOutcome::decode) {
        Some(None) => AttemptOutcome::of(Err(damaged())),
        Some(Some((number, outcome))) if number != attempt.number => outcome,
        // There is no record, or it has this attempt's own number. No SDK sends a number twice, so in that case the
        // request is a new write, from a cloned process that draws the same random ids.
        _ => {
            let result = bucket.tx.operation(run(bucket, request, checked.as_ref())).await;
            let is_stored = match &result {
                Ok(_) => true,
                // SDKs retry these errors, and the retry must run.
                Err(error) if error.kind.status() >= 500 => false,
                Err(error) if matches!(error.kind, ErrorKind::LimitExceeded | ErrorKind::Throttling) => false,
                // A retry's refusal is stored, so that a delayed earlier attempt can't apply after it. A record that a
                // cloned process stored under the same id is overwritten, so that later attempts don't get the clone's
                // reply.
                Err(_) => (is_retry && !active(Mutant::FailedRetryUnstored)) || record.is_some(),
            };
            let outcome = AttemptOutcome::of(result);
            if is_stored {
                store(bucket, name, |out| outcome.encode(attempt.number, out));
            }
            outcome
        }
    };
    match (outcome.error_status, request) {
        (None, Request::Items(items::Request::BatchWrite(batch))) => StatusReply {
            status: 200,
            body: batch.reply(outcome.body, outcome.unprocessed),
        },
        (status, _) => StatusReply {
            status: status.unwrap_or(200),
            body: outcome.body,
        },
    }
}

/// The name of the record that stores the reply to an attempt. It normally has the hash prefix of the request's first
/// item, and so lies in the same Raft group. That prefix depends on the table's keys, so a request on several tables
/// takes it from the attempt's id: it must find its record whatever has become of the first table.
pub(crate) async fn name_of(bucket: &Bucket, request: &Request, attempt: Attempt) -> Name {
    let needs = request.needs();
    let hash_prefix = if needs.iter().all(|need| need.table == needs[0].table) {
        request.hash_prefix(bucket).await
    } else {
        Hash(attempt.id).hash_prefix()
    };
    record_name(hash_prefix, ATTEMPT, attempt.id)
}

/// Refuses a client's write to read-only tables. The sweep's work goes on, and a restore that has failed may clean up.
pub(crate) fn check_open(bucket: &Bucket, request: &Request) -> Result<()> {
    let Err(closed) = bucket.tx.check_open() else {
        return Ok(());
    };
    match request {
        Request::Sweep(_) => Ok(()),
        Request::Tables(it) if matches!(&**it, tables::Request::Restore(it) if it.step == RestoreStep::Discard) => {
            Ok(())
        }
        _ if request.mode() == Mode::Write => Err(closed.into()),
        _ => Ok(()),
    }
}

async fn run(bucket: &Bucket, request: &Request, checked: Option<&CheckedWrite<'_>>) -> Result<Applied> {
    check_open(bucket, request)?;
    let reply = match (checked, request) {
        (Some(write), _) => Box::pin(write.apply(bucket)).await?,
        (None, Request::Items(items::Request::BatchWrite(batch))) => return Box::pin(batch.apply(bucket)).await,
        (None, _) => request.run(bucket).await?,
    };
    let unprocessed = Unprocessed::default();
    Ok(Applied { reply, unprocessed })
}

impl AttemptOutcome {
    fn of(result: Result<Applied>) -> Self {
        let error_status = result.as_ref().err().map(|error| error.kind.status());
        let Applied {
            reply: body,
            unprocessed,
        } = result.unwrap_or_else(|error| Applied {
            reply: error.body(),
            unprocessed: Unprocessed::default(),
        });
        Self {
            unprocessed,
            error_status,
            body,
        }
    }

    fn encode(&self, attempt: u32, out: &mut Vec<u8>) {
        put_number(out, attempt.into());
        if *self != Self::default() {
            put_number(out, self.unprocessed.0.into());
            put_number(out, self.error_status.unwrap_or(200).into());
            out.extend_from_slice(self.body.as_bytes());
        }
    }

    /// Returns the number of the attempt that stored the record, and its outcome.
    fn decode(record: &Bytes) -> Option<(u32, Self)> {
        let mut from = Reader::new(record);
        let attempt = from.number()?.try_into().ok()?;
        if from.is_empty() {
            return Some((attempt, Self::default()));
        }
        let outcome = Self {
            unprocessed: Unprocessed(from.number()?.try_into().ok()?),
            error_status: Some(from.number()?.try_into().ok()?).filter(|status| *status != 200),
            body: Reply::from_bytes(&from.rest()),
        };
        Some((attempt, outcome))
    }
}
