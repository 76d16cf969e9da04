//! Quorum writes: a put or delete, coordinated by a replica of its key or a stand-in (*fallback*). *Stamps* the version
//! with a dot or timestamp, replicates the record during the local sync, and answers once w replicas hold it durably.
//!
//! ```text
//! (reads first: request ids, Redis SET on siblings) ─▶ stamping ─▶ spreading ─w durable─▶ answered
//!                                                        ▲   superseded  │
//!                                                        └───────────────┘
//! ```

use std::sync::Arc;

use crate::available::coordinator::idempotence::body_hash;
use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::put_checks::{check, plan_of};
use crate::available::coordinator::read_round::{ReadRound, RoundState, Sources};
use crate::available::coordinator::replicate::{Replication, ReplicationState, StampedBy};
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::available::eligibility::hand_over;
use crate::base::id::NodeId;
use crate::base::limits::RESTAMPS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::Conflict;
use crate::model::causality::{ClientContext, Payload, Record};
use crate::model::command::{self, Command, PutAction, PutContext};
use crate::model::outcome::{Cause, Certainty, Failure, Outcome, Written};
use crate::model::question::Question;
use crate::model::quorum::{Need, QuorumSize, Replica};
use crate::model::read::ReadWant;
use crate::model::storage::Space;
use crate::protocol::message::{Attempt, Refusal, WriteResult};
use crate::site::Site;
use crate::site::change::{Change, Changed, PutKind, PutToStamp, Stamped};
use crate::site::event::{Compared, Event};
use crate::site::local::{Local, RunsAt};

/// The failure of a write that waited too long for the disk's backlog. The retry delay is long, since such a disk needs
/// more than a moment.
pub(crate) const DISK_IS_BEHIND: Cause = Cause::Busy { retry_after_ms: 1_000 };

#[derive(Debug)]
pub(crate) struct Putting {
    meta: Meta,
    plan: CheckedTarget,
    need: Need,
    command: command::Put,
    /// Set if this node is no replica of the key, and stamps as the fallback for the named replica.
    fallback_for: Option<NodeId>,
    /// The hash of what the client asked for, by which a retry is recognized.
    body: u64,
    expires_at: Option<Wall>,
    /// What the read before the put has found.
    base: Option<Arc<Record>>,
    /// The put's timestamp must be above this.
    floor: Hlc,
    /// 1, plus one for each time the put was *superseded* (a replica held a greater timestamp) and stamped again.
    attempt: u16,
    /// The dot or timestamp that the put was given.
    stamped: Stamped,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// A quorum of this size is asked whether it agrees with the local record.
    Comparing(QuorumSize),
    Reading(Box<ReadRound>),
    Stamping,
    /// The put waits for the ring: this node has heard of a change and does not act on it yet.
    Waiting,
    Spreading(Replication),
}

impl Putting {
    /// Checks, then reads first if the put needs it, else stamps.
    pub(crate) fn start(meta: Meta, command: command::Put, runs_at: RunsAt, site: &mut Site) -> Option<Self> {
        match plan_of(&command, site).and_then(|plan| Self::prepare(meta, command, plan, runs_at, site)) {
            Ok(mut put) => {
                let progress = if put.reads_first() {
                    put.read(site)
                } else {
                    put.stamp(site)
                };
                (progress == OperationProgress::Continue).then_some(put)
            }
            Err(failure) => validate::fail(meta, failure, site),
        }
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match (&mut self.stage, event) {
            (&mut Stage::Comparing(r), Event::Compared(compared)) => match compared {
                Compared::Agreed(agreed) => {
                    self.on_base(&Merged::agreed(agreed.answer, site.routing.partitions()), site)
                }
                Compared::Disputed => self.read_records(r, Sources::near(), site),
                Compared::Unknown => self.read_records(r, Sources::quorum(false), site),
            },
            (Stage::Comparing(_), Event::Deadline) => self.fail(self.plan.deadline(self.need.count()), site),
            (Stage::Reading(round), event) => {
                let state = round.on(event, site);
                self.on_read(state, site)
            }
            (Stage::Stamping, Event::Changed(mut changes)) => match changes.pop() {
                Some((_, changed)) => self.on_stamped(changed, site),
                None => OperationProgress::Continue,
            },
            (Stage::Stamping | Stage::Waiting, Event::Deadline) => {
                // The local replica may still stamp it.
                let cause = self.plan.deadline(self.need.count());
                self.finish(
                    Outcome::Failed(Failure {
                        cause,
                        certainty: Certainty::Unknown,
                    }),
                    site,
                )
            }
            (Stage::Stamping, Event::Wrote(from, attempt, result)) if from == site.id && attempt == self.attempt => {
                self.refused_locally(&result, site)
            }
            (Stage::Stamping, Event::Refused(from, attempt, Refusal::WrongEpoch))
                if from == site.id && attempt == self.attempt =>
            {
                self.plan_anew(site)
            }
            (Stage::Stamping, Event::Refused(from, attempt, Refusal::Busy))
                if from == site.id && attempt == self.attempt =>
            {
                self.fail(DISK_IS_BEHIND, site)
            }
            (Stage::Waiting, Event::Check) => self.plan_anew(site),
            (Stage::Comparing(_) | Stage::Stamping | Stage::Waiting, _) => OperationProgress::Continue,
            (Stage::Spreading(replication), event) => {
                let state = replication.on(event, site);
                self.on_spread(state, site)
            }
        }
    }

