//! Failure detection by gossip. Every period a node raises its own heartbeat, exchanges member states with a few random
//! peers, and judges each member by how long its heartbeat has not risen. Suspects are probed directly and through
//! other nodes; one that two nodes fail to reach is declared dead, and gossip spreads that. It steers routing only:
//! nothing irreversible follows from it, and it never decides who owns what.
//!
//! A *digest* lists the versions of the member states that a node has, and is answered with the states that are newer.

pub mod failure_detector;
pub(crate) mod health;
pub mod liveness;
pub mod member;
pub mod message;
pub(crate) mod phi;
pub(crate) mod probes;
mod sending;
pub(crate) mod table;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::random::Random;
use crate::base::time::Time;
use crate::gossip::failure_detector::{FAILED_PROBES_MIN, Reason, Watch};
use crate::gossip::health::LocalHealth;
use crate::gossip::liveness::Liveness;
use crate::gossip::member::{Load, MemberState, Witnesses};
use crate::gossip::message::GossipMessage;
use crate::gossip::phi::Phi;
use crate::gossip::probes::{ProbeReason, Probes};
use crate::gossip::table::{DIGEST_MEMBERS_MAX, EntryChange, Table};

/// How often a node raises its heartbeat, in milliseconds.
pub(crate) const PERIOD_MS: u64 = 1_000;
/// The least fanout of digests in a period, and the number of members for which it grows by one. A digest covers 64
/// members, so without that growth a larger cluster's knowledge of each member would be ever staler.
const FANOUT_MIN: usize = 3;
const MEMBERS_A_FANOUT: usize = 400;
/// The most members that get urgent news at once, without waiting for a period; the others hear of it by gossip.
const ANNOUNCED_MAX: usize = 64;
/// The share of exchanges that are expected to complete, given that each takes three messages.
const EXCHANGES_DONE: f64 = 0.65;
/// A node whose period begins later than this was paused.
const LATE_MS_MAX: u64 = PERIOD_MS / 2;
/// An answer to a probe that takes longer comes too late.
const PROBE_MS_MAX: u64 = PERIOD_MS - 100;
/// For how many periods a failed probe is evidence.
const EVIDENCE_PERIODS: u64 = 3;

/// What gossip asks of the node.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    Send {
        to: SmallVec<NodeId, 3>,
        message: GossipMessage,
    },
    /// A member's liveness has changed.
    Liveness {
        node: NodeId,
        from: Liveness,
        to: Liveness,
        reason: Reason,
    },
    /// A member has stopped answering this node's probes, whatever others hear of it, or answers them again.
    Reachable {
        node: NodeId,
        /// True if the member answers.
        is_reachable: bool,
    },
    /// There is nobody to ask about a silent member: its connection must be made anew, so that a broken one is not
    /// taken for a broken node.
    Reconnect { node: NodeId },
}

#[derive(Debug)]
pub struct Gossip {
    table: Table,
    /// The failure detector of each member, in the order of the table; this node's own is not used.
    watches: Vec<Watch>,
    connected: Vec<bool>,
    /// When each member was last sent a digest.
    said_at: Vec<Time>,
    probes: Probes,
    health: LocalHealth,
    /// By how many heartbeats one node's news of a member usually lags behind another node's.
    behind_max: u64,
    random: Random,
    next_at: Time,
    /// Added to heartbeats to make probe nonces, so that no reply to an earlier boot is taken for one to this boot.
    salt: u64,
    next_nonce: u64,
    /// The index at which the search for members to probe starts. It rotates every period.
    turn: usize,
    out: VecDeque<Output>,
}

