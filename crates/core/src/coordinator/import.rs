//! A whole record from elsewhere, merged at w homes: its dots, context and expiry stay as they are, and importing it again
//! changes nothing. Only what was deleted or cleared since is signed anew, in last-writer-wins buckets: a backup brings back
//! what it holds. What it says is a client's claim: no clock in it may be ahead, and beside what is there already it may not
//! make more of a key than a put could.

use std::sync::Arc;

use crate::bucket::{Bucket, Conflict};
use crate::causality::marks::ReplacedRequest;
use crate::causality::{ClientContext, Expiry, LwwRecord, Payload, Record, RequestMark, RequestMarks, SiblingsRecord};
use crate::command;
use crate::coordinator::read_round::{ReadRound, RoundState};
use crate::coordinator::spread::{Signer, Spread, SpreadState};
use crate::coordinator::validate::{self, CheckedTarget};
use crate::coordinator::{Event, Meta, Progress};
use crate::limits::{CLOCK_AHEAD_MS_MAX, CONTEXT_ENTRIES_MAX};
use crate::message::{ReadWant, Space};
use crate::outcome::{Cause, Failure, Outcome, Written};
use crate::quorum::QuorumSize;
use crate::site::Site;
use crate::time::{Hlc, Wall};

/// The number of the only write of an import: none of a client's put, which may prune a context.
const ATTEMPT: u16 = u16::MAX;

/// An import in flight.
#[derive(Debug)]
pub struct Importing {
    meta: Meta,
    plan: CheckedTarget,
    size: QuorumSize,
    record: Arc<Record>,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// What the homes hold of the key.
    Reading(Box<ReadRound>),
    Spreading(Spread),
}

impl Importing {
    /// Checks the record, and reads first what is there.
    pub fn start(meta: Meta, command: command::Import, site: &mut Site) -> Option<Self> {
        let command::Import {
            target,
            record,
            options,
        } = command;
        let checked = validate::plan(&target, site).and_then(|plan| {
            fits(&plan.bucket, &record, site.now.wall)?;
            plan.write_need(&options, site)?;
            let size = plan.write_size(&options);
            validate::writable(&plan, size, true, site)?;
            let read_size = plan.read_size(&options, site)?;
            Ok((plan, size, read_size))
        });
        let (plan, size, read_size) = match checked {
            Ok(checked) => checked,
            Err(failure) => return validate::fail(meta, failure, site),
        };
        let mut names = vec![plan.key.clone()];
        if plan.key.is_field() {
            names.push(plan.key.with_sort_key(&[]));
        }
        let mut round = ReadRound::start(meta, &plan.homes, read_size, ReadWant::records(names), false, site);
        let state = round.state(site);
        let mut import = Self {
            meta,
            plan,
            size,
            record: Arc::new(*record),
            stage: Stage::Reading(Box::new(round)),
        };
        (import.on_read(state, site) == Progress::Continue).then_some(import)
    }

    /// Answers, acknowledgements, losses, the deadline.
    pub fn on(&mut self, event: Event, site: &mut Site) -> Progress {
        match &mut self.stage {
            Stage::Reading(round) => {
                let state = round.on(event, site);
                self.on_read(state, site)
            }
            Stage::Spreading(spread) => {
                let state = spread.on(event, site);
                self.on_spread(state, site)
            }
        }
    }

