//! Read-modify-write of a Redis key, at [one of its replicas](crate::available::eligibility::rank): take the key's
//! lock, read at quorum, compute, commit head and fields in one batch while replicating them, and answer once w
//! replicas hold them durably. Updates of the same kind that wait for the lock are coalesced with it (`coalesced.rs`).
//! A Redis key's *head* is its record with the empty sort key; the fields of a hash are further records under it. An
//! update is *superseded* if a replica holds a greater timestamp that its read missed; it is then computed again,
//! unless it is an increment, which would count twice.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::available::coordinator::clock_scan::ClockScan;
use crate::available::coordinator::coalesced::{CoalescedFate, CoalescedUpdates};
use crate::available::coordinator::fold;
use crate::available::coordinator::lifecycle::{Meta, OperationProgress, Started};
use crate::available::coordinator::read_round::{RoundState, Sources};
use crate::available::coordinator::replicate::{StampedBy, Write};
use crate::available::coordinator::siblings_key::SiblingsKey;
use crate::available::coordinator::update_retry::Earlier;
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::available::coordinator::view::Gathering;
use crate::available::coordinator::write_round::{WriteRound, WriteState, cannot_stamp, ring_changed};
use crate::available::eligibility::{hand_over, has_successor};
use crate::base::features;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time, Wall};
use crate::cluster;
use crate::model::bucket::Conflict;
use crate::model::causality::{LwwRecord, Timestamp};
use crate::model::command::{Command, UpdateKey};
use crate::model::keyspace::{self, Chain, NextTimestamp, Resets, Update, Want};
use crate::model::outcome::{Answered, Cause, Failure, Outcome};
use crate::model::quorum::{QuorumSize, Tally};
use crate::model::storage::Space;
use crate::protocol::message::Refusal;
use crate::site::Site;
use crate::site::change::Change;
use crate::site::event::Event;
use crate::site::key_locks::WaitingUpdate;
use crate::site::local::Origin;
use crate::site::step_aside::Role;

#[derive(Debug)]
pub(crate) struct Updating {
    meta: Meta,
    command: UpdateKey,
    pub(super) plan: CheckedTarget,
    /// The bucket was read-only when the update began, so it is a program that may only read.
    pub(super) is_fenced: bool,
    read_size: QuorumSize,
    /// The name of the key's lock: the prefix that all its records share.
    group: Bytes,
    want: Want,
    /// This update's own reply, held until the commit ends.
    share: CoalescedFate,
    coalesced: CoalescedUpdates,
    /// What this update's superseded attempts have read and written.
    earlier: Earlier,
    /// The first and last timestamps of the current attempt.
    stamped: Option<(Timestamp, Timestamp)>,
    /// New timestamps must be above this.
    floor: Hlc,
    round: WriteRound,
    /// When the update got its turn.
    began_at: Option<Time>,
    gathered: Option<Box<Gathering>>,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Locking,
    /// The update waits, because another replica is about to become the primary.
    Held,
    Reading,
    Scanning(Box<ClockScan>),
    Writing,
}

