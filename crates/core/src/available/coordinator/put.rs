//! Quorum writes: a put or delete, coordinated by a replica of its key or a stand-in (*fallback*). *Stamps* the version
//! with a dot or timestamp, replicates the record during the local sync, and answers once w replicas hold it durably.
//!
//! ```text
//! (reads first: request ids, Redis SET on siblings) ─▶ write round ─w durable─▶ answered
//!                                                        ▲       │ superseded
//!                                                        └───────┘
//! ```

use std::sync::Arc;

use crate::available::coordinator::idempotence::body_hash;
use crate::available::coordinator::lifecycle::{Meta, OperationProgress, Started};
use crate::available::coordinator::put_checks::{check, plan_of};
use crate::available::coordinator::read_round::{Patience, RoundState, Sources};
use crate::available::coordinator::replicate::{StampedBy, Write};
use crate::available::coordinator::validate::CheckedTarget;
use crate::available::coordinator::view::Gathering;
use crate::available::coordinator::write_round::{WriteRound, WriteState, cannot_stamp, ring_changed};
use crate::available::eligibility::hand_over;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time};
use crate::model::bucket::Conflict;
use crate::model::causality::{ClientContext, Context, Payload, Record};
use crate::model::command::{self, Command, PutAction, PutContext};
use crate::model::keyspace::Want;
use crate::model::outcome::{Certainty, Failure, Outcome, Written};
use crate::model::quorum::{QuorumSize, Replica};
use crate::model::storage::Space;
use crate::protocol::message::Refusal;
use crate::site::Site;
use crate::site::change::{Change, PutKind, PutToStamp, Stamped};
use crate::site::event::Event;
use crate::site::local::RunsAt;

/// A put with local quorums waits so long for other data centres to look up its request id, in milliseconds.
const REMOTE_LOOKUP_MS_MAX: u64 = 500;

/// A put reads only its own record.
static NO_FIELDS: Want = Want::Fields(Vec::new());

#[derive(Debug)]
pub(crate) struct Putting {
    meta: Meta,
    pub(super) plan: CheckedTarget,
    command: command::Put,
    /// What the read before the put has found.
    base: Option<Arc<Record>>,
    /// The put's timestamp must be above this.
    floor: Hlc,
    round: WriteRound,
    stage: Stage,
    /// From then on, the request id is looked up in this data centre alone.
    local_lookup_from: Time,
}

#[derive(Debug)]
enum Stage {
    Reading(Box<Gathering>),
    /// The put waits for the ring: this node has heard of a change and does not act on it yet.
    Waiting,
    Writing,
}

impl Putting {
    /// Checks, then reads first if the put needs it, else stamps.
    pub(crate) fn start(meta: Meta, mut command: command::Put, runs_at: RunsAt, site: &mut Site) -> Started<Self> {
        let plan = plan_of(&command, site)?;
        check(&command, &plan.bucket)?;
        let strict = command.options.strict;
        let mut round = WriteRound::new(Write {
            meta,
            size: plan.write_size(&command.options, site)?,
            space: Space::of_write(command.action.frees_space()),
            stamped_by: match runs_at {
                RunsAt::Fallback if let Some(replica) = replica_to_cover(&plan.replicas, site) => {
                    StampedBy::Fallback(replica)
                }
                _ => StampedBy::Replica { strict },
            },
        });
        round.is_repeatable = command.request.is_none();
        // Fix the expiry here and in what is handed to another replica, so that it is the same wherever the put is
        // stamped. A retry with the same request id is recognized by what was asked for.
        if let PutAction::Value(_, ttl) = &mut command.action {
            *ttl = ttl.fixed(plan.bucket.ttl_seconds, site.agreed_wall());
        }
        let floor = match &command.context {
            PutContext::Seen(ClientContext::Clock(hlc)) => *hlc,
            PutContext::Seen(ClientContext::Dots(_)) | PutContext::Blind | PutContext::ReadFirst => Hlc::ZERO,
        };
        let mut put = Box::new(Self {
            meta,
            plan,
            command,
            base: None,
            floor,
            round,
            stage: Stage::Writing,
            local_lookup_from: Time::NEVER,
        });
        if put.may_look_up_locally(site) {
            let wait_ms = REMOTE_LOOKUP_MS_MAX.min(site.now.time.ms_until(meta.deadline) / 2);
            put.local_lookup_from = site.now.time.plus_ms(wait_ms);
            site.looks.insert(put.local_lookup_from, meta.id);
        }
        Ok(put.begin(site).keep(put))
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match (&mut self.stage, event) {
            (Stage::Reading(read), Event::Check) if site.now.time >= self.local_lookup_from && !read.r.is_local() => {
                self.read(site)
            }
            (Stage::Reading(gathering), event) => {
                let state = gathering.on(event, &NO_FIELDS, site);
                self.on_read(state, site)
            }
            (Stage::Waiting, Event::Check) => self.plan_anew(site),
            (Stage::Waiting, Event::Deadline) => {
                let cause = self.plan.deadline(self.round.write.size, site);
                self.fail(Failure::unknown(cause), site)
            }
            (Stage::Waiting, _) => OperationProgress::Continue,
            (Stage::Writing, event) => {
                let state = self.round.on(event, &self.plan, site);
                self.on_written(state, site)
            }
        }
    }

