//! Leases. Their deadlines follow the group's time, so none ends early. A renewal is logged, and takes no revision.

use std::cell::{Cell, RefCell};

use bytes::Bytes;
use torc_txn::limits::{ITEM_BYTES, PAGE_RECORDS_MAX};
use torc_txn::names::end_of;
use torc_txn::{Name, Range, SweepProgress, SweepResult, Tx, Walk};

use crate::commands::sweep::{Swept, Task};
use crate::limits::{LEASE_SECONDS_MAX, LEASE_SECONDS_MIN};
use crate::mutants::{Mutant, active};
use crate::protocol::error::{Error, Result};
use crate::protocol::messages::lease::{
    LeaseGrantRequest, LeaseId, LeaseLeasesResponse, LeaseResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use crate::storage::history::History;
use crate::storage::leases::{NO_LEASE, find, store};
use crate::storage::names;
use crate::storage::records::Lease;

/// One step of the sweep looks at so many deadlines. Each may take a few reads of the disk, for which clients wait.
const DEADLINES_PER_STEP: u32 = 64;
/// Sweeps are at most a second apart. After a longer gap than this, the leader has stalled.
const STALL_MS: u64 = 1_500;
/// After a stall no lease is revoked for so long, since its renewal may be waiting in the leader's queue.
const AFTER_STALL_MS: u64 = 500;
/// A revocation that has failed is tried again after this time.
const RETRY_MS: u64 = 10_000;

/// What a leader knows of the leases, for its term.
struct Term {
    /// The group's time at which the term's first job ran.
    began_ms: Cell<Option<u64>>,
    /// No deadline record has a lower name. The sweep begins there, and so skips the tombstones of earlier ones.
    first_deadline: RefCell<Name>,
    /// The group's time of the last sweep, and of the first one after a stall while that has yet to be got over.
    swept_ms: Cell<Option<u64>>,
    resumed_ms: Cell<Option<u64>>,
}

impl Term {
    /// Records a sweep, and returns whether it may revoke leases. A second stall does not prolong the wait.
    fn may_revoke(&self, now_ms: u64) -> bool {
        let has_stalled = (self.swept_ms.replace(Some(now_ms))).is_some_and(|last_ms| now_ms > last_ms + STALL_MS);
        let resumed_ms = self.resumed_ms.get().or(has_stalled.then_some(now_ms));
        (self.resumed_ms).set(resumed_ms.filter(|resumed_ms| now_ms < resumed_ms + AFTER_STALL_MS));
        self.resumed_ms.get().is_none()
    }
}

impl Default for Term {
    fn default() -> Self {
        Self {
            began_ms: Cell::new(None),
            first_deadline: RefCell::new(names::deadline(0, 0)),
            swept_ms: Cell::new(None),
            resumed_ms: Cell::new(None),
        }
    }
}

/// When a lease ends. Its client could not renew it while there was no leader, so a new leader lets a whole TTL pass.
fn end_ms(tx: &Tx, lease: &Lease) -> u64 {
    lease.deadline_ms.max(term_began_ms(tx).saturating_add(lease.ttl_ms()))
}

fn term_began_ms(tx: &Tx) -> u64 {
    let term = tx.memo::<Term>();
    let began_ms = term.began_ms.get().unwrap_or(tx.context().time_ms);
    term.began_ms.set(Some(began_ms));
    began_ms
}

/// The deadline of a lease that is granted or renewed now. The group's time is rounded down, hence the 1.
fn deadline_ms(tx: &Tx, lease: &Lease) -> u64 {
    tx.context().time_ms.saturating_add(lease.ttl_ms()).saturating_add(1)
}

/// Stores a lease with a deadline record at this time, and returns the name of that record.
fn index(tx: &Tx, id: i64, lease: Lease, indexed_ms: u64) -> Name {
    let name = names::deadline(indexed_ms, id);
    store(tx, id, &Lease { indexed_ms, ..lease });
    tx.put(name.clone(), Bytes::new());
    name
}

pub(crate) async fn grant(tx: &Tx, request: &LeaseGrantRequest) -> Result<LeaseResponse> {
    if tx.context().is_full {
        return Err(Error::NO_SPACE);
    } else if request.ttl > LEASE_SECONDS_MAX {
        return Err(Error::TTL_TOO_LARGE);
    }
    let mut id = request.id;
    while id == NO_LEASE || find(tx, id).await?.is_some() {
        if request.id != NO_LEASE {
            return Err(Error::LEASE_EXISTS);
        }
        id = (tx.random() >> 1) as i64;
    }
    let mut lease = Lease {
        ttl_seconds: request.ttl.max(LEASE_SECONDS_MIN),
        deadline_ms: 0,
        indexed_ms: 0,
        writes_bytes: 0,
    };
    lease.deadline_ms = deadline_ms(tx, &lease);
    let name = index(tx, id, lease, lease.deadline_ms);
    (tx.memo::<Term>().first_deadline).replace_with(|first| name.min(first.clone()));
    let ttl = lease.ttl_seconds;
    Ok(LeaseResponse { header: None, id, ttl })
}

pub(crate) async fn keep_alive(tx: &Tx, id: i64) -> Result<LeaseResponse> {
    let lease = find(tx, id).await?;
    if let Some(lease) = lease
        && !active(Mutant::RenewalIgnored)
    {
        let deadline_ms = deadline_ms(tx, &lease).max(lease.deadline_ms);
        store(tx, id, &Lease { deadline_ms, ..lease });
    }
    let ttl = lease.map_or(0, |lease| lease.ttl_seconds);
    Ok(LeaseResponse { header: None, id, ttl })
}

/// Deletes a lease, and all its keys in one revision.
pub(crate) async fn revoke(history: &mut History<'_>, id: i64) -> Result<()> {
    let tx = history.tx;
    let lease = find(tx, id).await?.ok_or(Error::LEASE_NOT_FOUND)?;
    tx.delete(names::lease(id));
    tx.delete(names::deadline(lease.indexed_ms, id));
    if lease.writes_bytes == 0 {
        return Ok(());
    }
    delete_keys(history, id).await
}

async fn delete_keys(history: &mut History<'_>, id: i64) -> Result<()> {
    let tx = history.tx;
    let mut attached = Walk::under(names::attached(id, &[]), PAGE_RECORDS_MAX);
    while let Some((name, _)) = attached.next(tx).await {
        let key = names::attached_key_in(&name);
        let record = history.key_record(&key).await?;
        if let Some(record) = record.filter(|record| !record.metadata.is_deleted()) {
            history.delete(&key, record).await?;
        }
    }
    Ok(())
}

pub(crate) async fn time_to_live(
    history: &History<'_>,
    request: &LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse> {
    if request.keys && history.state.is_deleting {
        return Err(Error::DELETING);
    }
    let tx = history.tx;
    let mut response = LeaseTimeToLiveResponse {
        id: request.id,
        ttl: -1,
        ..LeaseTimeToLiveResponse::default()
    };
    let Some(lease) = find(tx, request.id).await? else {
        return Ok(response);
    };
    response.ttl = (end_ms(tx, &lease).saturating_sub(tx.context().time_ms) / 1_000) as i64;
    response.granted_ttl = lease.ttl_seconds;
    let mut attached = Walk::under(names::attached(request.id, &[]), PAGE_RECORDS_MAX);
    while request.keys
        && let Some((name, _)) = attached.next(tx).await
    {
        response.keys.push(names::attached_key_in(&name));
    }
    Ok(response)
}

pub(crate) async fn list(tx: &Tx) -> Result<LeaseLeasesResponse> {
    let mut records = Walk::under(names::LEASES, PAGE_RECORDS_MAX);
    let mut leases = Vec::new();
    while let Some((name, _)) = records.next(tx).await {
        tx.hold(ITEM_BYTES)?;
        leases.extend(names::lease_in(&name).map(|id| LeaseId { id }));
    }
    Ok(LeaseLeasesResponse { header: None, leases })
}

/// Revokes some of the leases that have ended, each in a revision of its own.
pub(crate) async fn sweep(tx: &Tx) -> SweepResult {
    // No lease can be revoked without the bucket's state, so its failure is the whole task's.
    let state = History::open(tx).await?.state;
    if state.is_loading {
        return Ok(SweepProgress::Done);
    }
    term_began_ms(tx);
    let term = tx.memo::<Term>();
    let now_ms = tx.context().time_ms;
    let may_revoke = term.may_revoke(now_ms);
    let lag_ms = |name: &Name| names::time_in(name).and_then(|at_ms| now_ms.checked_sub(at_ms));
    let start = term.first_deadline.borrow().clone();
    if lag_ms(&start).is_none() {
        return Ok(Swept::default().report(tx, Task::Leases));
    }
    if !may_revoke || state.is_deleting {
        return Ok(SweepProgress::Waiting);
    }
    let end = end_of(names::DEADLINES);
    let page = tx.scan(Range::forwards(start, end.clone(), DEADLINES_PER_STEP)).await;
    let mut first = page.next.unwrap_or(end);
    let mut records = 0;
    for (name, _) in page.records {
        let has_time = records == 0 || !tx.should_yield();
        let id = match names::lease_in(&name) {
            Some(id) if has_time && lag_ms(&name).is_some() => id,
            _ => {
                first = first.min(name);
                break;
            }
        };
        let item = Bytes::copy_from_slice(&id.to_be_bytes());
        let outcome = tx.sweep_item(&item, tx.operation(on_due(tx, id))).await;
        tx.delete(name);
        if let Some(moved) = outcome.unwrap_or_else(|_| Some(postpone(tx, id))) {
            first = first.min(moved);
        }
        tx.settle();
        records += 1;
    }
    // An abort rolls deletions back, so the cursor is saved only now.
    let lag_ms = lag_ms(&first);
    term.first_deadline.replace(first);
    Ok(Swept { records, lag_ms }.report(tx, Task::Leases))
}

/// Revokes a lease whose deadline record is due. If it was renewed, returns the name of its new deadline record.
async fn on_due(tx: &Tx, id: i64) -> Result<Option<Name>> {
    let mut history = History::open(tx).await?;
    match find(tx, id).await?.map(|lease| (lease, end_ms(tx, &lease))) {
        Some((lease, end_ms)) if end_ms > tx.context().time_ms => return Ok(Some(index(tx, id, lease, end_ms))),
        Some(_) => revoke(&mut history, id).await?,
        // The deadline is a spare one, or a salvage has lost the lease's record, whose keys must not stay for ever.
        None => delete_keys(&mut history, id).await?,
    }
    history.save();
    Ok(None)
}

/// Gives a lease that can't be revoked a later deadline record, so that it does not hold up the others. Its own record
/// may be the damaged one, so `indexed_ms` stays stale, and a client's revocation leaves a spare deadline behind.
fn postpone(tx: &Tx, id: i64) -> Name {
    let name = names::deadline(tx.context().time_ms + RETRY_MS, id);
    tx.put(name.clone(), Bytes::new());
    name
}
