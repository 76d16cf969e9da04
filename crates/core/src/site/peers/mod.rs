//! The peer table: connections, liveness as the failure detector judges it, session tokens, and clock offsets. A
//! *session token* is a random number that a node issues and rotates. Writes to the node must carry a recent one, so a
//! message that was delayed for long is refused.

mod clocks;

use std::collections::BTreeMap;

use crate::base::id::NodeId;
use crate::base::limits::SESSION_ROTATION_MS;
use crate::base::random::Random;
use crate::base::time::{Hlc, Now, Time};
use crate::gossip::liveness::Liveness;
use crate::model::quorum::DcId;
use crate::site::clock_offset::ClockOffset;
use crate::site::forwards::ForwardsSeen;
use crate::site::lag::LinkProgress;

/// How long one window of clock samples lasts, in milliseconds.
const CLOCK_WINDOW_MS: u64 = 20_000;
/// Wall clocks are clamped to this: the year 10889, as wrong as a clock can be and small enough for arithmetic.
const WALL_MS_MAX: u64 = 1 << 48;

#[derive(Debug, Default)]
struct Peer {
    connected: bool,
    /// The peer's boot message came on this connection, and its disk is *verified*: either the one it had, or durably
    /// marked as replaced.
    introduced: bool,
    /// The peer has accepted this node's disk on this connection, so it answers requests.
    accepting: bool,
    /// The two completed the handshake on an earlier connection of this boot.
    met_before: bool,
    /// It answers none of our probes, although others may hear it.
    unreachable: bool,
    liveness: Liveness,
    since: Time,
    /// The session token in its last message.
    session: u64,
    /// The version of the ring that the peer's last message named.
    ring_number: u64,
    /// How many commands were forwarded to it.
    forwarded: u64,
    /// When its last message came.
    heard_at: Time,
    /// When bytes last came from it while its link lagged.
    lagged_at: Time,
    /// It was silent for so long that an operation gave up waiting for it.
    silent: bool,
    /// When an operation that waits for it last pinged it.
    pinged_at: Time,
    offset: ClockOffset,
    /// Its data centre, unless that is this node's.
    remote_dc: Option<DcId>,
    progress: LinkProgress,
    /// The hybrid clock reading in its last message.
    hlc: Hlc,
}

impl Peer {
    fn has_met(&self) -> bool {
        self.connected && self.introduced && self.accepting
    }

    fn is_up(&self) -> bool {
        self.has_met() && !self.unreachable && self.liveness == Liveness::Alive
    }
}

/// The bits of a session token that count its issuer's stalls.
const STALL_BITS: u64 = 0xff;

/// All peers, and the session tokens that this node issues.
#[derive(Debug)]
pub struct Peers {
    peers: BTreeMap<NodeId, Peer>,
    session: u64,
    /// The token before the current one, which is still accepted; 0 if there is none.
    session_before: u64,
    /// How often this node has stalled. The count replaces the last byte of each token that it issues.
    stalls: u8,
    forwards: ForwardsSeen,
    /// Where this boot's forward numbers start; they must not overlap those of another boot.
    forwards_from: u64,
    rotate_at: Time,
    window_ends_at: Time,
    /// This node's clock is compared only with those of its own data centre.
    is_judged_locally: bool,
}

impl Peers {
    /// All peers unconnected and not yet heard of, no tokens known.
    #[must_use]
    pub fn new(nodes: impl Iterator<Item = NodeId>, now: Now, random: &mut Random) -> Self {
        let session = random.next_u64();
        Self {
            peers: nodes.map(|node| (node, Peer::default())).collect(),
            forwards_from: session >> 1,
            session,
            session_before: 0,
            stalls: 0,
            forwards: ForwardsSeen::default(),
            rotate_at: now.time.plus_ms(SESSION_ROTATION_MS),
            window_ends_at: now.time.plus_ms(CLOCK_WINDOW_MS),
            is_judged_locally: false,
        }
    }

    /// Replaces the set of peers; `peers` must be sorted.
    pub fn set_peers(&mut self, peers: &[NodeId]) {
        self.peers.retain(|node, _| peers.binary_search(node).is_ok());
        for &peer in peers {
            self.peers.entry(peer).or_default();
        }
    }

    pub(crate) fn set_data_centres(&mut self, own: DcId, dc_of: impl Fn(NodeId) -> DcId) {
        for (node, peer) in &mut self.peers {
            peer.remote_dc = Some(dc_of(*node)).filter(|dc| *dc != own);
        }
    }

