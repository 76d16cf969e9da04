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
use torc_txn::codec::{Reader, put_number};
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{Name, Range};

use crate::storage::bucket::Pool;
use crate::storage::names::{self, POOL, Place, REPLIES, Slot};

/// As long as AWS honours a `ClientRequestToken`. SDKs give up long before.
const KEPT_MS: u64 = 600_000;
/// The records are not ordered by time, so the sweep reads them all in each pass. It begins none sooner than this
/// after the last.
const PASS_GAP_MS: u64 = KEPT_MS / 2;
/// For each record that is stored during a pass, the pass reads at least so many. Under a steady load of any rate, half
/// of those are then old enough, and there are a third more records than ten minutes bring.
const READS_PER_RECORD: usize = 2;
pub(crate) const ATTEMPT: u8 = b'A';
pub(super) const TOKEN: u8 = b'T';

pub(crate) fn record_name(place: Place, kind: u8, id: [u8; 16]) -> Name {
    names::at(POOL, REPLIES, place, &[&[kind][..], &id].concat())
}

/// What follows the time in a record that still counts.
pub(crate) async fn load(pool: &Pool, name: &Name) -> Option<Bytes> {
    let record = pool.tx.get(name).await?;
    let mut from = Reader::new(&record);
    (pool.tx.time_ms_at(Slot::of(name).0) < expiry_ms(&mut from)).then(|| from.rest())
}

fn expiry_ms(record: &mut Reader<'_>) -> u64 {
    record.number().map_or(0, |time_ms| time_ms.saturating_add(KEPT_MS))
}

pub(crate) fn store(pool: &Pool, name: Name, encode: impl FnOnce(&mut Vec<u8>)) {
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