impl Gossip {
    /// A node that has just started and has heard of nobody.
    #[must_use]
    pub fn new(own: NodeId, boot: u64, members: impl Iterator<Item = NodeId>, seed: u64, now: Time) -> Self {
        let mut random = Random::new(seed);
        let table = Table::new(own, boot, members);
        let count = table.len();
        let watch = Watch::new(expected(count), now);
        Self {
            table,
            watches: vec![watch; count],
            connected: vec![false; count],
            said_at: vec![Time(0); count],
            probes: Probes::default(),
            health: LocalHealth::default(),
            behind_max: behind_max(count),
            salt: random.next_u64(),
            next_nonce: random.next_u64(),
            // Jitter, so that nodes that started together do not gossip in lockstep for ever.
            next_at: now.plus_ms(random.below(PERIOD_MS / 4)),
            turn: 0,
            random,
            out: VecDeque::new(),
        }
    }

    /// Replaces the member list. What is known of those that stay is kept.
    pub(crate) fn set_members(&mut self, members: impl Iterator<Item = NodeId>, now: Time) {
        fn carry<T: Clone>(values: &mut Vec<T>, were: &[Option<usize>], new: &T) {
            *values = were
                .iter()
                .map(|was| was.map_or(new, |was| &values[was]).clone())
                .collect();
        }
        let were = self.table.set_members(members);
        carry(&mut self.watches, &were, &Watch::new(expected(were.len()), now));
        carry(&mut self.connected, &were, &false);
        carry(&mut self.said_at, &were, &Time(0));
        self.behind_max = behind_max(were.len());
        self.turn = 0;
    }

    /// When the next period begins.
    #[must_use]
    pub fn next_deadline(&self) -> Time {
        self.next_at
    }

    /// The next output for the node. Drain them after each call.
    pub fn take(&mut self) -> Option<Output> {
        self.out.pop_front()
    }

    /// A member's gossiped state; `None` for a non-member.
    #[must_use]
    pub fn state(&self, node: NodeId) -> Option<&MemberState> {
        self.table.index_of(node).map(|index| self.table.state(index))
    }

    /// A member's liveness; `Dead` for a non-member.
    #[must_use]
    pub fn liveness(&self, node: NodeId) -> Liveness {
        let index = self.table.index_of(node);
        index.map_or(Liveness::Dead, |index| {
            if index == self.table.own() {
                Liveness::Alive
            } else {
                self.watches[index].liveness()
            }
        })
    }

    /// When this node last sent a digest to a member.
    #[must_use]
    pub(crate) fn said_at(&self, node: NodeId) -> Time {
        self.table.index_of(node).map_or(Time(0), |index| self.said_at[index])
    }

    /// How much less than usual this node trusts its suspicions: 1 is full trust.
    #[must_use]
    pub fn timeout_factor(&self) -> f64 {
        self.health.timeout_factor()
    }

    /// Call before handling each event. Detects that this node was paused, so that the pause does not count as the
    /// others' silence.
    pub fn enter(&mut self, now: Time) {
        let has_begun = self.table.state(self.table.own()).heartbeat > 0;
        if has_begun && now > self.next_at.plus_ms(LATE_MS_MAX) && !active(Mutant::PauseIsSilence) {
            let gap_ms = self.next_at.ms_until(now);
            for watch in &mut self.watches {
                watch.forgive(gap_ms, now);
            }
            self.probes.forget();
            self.health.on_paused();
            self.next_at = now;
        }
    }

    /// Raises this node's boot number, after it has learned that the number it started with is too low.
    pub(crate) fn raise_boot(&mut self, boot: u64) {
        self.table.raise_boot(boot);
    }

    /// A connection came up or went away.
    pub fn on_connection(&mut self, node: NodeId, is_up: bool, now: Time) {
        let Some(index) = self.peer(node) else { return };
        self.connected[index] = is_up;
        if is_up {
            self.on_direct(node, now);
            self.send_digest(&[index], now);
        }
    }

    /// Records a long-standing connection, without sending anything at once.
    pub fn connect_quietly(&mut self, node: NodeId) {
        if let Some(index) = self.peer(node) {
            self.connected[index] = true;
        }
    }

    /// Records that some message came directly from a member.
    pub fn on_direct(&mut self, node: NodeId, now: Time) {
        let Some(index) = self.peer(node) else { return };
        self.watch(index, |watch| watch.on_direct(now));
    }