    fn prepare(
        meta: Meta,
        mut command: command::Put,
        plan: CheckedTarget,
        runs_at: RunsAt,
        site: &mut Site,
    ) -> Result<Self, Failure> {
        check(&command, &plan.bucket)?;
        let need = plan.write_need(&command.options, site)?;
        validate::writable(&plan, plan.write_size(&command.options), command.options.strict, site)?;
        let fallback_for = match runs_at {
            RunsAt::Fallback => replica_to_cover(&plan.replicas, site),
            RunsAt::Here | RunsAt::Anywhere => None,
        };
        // Fix the expiry here and in what is handed to another replica, so that it is the same wherever the put is
        // stamped. A retry with the same request id is recognized by what was asked for.
        let expires_at = match &mut command.action {
            PutAction::Value(_, ttl) => {
                *ttl = ttl.fixed(plan.bucket.ttl_seconds, site.agreed_wall());
                ttl.moment()
            }
            PutAction::Delete | PutAction::ClearPartition => None,
        };
        let floor = match &command.context {
            PutContext::Seen(ClientContext::Clock(hlc)) => *hlc,
            PutContext::Seen(ClientContext::Dots(_)) | PutContext::Blind | PutContext::ReadFirst => Hlc::ZERO,
        };
        let body = body_hash(&command);
        let stage = Stage::Stamping;
        let base = None;
        let attempt = 0;
        let stamped = Stamped::Nothing;
        Ok(Self {
            meta,
            plan,
            need,
            command,
            fallback_for,
            body,
            expires_at,
            base,
            floor,
            attempt,
            stamped,
            stage,
        })
    }

    /// A read must come first if another replica may have answered the request id, for a Redis SET on siblings, which
    /// replaces what a quorum holds, and for a partition's clear, which must be above all of that.
    fn reads_first(&self) -> bool {
        self.command.request.is_some() || self.is_read_first() || self.is_clear()
    }

    fn is_read_first(&self) -> bool {
        self.command.context == PutContext::ReadFirst
    }

    fn is_clear(&self) -> bool {
        self.command.action == PutAction::ClearPartition
    }

