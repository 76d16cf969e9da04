//! Import: merges whole exported records at w replicas, those of a partition with one read and one write. Dots,
//! contexts and expiry are kept, so importing is idempotent. In last-writer-wins buckets, what was deleted or cleared
//! since gets a new timestamp, so that a backup restores what it holds. A record is untrusted input: merged with the
//! existing one it may not exceed the limits of a put, and a clock in the future is not taken over, since a later `DEL`
//! of a hash would not hide such a field.
//!
//! A bucket that is *hidden* from clients takes every record of its kind as it is, without a read. Only a restore can
//! reach it, and a backup holds the results of merges at the replicas, which may exceed any limit of a put.

use std::sync::Arc;

use crate::available::coordinator::lifecycle::{Meta, OperationProgress, Started};
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::read_round::{ReadRound, RoundState, Sources};
use crate::available::coordinator::replicate::{Replication, ReplicationState, StampedBy, Write};
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::base::limits::{
    CLOCK_AHEAD_MS_MAX, CONTEXT_ENTRIES_MAX, CONTEXT_TOKEN_CHARS_MAX, FIELDS_BYTES_MAX, IMPORT_BYTES_MAX,
    REQUEST_RECORDS_MAX, SHARES_MAX, STEP_RECORDS_MAX,
};
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::{Bucket, Conflict};
use crate::model::causality::{ClientContext, Expiry, LwwRecord, Payload, Record, SiblingsRecord, token};
use crate::model::command::{self, Options};
use crate::model::key::RecordKey;
use crate::model::outcome::{Cause, Failure, Outcome, Written};
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::model::storage::Space;
use crate::protocol::message::Records;
use crate::site::Site;
use crate::site::event::Event;

/// The attempt number of an import's only write. It differs from those of client puts, which may prune a context.
const ATTEMPT: u16 = u16::MAX;

#[derive(Debug)]
pub(crate) struct Importing {
    meta: Meta,
    /// The checked target of the first record.
    plan: CheckedTarget,
    size: QuorumSize,
    /// In key order.
    records: Records,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// A quorum read finds what the replicas hold of the keys.
    Reading(Box<ReadRound>),
    /// The records are being written to the replicas.
    Spreading(Replication),
}

/// Divides an import into parts that [`Importing`] takes: sorted records of one partition, each name once, and no more
/// than a step may write.
///
/// # Errors
/// As [`validate::plan`].
pub(crate) fn parts_of(command: command::Import, site: &Site) -> Result<Vec<command::Import>, Failure> {
    if command.records.len() == 1 {
        return Ok(vec![command]);
    }
    let mut named = Vec::with_capacity(command.records.len());
    for brought in command.records {
        named.push((validate::plan(&brought.0, site)?.key, brought));
    }
    named.sort_by(|a, b| a.0.cmp(&b.0));
    let mut parts: Vec<command::Import> = Vec::new();
    let mut last: Option<RecordKey> = None;
    let mut bytes: usize = 0;
    for (key, brought) in named {
        let is_beside = |last: RecordKey| last != key && site.routing.place_of(&last) == site.routing.place_of(&key);
        let weight = brought.1.weight();
        bytes += weight;
        let may_join = last.is_some_and(is_beside) && bytes <= FIELDS_BYTES_MAX;
        match parts.last_mut() {
            Some(part) if may_join && part.records.len() < STEP_RECORDS_MAX as usize => part.records.push(brought),
            Some(_) | None => {
                let records = vec![brought];
                let options = command.options;
                parts.push(command::Import { records, options });
                bytes = weight;
            }
        }
        last = Some(key);
    }
    Ok(parts)
}