    /// The version of the ring that a peer's last message named.
    #[must_use]
    pub fn ring_number_of(&self, node: NodeId) -> u64 {
        self.peers.get(&node).map_or(0, |peer| peer.ring_number)
    }

    pub(crate) fn set_ring_number(&mut self, node: NodeId, number: u64) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.ring_number = number;
        }
    }

    /// True if the peer is connected and answers this node, whether or not its disk is verified.
    #[must_use]
    pub fn is_heard(&self, node: NodeId) -> bool {
        let is_heard = |peer: &Peer| peer.connected && !peer.unreachable && peer.liveness == Liveness::Alive;
        self.peers.get(&node).is_some_and(is_heard)
    }

    /// True if the node is a member.
    #[must_use]
    pub fn is_known(&self, node: NodeId) -> bool {
        self.peers.contains_key(&node)
    }

    /// True if the peer can be asked now: there is a connection, both have introduced themselves, it is neither suspect
    /// nor dead, and answers this node.
    #[must_use]
    pub fn is_up(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(Peer::is_up)
    }

    /// Peers that can be asked now, by id.
    pub fn up(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.iter().filter(|peer| peer.1.is_up()).map(|peer| *peer.0)
    }

    /// True if a connection to the peer is up, whatever is believed of the peer.
    #[must_use]
    pub fn is_connected(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.connected)
    }

    /// Peers with a connection, by id.
    pub fn connected(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.iter().filter(|peer| peer.1.connected).map(|peer| *peer.0)
    }

    /// What is believed of a node; `Dead` of one that is no member.
    #[must_use]
    pub fn liveness(&self, node: NodeId) -> Liveness {
        self.peers.get(&node).map_or(Liveness::Dead, |peer| peer.liveness)
    }

    /// Since when the node has had its current liveness.
    #[must_use]
    pub fn since(&self, node: NodeId) -> Time {
        self.peers.get(&node).map_or(Time(0), |peer| peer.since)
    }

    /// Records a connection that came or went.
    pub(crate) fn set_connected(&mut self, node: NodeId, connected: bool) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.met_before |= peer.has_met();
            peer.connected = connected;
            peer.introduced = false;
            peer.silent = false;
            peer.accepting = false;
        }
    }

    /// Records whether the peer's disk is verified.
    pub(crate) fn set_introduced(&mut self, node: NodeId, introduced: bool) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.introduced = introduced && peer.connected;
        }
    }

    /// True if the peer's disk is verified: only then is it sent requests and replies.
    #[must_use]
    pub(crate) fn is_introduced(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.introduced)
    }

    /// Records whether the peer has accepted this node; true if that is news.
    pub(crate) fn set_accepting(&mut self, node: NodeId, accepting: bool) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else {
            return false;
        };
        std::mem::replace(&mut peer.accepting, accepting && peer.connected) != peer.accepting
    }

    /// True if each has verified the other's disk. Until then they exchange no data.
    #[must_use]
    pub(crate) fn has_met(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(Peer::has_met)
    }

    /// True if the two had met since this node started, and then lost their connection.
    #[must_use]
    pub(crate) fn has_met_before(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.met_before)
    }

    /// Records whether a peer answers this node's probes.
    pub(crate) fn set_reachable(&mut self, node: NodeId, is_reachable: bool) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.unreachable = !is_reachable;
        }
    }

    /// Changes what is believed of a peer; says what was believed before if that was something else.
    pub(crate) fn set_liveness(&mut self, node: NodeId, liveness: Liveness, now: Time) -> Option<Liveness> {
        let peer = self.peers.get_mut(&node)?;
        if peer.liveness == liveness {
            return None;
        }
        peer.since = now;
        Some(std::mem::replace(&mut peer.liveness, liveness))
    }

    /// The token that this node issues now.
    #[must_use]
    pub fn session(&self) -> u64 {
        self.session & !STALL_BITS | u64::from(self.stalls)
    }

    /// True if a write that carries `token` was started at most two rotations ago.
    #[must_use]
    pub(crate) fn accepts(&self, token: u64) -> bool {
        let is_of = |session: u64| (token ^ session) & !STALL_BITS == 0;
        token != 0 && (is_of(self.session) || is_of(self.session_before))
    }

    /// The messages that waited during the stall may be handled before the next tick, so old tokens end here.
    pub(crate) fn record_own_stall(&mut self, now: Time, random: &mut Random) {
        self.stalls = self.stalls.wrapping_add(1);
        self.rotate_if_due(now, random);
    }

    /// True if this node has stalled since it issued `token`.
    pub(crate) fn has_stalled_since(&self, token: u64) -> bool {
        token & STALL_BITS != u64::from(self.stalls)
    }

    /// Records a forwarded command by its number; true if it has not come before.
    pub(crate) fn record_forward(&mut self, from: NodeId, number: u64) -> bool {
        self.forwards.record(from, number)
    }

    /// The number of the next command that is forwarded to a peer.
    pub(crate) fn next_forward(&mut self, node: NodeId) -> u64 {
        let forwarded = self.peers.get_mut(&node).map_or(0, |peer| {
            peer.forwarded += 1;
            peer.forwarded
        });
        self.forwards_from + forwarded
    }

    /// When the peer's last message came.
    #[must_use]
    pub(crate) fn heard_at(&self, node: NodeId) -> Time {
        self.peers.get(&node).map_or(Time(0), |peer| peer.heard_at)
    }

    pub(crate) fn record_lag(&mut self, node: NodeId, now: Time) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.lagged_at = now;
        }
    }

    /// When the peer's last message came, or a part of one that is still on its way.
    #[must_use]
    pub(crate) fn sending_at(&self, node: NodeId) -> Time {
        (self.peers.get(&node)).map_or(Time(0), |peer| peer.heard_at.max(peer.lagged_at))
    }

    /// How far the peer's messages have come; `None` if it is no member.
    pub(crate) fn progress_of(&mut self, node: NodeId) -> Option<&mut LinkProgress> {
        self.peers.get_mut(&node).map(|peer| &mut peer.progress)
    }

    /// A peer owes an answer and is silent: commands that others can run avoid it until it is heard again.
    pub(crate) fn record_silent(&mut self, node: NodeId) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.silent = true;
        }
    }

    /// True if a peer was not pinged within so many milliseconds. The caller then pings it.
    pub(super) fn take_ping(&mut self, node: NodeId, gap_ms: u64, now: Time) -> bool {
        let peer = self.peers.get_mut(&node);
        let due = peer.filter(|peer| peer.pinged_at.ms_until(now) >= gap_ms);
        due.map(|peer| peer.pinged_at = now).is_some()
    }

    /// True if nothing was heard from a peer since it was found silent.
    #[must_use]
    pub fn is_silent(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.silent)
    }

    /// The token last heard from a peer; 0 if none was.
    #[must_use]
    pub(crate) fn session_of(&self, node: NodeId) -> u64 {
        self.peers.get(&node).map_or(0, |peer| peer.session)
    }

    /// Records what an envelope says about its sender. True if its clock is new here, or has stepped back.
    pub(crate) fn observe(&mut self, node: NodeId, session: u64, wall_ms: u64, hlc: Hlc, now: Now) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else {
            return false;
        };
        peer.session = session;
        peer.heard_at = now.time;
        peer.silent = false;
        let offset = wall_ms.min(WALL_MS_MAX) as i64 - (now.time.0 / 1_000) as i64;
        peer.hlc = hlc;
        peer.offset.observe(offset, now.time)
    }

    /// The highest hybrid clock reading that a majority of all members has reached, if this node is at `own`.
    #[must_use]
    pub(crate) fn majority_hlc(&self, own: Hlc) -> Hlc {
        let mut readings: Vec<Hlc> = self.peers.values().map(|peer| peer.hlc).chain([own]).collect();
        *readings.select_nth_unstable(self.peers.len() / 2).1
    }

    fn rotate_if_due(&mut self, now: Time, random: &mut Random) {
        if now < self.rotate_at {
            return;
        }
        // After a long pause both tokens are too old.
        let paused = now >= self.rotate_at.plus_ms(SESSION_ROTATION_MS);
        self.session_before = if paused { 0 } else { self.session };
        self.session = random.next_u64();
        self.forwards.rotate();
        self.rotate_at = now.plus_ms(SESSION_ROTATION_MS);
    }

    /// Rotates the session token and the clock windows when they are due.
    pub fn on_tick(&mut self, now: Now, random: &mut Random) {
        self.rotate_if_due(now.time, random);
        if now.time >= self.window_ends_at {
            let needs_old = self.needs_old_clocks(now);
            for peer in self.peers.values_mut() {
                if peer.offset.current().is_some() || !needs_old {
                    peer.offset.begin_window();
                }
            }
            self.window_ends_at = now.time.plus_ms(CLOCK_WINDOW_MS);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::Wall;

    #[test]
    fn a_peer_is_up_while_it_is_connected_and_not_suspect() {
        let mut peers = peers();
        let node = NodeId(1);
        assert_eq!(peers.liveness(node), Liveness::Suspect, "nothing was heard of it yet");
        peers.set_connected(node, true);
        assert!(!peers.is_up(node) && peers.is_connected(node));
        let before = peers.set_liveness(node, Liveness::Alive, Time(7));
        assert_eq!((before, peers.since(node)), (Some(Liveness::Suspect), Time(7)));
        assert!(!peers.is_up(node), "whose disk it works on is not known yet");
        peers.set_introduced(node, true);
        assert!(
            !peers.is_up(node),
            "it would refuse what this node asks: it does not know this node's disk yet"
        );
        peers.set_accepting(node, true);
        assert!(peers.is_up(node));
        assert_eq!(peers.set_liveness(node, Liveness::Alive, Time(9)), None);
        assert_eq!(peers.since(node), Time(7), "nothing has changed since");
        peers.set_connected(node, false);
        assert!(
            !peers.is_up(node),
            "a lost connection is noticed before the heartbeats are missed"
        );
        peers.set_connected(node, true);
        assert!(!peers.is_up(node), "it may have started anew in between");
    }

    fn now(ms: u64) -> Now {
        Now {
            time: Time(ms * 1_000),
            wall: Wall(1_000_000 + ms),
        }
    }

    fn peers() -> Peers {
        Peers::new([NodeId(1), NodeId(2)].into_iter(), now(0), &mut Random::new(1))
    }

    #[test]
    fn a_token_is_accepted_for_two_rotations_and_then_dropped() {
        let mut peers = peers();
        let token = peers.session();
        let mut random = Random::new(2);
        assert!(peers.accepts(token) && !peers.accepts(0));
        peers.on_tick(now(SESSION_ROTATION_MS), &mut random);
        assert!(peers.accepts(token));
        peers.on_tick(now(2 * SESSION_ROTATION_MS), &mut random);
        assert!(!peers.accepts(token));
    }

    #[test]
    fn a_node_that_slept_over_two_rotations_accepts_no_old_token() {
        let mut peers = peers();
        let token = peers.session();
        peers.on_tick(now(5 * SESSION_ROTATION_MS), &mut Random::new(2));
        assert!(!peers.accepts(token));
    }

    #[test]
    fn the_odd_clock_of_three_is_the_one_that_is_unhealthy() {
        let mut mine_is_off = peers();
        mine_is_off.observe(NodeId(1), 5, 1_030_000, Hlc::ZERO, now(0));
        mine_is_off.observe(NodeId(2), 5, 1_030_100, Hlc::ZERO, now(0));
        assert!(!mine_is_off.is_clock_healthy(now(1)));
        let mut theirs_is_off = peers();
        theirs_is_off.observe(NodeId(1), 5, 1_030_000, Hlc::ZERO, now(0));
        theirs_is_off.observe(NodeId(2), 5, 1_000_000, Hlc::ZERO, now(0));
        assert!(theirs_is_off.is_clock_healthy(now(1)));
    }

    #[test]
    fn a_hybrid_clock_reading_counts_once_a_majority_has_reached_it() {
        let mut peers = peers();
        peers.observe(NodeId(1), 5, 1_000_000, Hlc(90), now(0));
        assert_eq!([Hlc(1), Hlc(70)].map(|own| peers.majority_hlc(own)), [Hlc(1), Hlc(70)]);
        peers.observe(NodeId(2), 5, 1_000_000, Hlc(80), now(0));
        assert_eq!(peers.majority_hlc(Hlc(1)), Hlc(80));
    }

    #[test]
    fn a_delayed_message_does_not_make_the_clock_look_off() {
        let mut peers = peers();
        for node in [NodeId(1), NodeId(2)] {
            peers.observe(node, 5, 1_000_000, Hlc::ZERO, now(0));
            peers.observe(node, 5, 1_000_001, Hlc::ZERO, now(60_000));
        }
        assert!(peers.is_clock_healthy(now(60_000)));
    }
}