    /// A read must come first if another replica may have answered the request id, for a Redis SET on siblings, which
    /// replaces what a quorum holds, and for a partition's clear, which must be above all of that.
    fn begin(&mut self, site: &mut Site) -> OperationProgress {
        if self.command.request.is_some() || self.is_read_first() || self.is_clear() {
            self.read(site)
        } else {
            self.stamp(site)
        }
    }

    /// True if a slow link must not fail the put, although its request id may be known in another data centre.
    fn may_look_up_locally(&self, site: &Site) -> bool {
        let reads_locally = || (self.plan.read_size(&self.command.options, site)).is_ok_and(QuorumSize::is_local);
        self.command.request.is_some()
            && self.round.write.size.is_local()
            && (!self.is_read_first() || reads_locally())
            && !active(Mutant::LookupWaitsForRemote)
    }

    fn is_fallback(&self) -> bool {
        matches!(self.round.write.stamped_by, StampedBy::Fallback(_))
    }

    fn is_read_first(&self) -> bool {
        self.command.context == PutContext::ReadFirst
    }

    fn is_clear(&self) -> bool {
        self.command.action == PutAction::ClearPartition
    }

    fn read(&mut self, site: &mut Site) -> OperationProgress {
        let has_request = self.command.request.is_some();
        let r = match self.plan.read_size(&self.command.options, site) {
            Ok(r) if has_request => self.lookup_size(r, site),
            Ok(r) => r,
            Err(failure) => return self.fail(failure, site),
        };
        // The lookup of a request id alone needs no strict quorum: a request that it finds is answered only after being
        // replicated again.
        let strict = self.command.options.strict && (self.is_clear() || self.is_read_first());
        // A single replica may hold the request id, or the highest clock that a clear must pass.
        let mut sources = if has_request || self.is_clear() {
            Sources::all(strict)
        } else {
            Sources::quorum(strict)
        };
        if self.is_fallback() {
            // No replica can say whether the request was answered before, so wait for the fallbacks with hints.
            sources.patience = Patience::All;
        } else if has_request {
            // A fallback's hint may be of another write, and lack the request that a replica has answered.
            sources.patience = Patience::Replicas;
        }
        let mut gathering = Box::new(Gathering::new(self.meta, self.plan.clone(), r, sources));
        gathering.replaces_key = true;
        let state = gathering.compare(&NO_FIELDS, site);
        self.stage = Stage::Reading(gathering);
        self.on_read(state, site)
    }

    /// The quorum that finds a request id: enough to intersect any w replicas, or all that are reachable, since a first
    /// attempt must not fail for lack of a lookup.
    fn lookup_size(&self, r: QuorumSize, site: &Site) -> QuorumSize {
        let replicas = &self.plan.replicas;
        let count_of = |size: QuorumSize| size.need_or_all(replicas, site.routing.own_dc()).count();
        // With a local quorum, an earlier attempt may have run in another data centre, and reached only one replica.
        let size = self.round.write.size;
        if site.now.time >= self.local_lookup_from {
            return if self.is_read_first() && count_of(r) > count_of(size) {
                r
            } else {
                size
            };
        }
        let w = if size.is_local() { 1 } else { count_of(size) };
        let overlap = (replicas.len() as u8 + 1).saturating_sub(w).max(1);
        let reachable = replicas.iter().filter(|replica| site.is_reachable(replica.node));
        let lookup = overlap.min(reachable.count() as u8);
        // A read-first put must still find what it replaces.
        if self.is_read_first() && count_of(r) >= lookup {
            r
        } else {
            QuorumSize::Count(lookup)
        }
    }

