//! Fast failure detection for a peer that owes an answer. Connections stay up when a process stalls, and gossip takes
//! seconds to be sure. So an operation that waits for one peer pings it now and then; a ping is answered at once,
//! however busy the peer is.

use crate::base::id::{NodeId, OpId};
use crate::base::time::Time;
use crate::gossip::message::GossipMessage;
use crate::protocol::message::Message;
use crate::site::Site;

/// The interval between checks, in milliseconds.
const CHECK_MS: u64 = 100;
/// One ping serves all operations that wait for a peer, so it gets at most one in this many milliseconds.
const PING_GAP_MS: u64 = CHECK_MS / 2;
/// A peer that is silent for this long is given up, in milliseconds: long for a network, and short enough that a client
/// goes on within half a second.
pub(crate) const SILENCE_MS_MAX: u64 = 300;
/// Or for this many times its lowest recent latency, if that is longer: it may be far away.
const SILENCE_FACTOR: u64 = 4;
/// At least this many checks in a row must find nothing: if this node itself stalled, pending messages are read after
/// the first.
const QUIET_CHECKS_MIN: u8 = 2;

/// The wait for an answer of one peer.
#[derive(Debug)]
pub(crate) struct Wait {
    pub of: NodeId,
    asked_at: Time,
    /// Since when silence counts: this node may have stalled after it asked.
    since: Time,
    checked_at: Time,
    quiet_checks: u8,
}

impl Wait {
    /// Starts the wait of an operation that has just asked a peer; `Event::Check` triggers each check.
    pub(crate) fn begin(of: NodeId, op: OpId, site: &mut Site) -> Self {
        let now = site.now.time;
        site.looks.insert(now.plus_ms(CHECK_MS), op);
        Self {
            of,
            asked_at: now,
            since: now,
            checked_at: now,
            quiet_checks: 0,
        }
    }

    /// True if the peer has fallen silent. While that is unclear, pings it and schedules another check.
    pub(crate) fn is_in_vain(&mut self, op: OpId, site: &mut Site) -> bool {
        let now = site.now.time;
        let unseen_ms = self.checked_at.ms_until(now);
        // The timer of an earlier wait of the same operation; this one's is still to come.
        if unseen_ms < CHECK_MS {
            return false;
        }
        // This node stalled, and has not yet read what came meanwhile.
        if unseen_ms > 2 * CHECK_MS {
            self.since = now;
        }
        let heard_at = site.peers.heard_at(self.of).max(self.since);
        self.quiet_checks = if heard_at > self.checked_at {
            0
        } else {
            self.quiet_checks.saturating_add(1)
        };
        self.checked_at = now;
        // The latency of a peer that has never answered is unknown.
        let is_long = site.circuits.least_us(self.of).is_some_and(|least_us| {
            let silence_us = now.0.saturating_sub(heard_at.0);
            silence_us >= (SILENCE_MS_MAX * 1_000).max(SILENCE_FACTOR * least_us)
        });
        if site.peers.is_silent(self.of) || (is_long && self.quiet_checks >= QUIET_CHECKS_MIN) {
            site.peers.record_silent(self.of);
            return true;
        }
        if site.peers.take_ping(self.of, PING_GAP_MS, now) {
            site.send(&[self.of], Message::Gossip(GossipMessage::Probe { nonce: 0 }));
        }
        site.looks.insert(now.plus_ms(CHECK_MS), op);
        false
    }

    /// Ends the wait: the peer has answered.
    pub(crate) fn end(&self, site: &mut Site) {
        site.circuits.on_round_trip(self.of, self.asked_at, site.now.time);
    }
}