    fn read(&mut self, site: &mut Site) -> OperationProgress {
        let n = self.plan.replicas.len() as u8;
        // With a local quorum, an earlier attempt may have run in another data centre, so assume that only one replica
        // holds it.
        let w = match self.command.options.write.unwrap_or(self.plan.bucket.w) {
            size if size.is_local() => 1,
            _ => self.need.count(),
        };
        let overlap = (n + 1).saturating_sub(w).max(1);
        let r = match self.plan.read_size(&self.command.options, site) {
            Ok(r) if self.command.request.is_none() => r,
            // Enough to intersect any w replicas, or all that are reachable: a first attempt must not fail for lack of
            // a lookup.
            Ok(r) => {
                let replicas = self.plan.replicas.iter();
                let reachable = replicas.filter(|replica| site.is_reachable(replica.node)).count() as u8;
                let lookup = overlap.min(reachable);
                // A read-first put must still find what it replaces.
                if self.is_read_first() && r.need_or_all(&self.plan.replicas, site.routing.own_dc()).count() >= lookup {
                    r
                } else {
                    QuorumSize::Count(lookup)
                }
            }
            Err(failure) => return self.finish(Outcome::Failed(failure), site),
        };
        // The lookup of a request id alone needs no strict quorum: a request that it finds is answered only after being
        // replicated again.
        let strict = self.command.options.strict && (self.is_clear() || self.is_read_first());
        // A single replica may hold the request id, or the highest clock that a clear must pass.
        if self.command.request.is_some() || self.is_clear() || strict {
            return self.read_records(r, Sources::all(strict), site);
        }
        let question = Question::of_record(self.plan.key.clone());
        site.local
            .push_back(Local::Compare(self.meta.id, r, question, self.meta.deadline));
        self.stage = Stage::Comparing(r);
        OperationProgress::Continue
    }

    fn read_records(&mut self, r: QuorumSize, sources: Sources, site: &mut Site) -> OperationProgress {
        let want = ReadWant::records(vec![self.plan.key.clone()]);
        let mut round = ReadRound::start_at(sources, self.meta, &self.plan.replicas, r, want, site);
        // The round ends when the put is stamped. An answer that `on_read` still waits for may have the request id.
        round.needs_late_answers = self.command.request.is_some() && !active(Mutant::RetrySkipsLongRecord);
        let state = round.state(site);
        self.stage = Stage::Reading(Box::new(round));
        self.on_read(state, site)
    }

    /// The ring has changed before anything was stamped.
    fn plan_anew(&mut self, site: &mut Site) -> OperationProgress {
        if self.attempt == 1 {
            let command = Command::Put(self.command.clone());
            site.plan_anew(Refusal::WrongEpoch, self.meta.origin, command, self.meta.deadline);
            return OperationProgress::Done;
        }
        // This node must finish a put that it has already stamped and that was superseded.
        if site.routing.is_changing() {
            self.stage = Stage::Waiting;
            return OperationProgress::Continue;
        }
        if self.fallback_for.is_some() || !site.routing.is_own(&self.plan.key) {
            return self.fail(ring_changed(), site);
        }
        self.plan.replicas = site.routing.replicas_of(&self.plan.key);
        if self.reads_first() {
            self.read(site)
        } else {
            self.stamp(site)
        }
    }

    fn on_read(&mut self, state: RoundState, site: &mut Site) -> OperationProgress {
        let Stage::Reading(round) = &self.stage else {
            return OperationProgress::Continue;
        };
        match state {
            RoundState::Pending => OperationProgress::Continue,
            RoundState::Failed(cause) => self.fail(cause, site),
            // No replica can say whether the request was answered before, so wait for the fallbacks that may hold
            // hints.
            RoundState::Ready if self.fallback_for.is_some() && !round.is_complete() => OperationProgress::Continue,
            // A fallback's hint may be of another write, and lack the request that a replica has answered.
            RoundState::Ready
                if self.command.request.is_some()
                    && round.awaits_replicas()
                    && !active(Mutant::RetryTrustsFallback) =>
            {
                OperationProgress::Continue
            }
            RoundState::Ready => self.on_base(&round.merged(), site),
        }
    }

    fn on_base(&mut self, merged: &Merged, site: &mut Site) -> OperationProgress {
        self.base = merged.record(&self.plan.key).cloned();
        self.floor = self.floor.max(merged.cleared_at(&self.plan.key)).max(merged.highest);
        self.stamp(site)
    }

    fn stamp(&mut self, site: &mut Site) -> OperationProgress {
        self.stage = Stage::Stamping;
        self.attempt += 1;
        // The clock may have jumped since the put began.
        if !site.is_clock_healthy() {
            return self.hand_over(site);
        }
        let put = self.to_stamp(site);
        let key = self.plan.key.clone();
        let attempt = Attempt {
            op: self.meta.id,
            number: self.attempt,
            epoch: self.plan.replicas.epoch,
        };
        match self.fallback_for {
            Some(replica) => site.ask_stamp_for(replica, attempt, key, Box::new(put)),
            None => site.ask_change(
                attempt,
                vec![(key, Change::Put(Box::new(put)))],
                self.space(),
                self.meta.deadline,
            ),
        }
        OperationProgress::Continue
    }