impl Importing {
    /// Checks the records of one of [`parts_of`], and reads first what is there.
    pub(crate) fn start(meta: Meta, command: command::Import, site: &mut Site) -> Started<Self> {
        let options = command.options;
        let plan = validate::plan(&command.records[0].0, site)?;
        let mut records = Records::with_capacity(command.records.len());
        for (target, record) in command.records {
            fits(&plan.bucket, &record)?;
            let key = site.record_key(&plan.bucket, &target.key, &target.sort);
            records.push((key, Arc::new(record)));
        }
        let size = plan.write_size(
            &Options {
                strict: true,
                ..options
            },
            site,
        )?;
        let stage = if plan.bucket.is_hidden {
            Stage::Spreading(replication(meta, &plan, size, &records, site))
        } else {
            let read_size = plan.read_size(&options, site)?;
            let want = ReadWant::records(names_of(&records));
            let mut round = ReadRound::start(Sources::all(false), meta, &plan.replicas, read_size, want, site);
            if records.len() > 1 {
                round.bytes_max = FIELDS_BYTES_MAX;
            }
            Stage::Reading(Box::new(round))
        };
        let mut import = Box::new(Self {
            meta,
            plan,
            size,
            records,
            stage,
        });
        // The quorum may be out of reach from the start.
        Ok(import.on(Event::Check, site).keep(import))
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match &mut self.stage {
            Stage::Reading(round) => match round.on(event, site) {
                RoundState::Pending => OperationProgress::Continue,
                RoundState::Failed(cause) => self.meta.fail(Failure::refused(cause), site),
                RoundState::Ready => {
                    let merged = round.merged();
                    self.write(&merged, site)
                }
            },
            Stage::Spreading(replication) => {
                let mut state = replication.on(event, site);
                if state == ReplicationState::Outdated {
                    // Use a read's attempt number, so that this is not taken for a client's put.
                    state = replication.restart(site.next_attempt(), site);
                }
                let lacks_space = replication.lacks_space();
                self.on_spread(state, lacks_space, site)
            }
        }
    }

    fn write(&mut self, merged: &Merged, site: &mut Site) -> OperationProgress {
        if let Err(failure) = self.reconcile(merged, site) {
            return self.meta.fail(failure, site);
        }
        self.stage = Stage::Spreading(replication(self.meta, &self.plan, self.size, &self.records, site));
        OperationProgress::Continue
    }

    /// Decides what to write, given what the replicas hold.
    fn reconcile(&mut self, merged: &Merged, site: &mut Site) -> Result<(), Failure> {
        // This node's clock decides what has expired, and may have to give records new timestamps.
        if !site.is_clock_healthy() {
            let text = "this node's clock is too far off its peers'; set it right, or import at another node";
            return Err(Failure::refused(Cause::Unavailable(text.into())));
        }
        // The head (main record) of a hash among the imported records hides its fields just as a stored one does. It
        // sorts before them.
        let mut brought_head: Option<(RecordKey, Hlc)> = None;
        for (key, record) in &mut self.records {
            let mut cleared_at = merged.cleared_at(key);
            if key.is_field() {
                let head = key.with_sort_key(&[]);
                let held = merged.record(&head).and_then(|held| held.as_lww());
                let brought = brought_head.as_ref().filter(|brought| brought.0 == head);
                cleared_at = cleared_at.max(held.map_or(Hlc::ZERO, |held| held.cleared_at));
                cleared_at = cleared_at.max(brought.map_or(Hlc::ZERO, |brought| brought.1));
            }
            reconcile_one(record, merged.record(key), cleared_at, &self.plan.bucket, site)?;
            if let Some(head) = record.as_lww()
                && key.sort_key().is_empty()
            {
                brought_head = Some((key.clone(), head.cleared_at));
            }
        }
        Ok(())
    }

    fn on_spread(&self, state: ReplicationState, lacks_space: bool, site: &mut Site) -> OperationProgress {
        match state {
            ReplicationState::Reached(answered) => {
                let context = match &*self.records[0].1 {
                    Record::Siblings(record) => ClientContext::Dots(record.context().clone()),
                    Record::Lww(record) => ClientContext::Clock(record.highest()),
                };
                self.meta.finish(Outcome::Written(Written { context, answered }), site)
            }
            // A restore waits for missing replicas, but must not wait for space: its own buckets have taken that.
            ReplicationState::Failed(_) if self.plan.bucket.is_hidden && lacks_space => {
                self.meta.fail(Failure::unknown(Cause::DiskFull), site)
            }
            ReplicationState::Failed(cause) => self.meta.fail(Failure::unknown(cause), site),
            _ => OperationProgress::Continue,
        }
    }
}

