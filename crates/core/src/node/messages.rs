//! Message dispatch: routes each message from a peer to the part of the node that handles it. A request carries the
//! *epoch* of its partition (the last ring change that affected it), and is *in time* if that is still current here. A
//! *fallback* is a node that takes writes for a replica that is down, and keeps them as hints.

use super::Node;
use crate::available::coordinator::validate::CheckedTarget;
use crate::available::coordinator::{forward, put};
use crate::available::eligibility::{can_be_fallback, can_stamp};
use crate::available::full_disk;
use crate::available::replica::Asker;
use crate::base::id::{CLUSTER_GROUP, Epoch, NodeId, OpId};
use crate::base::limits::TIMEOUT_MS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::model::command::Command;
use crate::model::read::ReadWant;
use crate::model::storage::CachedRecords;
use crate::protocol::client_registry::RegistryMessage;
use crate::protocol::consistent::ConsistentMessage;
use crate::protocol::effect::Notice;
use crate::protocol::message::{self, BATCHED_ATTEMPT, Envelope, Message, ReadAnswer, Refusal, Urgency, WriteResult};
use crate::raft::Lag;
use crate::recovery::boot::DiskFinding;
use crate::site::backlog::Account;
use crate::site::event::Event;
use crate::site::local::{Origin, RunsAt};

impl Node {
    pub(super) fn on_message(&mut self, from: NodeId, envelope: Envelope, storage: Option<&mut dyn CachedRecords>) {
        let Envelope {
            epoch,
            hlc,
            wall,
            session,
            message,
        } = envelope;
        let Some(progress) = self.site.peers.progress_of(from) else {
            return;
        };
        progress.on_message(wall.0, message.urgency() == Urgency::Control, self.site.now.time);
        // Ring numbers may differ while a change spreads: requests carry the epoch that they were planned with.
        if epoch.hash != self.site.routing.ring_epoch().hash && !active(Mutant::StaleEpochAccepted) {
            self.site.stats.wrong_epoch += 1;
            self.site.notice(Notice::RingConflict { node: from });
            self.refuse_whole(from, &message, Refusal::WrongEpoch);
            if let Message::Refused(refused) = message
                && let Some(op) = refused.op
            {
                self.site
                    .notify(op, Event::Refused(from, refused.attempt, Refusal::WrongEpoch));
            }
            return;
        }
        self.on_ring_number(from, epoch.number);
        self.site.observe_hlc(hlc);
        if self.site.peers.observe(from, session, wall.0, hlc, self.site.now) && !active(Mutant::ClockJudgedLate) {
            // A node that starts with a wrong clock is to know that before it gives a write a timestamp, and not only
            // at the next periodic check, half a second later.
            self.site.judge_clock();
        }
        self.gossip.on_direct(from, self.site.now.time);
        if message.is_for_introduced() && !self.site.peers.is_introduced(from) {
            return self.refuse_whole(from, &message, Refusal::NotIntroduced);
        }
        self.record_traffic(&message);
        match message {
            Message::Read(read) => {
                let asker = Asker {
                    node: from,
                    op: read.op,
                    attempt: read.attempt,
                    epoch: read.epoch,
                };
                self.read(asker, read.want);
            }
            Message::ReadBatch(batch) => self.on_read_batch(from, batch, storage),
            Message::ReadBatchReply(reply) => {
                self.site.circuits.on_answer(from, reply.op, 0, self.site.now.time);
                self.site.notify(reply.op, Event::Copies(from, reply.copies));
            }
            Message::Write(write) => self.on_write(from, write),
            Message::WriteBatch(batch) => self.on_write_batch(from, batch, storage),
            Message::WriteBatchReply(ops) => {
                for op in ops {
                    let result = WriteResult::Done { winner: None };
                    self.site.notify(op, Event::Wrote(from, BATCHED_ATTEMPT, result));
                }
            }
            Message::ReadReply(reply) => {
                let now = self.site.now.time;
                self.site.circuits.on_answer(from, reply.op, reply.attempt, now);
                self.site
                    .notify(reply.op, Event::Read(from, reply.attempt, reply.answer));
            }
            Message::WriteReply(reply) => {
                if !self.hints.on_reply(from, &reply, &mut self.site) {
                    self.site
                        .notify(reply.op, Event::Wrote(from, reply.attempt, reply.result));
                }
            }
            Message::Forward(forward) => self.on_forward(from, forward),
            Message::ForwardReply(reply) => self.site.notify(reply.op, Event::Forwarded(from, reply.outcome)),
            Message::Refused(refused) => {
                if let Some(op) = refused.op {
                    self.on_refused(from, op, refused.attempt, refused.reason);
                }
            }
            Message::Boot(boot) => {
                let newest = epoch.number.max(self.group.cluster().epoch());
                self.moves.greeted_in.insert(from, newest);
                let unsure_of = if boot.must_learn { self.unsure_of() } else { Vec::new() };
                self.boots.on_boot(from, &boot, unsure_of, &mut self.site);
            }
            Message::BootReply(reply) => {
                if self.boots.is_answer(&reply) {
                    self.site.circuits.on_greeted(from, self.site.now.time);
                }
                if let Some(collected) = &reply.collected
                    && self.boots.is_answer(&reply)
                {
                    let quarantine = &mut self.quarantine;
                    let cleanup = &mut self.cleanup;
                    quarantine.on_generations(from, collected, cleanup, &self.site);
                }
                if self.boots.on_reply(from, &reply, &mut self.site) == DiskFinding::Regressed {
                    self.rebuild_everything();
                    let later_boots: Vec<u64> = self.boots.seeds_after(reply.highest_before).collect();
                    self.group.forget(&later_boots, &mut self.site);
                    self.site.incarnation = self.boots.incarnation();
                    self.consistent.forget(reply.highest_before, &mut self.site);
                    self.begin_settling();
                }
            }
            Message::Pull(pull) => self.on_pull(from, pull),
            // The page was requested before other pages filled the backlog. There is no room for it now, so it counts
            // as refused.
            Message::PullReply(reply) if self.site.backlog.is_full(Account::Copied) => {
                self.rebuild.on_refused(from, reply.op, self.site.now.time);
            }
            Message::PullReply(reply) => {
                if self.rebuild.on_page(from, &reply, &mut self.site) {
                    self.local_replica.merge_rebuilt(reply.records, &mut self.site);
                    self.advance_rebuild();
                }
            }
            Message::Pulse => {}
            Message::AntiEntropy(message) => self.anti_entropy.on_message(from, message, &mut self.site),
            Message::TombstoneGc(message) => self.on_gc_message(from, message),
            Message::Raft(CLUSTER_GROUP, message) => self.group.on_raft(from, epoch.number, *message, &mut self.site),
            Message::Raft(..) => {}
            Message::Consistent(ConsistentMessage::Lagging) => self.on_lag(from, Lag::Outbound),
            Message::Consistent(message) => self.consistent.on_message(from, message, &mut self.site),
            Message::Presence(RegistryMessage::AskRoom) => self.on_room_asked(from),
            Message::Presence(RegistryMessage::Room(room)) => self.bulk.on_room(from, room, self.site.now.time),
            Message::Presence(message) => self.on_registry_message(from, message),
            Message::Cluster(message) => self.group.on_message(from, message, &mut self.site),
            Message::Gossip(message) => {
                self.site.stats.gossip_messages += 1;
                self.record_informed(from, &message);
                self.gossip.on_message(from, message, self.site.now.time);
                self.record_load(from);
            }
        }
    }