    fn to_stamp(&self, site: &mut Site) -> PutToStamp {
        let payload = match &self.command.action {
            PutAction::Value(value, _) => Payload::Value(value.clone()),
            PutAction::Delete | PutAction::ClearPartition => Payload::Tombstone,
        };
        let kind = match (&self.command.action, self.plan.bucket.conflict) {
            (PutAction::ClearPartition, _) => PutKind::ClearPartition { floor: self.floor },
            (_, Conflict::Lww | Conflict::Merge) => PutKind::Lww {
                floor: self.floor,
                is_head: self.command.target.sort.is_empty(),
                looked_up: (self.command.request.is_some()).then(|| site.clock.stamp(site.now.wall, self.floor)),
            },
            (_, Conflict::Siblings) => PutKind::Siblings {
                context: match &self.command.context {
                    PutContext::ReadFirst => None,
                    context => Some(context.dots().cloned().unwrap_or_default()),
                },
                siblings_max: self.plan.bucket.siblings_max,
            },
        };
        let request = self.command.request.clone().map(|id| (id, self.body));
        PutToStamp {
            base: self.base.clone(),
            payload,
            expires_at: self.expires_at,
            kind,
            request,
        }
    }

    fn on_stamped(&mut self, changed: Changed, site: &mut Site) -> OperationProgress {
        let (record, stamped) = match changed {
            Changed::New { record, stamped } => (record, stamped),
            Changed::Unchanged {
                record: Some(record),
                stamped,
            } => (record, stamped),
            Changed::Unchanged { record: None, .. } | Changed::Removed => {
                return self.refused_locally(&WriteResult::Failed, site);
            }
            Changed::Refused(failure) => return self.fail(failure.cause, site),
            Changed::Passed(_) if self.attempt > RESTAMPS_MAX => {
                return self.fail(Cause::Busy { retry_after_ms: 100 }, site);
            }
            Changed::Passed(highest) => {
                self.floor = self.floor.max(highest);
                return self.read(site);
            }
            Changed::NotHere => return self.hand_over(site),
        };
        self.stamped = stamped;
        let record = self.as_sent(record);
        let replication = Replication::start(
            self.meta,
            self.attempt,
            &self.plan.replicas,
            self.plan.write_size(&self.command.options),
            match self.fallback_for {
                Some(replica) => StampedBy::Fallback(replica),
                None => StampedBy::Replica {
                    strict: self.command.options.strict,
                },
            },
            self.space(),
            vec![(self.plan.key.clone(), record)],
            site,
        );
        let state = replication.state();
        self.stage = Stage::Spreading(replication);
        self.on_spread(state, site)
    }

    fn on_spread(&mut self, state: ReplicationState, site: &mut Site) -> OperationProgress {
        let Stage::Spreading(replication) = &mut self.stage else {
            return OperationProgress::Continue;
        };
        match state {
            ReplicationState::Pending => OperationProgress::Continue,
            ReplicationState::Reached => {
                let answered = replication.answered();
                let written = Written {
                    context: self.context(),
                    answered,
                };
                self.finish(Outcome::Written(written), site)
            }
            ReplicationState::Superseded(timestamp)
                if self.attempt <= RESTAMPS_MAX && self.command.request.is_none() =>
            {
                self.floor = self.floor.max(timestamp.hlc);
                site.stats.restamps += 1;
                self.stamp(site)
            }
            // The put is not stamped again, since it has a request id or others write faster than it can overtake them:
            // it is one of several concurrent writes, and it lost.
            ReplicationState::Superseded(_) => {
                let state = replication.yield_to_winner();
                self.on_spread(state, site)
            }
            ReplicationState::Outdated if self.attempt <= RESTAMPS_MAX && self.fallback_for.is_none() => {
                self.spread_again(site)
            }
            ReplicationState::Outdated => {
                let cause = ring_changed();
                let certainty = Certainty::Unknown;
                self.finish(Outcome::Failed(Failure { cause, certainty }), site)
            }
            ReplicationState::Failed(failure) => self.finish(Outcome::Failed(failure), site),
        }
    }