/// The names to read: those of the records, and the heads of fields.
fn names_of(records: &Records) -> Vec<RecordKey> {
    let mut names: Vec<RecordKey> = records.iter().map(|entry| entry.0.clone()).collect();
    let fields = records.iter().filter(|entry| entry.0.is_field());
    names.extend(fields.map(|entry| entry.0.with_sort_key(&[])));
    names.sort_unstable();
    names.dedup();
    names
}

/// Makes an imported record into the one to write. `held` is what the replicas have. `cleared_at` is the clock of the
/// last FLUSHDB, or deletion of the hash, which hides all records up to it.
fn reconcile_one(
    record: &mut Arc<Record>,
    held: Option<&Arc<Record>>,
    cleared_at: Hlc,
    bucket: &Bucket,
    site: &mut Site,
) -> Result<(), Failure> {
    let wall = site.now.wall;
    if let Some(held) = held
        && let mut both = Record::clone(record)
        && both.merge(held).is_ok()
    {
        check_limits(bucket, &both, Some(held))?;
    }
    let is_ahead = |record: &Record| record.latest().0 > wall.0.saturating_add(CLOCK_AHEAD_MS_MAX);
    // If the replicas' own record is in the future too, the two clocks can be compared. But a forged one must leave
    // room for later writes.
    let has_room = record.latest() <= Hlc::IMPOSSIBLE.possible().wall();
    let is_comparable = has_room && held.is_some_and(|held| is_ahead(held));
    if is_ahead(record) && !is_comparable {
        let is_visible = |held: &&Arc<Record>| held.as_lww().is_some_and(|held| held.is_visible(wall, cleared_at));
        // Nothing tells which value is newer. The existing one stays, so a second import undoes no later write.
        *record = match held.filter(is_visible) {
            Some(held) => Arc::clone(held),
            None => Arc::new(Record::clone(record).no_later_than(wall)),
        };
    }
    if let Record::Lww(brought) = &**record
        && let Some(floor) = deleted_at(brought, held.and_then(|held| held.as_lww()), cleared_at, wall)
    {
        *record = Arc::new(Record::Lww(stamped_anew(&brought.totalled(Hlc::ZERO), floor, site)));
    }
    Ok(())
}

/// The clock of the key's deletion, if that hides the imported record or a part of its count, and nothing newer is
/// there.
fn deleted_at(brought: &LwwRecord, held: Option<&LwwRecord>, cleared_at: Hlc, wall: Wall) -> Option<Hlc> {
    let mut merged = brought.clone();
    held.into_iter().for_each(|held| merged.merge(held));
    let shown = |record: &LwwRecord, cleared_at| record.totalled(cleared_at).payload.clone();
    let is_cut = !brought.shares.is_empty()
        && !held.is_some_and(|held| held.is_visible(wall, cleared_at))
        && shown(&merged, cleared_at) != shown(brought, Hlc::ZERO);
    let is_hidden = brought.is_visible(wall, Hlc::ZERO) && (is_cut || !merged.is_visible(wall, cleared_at));
    is_hidden.then(|| merged.highest().max(cleared_at))
}

/// The same value with the same expiry, written now.
fn stamped_anew(brought: &LwwRecord, floor: Hlc, site: &mut Site) -> LwwRecord {
    let timestamp = site.stamper.next_timestamp(&mut site.clock, site.now.wall, floor);
    let at = brought.expires_at();
    LwwRecord {
        timestamp,
        payload: brought.payload.clone(),
        cleared_at: brought.cleared_at,
        expiry: Expiry { timestamp, at },
        ..LwwRecord::default()
    }
}

/// Sends the records to every reachable replica, this node included.
fn replication(meta: Meta, plan: &CheckedTarget, size: QuorumSize, records: &Records, site: &mut Site) -> Replication {
    let write = Write {
        meta,
        size,
        space: Space::of_write(records.iter().all(|entry| entry.1.is_tombstone())),
        stamped_by: StampedBy::Replica { strict: true },
    };
    let mut replication = Replication::start(write, ATTEMPT, &plan.replicas, records.clone(), site);
    // A replica that holds something newer keeps it, as in any merge.
    replication.yields = true;
    replication.ask_own(site);
    replication
}