    /// Tells each operation that waits for an answer to the message that nothing was done.
    fn refuse_whole(&mut self, from: NodeId, message: &Message, reason: Refusal) {
        for op in message.awaited_ops() {
            self.site.refuse(from, op, message.attempt(), reason);
        }
    }

    /// A peer has refused an operation's request, without effect.
    pub(super) fn on_refused(&mut self, from: NodeId, op: OpId, attempt: u16, reason: Refusal) {
        if reason == Refusal::WrongEpoch {
            self.on_other_ring.insert(from);
        }
        if !self.hints.on_refused(from, op, &mut self.site) {
            self.site.circuits.on_refused(from, op, attempt, self.site.now.time);
            self.rebuild.on_refused(from, op, self.site.now.time);
            self.site.notify(op, Event::Refused(from, attempt, reason));
        }
    }

    /// Reads what this node holds of a key, as a replica or in hints.
    pub(super) fn read(&mut self, asker: Asker, want: ReadWant) {
        if !self.site.routing.is_question_in_time(asker.epoch, &want) {
            return asker.refuse(&mut self.site);
        }
        let is_for_hints = asker.attempt == message::HINTS_ATTEMPT;
        match &want {
            ReadWant::Records { keys, .. } if is_for_hints || keys.iter().any(|key| !self.site.routing.is_own(key)) => {
                let answer = ReadAnswer {
                    records: self.hints.read(keys),
                    ..ReadAnswer::default()
                };
                let answer = answer.within(want.limit());
                let Asker { node, op, attempt, .. } = asker;
                if node == self.site.id {
                    self.site.notify(op, Event::Read(node, attempt, answer));
                } else {
                    let reply = message::ReadReply { op, attempt, answer };
                    self.site.send(&[node], Message::ReadReply(reply));
                }
            }
            ReadWant::Records { .. } | ReadWant::Range { .. } => {
                self.local_replica.read(asker, want, &mut self.site);
            }
        }
    }

