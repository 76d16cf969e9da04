//! Message dispatch: routes each message from a peer to the part of the node that handles it. A request carries the
//! *epoch* of its partition (the last ring change that affected it), and is *in time* if that is still current here. A
//! *fallback* is a node that takes writes for a replica that is down, and keeps them as hints.

use super::Node;
use super::prefetch::{prefetch_for, prefetch_for_reads};
use super::step_aside::number_of;
use crate::available::coordinator::validate::CheckedTarget;
use crate::available::coordinator::{forward, put};
use crate::available::eligibility::{can_be_fallback, can_stamp};
use crate::available::full_disk;
use crate::available::replica::Asker;
use crate::base::id::{CLUSTER_GROUP, Epoch, NodeId, OpId};
use crate::base::limits::TIMEOUT_MS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::model::command::Command;
use crate::model::storage::CachedRecords;
use crate::protocol::client_registry::RegistryMessage;
use crate::protocol::consistent::ConsistentMessage;
use crate::protocol::effect::Notice;
use crate::protocol::message::{self, Envelope, Message, Refusal, Urgency};
use crate::raft::Lag;
use crate::recovery::boot::DiskFinding;
use crate::site::backlog::Account;
use crate::site::event::Event;
use crate::site::local::{Origin, RunsAt};

impl Node {
    pub(super) fn on_message(&mut self, from: NodeId, envelope: Envelope, cache: &mut dyn CachedRecords) {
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
            return self.on_foreign(from, message);
        }
        self.on_ring_number(from, epoch.number);
        self.site.observe_hlc(hlc);
        if self.site.peers.observe(from, session, wall.0, hlc, self.site.now) && !active(Mutant::ClockJudgedLate) {
            // A node that starts with a wrong clock is to know that before it gives a write a timestamp, and not only
            // at the next periodic check, half a second later.
            self.site.judge_clock();
        }
        self.gossip.on_direct(from, self.site.now.time);
        if let Message::Boot(_) = &message {
            let newest = epoch.number.max(self.group.cluster().epoch());
            self.moves.greeted_in.insert(from, newest);
        }
        match message {
            Message::Bundle(items) => self.on_bundle(from, items, cache),
            Message::Raft(CLUSTER_GROUP, message) if self.site.peers.is_introduced(from) => {
                self.group.on_raft(from, epoch.number, *message, &mut self.site);
            }
            message => self.dispatch(from, message, cache),
        }
    }

    /// Handles a message from a node of another cluster, without effect.
    fn on_foreign(&mut self, from: NodeId, message: Message) {
        self.refuse_whole(from, &message, Refusal::WrongEpoch);
        match message {
            Message::Bundle(items) => items.into_iter().for_each(|item| self.on_foreign(from, item)),
            Message::Refused(message::Refused {
                op: Some(op), attempt, ..
            }) => self.site.notify(op, Event::Refused(from, attempt, Refusal::WrongEpoch)),
            _ => {}
        }
    }

    /// Handles the items of a bundle as if each had come alone, after the store has fetched their records together.
    pub(super) fn on_bundle(&mut self, from: NodeId, items: Vec<Message>, cache: &mut dyn CachedRecords) {
        prefetch_for(&items, cache);
        let has_forwards = items.iter().any(|item| matches!(item, Message::Forward(_)));
        for item in items {
            self.dispatch(from, item, cache);
        }
        if has_forwards {
            self.prefetch_for_operations(cache);
        }
    }

    fn dispatch(&mut self, from: NodeId, message: Message, cache: &mut dyn CachedRecords) {
        if message.is_for_introduced() && !self.site.peers.is_introduced(from) {
            return self.refuse_whole(from, &message, Refusal::NotIntroduced);
        }
        self.record_traffic(&message);
        match message {
            Message::Read(read) => self.on_read(asker_of(from, &read), &read.want, cache),
            Message::ReadReply(reply) => self.on_read_reply(from, reply),
            Message::Compare(compare) => {
                prefetch_for_reads(compare.reads.iter().map(|(_, want)| want), cache);
                self.local_replica.compare(from, &compare, &mut self.site, cache);
            }
            Message::CompareReply(reply) => self.on_compare_reply(from, reply),
            Message::Write(write) => self.on_write(from, write, cache),
            Message::RelayWrite(write) => self.on_relay_write(from, write, cache),
            Message::RelayedWrite(coordinator, write) => self.on_relayed_write(coordinator, write, cache),
            Message::WriteReply(reply) => self.on_write_reply(from, reply),
            Message::Forward(forward) => self.on_forward(from, forward),
            Message::ForwardReply(reply) => self.site.notify(reply.op, Event::Forwarded(from, reply.outcome)),
            Message::Refused(refused) => {
                if let Some(op) = refused.op {
                    self.on_refused(from, op, refused.attempt, refused.reason);
                }
            }
            Message::Boot(boot) => {
                self.site.step_aside.on_boot(from, number_of(boot.incarnation, 0));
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
                    for place in self.quarantine.on_generations(from, collected, &self.site) {
                        self.on_outdated(place);
                    }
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
            Message::PullReply(reply) if self.replacement.awaits(from, reply.op) => {
                self.replacement.on_pulled(from, reply, &mut self.site);
                self.advance_replacement();
            }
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
            Message::Quotas(reports) => self.quotas.on_reports(from, reports, self.site.now.time),
            Message::Closing(message) => self.on_closing_message(from, message),
            Message::StepAside(message) => self.on_step_aside_message(from, message),
            Message::AntiEntropy(message) => self.anti_entropy.on_message(from, message, &mut self.site),
            Message::TombstoneGc(message) => self.on_gc_message(from, message),
            // No bundle holds another, and only the cluster group sends its RPCs in this form.
            Message::Bundle(_) | Message::Raft(..) => {}
            Message::Consistent(ConsistentMessage::Lagging) => self.on_lag(from, Lag::Outbound),
            Message::Consistent(ConsistentMessage::Numbered(version, it)) => self.on_numbered(from, version, it),
            Message::Consistent(ConsistentMessage::LastNumber(last, ends)) => self.on_last_number(from, last, ends),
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

    /// Tells the operation that waits for an answer to the message that nothing was done.
    fn refuse_whole(&mut self, from: NodeId, message: &Message, reason: Refusal) {
        if let Some(op) = message.awaited_op() {
            self.site.refuse(from, op, message.attempt(), reason);
        }
    }

    /// A peer has refused an operation's request, without effect.
    pub(super) fn on_refused(&mut self, from: NodeId, op: OpId, attempt: u16, reason: Refusal) {
        if reason == Refusal::WrongEpoch {
            self.on_other_ring.insert(from);
        }
        if self.replacement.awaits(from, op) {
            self.replacement.put_off(&self.site);
        }
        if !self.hints.on_refused(from, op, &mut self.site) {
            self.site.circuits.on_refused(from, op, attempt, self.site.now.time);
            self.rebuild.on_refused(from, op, self.site.now.time);
            self.site.notify(op, Event::Refused(from, attempt, reason));
        }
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
        // The sender may have given up, and its client gone on to write the key elsewhere. Stamped now, this command
        // would undo that write. On this refusal a sender of any release that still waits sends the command again.
        if self.site.peers.has_stalled_since(forward.session) && !active(Mutant::ForwardOutlivesStall) {
            self.site.refuse(from, Some(forward.op), 0, Refusal::WrongEpoch);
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

fn asker_of(from: NodeId, read: &message::Read) -> Asker {
    Asker {
        node: from,
        op: read.op,
        attempt: read.attempt,
        epoch: read.epoch,
    }
}