    fn on_read(&mut self, state: RoundState, site: &mut Site) -> Progress {
        let Stage::Reading(round) = &self.stage else {
            return Progress::Continue;
        };
        let merged = match state {
            RoundState::Pending => return Progress::Continue,
            RoundState::Failed(cause) => return self.finish(Outcome::Failed(Failure::refused(cause)), site),
            RoundState::Ready => round.merged(),
        };
        let held = merged.record(&self.plan.key);
        match &*self.record {
            Record::Siblings(brought) => {
                if let Some(held) = held.and_then(|held| held.as_siblings()) {
                    let mut merged = brought.clone();
                    merged.merge(held);
                    if let Err(failure) = has_room(&self.plan.bucket, &merged, held) {
                        return self.finish(Outcome::Failed(failure), site);
                    }
                }
            }
            Record::Lww(brought) => {
                let head = merged.record(&self.plan.key.with_sort_key(&[]));
                let head = head.filter(|_| self.plan.key.is_field()).and_then(|head| head.as_lww());
                let cleared_at = merged.cleared_at(&self.plan.key);
                let held = held.and_then(|held| held.as_lww());
                if let Some(floor) = deleted_at(brought, held, head, cleared_at, site.now.wall) {
                    if !site.is_clock_sound() {
                        let failure = Failure::refused(Cause::Busy { retry_after_ms: 1_000 });
                        return self.finish(Outcome::Failed(failure), site);
                    }
                    self.record = Arc::new(Record::Lww(signed_anew(brought, floor, site)));
                }
            }
        }
        let spread = spread(self.meta, &self.plan, self.size, &self.record, site);
        self.stage = Stage::Spreading(spread);
        Progress::Continue
    }

    fn on_spread(&mut self, state: SpreadState, site: &mut Site) -> Progress {
        if state == SpreadState::Outdated {
            return self.spread_again(site);
        }
        let Stage::Spreading(spread) = &self.stage else {
            return Progress::Continue;
        };
        let outcome = match state {
            SpreadState::Pending | SpreadState::Outbid(_) | SpreadState::Outdated => return Progress::Continue,
            SpreadState::Reached => Outcome::Written(Written {
                context: match &*self.record {
                    Record::Siblings(record) => ClientContext::Dots(record.context().clone()),
                    Record::Lww(record) => ClientContext::Clock(record.highest()),
                },
                answered: spread.answered(),
            }),
            SpreadState::Failed(failure) => Outcome::Failed(failure),
        };
        self.finish(outcome, site)
    }

    fn spread_again(&mut self, site: &mut Site) -> Progress {
        // A number of a read: it is none of a client's put.
        let attempt = site.next_attempt();
        if let Stage::Spreading(spread) = &mut self.stage {
            *spread = spread.again(attempt, site);
            let state = spread.state();
            return self.on_spread(state, site);
        }
        Progress::Continue
    }

    fn finish(&mut self, outcome: Outcome, site: &mut Site) -> Progress {
        site.finish(self.meta.origin, outcome);
        Progress::Done
    }
}

/// Up to when the key was deleted, if that hides what is brought and nothing newer stands there.
fn deleted_at(
    brought: &LwwRecord,
    held: Option<&LwwRecord>,
    head: Option<&LwwRecord>,
    cleared_at: Hlc,
    wall: Wall,
) -> Option<Hlc> {
    let cleared_at = cleared_at.max(head.map_or(Hlc::ZERO, |head| head.cleared_at));
    let mut merged = brought.clone();
    held.into_iter().for_each(|held| merged.merge(held));
    let is_hidden = brought.is_visible(wall, Hlc::ZERO) && !merged.is_visible(wall, cleared_at);
    is_hidden.then(|| merged.highest().max(cleared_at))
}

/// The same value with the same expiry, written now.
fn signed_anew(brought: &LwwRecord, floor: Hlc, site: &mut Site) -> LwwRecord {
    let stamp = site.minter.mint_stamp(&mut site.clock, site.now.wall, floor);
    let at = brought.expires_at();
    LwwRecord {
        stamp,
        payload: brought.payload.clone(),
        cleared_at: brought.cleared_at,
        expiry: Expiry { stamp, at },
        marks: RequestMarks::new(),
    }
}

