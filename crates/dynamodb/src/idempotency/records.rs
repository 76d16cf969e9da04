//! Stored replies, so that a write which is sent again applies once. A reply is stored by the job of its write, and
//! counts for ten minutes of the group's time. Numbers are LEB128.
//!
//! ```text
//! name:     pool | 'A' | place | 'A' for an attempt, or 'T' for a token | id (16)
//! attempt:  time | its number | then, unless the reply is `{}`: unprocessed writes | HTTP status | reply
//! token:    time | hash of the request (16) | the reply to a repeat
//! ```

use std::cell::RefCell;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use torc_txn::codec::{Reader, put_number};
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{Name, Range};

use crate::dispatch::job::{Request, Task};
use crate::items::messages::token_reused;
use crate::items::{self, Unprocessed};
use crate::mutants::{Mutant, active};
use crate::protocol::caller::{Attempt, Caller, fingerprint};
use crate::protocol::error::{ErrorKind, Result};
use crate::protocol::job_errors::damaged;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Pool;
use crate::storage::names::{self, Hash, POOL, Place, REPLIES, Slot};

/// As long as AWS honours a `ClientRequestToken`. SDKs give up long before.
const KEPT_MS: u64 = 600_000;
/// The records are not ordered by time, so the sweep reads them all in each pass. It begins none sooner than this
/// after the last.
const PASS_GAP_MS: u64 = KEPT_MS / 2;
/// For each record that is stored during a pass, the pass reads at least so many. Under a steady load of any rate, half
/// of those are then old enough, and there are a third more records than ten minutes bring.
const READS_PER_RECORD: usize = 2;
const ATTEMPT: u8 = b'A';
const TOKEN: u8 = b'T';

/// How a write has ended.
#[derive(Debug, Default, PartialEq)]
struct Ending {
    /// The items themselves are not stored: each attempt brings them again.
    unprocessed: Unprocessed,
    /// `None` for 200.
    error_status: Option<u16>,
    body: Reply,
}

/// Runs a write, unless another attempt of it has ended before. Answers the HTTP status and the body.
pub(crate) async fn once(pool: &Pool, request: &Request, attempt: Attempt) -> (u16, Reply) {
    let name = name_of(pool, request, attempt).await;
    let is_retry = attempt.number > 1;
    // The first attempt may arrive last.
    let record = if is_retry || !active(Mutant::FirstAttemptUnchecked) {
        load(pool, &name).await
    } else {
        None
    };
    let ending = match record.as_ref().map(Ending::decode) {
        Some(None) => Ending::of(Err(damaged())),
        Some(Some((number, ending))) if number != attempt.number => ending,
        // No SDK sends a number twice. It comes from a clone of the process, with the same random ids.
        _ => {
            let result = pool.tx.operation(run(pool, request)).await;
            let is_stored = match &result {
                Ok(_) => true,
                // The SDK tries again.
                Err(error) if error.kind.status() >= 500 => false,
                Err(error) if matches!(error.kind, ErrorKind::LimitExceeded | ErrorKind::Throttling) => false,
                // An earlier attempt must not apply after this refusal, nor a later one get the reply of a clone.
                Err(_) => (is_retry && !active(Mutant::FailedRetryUnstored)) || record.is_some(),
            };
            let ending = Ending::of(result);
            if is_stored {
                store(pool, name, |out| ending.encode(attempt.number, out));
            }
            ending
        }
    };
    match (ending.error_status, request) {
        (None, Request::Items(items::Request::BatchWrite(batch))) => {
            (200, batch.reply(ending.body, ending.unprocessed))
        }
        (status, _) => (status.unwrap_or(200), ending.body),
    }
}

/// An item's place depends on its table's keys. A request that writes to other tables too must find its record
/// whatever has become of that one.
pub(crate) async fn name_of(pool: &Pool, request: &Request, attempt: Attempt) -> Name {
    let needs = request.needs();
    let place = if needs.iter().all(|need| need.table == needs[0].table) {
        request.place(pool).await
    } else {
        Hash(attempt.id).place()
    };
    name(place, ATTEMPT, attempt.id)
}

fn name(place: Place, kind: u8, id: [u8; 16]) -> Name {
    names::at(POOL, REPLIES, place, &[&[kind][..], &id].concat())
}

async fn run(pool: &Pool, request: &Request) -> Result<(Reply, Unprocessed)> {
    match request {
        Request::Items(items::Request::BatchWrite(batch)) => Box::pin(batch.apply(pool)).await,
        _ => Ok((request.run(pool).await?, Unprocessed::default())),
    }
}

impl Ending {
    fn of(result: Result<(Reply, Unprocessed)>) -> Self {
        let error_status = result.as_ref().err().map(|error| error.kind.status());
        let (body, unprocessed) = result.unwrap_or_else(|error| (error.body(), Unprocessed::default()));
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

    /// With the number of its attempt.
    fn decode(record: &Bytes) -> Option<(u32, Self)> {
        let mut from = Reader::new(record);
        let attempt = from.number()?.try_into().ok()?;
        if from.is_empty() {
            return Some((attempt, Self::default()));
        }
        let ending = Self {
            unprocessed: Unprocessed(from.number()?.try_into().ok()?),
            error_status: Some(from.number()?.try_into().ok()?).filter(|status| *status != 200),
            body: Reply::from_bytes(&from.rest()),
        };
        Some((attempt, ending))
    }
}

/// A `ClientRequestToken`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Token {
    id: [u8; 16],
    request: [u8; 16],
}

