//! Request forwarding: a replica coordinates a command for this node, which keeps the client's connection and deadline.
//! The command is retried at another replica only if the first surely did not run it, or if a client request id makes
//! the retry idempotent. Local quorums refer to this node's data centre, whoever coordinates.
//! ```text
//! replicas that are up ──none would──▶ this node, a slow replica ──it is none──▶ fallbacks ──none would──▶ refused
//! ```
//! A replica that falls silent is given up within half a second ([`crate::site::silence`]): it may have run what it was
//! sent, and later commands go elsewhere.

use smallvec::SmallVec;

use crate::available::coordinator::idempotence::is_idempotent;
use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::put::may_be_stamped_by_fallback;
use crate::available::coordinator::put_checks;
use crate::available::coordinator::ring_mismatch::{OtherRing, never_comes};
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::available::eligibility::{can_be_fallback, can_stamp_promptly, is_merely_slow, rank};
use crate::available::full_disk;
use crate::base::id::{Epoch, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::model::command::{Command, Put, PutAction, UpdateKey};
use crate::model::outcome::{Cause, Certainty, Failure, Outcome};
use crate::protocol::message::{self, Message, Refusal};
use crate::site::Site;
use crate::site::event::Event;
use crate::site::local::RunsAt;
use crate::site::silence::Wait;

/// A forwarded command in flight.
#[derive(Debug)]
pub(crate) struct Forwarding {
    meta: Meta,
    command: Command,
    /// The replicas that have not been tried, best last.
    candidates: SmallVec<NodeId, 4>,
    /// The non-replicas that may take the write as a hint when no replica would run it, best last; this node may be
    /// one of them.
    fallbacks: SmallVec<NodeId, 4>,
    /// The node that was asked last is a fallback.
    asks_fallback: bool,
    /// The node whose answer is awaited; `None` before the first send.
    wait: Option<Wait>,
    /// How many replicas the key has.
    n: u8,
    /// The epoch (version in the ring) of the key's partition when the replicas were looked up.
    epoch: Epoch,
    /// Set if the replica is on another ring than this node; the command is then planned anew.
    other_ring: OtherRing,
    /// Answers that the write waits for.
    needed: u8,
    /// A replica may have run the command.
    may_have_run: bool,
    /// This node is a replica itself, and forwards only because its disk syncs are slow.
    may_run_here: bool,
    /// Why replicas have refused.
    refusals: SmallVec<Refusal, 3>,
}

impl Forwarding {
    /// Sends the command to the best reachable replica other than this node.
    pub(crate) fn start(meta: Meta, mut command: Command, plan: &CheckedTarget, site: &mut Site) -> Option<Box<Self>> {
        fix_expiry(&mut command, site);
        fix_quorums(&mut command, site);
        let replicas = &plan.replicas;
        let others = replicas.iter().filter(|replica| replica.node != site.id);
        let mut candidates = SmallVec::<_, 3>::from_iter(others.filter(|replica| site.peers.is_up(replica.node)));
        candidates.sort_by_key(|replica| rank(&command, replica, site));
        let candidates = candidates.iter().rev().map(|replica| replica.node).collect();
        let fallbacks = if may_be_stamped_by_fallback(&command) {
            site.fallbacks(&plan.key)
        } else {
            SmallVec::new()
        };
        let refusal = full_disk::refusal_to_stamp(site);
        let is_replica = replicas.iter().any(|replica| replica.node == site.id);
        let own_refusal = (is_replica && !can_stamp_promptly(&command, site)).then_some(refusal);
        let w = command
            .write()
            .and_then(|(_, options)| options.write)
            .unwrap_or(plan.bucket.w);
        let mut op = Box::new(Self {
            may_run_here: is_replica && is_merely_slow(&command, site),
            meta,
            command,
            candidates,
            fallbacks: fallbacks.iter().rev().map(|fallback| fallback.node).collect(),
            asks_fallback: false,
            wait: None,
            n: replicas.len() as u8,
            epoch: replicas.epoch,
            other_ring: OtherRing::default(),
            needed: w.need_or_all(replicas, site.routing.own_dc()).count(),
            may_have_run: false,
            refusals: own_refusal.into_iter().collect(),
        });
        op.send_next(site).keep(op)
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let Some(wait) = &mut self.wait else {
            return OperationProgress::Continue;
        };
        let at = wait.of;
        if !self.other_ring.is_empty() && event != Event::Deadline {
            return self.plan_anew(site);
        }
        match event {
            // Give up on a silent replica, unless it is the only one: the next command could go nowhere else either.
            Event::Check if self.n > 1 && wait.is_in_vain(self.meta.id, site) => self.on_lost(site),
            // The replica has a bug: nobody can tell what it did.
            Event::Forwarded(from, outcome) if from == at && !is_answer_to(&self.command, &outcome) => {
                self.fail_silent(site)
            }
            Event::Forwarded(from, Outcome::Failed(failure)) if from == at && self.may_have_run => {
                // This replica speaks only for itself: the outcome at the previous one is unknown.
                self.meta.fail(Failure::unknown(failure.cause), site)
            }
            // This fallback can't take the write; the next one may.
            Event::Forwarded(from, Outcome::Failed(failure))
                if from == at && self.asks_fallback && is_for_others(&failure) && !self.fallbacks.is_empty() =>
            {
                self.send_next(site)
            }
            Event::Forwarded(from, outcome) if from == at => {
                wait.end(site);
                self.meta.finish(outcome, site)
            }
            // The replica has restarted, or a duplicate came late: an earlier delivery may have run.
            Event::Refused(from, _, Refusal::StaleSession) if from == at => self.on_lost(site),
            // The replica did nothing, and another node may be the primary replica by now.
            Event::Refused(from, _, Refusal::WrongEpoch) if from == at && !self.may_have_run => {
                wait.end(site);
                if let Some(cause) = never_comes(from, site) {
                    return self.meta.fail(Failure::refused(cause), site);
                }
                self.other_ring.record(from, self.meta, site);
                self.plan_anew(site)
            }
            // A busy primary replica still runs other updates of the key, and a second replica would lose one of them.
            Event::Refused(from, _, Refusal::Busy) if from == at && needs_one_replica(&self.command) => {
                wait.end(site);
                self.refusals.push(Refusal::Busy);
                self.fail_refused(site)
            }
            Event::Refused(from, _, reason) if from == at => {
                if !self.asks_fallback {
                    self.refusals.push(reason);
                }
                self.send_next(site)
            }
            Event::PeerDown(node) if node == at => self.on_lost(site),
            Event::Deadline => {
                let cause = Cause::Deadline {
                    needed: self.needed,
                    answered: 0,
                    n: self.n,
                };
                self.meta.fail(Failure::unknown(cause), site)
            }
            _ => OperationProgress::Continue,
        }
    }

    pub(crate) fn updates_elsewhere_than(&self, node: NodeId) -> bool {
        matches!(self.command, Command::Update(_)) && self.wait.as_ref().is_some_and(|wait| wait.of != node)
    }

    /// Plans again once this node or the replica learns of a ring change, or after a while.
    fn plan_anew(&mut self, site: &mut Site) -> OperationProgress {
        if self.newest_epoch(site) == self.epoch && self.other_ring.take_due(site).is_empty() {
            return OperationProgress::Continue;
        }
        site.begin(self.meta.origin, self.command.clone(), self.meta.deadline);
        OperationProgress::Done
    }

    fn newest_epoch(&self, site: &Site) -> Epoch {
        plan_of(&self.command, site).map_or(self.epoch, |plan| plan.replicas.epoch)
    }

    /// Handles a lost forward: whether the replica ran it is unknown.
    fn on_lost(&mut self, site: &mut Site) -> OperationProgress {
        self.may_have_run = true;
        if matches!(&self.command, Command::Put(put) if is_idempotent(put.request.as_ref())) {
            self.send_next(site)
        } else {
            self.fail_silent(site)
        }
    }

    fn send_next(&mut self, site: &mut Site) -> OperationProgress {
        while let Some(node) = self.candidates.pop() {
            if site.peers.is_up(node) {
                return self.send(node, false, site);
            }
        }
        if self.may_have_run {
            return self.fail_silent(site);
        }
        if self.may_run_here {
            return self.run_here(RunsAt::Here, site);
        }
        while let Some(node) = self.fallbacks.pop()
            && self.may_be_fallback()
        {
            if node == site.id && can_be_fallback(&self.command, site) {
                return self.run_here(RunsAt::Fallback, site);
            } else if site.peers.is_up(node) {
                return self.send(node, true, site);
            }
        }
        self.fail_refused(site)
    }

    fn send(&mut self, node: NodeId, fallback: bool, site: &mut Site) -> OperationProgress {
        self.wait = Some(Wait::begin(node, self.meta.id, site));
        self.asks_fallback = fallback;
        site.stats.forwards += 1;
        let forward = message::Forward {
            op: self.meta.id,
            epoch: if active(Mutant::EpochOfNode) {
                self.newest_epoch(site)
            } else {
                self.epoch
            },
            number: site.peers.next_forward(node),
            command: self.command.clone(),
            deadline_ms: site.now.time.ms_until(self.meta.deadline) as u32,
            session: site.peers.session_of(node),
            retry: self.may_have_run,
            fallback,
        };
        site.send(&[node], Message::Forward(forward));
        OperationProgress::Continue
    }

    fn run_here(&mut self, runs_at: RunsAt, site: &mut Site) -> OperationProgress {
        // Since the ring changed, this node may be neither a replica nor a fallback.
        let is_as_planned = plan_of(&self.command, site).is_ok_and(|plan| plan.replicas.epoch == self.epoch);
        let runs_at = if is_as_planned { runs_at } else { RunsAt::Anywhere };
        site.begin_at(runs_at, self.meta.origin, self.command.clone(), self.meta.deadline);
        OperationProgress::Done
    }

    /// No fallback is used if replicas are overloaded or full: the nodes that took their writes would be next.
    fn may_be_fallback(&self) -> bool {
        let are_all_full = self.is_full() && self.refusals.len() >= usize::from(self.n);
        !self.refusals.contains(&Refusal::Busy) && !are_all_full
    }

    /// All replicas that could be asked are full.
    fn is_full(&self) -> bool {
        !self.refusals.is_empty() && self.refusals.iter().all(|&refusal| refusal == Refusal::DiskFull)
    }

    /// Fails the command after every replica has refused it without effect.
    fn fail_refused(&mut self, site: &mut Site) -> OperationProgress {
        let cause = if self.is_full() {
            Cause::DiskFull
        } else if self.refusals.contains(&Refusal::Busy) {
            Cause::Busy { retry_after_ms: 100 }
        } else if self.refusals.contains(&Refusal::CannotStamp) {
            Cause::Unavailable("no replica of the key can stamp writes now: see /v1/status of each".into())
        } else {
            self.not_enough()
        };
        self.meta.fail(Failure::refused(cause), site)
    }

    fn fail_silent(&mut self, site: &mut Site) -> OperationProgress {
        self.meta.fail(Failure::unknown(self.not_enough()), site)
    }

    fn not_enough(&self) -> Cause {
        Cause::NotEnoughReplicas {
            needed: self.needed,
            answered: 0,
            n: self.n,
        }
    }
}

/// Checks the target of a command that may be forwarded.
///
/// # Errors
/// As `validate::plan`, and `BadRequest` for any other command.
pub(crate) fn plan_of(command: &Command, site: &Site) -> Result<CheckedTarget, Failure> {
    if let Command::Put(put) = command {
        return put_checks::plan_of(put, site);
    }
    let (target, _) = (command.write()).ok_or_else(|| validate::bad_request("only writes are forwarded"))?;
    validate::plan(target, site)
}

/// True if such a command can have this outcome.
fn is_answer_to(command: &Command, outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Failed(_) => true,
        Outcome::Written(_) => matches!(command, Command::Put(_)),
        Outcome::Updated(..) => matches!(command, Command::Update(_)),
        _ => false,
    }
}