/// Sends the record to every reachable home, this node included.
fn spread(meta: Meta, plan: &CheckedTarget, size: QuorumSize, record: &Arc<Record>, site: &mut Site) -> Spread {
    let space = Space::of_write(record.is_tombstone());
    let records = vec![(plan.key.clone(), Arc::clone(record))];
    let signer = Signer::Home { strict: true };
    let mut spread = Spread::start(meta, ATTEMPT, &plan.homes, size, signer, space, records, site);
    // A home that holds something newer keeps it: that is what a merge is.
    spread.yield_to_winner();
    spread.ask_own(site);
    spread
}

/// The record is of the bucket's kind, its values are no longer than the bucket allows, and it was not written in the future.
fn fits(bucket: &Bucket, record: &Record, now: Wall) -> Result<(), Failure> {
    let payload_bytes_max = match (bucket.conflict, record) {
        (Conflict::Siblings, Record::Siblings(record)) => {
            has_room(bucket, record, &SiblingsRecord::default())?;
            let payloads = record.siblings.iter().map(|(_, version)| &version.payload);
            payloads.map(value_bytes).max().unwrap_or(0)
        }
        (Conflict::Lww, Record::Lww(record)) => value_bytes(&record.payload),
        (Conflict::Siblings, Record::Lww(_)) => return Err(other_kind(bucket, "keeps siblings", "last-writer-wins")),
        (Conflict::Lww, Record::Siblings(_)) => return Err(other_kind(bucket, "is last-writer-wins", "siblings")),
    };
    let limit = u64::from(bucket.value_bytes_max);
    if payload_bytes_max > limit {
        return Err(Failure::refused(Cause::ValueTooLarge {
            limit,
            actual: payload_bytes_max,
        }));
    }
    let ahead_ms = latest(record).0.saturating_sub(now.0);
    if ahead_ms > CLOCK_AHEAD_MS_MAX {
        let (ahead, most) = (ahead_ms / 1_000, CLOCK_AHEAD_MS_MAX / 1_000);
        return Err(Failure::refused(Cause::BadRequest(format!(
            "the record was written {ahead} s from now by this node's clock, and may be {most} s ahead of it; set the clocks \
             right, or import it after that moment"
        ))));
    }
    Ok(())
}

/// The latest clock that decides anything in a record.
fn latest(record: &Record) -> Wall {
    let marks = record.marks();
    let replaced = marks.replaced().iter().map(ReplacedRequest::at);
    let signed = marks.as_slice().iter();
    match record {
        // A repeat is answered with the order of its mark.
        Record::Lww(record) => signed
            .map(|mark| mark.order.wall())
            .chain(replaced)
            .fold(record.highest().wall(), Wall::max),
        Record::Siblings(_) => signed.map(RequestMark::at).chain(replaced).max().unwrap_or_default(),
    }
}

/// A record with siblings makes no more of its key than a put may, unless as much is there already.
fn has_room(bucket: &Bucket, merged: &SiblingsRecord, held: &SiblingsRecord) -> Result<(), Failure> {
    let (limit, actual) = (bucket.siblings_max, merged.siblings.len() as u32);
    if actual > limit && merged.siblings.len() > held.siblings.len() {
        return Err(Failure::refused(Cause::TooManySiblings { limit, actual }));
    }
    let (most, entries) = (CONTEXT_ENTRIES_MAX + limit as usize, merged.seen.entries());
    if entries > most && entries > held.seen.entries() {
        return Err(Failure::refused(Cause::BadRequest(format!(
            "the context of the key would have {entries} entries, and can have {most}; write the key anew where it comes \
             from, and export it again"
        ))));
    }
    Ok(())
}

fn value_bytes(payload: &Payload) -> u64 {
    match payload {
        Payload::Value(value) => value.data.len() as u64,
        Payload::Tombstone | Payload::HashHead => 0,
    }
}

fn other_kind(bucket: &Bucket, is: &str, other: &str) -> Failure {
    let text = format!(
        "bucket '{}' {is}, and the record comes from a {other} bucket; import it into one of its own kind",
        bucket.name
    );
    Failure::refused(Cause::BadRequest(text))
}