impl Updating {
    /// Checks, then queues for the key's lock.
    pub(crate) fn start(meta: Meta, command: UpdateKey, site: &mut Site) -> Started<Self> {
        let strict = command.options.strict;
        let plan = validate::plan(&command.target, site)?;
        validate::update(&command.update, &plan.bucket)?;
        let read_size = plan.read_size(&command.options, site)?;
        let mut round = WriteRound::new(Write {
            meta,
            size: plan.write_size(&command.options, site)?,
            space: Space::of_write(command.update.frees_space()),
            stamped_by: StampedBy::Replica { strict },
        });
        // Increments add up whoever runs them, but would count twice if they were computed again.
        round.needs_primary = !command.update.is_increment();
        round.is_repeatable = !command.update.counts() || active(Mutant::IncrementRecomputed);
        let reading = || Tally::of_read(&plan.replicas, read_size, site.routing.own_dc());
        validate::reachable(&plan, reading, strict, site)?;
        let want = keyspace::want_of(&command.update);
        validate::one_step(&want)?;
        let mut op = Box::new(Self {
            group: Bytes::copy_from_slice(plan.key.group()),
            is_fenced: plan.bucket.fence.is_closed(),
            meta,
            command,
            plan,
            read_size,
            want,
            share: CoalescedFate::default(),
            coalesced: CoalescedUpdates::default(),
            earlier: Earlier::default(),
            stamped: None,
            floor: Hlc::ZERO,
            round,
            began_at: None,
            gathered: None,
            stage: Stage::Locking,
        });
        let waiting = || WaitingUpdate {
            op: meta.id,
            command: op.command.clone(),
            deadline: meta.deadline,
        };
        if !site.lock(&op.group, meta.id, waiting) {
            return Ok(Some(op));
        }
        Ok(op.take_turn(site).keep(op))
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match (&mut self.stage, event) {
            (Stage::Locking, Event::LockGranted) | (Stage::Held, Event::Check) => {
                if self.is_outdated(site) {
                    self.plan_anew(site)
                } else {
                    self.take_turn(site)
                }
            }
            (Stage::Locking, Event::Coalesced(outcome)) => self.on_carried(outcome, site),
            (Stage::Locking, Event::Deadline) if !site.locks.is_untouched(&self.group, self.meta.id) => {
                self.fail(Failure::unknown(self.plan.deadline(self.round.write.size, site)), site)
            }
            (Stage::Locking | Stage::Held, Event::Deadline) => {
                self.fail(Failure::refused(self.plan.deadline(self.round.write.size, site)), site)
            }
            (Stage::Locking | Stage::Held, _) => OperationProgress::Continue,
            (Stage::Reading, event) => {
                let Some(gathering) = &mut self.gathered else {
                    return OperationProgress::Continue;
                };
                let state = gathering.on(event, &self.want, site);
                self.on_read(state, site)
            }
            (Stage::Scanning(scan), event) => {
                let state = scan.on(event, site);
                self.on_read(state, site)
            }
            (Stage::Writing, event) => {
                let state = self.round.on(event, &self.plan, site);
                self.on_written(state, site)
            }
        }
    }

    /// The lock's holder coalesced this update with its own; `None`: it could not run it, and did nothing.
    fn on_carried(&mut self, outcome: Option<Outcome>, site: &mut Site) -> OperationProgress {
        if let Some(outcome) = outcome {
            return self.meta.finish(outcome, site);
        }
        let command = Command::Update(self.command.clone());
        if self.is_outdated(site) || site.routing.is_changing() {
            site.plan_anew(Refusal::WrongEpoch, self.meta.origin, command, self.meta.deadline);
            return OperationProgress::Done;
        }
        if hand_over(self.meta.origin, command, self.meta.deadline, site) {
            return OperationProgress::Done;
        }
        self.fail(Failure::refused(cannot_stamp(site)), site)
    }

    fn is_outdated(&self, site: &Site) -> bool {
        site.routing.epoch_at(site.routing.place_of(&self.plan.key)) != self.plan.replicas.epoch
    }

    /// The ring has changed and another replica may run the key's updates by now, so earlier reads are discarded.
    fn plan_anew(&mut self, site: &mut Site) -> OperationProgress {
        if self.share.is_tried() || self.coalesced.are_tried() {
            return self.fail(Failure::unknown(ring_changed()), site);
        }
        // The coalesced updates may have been planned on the new ring already.
        self.coalesced.put_back(&self.group, site);
        site.unlock(&self.group, self.meta.id);
        let command = Command::Update(self.command.clone());
        site.plan_anew(Refusal::WrongEpoch, self.meta.origin, command, self.meta.deadline);
        OperationProgress::Done
    }

    /// The update's partition and its epoch (version in the ring), if this node is the primary replica there.
    fn led(&self, site: &Site) -> Option<(cluster::PartId, u64)> {
        self.plan.replicas.first().filter(|first| first.node == site.id)?;
        let (partition, bucket) = site.routing.place_of(&self.plan.key);
        let placement = site.routing.ring().placement_of(bucket)?;
        Some((
            cluster::PartId { placement, partition },
            site.routing.epoch_at((partition, bucket)).0,
        ))
    }

    /// True if the update must end before another replica becomes the primary.
    #[must_use]
    pub(crate) fn delays_handover(&self, site: &Site) -> bool {
        let is_draining = |(place, epoch)| site.handovers.is_draining(place, epoch, site.now.time);
        self.is_running() && self.led(site).is_some_and(is_draining)
    }