/// The record is of the bucket's kind, and within its limits.
fn fits(bucket: &Bucket, record: &Record) -> Result<(), Failure> {
    let check = |payload: &Payload| match payload {
        Payload::Value(value) => validate::value(value, bucket),
        _ => Ok(()),
    };
    match (bucket.conflict, record) {
        (Conflict::Siblings, Record::Lww(_)) => return Err(other_kind(bucket, "keeps siblings", "last-writer-wins")),
        (Conflict::Lww | Conflict::Merge, Record::Siblings(_)) => {
            return Err(other_kind(bucket, "is last-writer-wins", "siblings"));
        }
        (Conflict::Lww, Record::Lww(record)) if record.needs_merging() => {
            return Err(other_kind(bucket, "has no counters or sets", "merging"));
        }
        _ if bucket.is_hidden => return Ok(()),
        (Conflict::Siblings, Record::Siblings(record)) => {
            record
                .siblings
                .iter()
                .try_for_each(|(_, version)| check(&version.payload))?;
        }
        (Conflict::Lww | Conflict::Merge, Record::Lww(record)) => check(&record.payload)?,
    }
    check_limits(bucket, record, None)
}

/// Checks that the merged record is within the limits of a put, unless the existing one exceeds them as much.
fn check_limits(bucket: &Bucket, merged: &Record, held: Option<&Record>) -> Result<(), Failure> {
    let too_much = |what: String| {
        let text = format!("the key would {what}; write it anew where it comes from, and export it again");
        Err(validate::bad_request(text))
    };
    // A record has a request record for each request id that it remembers. A sibling may have two, if two replicas
    // coordinated its request.
    let most = REQUEST_RECORDS_MAX + 2 * bucket.siblings_max as usize;
    let marks = merged.marks().as_slice().len();
    if marks > most.max(held.map_or(0, |held| held.marks().as_slice().len())) {
        return too_much(format!("remember {marks} requests, and can remember {most}"));
    }
    let shares_in = |record: &Record| record.as_lww().map_or(0, |record| record.shares.as_slice().len());
    let most = 2 * SHARES_MAX;
    let shares = shares_in(merged);
    if shares > most.max(held.map_or(0, shares_in)) {
        return too_much(format!("have {shares} shares, and can have {most}"));
    }
    let Some(merged) = merged.as_siblings() else {
        return Ok(());
    };
    let nothing = SiblingsRecord::default();
    let held = held.and_then(Record::as_siblings).unwrap_or(&nothing);
    let limit = bucket.siblings_max;
    let actual = merged.siblings.len() as u32;
    if actual > limit && merged.siblings.len() > held.siblings.len() {
        return Err(Failure::refused(Cause::TooManySiblings { limit, actual }));
    }
    // More than a put may leave: concurrent puts at different replicas add up, and their backup must still be
    // restorable.
    let most = IMPORT_BYTES_MAX as u64;
    let bytes = merged.value_bytes();
    if bytes > most.max(held.value_bytes()) {
        return too_much(format!("have siblings of {bytes} bytes, and can have {most}"));
    }
    let most = CONTEXT_ENTRIES_MAX + limit as usize;
    let entries = merged.seen.entries();
    if entries > most.max(held.seen.entries()) {
        return too_much(format!("have a context of {entries} entries, and can have {most}"));
    }
    if merged.seen != held.seen && !token::fits(&merged.seen) {
        return too_much(format!(
            "have a context that does not fit into {CONTEXT_TOKEN_CHARS_MAX} characters"
        ));
    }
    Ok(())
}

fn other_kind(bucket: &Bucket, is: &str, other: &str) -> Failure {
    let text = format!(
        "bucket '{}' {is}, and the record comes from a {other} bucket; import it into one of its own kind",
        bucket.name
    );
    validate::bad_request(text)
}