    fn spread_again(&mut self, site: &mut Site) -> OperationProgress {
        self.attempt += 1;
        if let Stage::Spreading(replication) = &mut self.stage {
            *replication = replication.again(self.attempt, site);
            let state = replication.state();
            return self.on_spread(state, site);
        }
        OperationProgress::Continue
    }

    fn space(&self) -> Space {
        Space::of_write(self.command.action.frees_space())
    }

    /// The client's context plus the new dot. It must cover nothing unseen, which the client's next put would replace
    /// unread.
    fn context(&self) -> ClientContext {
        match (&self.stamped, self.plan.bucket.conflict) {
            (Stamped::Nothing, Conflict::Siblings) => ClientContext::Dots(crate::model::causality::Context::new()),
            (stamped, _) => stamped.client_context(),
        }
    }

    /// The whole record; the simulator's deliberate bug sends only the new version.
    fn as_sent(&self, record: Arc<Record>) -> Arc<Record> {
        if active(Mutant::OnlyNewVersionSent)
            && let (Record::Siblings(whole), Stamped::Dot(dot, _)) = (&*record, &self.stamped)
        {
            let mut alone = whole.clone();
            alone.siblings.retain(|sibling| sibling.0 == *dot);
            return Arc::new(Record::Siblings(alone));
        }
        record
    }

    /// The local record is unreadable or the clock is unhealthy. Another replica takes over, unless an earlier attempt
    /// was stamped here.
    fn hand_over(&mut self, site: &mut Site) -> OperationProgress {
        let command = Command::Put(self.command.clone());
        let is_first = self.attempt == 1;
        if is_first && hand_over(self.meta.origin, command, self.meta.deadline, site) {
            return OperationProgress::Done;
        }
        self.fail(cannot_stamp(site), site)
    }

    /// The local store refused: nothing was stamped.
    fn refused_locally(&mut self, result: &WriteResult, site: &mut Site) -> OperationProgress {
        match result {
            WriteResult::Done { .. } => OperationProgress::Continue,
            WriteResult::DiskFull => self.fail(Cause::DiskFull, site),
            WriteResult::Failed => self.fail(Cause::Unavailable("this node's store is out of service".into()), site),
        }
    }

    fn fail(&mut self, cause: Cause, site: &mut Site) -> OperationProgress {
        // An earlier, superseded attempt is already being replicated.
        let certainty = if self.attempt > 1 {
            Certainty::Unknown
        } else {
            Certainty::NotApplied
        };
        self.finish(Outcome::Failed(Failure { cause, certainty }), site)
    }

    fn finish(&mut self, outcome: Outcome, site: &mut Site) -> OperationProgress {
        site.finish(self.meta.origin, outcome);
        OperationProgress::Done
    }
}

/// The replica that a fallback stamps for: the first that is down, preferably in this node's data centre.
fn replica_to_cover(replicas: &[Replica], site: &Site) -> Option<NodeId> {
    let own = site.routing.own_dc();
    let mut away = replicas.iter().filter(|replica| !site.is_reachable(replica.node));
    let near = away.clone().find(|replica| replica.dc == own);
    near.or_else(|| away.next())
        .or(replicas.first())
        .map(|replica| replica.node)
}

/// True if a fallback may stamp the command. A read-modify-write needs the replicas that it reads, and `strict` counts
/// only replicas.
#[must_use]
pub(crate) fn may_be_stamped_by_fallback(command: &Command) -> bool {
    matches!(command, Command::Put(put) if !put.options.strict && put.action != PutAction::ClearPartition)
}

/// The failure of a write that was interrupted by a ring change, and that some replica may hold.
pub(crate) fn ring_changed() -> Cause {
    Cause::Unavailable("the key's replicas have changed while the write was under way".into())
}

/// Why a write that has begun can't be stamped here, if no other replica can take it over.
pub(crate) fn cannot_stamp(site: &Site) -> Cause {
    let why = if site.is_clock_healthy() {
        "this node's copy of the record can't be read"
    } else {
        "this node's clock is too far off its peers'"
    };
    Cause::Unavailable(format!("{why}; another replica must run the write"))
}
