//! A [late](crate::site::lateness) node steps aside as the primary replica, and refuses the updates that peers still
//! send it. Two replicas that run updates of one key at once would lose an `APPEND`, so each change of role waits for a
//! drain.
//!
//! ```text
//! serving ──late──▶ draining ──own updates have ended──▶ aside ──prompt again──▶ returning
//!    ▲──────────────────────────── every peer has handed back ───────────────────────┘
//! ```

use std::collections::BTreeMap;

use crate::available::coordinator::Operation;
use crate::base::id::{NodeId, OpId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::node::Node;
use crate::protocol::effect::Notice;
use crate::protocol::message::Message;
use crate::protocol::step_aside::StepAsideMessage;
use crate::site::lateness::Finding;
use crate::site::step_aside::Role;

/// How often pings and announcements are sent, in milliseconds.
const REPEAT_MS: u64 = 200;
/// How often a drain is checked, in milliseconds.
const CHECK_MS: u64 = 10;
/// The longest that updates are held for a change of role, in milliseconds.
const HOLD_MS_MAX: u64 = 1_000;
/// A node stands aside for at least this long, in milliseconds, so that an unsteady link does not hold updates up
/// often.
const ASIDE_MS_MIN: u64 = 10_000;
/// So many peers are pinged.
const PINGED_MAX: usize = 3;

#[derive(Debug, Default)]
pub(super) struct RoleChanges {
    /// How often this node has stepped aside in this boot.
    count: u32,
    repeat_at: Time,
    check_at: Time,
    /// After a drain that has taken too long, the next one begins no sooner.
    retry_at: Time,
    /// The returning peers that wait for this node: the number of each, and the operations that must end first.
    owed: BTreeMap<NodeId, (u64, Vec<OpId>)>,
}

/// The number of a node's announcements. Those of a later boot are higher.
pub(super) fn number_of(incarnation: u64, count: u32) -> u64 {
    incarnation << 32 | u64::from(count)
}

impl Node {
    pub(super) fn step_aside_due(&self) -> Time {
        match self.site.step_aside.role {
            _ if !self.role_changes.owed.is_empty() => self.role_changes.check_at,
            Role::Draining { .. } | Role::Returning { .. } => self.role_changes.check_at,
            Role::Serving if !self.site.lateness.is_measuring() => Time::NEVER,
            Role::Serving | Role::Aside { .. } => self.role_changes.repeat_at,
        }
    }

    pub(super) fn advance_step_aside(&mut self) {
        let now = self.site.now.time;
        if now < self.step_aside_due() {
            return;
        }
        self.role_changes.check_at = now.plus_ms(CHECK_MS);
        self.hand_back();
        if let Some(role) = self.next_role() {
            self.take_role(role);
        }
        if now >= self.role_changes.repeat_at {
            self.role_changes.repeat_at = now.plus_ms(REPEAT_MS);
            self.ping();
            self.announce_role();
        }
    }

    pub(super) fn on_step_aside_message(&mut self, from: NodeId, message: StepAsideMessage) {
        let now = self.site.now.time;
        match message {
            StepAsideMessage::Ping { sent_at_us } => {
                let usual_us = self.site.lateness.usual_us(from, now);
                self.tell(&[from], StepAsideMessage::Pong { sent_at_us, usual_us });
                let others = Vec::from_iter(self.near_peers().filter(|peer| *peer != from).take(PINGED_MAX));
                self.tell(&others, StepAsideMessage::Probe { sent_at_us: now.0 });
            }
            StepAsideMessage::Probe { sent_at_us } => {
                let usual_us = None;
                self.tell(&[from], StepAsideMessage::Pong { sent_at_us, usual_us });
            }
            StepAsideMessage::Pong { sent_at_us, usual_us } => {
                let took_us = now.0.saturating_sub(sent_at_us);
                self.site.lateness.on_pong(from, took_us, usual_us, now);
            }
            StepAsideMessage::Aside { number } => self.site.step_aside.on_aside(from, number, now),
            StepAsideMessage::Back { number } => {
                let is_owed = self.role_changes.owed.get(&from).is_some_and(|owed| owed.0 == number);
                if self.site.step_aside.on_back(from, number) && !is_owed {
                    let running = self
                        .operations
                        .ids_of(|operation| operation.may_update_in_place_of(from));
                    self.role_changes.owed.insert(from, (number, running));
                    self.hand_back();
                }
            }
            StepAsideMessage::HandedBack { number } => {
                let is_current = number == self.own_number();
                if let Role::Returning { awaited, .. } = &mut self.site.step_aside.role {
                    awaited.retain(|peer| *peer != from || !is_current);
                }
            }
        }
    }

    /// The role that this node is to take now; `None` if it keeps the one that it has.
    fn next_role(&mut self) -> Option<Role> {
        let now = self.site.now.time;
        let finding = self.site.lateness.take_finding(now);
        let until = now.plus_ms(HOLD_MS_MAX);
        let aside = Role::Aside {
            until: now.plus_ms(ASIDE_MS_MIN),
        };
        match &self.site.step_aside.role {
            Role::Serving if finding == Some(Finding::Late) && self.may_step_aside() => {
                let running = self.operations.ids_of(Operation::is_running_update);
                Some(Role::Draining { until, running })
            }
            Role::Draining { running, .. } if self.have_ended(running) || active(Mutant::AsideWithoutDrain) => {
                Some(aside)
            }
            Role::Draining { until, .. } if now >= *until => Some(Role::Serving),
            Role::Aside { until: earliest } if finding == Some(Finding::NotLate) && now >= *earliest => {
                let awaited = self.site.peers.up().collect();
                let is_forwarded = |operation: &Operation| operation.forwards_update_past(self.site.id);
                let forwarded = self.operations.ids_of(is_forwarded);
                Some(Role::Returning {
                    until,
                    awaited,
                    forwarded,
                })
            }
            Role::Returning { awaited, forwarded, .. } if self.are_handed_back(awaited, forwarded) => {
                Some(Role::Serving)
            }
            Role::Returning { until, .. } if now >= *until => Some(aside),
            Role::Serving | Role::Draining { .. } | Role::Aside { .. } | Role::Returning { .. } => None,
        }
    }

    /// If several nodes find themselves late, the fault is the network's, and a successor would be no faster.
    fn may_step_aside(&self) -> bool {
        let is_aside = |peer| self.site.step_aside.is_peer_aside(peer, self.site.now.time);
        self.site.now.time >= self.role_changes.retry_at && !self.near_peers().any(is_aside)
    }

    fn take_role(&mut self, role: Role) {
        match (&self.site.step_aside.role, &role) {
            (Role::Draining { .. }, Role::Aside { .. }) => self.site.notice(Notice::SteppedAside { is_aside: true }),
            (Role::Returning { .. }, Role::Serving) => self.site.notice(Notice::SteppedAside { is_aside: false }),
            (Role::Draining { .. }, Role::Serving) => {
                self.role_changes.retry_at = self.site.now.time.plus_ms(ASIDE_MS_MIN);
            }
            _ => {}
        }
        if matches!(role, Role::Aside { .. }) {
            self.role_changes.count += 1;
        }
        self.site.step_aside.role = role;
        self.role_changes.repeat_at = self.site.now.time;
        self.wake_operations();
    }

    fn have_ended(&self, operations: &[OpId]) -> bool {
        !operations.iter().any(|id| self.operations.has(*id))
    }

    /// A peer that is down runs no update for this node, and so is not waited for.
    fn are_handed_back(&self, awaited: &[NodeId], forwarded: &[OpId]) -> bool {
        let awaits_peer = awaited.iter().any(|peer| self.site.peers.is_up(*peer));
        let awaits_forward = !self.have_ended(forwarded) && !active(Mutant::BackBeforeOwnForwards);
        !(awaits_peer || awaits_forward) || active(Mutant::BackWithoutHandover)
    }

    /// Answers each returning peer for which nothing is under way any more.
    fn hand_back(&mut self) {
        let mut owed = std::mem::take(&mut self.role_changes.owed);
        let drained = owed.extract_if(.., |_, (_, running)| self.have_ended(running));
        for (peer, (number, _)) in Vec::from_iter(drained) {
            self.tell(&[peer], StepAsideMessage::HandedBack { number });
        }
        self.role_changes.owed = owed;
    }

    fn ping(&mut self) {
        let now = self.site.now.time;
        if self.site.step_aside.is_aside() {
            self.site.lateness.measure(now);
        }
        let peers = Vec::from_iter(self.near_peers().take(PINGED_MAX));
        if self.site.lateness.is_measuring() && peers.len() >= 2 {
            self.tell(&peers, StepAsideMessage::Ping { sent_at_us: now.0 });
        }
    }

    fn announce_role(&mut self) {
        let number = self.own_number();
        let (peers, message) = match &self.site.step_aside.role {
            Role::Serving | Role::Draining { .. } => return,
            Role::Aside { .. } => (self.site.peers.up().collect(), StepAsideMessage::Aside { number }),
            Role::Returning { awaited, .. } => (awaited.clone(), StepAsideMessage::Back { number }),
        };
        self.tell(&peers, message);
    }

    fn own_number(&self) -> u64 {
        number_of(self.site.incarnation, self.role_changes.count)
    }

    fn near_peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        let routing = &self.site.routing;
        self.site
            .peers
            .up()
            .filter(|peer| routing.dc_of(*peer) == routing.own_dc())
    }

    fn tell(&mut self, peers: &[NodeId], message: StepAsideMessage) {
        if !peers.is_empty() {
            self.site.send(peers, Message::StepAside(message));
        }
    }
}
