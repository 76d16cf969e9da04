//! Applying a write to one record: a pure step from the current record to the next. Writes are *stamped* (given their
//! dot or timestamp) here and nowhere else, on state that includes what is not yet durable, so that two puts in one
//! batch never share a dot. A put's `base` is what a quorum read found before it. A record's `marks` remember the
//! client request ids that it has answered, so that a retry is not applied twice. An *actor* is the writer named in a
//! dot; it ends with its node's *actor epoch*.

use std::sync::Arc;

use crate::available::increments;
use crate::available::observed_removes::{spread_expiry, with_hidden_saved};
use crate::base::limits::{CONTEXT_ENTRIES_MAX, CONTEXT_TOKEN_CHARS_MAX, SIBLINGS_BYTES_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::bucket::StorageClass;
use crate::model::causality::codec::record_hash;
use crate::model::causality::{
    ActorEpochs, Context, Dot, Earlier, Expiry, LwwRecord, Payload, Record, RequestRecord, SiblingsRecord, Timestamp,
    Version, token,
};
use crate::model::key::RecordKey;
use crate::model::outcome::{Cause, Failure};
use crate::site::Site;
use crate::site::actor::Lineage;
use crate::site::change::{Change, Changed, PutKind, PutToStamp, Registers, Stamped};

/// Applies one change to the current record. `head` is that of a field's key, if the same job has changed it.
pub(crate) fn apply(
    key: &RecordKey,
    change: Change,
    current: Option<&Arc<Record>>,
    head: Option<&LwwRecord>,
    site: &mut Site,
) -> Changed {
    if let Some(incoming) = change.incoming() {
        increments::record_returned(key, incoming, current.map(AsRef::as_ref), site);
    }
    let saved = head.and_then(|head| with_hidden_saved(current.map(AsRef::as_ref), &change, head, site));
    let mut changed = match (changed_by(key, change, saved.as_ref().or(current), site), saved) {
        (Changed::Unchanged { stamped, .. }, Some(record)) => Changed::New { record, stamped },
        (changed, _) => changed,
    };
    spread_expiry(&mut changed, site);
    changed
}

#[inline]
fn changed_by(key: &RecordKey, change: Change, current: Option<&Arc<Record>>, site: &mut Site) -> Changed {
    match change {
        Change::Note(head) if current.is_none() && head.as_lww() == Some(&LwwRecord::default()) => Changed::Unchanged {
            record: None,
            stamped: Stamped::Nothing,
        },
        Change::Note(head) => merged(current, &head, None),
        Change::Merge(incoming) => {
            let changed = merged(current, &incoming, None);
            if active(Mutant::PruneInMerge) {
                return pruned(key, changed, current, site);
            }
            changed
        }
        Change::TakePut(incoming) => {
            let changed = merged(current, &incoming, None);
            if brings_a_sibling(&changed, current) {
                return pruned(key, changed, current, site);
            }
            changed
        }
        Change::Registers(registers) if !registers.registers.shares.is_empty() => {
            incremented(key, *registers, current, site)
        }
        Change::Registers(registers) => {
            let incoming = Arc::new(Record::Lww(registers.registers));
            merged(current, &incoming, registers.base.as_ref())
        }
        Change::Put(put) => stamped(key, *put, current, Lineage::Record, site),
        Change::Collect(hash) if let Some(erasure) = erasure_of(key, hash, current, site) => {
            merged(current, &erasure, None)
        }
        Change::Gc(hash) | Change::Collect(hash) => match current {
            Some(record) if record_hash(key, record) == hash => Changed::Removed,
            record => Changed::Unchanged {
                record: record.cloned(),
                stamped: Stamped::Nothing,
            },
        },
        Change::Fold(hash, actor_epochs) => folded(key, hash, &actor_epochs, current, site),
    }
}

/// Merges the registers of an update whose share has new increments.
fn incremented(key: &RecordKey, update: Registers, current: Option<&Arc<Record>>, site: &mut Site) -> Changed {
    let mut record = match on_base(current, update.base.as_ref()).map(Arc::unwrap_or_clone) {
        Some(Record::Lww(record)) => record,
        Some(Record::Siblings(_)) => return mismatch(),
        None => LwwRecord::default(),
    };
    let mut registers = update.registers;
    let steps = std::mem::take(&mut registers.shares);
    record.merge(&registers);
    for steps in steps.as_slice() {
        // An expiry that has arrived since the read may have passed, and must not take these steps.
        let mut read =
            (update.base.as_deref().and_then(Record::as_lww)).map_or_else(LwwRecord::default, LwwRecord::expiry_alone);
        read.merge(&registers.expiry_alone());
        increments::add_observed(key, &mut record, *steps, read.lifetime(), site);
    }
    Changed::New {
        record: Arc::new(Record::Lww(record)),
        stamped: Stamped::Nothing,
    }
}

/// The tombstone that a dead record with this hash becomes, if it is not to be removed yet.
fn erasure_of(key: &RecordKey, hash: u128, current: Option<&Arc<Record>>, site: &Site) -> Option<Arc<Record>> {
    let record = current.filter(|record| site.is_erased_first(key, record) && record_hash(key, record) == hash)?;
    Some(Arc::new(Record::Lww(LwwRecord::erasure(record.highest_hlc()))))
}

/// Drops the context entries of ended actor epochs, if the record is still the one with this hash.
fn folded(
    key: &RecordKey,
    hash: u128,
    actor_epochs: &ActorEpochs,
    current: Option<&Arc<Record>>,
    site: &mut Site,
) -> Changed {
    let held = current.filter(|record| record_hash(key, record) == hash);
    let folded = match held.map(AsRef::as_ref) {
        Some(Record::Siblings(record)) => record.folded(actor_epochs, &site.context_limits),
        Some(Record::Lww(_)) | None => None,
    };
    let Some(folded) = folded else {
        return Changed::Unchanged {
            record: current.cloned(),
            stamped: Stamped::Nothing,
        };
    };
    site.stats.folded_contexts += 1;
    Changed::New {
        record: Arc::new(Record::Siblings(folded)),
        stamped: Stamped::Nothing,
    }
}

/// The merge's result, with an overlong context pruned.
fn pruned(key: &RecordKey, changed: Changed, current: Option<&Arc<Record>>, site: &mut Site) -> Changed {
    let Changed::New { record, stamped } = changed else {
        return changed;
    };
    let entries = match &*record {
        Record::Siblings(merged) => merged.seen.entries(),
        Record::Lww(_) => 0,
    };
    if entries <= site.context_limits.entries_max {
        return Changed::New { record, stamped };
    }
    let mut record = (*record).clone();
    if let Record::Siblings(merged) = &mut record {
        let before = current.and_then(|held| held.as_siblings()).cloned().unwrap_or_default();
        let mut fresh = merged.grown_since(&before.seen);
        let is_held = |dot: Dot| merged.siblings.iter().any(|sibling| sibling.0 == dot);
        let replaced = before.siblings.iter().filter(|sibling| !is_held(sibling.0));
        fresh.extend(replaced.map(|sibling| sibling.0.actor));
        // Pruning goes by when each context entry last grew. An entry without such a time is dated now, since it may be
        // the newest of all.
        merged.record_growth(&merged.seen.clone(), site.now.wall);
        let dropped = merged.prune(&site.context_limits, &fresh);
        site.record_long_context(key, entries, dropped);
    }
    Changed::New {
        record: Arc::new(record),
        stamped,
    }
}

/// True if a merge brought a version that this replica had not seen: the put itself, as a rule.
fn brings_a_sibling(changed: &Changed, current: Option<&Arc<Record>>) -> bool {
    let Changed::New { record, .. } = changed else {
        return false;
    };
    let Record::Siblings(merged) = &**record else {
        return false;
    };
    let seen = current.and_then(|held| held.as_siblings()).map(|held| &held.seen);
    let mut siblings = merged.siblings.iter();
    siblings.any(|sibling| seen.is_none_or(|seen| !seen.covers(sibling.0)))
}

/// The current record with `base` merged in.
fn on_base(current: Option<&Arc<Record>>, base: Option<&Arc<Record>>) -> Option<Arc<Record>> {
    match (current, base) {
        (Some(current), Some(base)) if current != base => {
            let mut record = (**current).clone();
            record.merge(base).ok()?;
            Some(Arc::new(record))
        }
        (Some(current), _) => Some(Arc::clone(current)),
        (None, base) => base.cloned(),
    }
}

fn replaces(new: &Record, old: &Record) -> bool {
    new.as_lww()
        .zip(old.as_lww())
        .is_some_and(|(new, old)| new.replaces(old))
}

fn merged(current: Option<&Arc<Record>>, incoming: &Arc<Record>, base: Option<&Arc<Record>>) -> Changed {
    let Some(start) = on_base(current, base).filter(|start| !replaces(incoming, start)) else {
        return Changed::New {
            record: Arc::clone(incoming),
            stamped: Stamped::Nothing,
        };
    };
    let mut record = (*start).clone();
    if record.merge(incoming).is_err() {
        return mismatch();
    }
    if current.is_some_and(|current| **current == record) {
        return Changed::Unchanged {
            record: current.cloned(),
            stamped: Stamped::Nothing,
        };
    }
    Changed::New {
        record: Arc::new(record),
        stamped: Stamped::Nothing,
    }
}

/// Stamps a put on the current record, or on the hint for a replica.
pub(crate) fn stamped(
    key: &RecordKey,
    put: PutToStamp,
    current: Option<&Arc<Record>>,
    lineage: Lineage,
    site: &mut Site,
) -> Changed {
    let start = on_base(current, put.base.as_ref());
    match &put.kind {
        PutKind::Siblings { .. } => {
            let record = match start.as_deref() {
                Some(Record::Siblings(record)) => record.clone(),
                Some(Record::Lww(_)) => return mismatch(),
                None => SiblingsRecord::default(),
            };
            put_sibling(key, put, record, start, current, lineage, site)
        }
        PutKind::Lww { .. } | PutKind::ClearPartition { .. } => {
            let record = match start.as_deref() {
                Some(Record::Lww(record)) => record.without_payload(),
                Some(Record::Siblings(_)) => return mismatch(),
                None => LwwRecord::default(),
            };
            put_lww(put, record, start, current, site)
        }
    }
}

fn put_sibling(
    key: &RecordKey,
    put: PutToStamp,
    mut record: SiblingsRecord,
    start: Option<Arc<Record>>,
    current: Option<&Arc<Record>>,
    lineage: Lineage,
    site: &mut Site,
) -> Changed {
    let PutKind::Siblings { context, siblings_max } = put.kind else {
        unreachable!("checked by the caller")
    };
    // A read-first put (a Redis SET) replaces what its quorum read found, but its client sent no context and saw none
    // of that. So the context in its answer covers only the put's own dot, and so does the answer to a retry, whatever
    // came since.
    let (context, sent) = match (context, put.base.as_deref()) {
        (Some(context), _) => (context, None),
        (None, _) if active(Mutant::UnreadReplaced) => (record.seen.clone(), Some(Context::new())),
        (None, Some(Record::Siblings(base))) => (base.seen.clone(), Some(Context::new())),
        (None, Some(Record::Lww(_)) | None) => (Context::new(), None),
    };
    if let Some((id, body)) = &put.request
        && let Some(earlier) = record.marks.find(id, *body, site.now.wall)
    {
        let sent = sent.unwrap_or(context);
        let answer = match earlier {
            // Cover every dot that the request got: a replica that holds one of them may not know of the others.
            Earlier::Answered(mark) => record
                .marks
                .stampings_of(mark.dot)
                .dots
                .into_iter()
                .fold(sent, with_dot),
            // The write was replaced, so the context need not cover its dot.
            Earlier::Replaced => sent,
            Earlier::OtherRequest => return Changed::Refused(Failure::refused(Cause::RequestIdReused)),
        };
        return repeated(start, current, Stamped::Repeat(answer));
    }
    if put.request.is_some() && !site.can_date_request_ids() {
        return clock_disputed();
    }
    let bucket = site.catalog.bucket(key.bucket());
    let bytes_max = bucket.map_or(SIBLINGS_BYTES_MAX, |bucket| bucket.siblings_bytes_max());
    if let Err(cause) = check_growth(&record, &context, &put.payload, siblings_max, bytes_max) {
        return Changed::Refused(Failure::refused(cause));
    }
    let dot = site.stamper.next_dot(&record.seen, lineage);
    if bucket.is_some_and(|bucket| bucket.storage == StorageClass::Memory) {
        site.stamper.record_stamped_in_memory();
    }
    let written_at = site.clock.stamp(site.now.wall, Hlc::ZERO);
    let limits = site.context_limits;
    let long_from = limits.timed_from.min(limits.entries_max);
    let may_be_long = record.seen.entries() + context.entries() + 1 > long_from || !record.growth.is_empty();
    let replaced = record.replaced_by(&context).map(|dot| dot.actor);
    let before = may_be_long.then(|| (record.seen.clone(), replaced.collect::<Vec<_>>()));
    record.put(
        &context,
        dot,
        Version {
            payload: put.payload,
            written_at,
            expires_at: put.expires_at,
        },
    );
    if let Some(request) = put.request {
        let order = record.marks.next_order(site.now.wall);
        record.mark(RequestRecord::new(order, site.now.wall, request, dot));
    }
    let entries = record.seen.entries();
    if let Some((before, replaced)) = before {
        if entries > limits.timed_from || !record.growth.is_empty() {
            let at = written_at.wall();
            record.record_growth(&before, at);
            // Other replicas hold the replaced siblings until they hear of this put, so the entries that cover those
            // must not be pruned next.
            replaced.iter().for_each(|&actor| record.growth.record(actor, at));
        }
        if entries > limits.entries_max {
            let fresh = [record.grown_since(&before), replaced].concat();
            // A fallback (a stand-in for a replica that is down) does not know which siblings the replicas hold, so it
            // leaves pruning to them.
            let dropped = match lineage {
                Lineage::Record => record.prune(&limits, &fresh),
                Lineage::Kept(_) => Vec::new(),
            };
            site.stats.contexts_over_limit += 1;
            site.record_long_context(key, entries, dropped);
        }
    }
    site.stats.context_entries_max = site.stats.context_entries_max.max(record.seen.entries() as u64);
    let sent = if active(Mutant::PutAnswersRecordContext) {
        record.seen.clone()
    } else {
        sent.unwrap_or(context)
    };
    Changed::New {
        record: Arc::new(Record::Siblings(record)),
        stamped: Stamped::Dot(dot, with_dot(sent, dot)),
    }
}

/// A node must be able to send whatever it stores: the record to its peers, and the context to a client who sends it
/// back. Merges may already have exceeded these limits, so a put that does not add to the excess is accepted.
fn check_growth(
    record: &SiblingsRecord,
    context: &Context,
    payload: &Payload,
    limit: u32,
    bytes_max: u64,
) -> Result<(), Cause> {
    let mut actual = 1;
    let mut bytes = payload.value_bytes();
    for version in record.left_by(context) {
        actual += 1;
        bytes += version.payload.value_bytes();
    }
    if actual > limit && actual > record.siblings.len() as u32 {
        return Err(Cause::TooManySiblings { limit, actual });
    }
    if actual > 1 && bytes > bytes_max.max(record.value_bytes()) {
        let limit = actual - 1;
        return Err(Cause::TooManySiblings { limit, actual });
    }
    if record.seen.entries() + context.entries() > CONTEXT_ENTRIES_MAX && !record.seen.descends(context) {
        let mut seen = record.seen.clone();
        seen.merge(context);
        if !token::fits(&seen) {
            return Err(Cause::BadContext(format!(
                "with this context the key's own would not fit into {CONTEXT_TOKEN_CHARS_MAX} characters; read the \
                 key, and send the context of that answer"
            )));
        }
    }
    Ok(())
}

#[inline]
fn put_lww(
    put: PutToStamp,
    mut record: LwwRecord,
    start: Option<Arc<Record>>,
    current: Option<&Arc<Record>>,
    site: &mut Site,
) -> Changed {
    if let Some((id, body)) = &put.request
        && let Some(earlier) = record.marks.find(id, *body, site.now.wall)
    {
        let timestamp = match earlier {
            Earlier::Answered(mark) => Timestamp {
                hlc: mark.order,
                dot: mark.dot,
            },
            // The write that replaced it has a greater timestamp.
            Earlier::Replaced => record.timestamp,
            Earlier::OtherRequest => return Changed::Refused(Failure::refused(Cause::RequestIdReused)),
        };
        return repeated(start, current, Stamped::Timestamp(timestamp));
    }
    if put.request.is_some() && !site.can_date_request_ids() {
        return clock_disputed();
    }
    let (floor, is_head, looked_up) = match put.kind {
        PutKind::Lww {
            floor,
            is_head,
            looked_up,
        } => (floor, is_head, looked_up),
        PutKind::ClearPartition { floor } => (floor, true, None),
        PutKind::Siblings { .. } => unreachable!("checked by the caller"),
    };
    let floor = floor.max(record.highest());
    let timestamp = match looked_up {
        Some(at) if at > floor => site.stamper.timestamp_at(at),
        Some(_) => return Changed::Passed(floor),
        None => site.stamper.next_timestamp(&mut site.clock, site.now.wall, floor),
    };
    record.timestamp = timestamp;
    record.payload = put.payload;
    if is_head {
        record.cleared_at = timestamp.hlc;
    }
    if put.expires_at.is_some() {
        record.expiry = Expiry {
            timestamp,
            at: put.expires_at,
        };
    }
    if let Some(request) = put.request {
        record.mark(RequestRecord::new(timestamp.hlc, site.now.wall, request, timestamp.dot));
    }
    Changed::New {
        record: Arc::new(Record::Lww(record)),
        stamped: Stamped::Timestamp(timestamp),
    }
}

/// Answers a retried request. If only other replicas know of it, this one merges their record first: it must not count
/// towards the quorum for a write that it does not hold.
fn repeated(start: Option<Arc<Record>>, current: Option<&Arc<Record>>, stamped: Stamped) -> Changed {
    match start {
        Some(record) if current != Some(&record) => Changed::New { record, stamped },
        record => Changed::Unchanged { record, stamped },
    }
}

fn with_dot(mut context: Context, dot: Dot) -> Context {
    if active(Mutant::ContextRoundedUp) {
        context.merge(&Context::from_parts([(dot.actor, dot.counter)], []));
    }
    context.insert(dot);
    context
}

fn clock_disputed() -> Changed {
    Changed::Refused(Failure::refused(Cause::Unavailable(
        "the clocks of the nodes that can be reached are over a minute apart, so a request id can't be dated; set the \
         clocks right or bring the other nodes back"
            .into(),
    )))
}

fn mismatch() -> Changed {
    Changed::Refused(Failure::refused(Cause::BadRequest(
        "the stored record is of another kind than its bucket: the data directory belongs to another configuration"
            .into(),
    )))
}