fn needs_one_replica(command: &Command) -> bool {
    matches!(command, Command::Update(update) if update.update.needs_one_replica())
        && !active(Mutant::BusyPrimaryPassed)
}

/// True if nothing was done for lack of a resource that another node may have.
fn is_for_others(failure: &Failure) -> bool {
    failure.certainty == Certainty::NotApplied
        && matches!(
            failure.cause,
            Cause::Busy { .. } | Cause::DiskFull | Cause::Unavailable(_)
        )
}

/// Pins local quorums to this node's data centre, wherever the command runs.
fn fix_quorums(command: &mut Command, site: &Site) {
    if active(Mutant::LocalQuorumElsewhere) {
        return;
    }
    let (Command::Put(Put { target, options, .. }) | Command::Update(UpdateKey { target, options, .. })) = command
    else {
        return;
    };
    let Some(bucket) = site.bucket(target.bucket) else {
        return;
    };
    let own = site.routing.own_dc();
    for (size, of_bucket) in [(&mut options.read, bucket.r), (&mut options.write, bucket.w)] {
        let asked = size.unwrap_or(of_bucket);
        if asked.is_local() {
            *size = Some(asked.fixed(own));
        }
    }
}

/// The expiry is fixed once, by the node that received the command: wherever it runs it ends at the same moment.
fn fix_expiry(command: &mut Command, site: &Site) {
    let Command::Put(put) = command else { return };
    let bucket_ttl = site.bucket(put.target.bucket).and_then(|bucket| bucket.ttl_seconds);
    let PutAction::Value(_, ttl) = &mut put.action else {
        return;
    };
    *ttl = ttl.fixed(bucket_ttl, site.agreed_wall());
}