    /// The ring has changed before anything was stamped.
    fn plan_anew(&mut self, site: &mut Site) -> OperationProgress {
        if self.round.attempt == 1 {
            let command = Command::Put(self.command.clone());
            site.plan_anew(Refusal::WrongEpoch, self.meta.origin, command, self.meta.deadline);
            return OperationProgress::Done;
        }
        // This node must finish a put that it has already stamped and that was superseded.
        if site.routing.is_changing() {
            self.stage = Stage::Waiting;
            return OperationProgress::Continue;
        }
        if self.is_fallback() || !site.routing.is_own(&self.plan.key) {
            return self.fail(Failure::unknown(ring_changed()), site);
        }
        self.plan.replicas = site.routing.replicas_of(&self.plan.key);
        self.begin(site)
    }

    fn on_read(&mut self, state: RoundState, site: &mut Site) -> OperationProgress {
        match (state, &self.stage) {
            (RoundState::Failed(cause), _) => self.fail(Failure::refused(cause), site),
            (RoundState::Ready, Stage::Reading(read)) => {
                self.base = read.own_record().cloned();
                self.floor = self.floor.max(read.gathered.partition_cleared_at).max(read.highest);
                self.stamp(site)
            }
            _ => OperationProgress::Continue,
        }
    }

    fn stamp(&mut self, site: &mut Site) -> OperationProgress {
        self.stage = Stage::Writing;
        let attempt = self.round.begin(&self.plan);
        // The clock may have jumped since the put began.
        if !site.is_clock_healthy() {
            return self.hand_over(site);
        }
        let put = Box::new(self.to_stamp(site));
        let key = self.plan.key.clone();
        match self.round.write.stamped_by {
            StampedBy::Fallback(replica) => site.ask_stamp_for(replica, attempt, key, put),
            StampedBy::Replica { .. } => {
                let changes = vec![(key, Change::Put(put))];
                site.ask_change(attempt, changes, self.round.write.space, self.meta.deadline);
            }
        }
        OperationProgress::Continue
    }

    fn to_stamp(&self, site: &mut Site) -> PutToStamp {
        let (payload, expires_at) = match &self.command.action {
            PutAction::Value(value, ttl) => (Payload::Value(value.clone()), ttl.moment()),
            PutAction::Delete | PutAction::ClearPartition => (Payload::Tombstone, None),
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
        let request = self.command.request.clone().map(|id| (id, body_hash(&self.command)));
        PutToStamp {
            base: self.base.clone(),
            payload,
            expires_at,
            kind,
            request,
        }
    }

    fn on_written(&mut self, state: WriteState, site: &mut Site) -> OperationProgress {
        match state {
            WriteState::Pending => OperationProgress::Continue,
            WriteState::Reached(answered) => {
                let context = self.context();
                self.meta.finish(Outcome::Written(Written { context, answered }), site)
            }
            WriteState::Superseded(winner) => {
                self.floor = self.floor.max(winner);
                self.stamp(site)
            }
            WriteState::Passed(highest) => {
                self.floor = self.floor.max(highest);
                self.read(site)
            }
            WriteState::WrongRing => self.plan_anew(site),
            WriteState::NotHere => self.hand_over(site),
            WriteState::Failed(failure) => self.fail(failure, site),
        }
    }

    /// The client's context plus the new dot. It must cover nothing unseen, which the client's next put would replace
    /// unread.
    fn context(&self) -> ClientContext {
        match (&self.round.stamped, self.plan.bucket.conflict) {
            (Stamped::Nothing, Conflict::Siblings) => ClientContext::Dots(Context::new()),
            (stamped, _) => stamped.client_context(),
        }
    }

    /// The local record is unreadable or the clock is unhealthy. Another replica takes over, unless an earlier attempt
    /// was stamped here.
    fn hand_over(&mut self, site: &mut Site) -> OperationProgress {
        let command = Command::Put(self.command.clone());
        if self.round.attempt == 1 && hand_over(self.meta.origin, command, self.meta.deadline, site) {
            return OperationProgress::Done;
        }
        self.fail(Failure::refused(cannot_stamp(site)), site)
    }

    fn fail(&mut self, mut failure: Failure, site: &mut Site) -> OperationProgress {
        // An earlier, superseded attempt is already being replicated.
        if self.round.attempt > 1 {
            failure.certainty = Certainty::Unknown;
        }
        self.meta.fail(failure, site)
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