    /// True if this node's token among those of a write's receivers is recent.
    pub(super) fn accepts_session(&self, sessions: &[(NodeId, u64)]) -> bool {
        let own = sessions.iter().find(|session| session.0 == self.site.id);
        self.site.peers.accepts(own.map_or(0, |session| session.1))
    }

    pub(super) fn on_write(&mut self, from: NodeId, write: message::WriteRecords) {
        if !self.accepts_session(&write.sessions) {
            self.site.refuse(from, write.op, write.attempt, Refusal::StaleSession);
            return;
        }
        // While a restored disk is being cleaned up, the write would be removed along with the obsolete records.
        if self.site.is_unsettled {
            self.site.refuse(from, write.op, write.attempt, Refusal::CannotStamp);
            return;
        }
        let places = &self.site.routing;
        let place = write.records.first().map(|record| places.place_of(&record.0));
        // Check this first: a node that is no longer a replica must not be taken for a failing one.
        if write.op.is_some() && place.is_some_and(|place| !places.is_in_time(write.epoch, place)) {
            self.site.refuse(from, write.op, write.attempt, Refusal::WrongEpoch);
            return;
        }
        if let Some(replica) = write.fallback_for {
            let mut records = write.records.iter();
            if records.all(|record| self.site.may_be_fallback(replica, &record.0)) {
                self.hints.keep(from, replica, write, &mut self.site);
            } else {
                self.site.refuse(from, write.op, write.attempt, Refusal::NotReplica);
            }
            return;
        }
        if !write.records.iter().all(|record| self.site.routing.is_own(&record.0)) {
            self.site.refuse(from, write.op, write.attempt, Refusal::NotReplica);
            return;
        }
        let asker = write.op.map(|op| Asker {
            node: from,
            op,
            attempt: write.attempt,
            epoch: write.epoch,
        });
        self.local_replica
            .merge(asker, write.records, write.space, &mut self.site);
    }

    fn on_forward(&mut self, from: NodeId, forward: message::Forward) {
        // A duplicate of a command that was run or refused. Not even a refusal may be sent: the sender would try
        // another replica, and the command could run twice.
        if !self.site.peers.record_forward(from, forward.number) {
            return;
        }
        if !self.site.peers.accepts(forward.session) {
            self.site.refuse(from, Some(forward.op), 0, Refusal::StaleSession);
            return;
        }
        if !self.site.peers.is_introduced(from) {
            self.site.refuse(from, Some(forward.op), 0, Refusal::NotIntroduced);
            return;
        }
        if self.is_leaving {
            self.site.refuse(from, Some(forward.op), 0, Refusal::CannotStamp);
            return;
        }
        let runs_at = if forward.fallback {
            RunsAt::Fallback
        } else {
            RunsAt::Here
        };
        let reason = match forward::plan_of(&forward.command, &self.site) {
            Ok(plan) if !self.is_in_time(forward.epoch, &plan) => Some(Refusal::WrongEpoch),
            Ok(plan) => self.reason_not_to_run(&forward.command, &plan, runs_at),
            // The command is invalid. It runs all the same, so that the client is told why.
            Err(_) => None,
        };
        let reason =
            reason.or_else(|| (!self.enter_forwarded(from, forward.op, &forward.command)).then_some(Refusal::Busy));
        if let Some(reason) = reason {
            self.site.refuse(from, Some(forward.op), 0, reason);
            return;
        }
        let deadline_ms = u64::from(forward.deadline_ms.min(TIMEOUT_MS_MAX));
        let deadline = self.site.now.time.plus_ms(deadline_ms);
        self.begin(Origin::Forwarder(from, forward.op), forward.command, deadline, runs_at);
    }

    fn is_in_time(&self, planned: Epoch, plan: &CheckedTarget) -> bool {
        let places = &self.site.routing;
        places.is_in_time(planned, places.place_of(&plan.key))
    }

    /// Why this node does not run a command that was forwarded to it as a replica, or as a fallback.
    fn reason_not_to_run(&self, command: &Command, plan: &CheckedTarget, runs_at: RunsAt) -> Option<Refusal> {
        let site = &self.site;
        let (is_in_place, can_run) = match runs_at {
            RunsAt::Fallback => (
                put::may_be_stamped_by_fallback(command) && site.routing.is_fallback(site.routing.place_of(&plan.key)),
                can_be_fallback(command, site),
            ),
            RunsAt::Here | RunsAt::Anywhere => (
                plan.replicas.iter().any(|replica| replica.node == site.id),
                can_stamp(command, &plan.replicas, site),
            ),
        };
        match (is_in_place, can_run) {
            (false, _) => Some(Refusal::NotReplica),
            (true, true) => None,
            (true, false) => Some(full_disk::refusal_to_stamp(site)),
        }
    }
}