    /// True once the update has begun to read.
    #[must_use]
    pub(crate) fn is_running(&self) -> bool {
        !matches!(self.stage, Stage::Locking | Stage::Held)
    }

    /// True from the read of an update that does more than increment, until its writes are at the local replica.
    #[must_use]
    pub(crate) fn is_about_to_reset(&self) -> bool {
        self.is_running() && self.round.records().is_empty() && !self.command.update.is_increment()
    }

    /// Runs the update, which has the key's lock, unless the key's primary replica is changing.
    fn take_turn(&mut self, site: &mut Site) -> OperationProgress {
        let now = site.now.time;
        let is_contested = || has_successor(&Command::Update(self.command.clone()), &self.plan.replicas, site);
        let held_until = match site.step_aside.role {
            Role::Aside { .. }
                if active(Mutant::AsideRunsForwarded) && matches!(self.meta.origin, Origin::Forwarder(..)) =>
            {
                None
            }
            Role::Aside { .. } if is_contested() => return self.plan_anew(site),
            Role::Draining { until, .. } | Role::Returning { until, .. } if is_contested() => Some(until),
            _ => self
                .led(site)
                .and_then(|(place, epoch)| site.handovers.waits_until(place, epoch, now)),
        };
        if let Some(until) = held_until {
            self.stage = Stage::Held;
            // A change of role wakes the update in any case.
            if until > now {
                site.looks.insert(until, self.meta.id);
            }
            return OperationProgress::Continue;
        }
        self.began_at = Some(now);
        self.read(site)
    }

    fn read(&mut self, site: &mut Site) -> OperationProgress {
        self.stage = Stage::Reading;
        // A program that only reads must not share the refusal of one that writes.
        if !self.is_fenced {
            self.coalesced
                .choose(&self.command, self.meta.deadline, site, &self.group);
        }
        self.want = self.coalesced.want(keyspace::want_of(&self.command.update));
        let sources = Sources {
            // A fallback with a hint for one of the updates may lack what another needs.
            replicas_alone: self.coalesced.is_company()
                || matches!(self.command.update, Update::Chain(_) | Update::Program(_)),
            ..Sources::quorum(self.command.options.strict)
        };
        let mut gathering = Box::new(Gathering::new(self.meta, self.plan.clone(), self.read_size, sources));
        gathering.replaces_key = !self.coalesced.is_company() && self.command.update.is_plain_set();
        let state = gathering.compare(&self.want, site);
        self.gathered = Some(gathering);
        self.on_read(state, site)
    }

    fn on_read(&mut self, state: RoundState, site: &mut Site) -> OperationProgress {
        match state {
            RoundState::Pending => OperationProgress::Continue,
            RoundState::Failed(cause) => {
                if self.coalesced.leave_behind() && site.now.time < self.meta.deadline {
                    return self.read(site);
                }
                self.fail(Failure::refused(cause), site)
            }
            RoundState::Ready => self.read_further(site),
        }
    }

    /// Reads what else the update must know, and computes it once that is nothing.
    fn read_further(&mut self, site: &mut Site) -> OperationProgress {
        let gathering = self.gathered.as_mut().expect("the update has read");
        let wall = site.expiry_wall();
        if let Stage::Scanning(scan) = &self.stage {
            if scan.has_live_head && gathering.gathered.is_expired(wall) && !active(Mutant::ScanTakesNextLife) {
                return self.read(site);
            }
            gathering.gathered.pass_clocks(scan.highest, wall);
            return self.compute(site);
        }
        let seen = self.earlier.taken_back(&gathering.gathered);
        let state = match keyspace::second_read(&self.command.update, &seen, wall, self.plan.bucket.conflict) {
            Some(want) if self.want != want => {
                self.want = want;
                gathering.compare(&self.want, site)
            }
            _ if keyspace::needs_all_clocks(&self.command.update, &self.want, &seen, wall, site.now.wall) => {
                let (scan, state) = ClockScan::start(gathering, self.meta.deadline, site);
                self.stage = Stage::Scanning(scan);
                state
            }
            _ => return self.compute(site),
        };
        self.on_read(state, site)
    }