    pub fn on_message(&mut self, from: NodeId, message: GossipMessage, now: Time) {
        let Some(index) = self.peer(from) else { return };
        match message {
            GossipMessage::Digest { own, members } => {
                self.merge(&own, now);
                self.answer(from, &members);
            }
            GossipMessage::Delta { states, wanted } => {
                for state in states.iter().take(DIGEST_MEMBERS_MAX + 1) {
                    self.merge(state, now);
                }
                if !wanted.is_empty() {
                    let states = self.table.tell(&wanted);
                    let wanted = Vec::new();
                    self.send(&[from], GossipMessage::Delta { states, wanted });
                }
            }
            GossipMessage::Probe { nonce } => {
                let own = *self.table.state(self.table.own());
                self.send(&[from], GossipMessage::ProbeReply { nonce, own });
            }
            GossipMessage::ProbeReply { nonce, own } => {
                self.merge(&own, now);
                let Some(probe) = self.probes.on_reply(from, nonce) else {
                    return;
                };
                self.watch(index, |watch| watch.on_answered(now));
                if let ProbeReason::Other(asker, nonce) = probe.asker {
                    self.report(asker, from, nonce, true);
                }
            }
            GossipMessage::ProbeFor { node, nonce } => self.probe_for(from, node, nonce, now),
            GossipMessage::ProbeReport {
                node,
                nonce,
                is_reached,
            } => self.on_report(from, node, nonce, is_reached, now),
        }
    }

    /// Begins a period if it is time.
    pub fn on_tick(&mut self, load: Load, now: Time) {
        if now < self.next_at {
            return;
        }
        self.next_at = now.plus_ms(PERIOD_MS);
        let unanswered = self.take_failed_probes(now);
        self.health.on_period(self.table.len() - 1, unanswered);
        self.table.beat(load);
        let timeout_factor = self.health.timeout_factor();
        for index in 0..self.watches.len() {
            if index != self.table.own() {
                let called_dead = self.table.state(index).death;
                self.watch(index, |watch| watch.on_period(now, timeout_factor, called_dead));
            }
        }
        self.judge_suspects(now);
        self.send_probes(now);
        self.send_digests(now);
    }

    /// Sends this node's load at once to the members that it can.
    pub fn announce(&mut self, load: Load, now: Time) {
        self.table.beat(load);
        let own = self.table.own();
        let can_hear = |&index: &usize| index != own && self.connected[index];
        let targets: Vec<usize> = (0..self.table.len()).filter(can_hear).take(ANNOUNCED_MAX).collect();
        if !targets.is_empty() {
            self.send_digest(&targets, now);
        }
    }

    /// Declares dead those that two nodes failed to reach, or that nobody else can be asked about.
    fn judge_suspects(&mut self, now: Time) {
        let recent_ms = EVIDENCE_PERIODS * PERIOD_MS;
        for index in 0..self.watches.len() {
            if index == self.table.own() || self.watches[index].liveness() != Liveness::Suspect {
                continue;
            }
            let own = self.table.state(self.table.own()).node;
            if active(Mutant::DeadOnOneSource) && self.watches[index].failed_probes() >= FAILED_PROBES_MIN {
                let second = own;
                self.call_dead(index, Witnesses { first: own, second }, now);
            } else if let Some(second) = self.watches[index].second_source(now, recent_ms)
                && self.is_trusted(second)
            {
                self.call_dead(index, Witnesses { first: own, second }, now);
            } else if !self.has_helper(index) {
                if self.connected[index] && self.watches[index].take_reconnect() {
                    let node = self.table.state(index).node;
                    self.out.push_back(Output::Reconnect { node });
                }
                if self.watches[index].is_lost_alone(now, recent_ms) {
                    let silence_ms = self.watches[index].silence_ms(now);
                    self.watch(index, |watch| watch.die(now, Reason::Alone { silence_ms }));
                }
            }
        }
    }

    fn call_dead(&mut self, index: usize, witnesses: Witnesses, now: Time) {
        self.table.call_dead(index, witnesses);
        self.watch(index, |watch| watch.die(now, Reason::Witnessed(witnesses)));
    }

