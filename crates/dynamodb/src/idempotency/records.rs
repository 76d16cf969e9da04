//! Stored replies, which keep an SDK's retry (attempt) or a repeated `ClientRequestToken` from applying twice. Each is
//! stored atomically with its write, and is valid for ten minutes of the Raft group's time. Numbers are LEB128.
//!
//! ```text
//! name:     SYSTEM | 'A' | hash prefix | 'A' for an attempt, or 'T' for a token | id (16)
//! attempt:  time | its number | then, unless the reply is `{}`: unprocessed writes | HTTP status | reply
//! token:    time | hash of the request (16) | the reply to a repeat
//! ```

use std::cell::RefCell;

use bytes::Bytes;
use torc_txn::codec::{Reader, put_number};
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{Name, Range, SweepProgress, SweepResult};

use crate::storage::bucket::Bucket;
use crate::storage::names::{self, HashPrefix, REPLIES, SYSTEM, Slot};

/// A reply is kept as long as AWS honours a `ClientRequestToken`. SDKs stop retrying long before.
const KEPT_MS: u64 = 600_000;
/// The least time between the starts of two passes of the sweep. The records are not ordered by time, so each pass
/// reads them all.
const PASS_GAP_MS: u64 = KEPT_MS / 2;
/// For each record that is stored during a pass, the pass reads at least this many. Under a steady load of any rate,
/// half of the records read have then expired, and a third more records exist than are written in ten minutes.
const READS_PER_RECORD: usize = 2;
pub(crate) const ATTEMPT: u8 = b'A';
pub(super) const TOKEN: u8 = b'T';

pub(crate) fn record_name(hash_prefix: HashPrefix, kind: u8, id: [u8; 16]) -> Name {
    let mut rest = [kind; 17];
    rest[1..].copy_from_slice(&id);
    names::at(SYSTEM, REPLIES, hash_prefix, &rest)
}

/// Reads a record without its leading timestamp; `None` if it is absent or has expired.
pub(crate) async fn load(bucket: &Bucket, name: &Name) -> Option<Bytes> {
    let record = bucket.tx.get(name).await?;
    let mut from = Reader::new(&record);
    (bucket.tx.time_ms_at(Slot::of(name).0) < expiry_ms(&mut from)).then(|| from.rest())
}

fn expiry_ms(record: &mut Reader<'_>) -> u64 {
    record.number().map_or(0, |time_ms| time_ms.saturating_add(KEPT_MS))
}

pub(crate) fn store(bucket: &Bucket, name: Name, encode: impl FnOnce(&mut Vec<u8>)) {
    let mut record = Vec::with_capacity(16);
    put_number(&mut record, bucket.tx.time_ms_at(Slot::of(&name).0));
    encode(&mut record);
    bucket.tx.put(name, record.into());
    on_record(bucket);
}

/// Tells the sweep that a reply has been stored.
pub(crate) fn on_record(bucket: &Bucket) {
    let memo = bucket.tx.memo::<RefCell<Pass>>();
    let now_ms = bucket.tx.context().time_ms;
    let mut progress = memo.borrow_mut();
    progress.first_expiry_ms = progress.first_expiry_ms.min(now_ms.saturating_add(KEPT_MS));
    progress.reads_owed += READS_PER_RECORD;
}

/// The leader's progress in deleting expired replies (the sweep). A new leader begins with a pass.
#[derive(Clone, Default)]
struct Pass {
    /// The name at which the running pass continues; `None` between passes.
    from: Option<Name>,
    /// The earliest expiry among the records that the running or last pass has left, and those stored since it began.
    first_expiry_ms: u64,
    /// The earliest time at which the next pass may begin.
    rests_until_ms: u64,
    /// How many records the pass has yet to read to keep up with those stored since it began.
    reads_owed: usize,
}

/// Deletes the expired records of one page. The sweep continues at once only to keep up with the
/// writers. It reads nothing while no record has expired.
pub(crate) async fn sweep(bucket: &Bucket) -> SweepResult {
    let memo = bucket.tx.memo::<RefCell<Pass>>();
    let now_ms = bucket.tx.context().time_ms;
    // An abort rolls the deletions back, so this works on a copy of the progress and saves it only at the end.
    let mut progress = memo.borrow().clone();
    if progress.from.is_none() {
        if now_ms < progress.first_expiry_ms.max(progress.rests_until_ms) {
            return Ok(SweepProgress::Done);
        }
        progress = Pass {
            from: None,
            first_expiry_ms: u64::MAX,
            rests_until_ms: now_ms.saturating_add(PASS_GAP_MS),
            reads_owed: 0,
        };
    }
    let start = (progress.from).unwrap_or_else(|| names::at(SYSTEM, REPLIES, HashPrefix::default(), &[]));
    let end = torc_txn::names::end_of(&names::space(SYSTEM, REPLIES));
    let page = bucket.tx.scan(Range::forwards(start, end, PAGE_RECORDS_MAX)).await;
    progress.from = page.next;
    progress.reads_owed = progress.reads_owed.saturating_sub(page.records.len());
    for (name, record) in page.records {
        match expiry_ms(&mut Reader::new(&record)) {
            expiry_ms if expiry_ms <= now_ms && bucket.tx.may_clean(&name) => bucket.tx.delete(name),
            expiry_ms => progress.first_expiry_ms = progress.first_expiry_ms.min(expiry_ms),
        }
    }
    bucket.tx.settle();
    let is_behind = progress.from.is_some() && progress.reads_owed >= PAGE_RECORDS_MAX as usize;
    memo.replace(progress);
    Ok(SweepProgress::more_if(is_behind))
}