    /// Computes the new last-writer-wins registers (value, expiry, time of deletion) and asks the local replica to
    /// commit them, on top of what the quorum holds.
    fn compute(&mut self, site: &mut Site) -> OperationProgress {
        // The clock may have jumped since the update began.
        if !site.is_clock_healthy() {
            return self.hand_over(site);
        }
        let Some(mut gathering) = self.gathered.take() else {
            return OperationProgress::Continue;
        };
        if self.plan.bucket.conflict == Conflict::Siblings {
            return self.compute_on_siblings(&gathering, site);
        }
        if self.command.update.counts() {
            (gathering.records.iter()).for_each(|(key, record)| fold::ask_if_long(key, record, site));
        }
        let string_bytes = gathering.gathered.string_bytes();
        let coalesced = self.coalesced.coalesce(&self.group, string_bytes, site);
        let wall = site.expiry_wall();
        let floor = self.floor.max(gathering.gathered.highest());
        // Writes of an earlier attempt that were not superseded are at fewer than w replicas: those not overwritten now
        // are sent along.
        let mut standing = std::mem::take(&mut self.earlier.records);
        standing.retain(|(key, record)| gathering.gathered.shows(key, record));
        if let Cow::Owned(before) = self.earlier.taken_back(&gathering.gathered) {
            gathering.gathered = before;
        }
        let mut programs = site.programs_of(&self.command);
        let resets = match self.plan.bucket.conflict {
            Conflict::Merge => Resets::Observed,
            Conflict::Lww | Conflict::Siblings if site.has_feature(features::RELEASE_0_6) => Resets::Blind,
            Conflict::Lww | Conflict::Siblings => Resets::BlindDuringUpgrade,
        };
        let mut timestamps = Timestamps {
            resets,
            expiry_of_new_key: self.plan.bucket.expiry_of_new_key(site.agreed_wall()),
            site,
            floor,
            stamped: None,
        };
        let mut chain = Chain {
            head: &self.plan.key,
            gathered: &mut gathering.gathered,
            wall,
            value_bytes_max: self.plan.bucket.value_bytes_max,
            writes: BTreeMap::new(),
        };
        let conflict = self.plan.bucket.conflict;
        let mut apply = |update: &Update, is_last| match (update, &mut programs) {
            (Update::Program(program), Some(programs)) => {
                programs.apply(program, &mut chain, conflict, &mut timestamps)
            }
            _ => chain.apply_steps(update, conflict, is_last, &mut timestamps),
        };
        self.share.set(apply(&self.command.update, coalesced.is_empty()));
        for update in coalesced {
            update.share.set(apply(&update.waiting.command.update, false));
        }
        let writes = chain.writes;
        self.stamped = timestamps.stamped;
        self.round.is_repeatable &= !(writes.values().any(LwwRecord::takes_writes) && self.command.update.resets());
        standing.retain(|(key, _)| !writes.contains_key(key.sort_key()));
        if writes.is_empty() && standing.is_empty() {
            gathering.repair(site);
            return self.answer(gathering.answered, site);
        } else if self.is_fenced {
            return self.fail(Failure::refused(Cause::ReadOnly), site);
        }
        self.coalesced.tell_too_early(site);
        // If several rounds have read a record, the first one's state is taken: the update was computed on it.
        let mut found = SmallVec::<_, 4>::from_iter(&gathering.records);
        found.sort_by(|a, b| a.0.cmp(&b.0));
        let written = writes.into_iter().map(|(sort, registers)| {
            let key = self.plan.key.with_sort_key(&sort);
            let first = found.get(found.partition_point(|record| record.0 < key));
            let base = first.filter(|record| record.0 == key);
            let base = base.map(|record| Arc::clone(&record.1));
            (key, Change::registers(base, registers, resets))
        });
        let standing = standing.into_iter();
        let standing =
            standing.map(|(key, record)| (key, Change::registers(Some(record), LwwRecord::default(), resets)));
        let changes = written.chain(standing).collect();
        drop(found);
        self.gathered = Some(gathering);
        self.stage = Stage::Writing;
        if active(Mutant::ReadOfOldRing) {
            self.plan.replicas = site.routing.replicas_of(&self.plan.key);
        }
        let attempt = self.round.begin(&self.plan);
        site.ask_change(attempt, changes, self.round.write.space, self.meta.deadline);
        OperationProgress::Continue
    }