    /// True if a report of a failed probe from `node` counts, because `node` is itself alive.
    fn is_trusted(&self, node: NodeId) -> bool {
        self.peer(node)
            .is_some_and(|index| self.watches[index].liveness() == Liveness::Alive)
    }

    /// True if there is somebody to ask about a suspect.
    fn has_helper(&self, suspect: usize) -> bool {
        (0..self.watches.len()).any(|index| index != suspect && self.can_help(index))
    }

    fn can_help(&self, index: usize) -> bool {
        let watch = &self.watches[index];
        index != self.table.own()
            && watch.liveness() == Liveness::Alive
            && self.connected[index]
            && watch.is_reachable()
    }

    fn merge(&mut self, said: &MemberState, now: Time) {
        let Some(change) = self.table.merge(said) else { return };
        let Some(index) = self.peer(said.node) else { return };
        match change {
            EntryChange::Rose => self.watch(index, |watch| watch.on_rose(now)),
            EntryChange::Started => self.watch(index, |watch| watch.on_started(now)),
            EntryChange::Returned => self.watch(index, |watch| watch.on_returned(now)),
            EntryChange::CalledDead { witnesses, behind } => {
                let is_latest = behind <= self.behind_max;
                self.watch(index, |watch| watch.on_called_dead(witnesses, is_latest, now));
            }
        }
    }

    fn on_report(&mut self, from: NodeId, node: NodeId, nonce: u64, is_reached: bool, now: Time) {
        let Some(index) = self.peer(node) else { return };
        let heartbeat = self.table.state(self.table.own()).heartbeat;
        let age = heartbeat.wrapping_sub(nonce.wrapping_sub(self.salt));
        if age <= EVIDENCE_PERIODS && from != node {
            self.watch(index, |watch| watch.on_report(from, is_reached, now));
        }
    }

    /// Updates a member's watch, and reports a change of its liveness.
    fn watch(&mut self, index: usize, change: impl FnOnce(&mut Watch)) {
        let watch = &mut self.watches[index];
        let before = watch.liveness();
        let was_reachable = watch.is_reachable();
        change(watch);
        let node = self.table.state(index).node;
        let is_reachable = watch.is_reachable();
        if is_reachable != was_reachable {
            self.out.push_back(Output::Reachable { node, is_reachable });
        }
        let after = watch.liveness();
        if after != before {
            self.out.push_back(Output::Liveness {
                node,
                from: before,
                to: after,
                reason: watch.reason(),
            });
        }
    }

    /// The index of another member; `None` for this node and for non-members.
    fn peer(&self, node: NodeId) -> Option<usize> {
        self.table.index_of(node).filter(|&index| index != self.table.own())
    }

    fn send(&mut self, to: &[NodeId], message: GossipMessage) {
        let to = to.iter().copied().collect();
        self.out.push_back(Output::Send { to, message });
    }
}

/// The initial estimate of the intervals between news of a member, from the probability that a period brings no news of
/// a given member. In each period a node exchanges digests with a few members that it draws and with about as many that
/// draw it, and a digest covers 64 members.
fn expected(members: usize) -> Phi {
    let missed = missed_share(members);
    let deviation = PERIOD_MS as f64 * missed.sqrt() / (1.0 - missed);
    Phi::expecting(expected_ms(members), deviation.max(PERIOD_MS as f64 / 2.0))
}

fn expected_ms(members: usize) -> f64 {
    PERIOD_MS as f64 / (1.0 - missed_share(members))
}

fn behind_max(members: usize) -> u64 {
    (8.0 * (expected_ms(members) / PERIOD_MS as f64).powi(2)) as u64
}

fn fanout(members: usize) -> usize {
    FANOUT_MIN + members / MEMBERS_A_FANOUT
}

fn missed_share(members: usize) -> f64 {
    let told = (DIGEST_MEMBERS_MAX as f64 / members as f64).min(1.0) * EXCHANGES_DONE;
    (0..2 * fanout(members)).fold(1.0, |missed, _| missed * (1.0 - told))
}