impl Token {
    /// `compiled` stands for the request's parameters, since SDKs write the members of a map in any order.
    pub(crate) fn of(request: &Json<'_>, caller: &Caller<'_>, compiled: &impl Serialize) -> Option<Self> {
        let token = request.text("ClientRequestToken")?;
        let id = fingerprint(&[caller.access_key.as_bytes(), token.as_bytes()]);
        let request = fingerprint(&[&postcard::to_allocvec(compiled).expect("its lengths are known")]);
        Some(Self { id, request })
    }

    /// The reply to this request, if a transaction has been applied under the token.
    pub(crate) async fn recall(&self, pool: &Pool) -> Result<Option<Reply>> {
        let record = load(pool, &self.name()).await.filter(|_| !active(Mutant::TokenIgnored));
        let reply = |record: Bytes| record.strip_prefix(&self.request).map(Reply::from_bytes);
        record.map(|record| reply(record).ok_or_else(token_reused)).transpose()
    }

    pub(crate) fn remember(&self, pool: &Pool, reply: &Reply) {
        store(pool, self.name(), |out| {
            out.extend(self.request.iter().chain(reply.as_bytes()))
        });
    }

    pub(crate) fn name(&self) -> Name {
        name(Hash(self.id).place(), TOKEN, self.id)
    }
}

/// What follows the time in a record that still counts.
async fn load(pool: &Pool, name: &Name) -> Option<Bytes> {
    let record = pool.tx.get(name).await?;
    let mut from = Reader::new(&record);
    (pool.tx.time_ms_at(Slot::of(name).0) < expiry_ms(&mut from)).then(|| from.rest())
}

fn expiry_ms(record: &mut Reader<'_>) -> u64 {
    record.number().map_or(0, |time_ms| time_ms.saturating_add(KEPT_MS))
}

fn store(pool: &Pool, name: Name, encode: impl FnOnce(&mut Vec<u8>)) {
    let mut record = Vec::new();
    put_number(&mut record, pool.tx.time_ms_at(Slot::of(&name).0));
    encode(&mut record);
    pool.tx.put(name, record.into());
    on_record(pool);
}

/// One has been stored.
pub(crate) fn on_record(pool: &Pool) {
    let (memo, now_ms) = (pool.tx.memo::<RefCell<Progress>>(), pool.tx.moment().time_ms);
    let mut progress = memo.borrow_mut();
    progress.first_expiry_ms = progress.first_expiry_ms.min(now_ms.saturating_add(KEPT_MS));
    progress.reads_owed += READS_PER_RECORD;
}

/// Where the sweep stands. A new leader begins with a pass.
#[derive(Clone, Default)]
struct Progress {
    /// Where the running pass goes on.
    from: Option<Name>,
    /// Of the records that the running or last pass has left, and those that were stored since it began.
    first_expiry_ms: u64,
    rests_until_ms: u64,
    reads_owed: usize,
}

/// Deletes the old records of one page; true if it must go on at once, to keep up with the writers. It reads nothing
/// while no record is old.
pub(crate) async fn sweep(pool: &Pool) -> bool {
    let (memo, now_ms) = (pool.tx.memo::<RefCell<Progress>>(), pool.tx.moment().time_ms);
    // An abort takes the deletions back, so the progress counts only at the end.
    let mut progress = memo.borrow().clone();
    if progress.from.is_none() {
        if now_ms < progress.first_expiry_ms.max(progress.rests_until_ms) {
            return false;
        }
        progress = Progress {
            from: None,
            first_expiry_ms: u64::MAX,
            rests_until_ms: now_ms.saturating_add(PASS_GAP_MS),
            reads_owed: 0,
        };
    }
    let start = (progress.from).unwrap_or_else(|| names::at(POOL, REPLIES, Place::default(), &[]));
    let end = torc_txn::names::end_of(&names::space(POOL, REPLIES));
    let page = pool.tx.scan(Range::forwards(start, end, PAGE_RECORDS_MAX)).await;
    progress.from = page.next;
    progress.reads_owed = progress.reads_owed.saturating_sub(page.records.len());
    for (name, record) in page.records {
        match expiry_ms(&mut Reader::new(&record)) {
            expiry_ms if expiry_ms <= now_ms && pool.tx.may_clean(&name) => pool.tx.delete(name),
            expiry_ms => progress.first_expiry_ms = progress.first_expiry_ms.min(expiry_ms),
        }
    }
    pool.tx.settle();
    let is_behind = progress.from.is_some() && progress.reads_owed >= PAGE_RECORDS_MAX as usize;
    memo.replace(progress);
    is_behind
}