    /// Runs programs, the only updates of a bucket that keeps siblings. Their put is never superseded.
    fn compute_on_siblings(&mut self, gathering: &Gathering, site: &mut Site) -> OperationProgress {
        let programs = site.programs_of(&self.command);
        let mut key = SiblingsKey::new(gathering.own_record().cloned(), &self.plan.bucket, site.expiry_wall());
        self.share.set(key.apply(&self.command.update, programs.as_ref()));
        for update in self.coalesced.coalesce(&self.group, key.value_bytes(), site) {
            let reply = key.apply(&update.waiting.command.update, programs.as_ref());
            update.share.set(reply);
        }
        let Some(put) = key.into_put() else {
            gathering.repair(site);
            return self.answer(gathering.answered, site);
        };
        if self.is_fenced {
            return self.fail(Failure::refused(Cause::ReadOnly), site);
        }
        self.stage = Stage::Writing;
        let attempt = self.round.begin(&self.plan);
        let changes = vec![(self.plan.key.clone(), Change::Put(Box::new(put)))];
        site.ask_change(attempt, changes, self.round.write.space, self.meta.deadline);
        OperationProgress::Continue
    }

    /// The local record is unreadable or the clock is unhealthy. Another replica takes over, unless an earlier attempt
    /// was stamped here.
    fn hand_over(&mut self, site: &mut Site) -> OperationProgress {
        let command = Command::Update(self.command.clone());
        if !self.share.is_tried() && !self.coalesced.are_tried() {
            if hand_over(self.meta.origin, command, self.meta.deadline, site) {
                self.coalesced.requeue(site);
                site.unlock(&self.group, self.meta.id);
                return OperationProgress::Done;
            }
            // The unreadable record may belong to one of the coalesced updates.
            if self.coalesced.put_back(&self.group, site) {
                return self.read(site);
            }
        }
        self.fail(Failure::refused(cannot_stamp(site)), site)
    }

    fn on_written(&mut self, state: WriteState, site: &mut Site) -> OperationProgress {
        match state {
            WriteState::Pending => OperationProgress::Continue,
            WriteState::Reached(answered) => self.answer(answered, site),
            // A write that the quorum read missed has a greater timestamp: recompute on top of it.
            WriteState::Superseded(winner) => {
                self.floor = self.floor.max(winner);
                let read = self.gathered.as_ref().map_or(&[][..], |gathering| &gathering.records);
                self.earlier.add(self.stamped, read, self.round.records());
                self.share.try_again();
                self.coalesced.try_again();
                self.read(site)
            }
            WriteState::WrongRing => self.plan_anew(site),
            // `Passed` concerns only puts with a request id, so an update never gets it.
            WriteState::Passed(_) | WriteState::NotHere => self.hand_over(site),
            WriteState::Failed(failure) => self.fail(failure, site),
        }
    }

    fn answer(&mut self, answered: Answered, site: &mut Site) -> OperationProgress {
        if let Some(began_at) = self.began_at {
            let now = site.now.time;
            site.lateness.on_update(now.0.saturating_sub(began_at.0), now);
        }
        self.end(&Ok(answered), site)
    }

    fn fail(&mut self, failure: Failure, site: &mut Site) -> OperationProgress {
        self.end(&Err(failure), site)
    }

    fn end(&mut self, fate: &Result<Answered, Failure>, site: &mut Site) -> OperationProgress {
        site.unlock(&self.group, self.meta.id);
        site.finish(self.meta.origin, self.share.outcome(fate));
        self.coalesced.tell(fate, site);
        OperationProgress::Done
    }
}

/// Gives the writes of an update their timestamps.
struct Timestamps<'a> {
    site: &'a mut Site,
    floor: Hlc,
    /// The first and last timestamps used.
    stamped: Option<(Timestamp, Timestamp)>,
    expiry_of_new_key: Option<Wall>,
    resets: Resets,
}

impl NextTimestamp for Timestamps<'_> {
    fn expiry_of_new_key(&self) -> Option<Wall> {
        self.expiry_of_new_key
    }

    fn resets(&self) -> Resets {
        self.resets
    }

    fn stamp(&mut self) -> Timestamp {
        let timestamp = self
            .site
            .stamper
            .next_timestamp(&mut self.site.clock, self.site.now.wall, self.floor);
        self.floor = timestamp.hlc;
        self.stamped.get_or_insert((timestamp, timestamp)).1 = timestamp;
        timestamp
    }
}
