//! Per-peer circuit breakers and adaptive concurrency limits for reads. A peer that is slow but not dead holds up
//! everything that waits for it, so reads avoid it while enough others answer.
//!
//! A peer that answers none of several reads is stalled, and its circuit opens. It is asked nothing more until those
//! reads are answered or count as lost. Then one read at a time probes it, until one is answered promptly.

use std::collections::{BTreeMap, VecDeque};

use crate::base::id::{NodeId, OpId};
use crate::base::limits::{PEER_READS_MAX, PEER_READS_MIN, PEER_READS_START, PEER_STALL_MS};
use crate::base::time::Time;

/// Unanswered reads that make a silence a stall: one or two may have been lost on their way.
const STALL_READS_MIN: usize = 3;
/// A read that is this old is no longer counted as in flight.
const LOST_MS: u64 = 5_000;
/// An answer is slow if it takes longer than this, and this many times the peer's minimum latency.
const SLOW_US_MIN: u64 = 20_000;
const SLOW_FACTOR: u64 = 8;
/// The limit is multiplied by this after a slow answer, at most once in [`DECREASE_GAP_MS`].
const DECREASE: f64 = 0.7;
const DECREASE_GAP_MS: u64 = 100;
/// The minimum latency is taken over one or two windows of this length.
const FLOOR_WINDOW_MS: u64 = 30_000;
/// The largest fraction by which one answer moves the percentile estimate.
const P95_STEP: f64 = 0.1;

/// One peer's circuit, for operators.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct CircuitView {
    /// The peer is stalled: it answers no reads.
    pub is_open: bool,
    /// Reads in flight.
    pub in_flight: usize,
    /// Most reads in flight.
    pub limit: usize,
    /// An estimate of the 95th percentile of its reads, in microseconds; 0 before its first answer.
    pub p95_us: u64,
    /// How often it ceased to answer reads.
    pub opened: u64,
    /// Reads that avoided the peer.
    pub avoided: u64,
    /// The peer said of itself that its syncs are slow.
    pub says_slow: bool,
}

/// What a read knows of a peer when it chooses whom to ask.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standing {
    /// The read should prefer other replicas, provided they are enough.
    pub is_avoided: bool,
    /// As in [`CircuitView`].
    pub p95_us: u64,
    /// If the peer takes longer than this to answer, the read asks other replicas too.
    pub hedge_after_us: u64,
}

#[derive(Debug)]
struct Circuit {
    /// The unanswered reads, oldest first: operation, attempt number, and when each was sent.
    in_flight: VecDeque<(OpId, u16, Time)>,
    limit: f64,
    decreased_at: Time,
    answered_at: Time,
    connected_at: Time,
    /// The lowest latency in this window; `floor_before_us` is that of the window before.
    floor_us: u64,
    floor_before_us: u64,
    floor_ends_at: Time,
    p95_us: Option<f64>,
    is_open: bool,
    opened: u64,
    avoided: u64,
    says_slow: bool,
}

impl Circuit {
    fn new(now: Time) -> Self {
        Self {
            in_flight: VecDeque::new(),
            limit: PEER_READS_START,
            decreased_at: Time(0),
            answered_at: now,
            connected_at: now,
            floor_us: u64::MAX,
            floor_before_us: u64::MAX,
            floor_ends_at: now.plus_ms(FLOOR_WINDOW_MS),
            p95_us: None,
            is_open: false,
            opened: 0,
            avoided: 0,
            says_slow: false,
        }
    }

    /// The least latency known, in microseconds.
    fn least_us(&self) -> Option<u64> {
        let least = self.floor_us.min(self.floor_before_us);
        (least != u64::MAX).then_some(least)
    }

    /// The latency that counts as slow for this peer, at least `us`.
    fn slow_us(&self, us: u64) -> u64 {
        us.max(SLOW_FACTOR * self.least_us().unwrap_or(0))
    }

    /// After how many microseconds without an answer the peer counts as stalled.
    fn stall_us(&self) -> u64 {
        self.slow_us(PEER_STALL_MS * 1_000)
    }

    /// True if several reads have waited for longer than a stall.
    fn has_overdue_reads(&self, now: Time) -> bool {
        let last_of_several = self.in_flight.get(STALL_READS_MIN - 1);
        last_of_several.is_some_and(|read| now.0.saturating_sub(read.2.0) > self.stall_us())
    }

    /// Checks for overdue answers.
    fn check(&mut self, now: Time) {
        while let Some(&(_, _, asked_at)) = self.in_flight.front()
            && now > asked_at.plus_ms(LOST_MS)
        {
            self.in_flight.pop_front();
        }
        let is_silent = now.0.saturating_sub(self.answered_at.0) > self.stall_us();
        if !self.is_open && is_silent && self.has_overdue_reads(now) {
            self.is_open = true;
            self.opened += 1;
            self.limit = PEER_READS_MIN;
        }
    }

    fn is_avoided(&mut self, now: Time) -> bool {
        self.check(now);
        let limit = if self.is_open { 1 } else { self.limit as usize };
        let is_avoided = self.says_slow || self.in_flight.len() >= limit;
        self.avoided += u64::from(is_avoided);
        is_avoided
    }

    /// Records the latency of an answer of any kind.
    fn record_latency(&mut self, took_us: u64, now: Time) {
        if now >= self.floor_ends_at {
            self.floor_before_us = self.floor_us;
            self.floor_us = u64::MAX;
            self.floor_ends_at = now.plus_ms(FLOOR_WINDOW_MS);
        }
        self.floor_us = self.floor_us.min(took_us);
    }

    fn on_answer(&mut self, took_us: u64, now: Time) {
        self.answered_at = now;
        self.record_latency(took_us, now);
        // The estimate settles where one answer in twenty is slower, and pushes it up as far as the other nineteen push
        // it down.
        let took = took_us.max(1) as f64;
        self.p95_us = Some(match self.p95_us {
            None => took,
            Some(p95) if took > p95 => p95 * (1.0 + 0.95 * P95_STEP),
            Some(p95) => p95 * (1.0 - 0.05 * P95_STEP),
        });
        // A late answer is no evidence that the next will be prompt.
        self.is_open &= took_us > self.stall_us();
        if took_us > self.slow_us(SLOW_US_MIN) {
            if now >= self.decreased_at.plus_ms(DECREASE_GAP_MS) {
                self.decreased_at = now;
                self.limit = (self.limit * DECREASE).max(PEER_READS_MIN);
            }
        } else if (self.in_flight.len() + 1) as f64 * 2.0 > self.limit {
            // Raise the limit only while more than half of it is in use.
            self.limit = (self.limit + 8.0 / self.limit).min(PEER_READS_MAX);
        }
    }
}

/// The circuits of all peers.
#[derive(Debug, Default)]
pub struct Circuits {
    circuits: BTreeMap<NodeId, Circuit>,
}

impl Circuits {
    /// A closed circuit for each peer: reads avoid none of them.
    #[must_use]
    pub fn new(peers: impl Iterator<Item = NodeId>, now: Time) -> Self {
        Self {
            circuits: peers.map(|peer| (peer, Circuit::new(now))).collect(),
        }
    }

    /// Replaces the set of peers; `peers` must be sorted.
    pub fn set_peers(&mut self, peers: &[NodeId], now: Time) {
        self.circuits.retain(|node, _| peers.binary_search(node).is_ok());
        for &peer in peers {
            self.circuits.entry(peer).or_insert_with(|| Circuit::new(now));
        }
    }

    /// A peer's standing for a read that begins now.
    pub(crate) fn standing(&mut self, node: NodeId, now: Time) -> Standing {
        let Some(circuit) = self.circuits.get_mut(&node) else {
            return Standing::default();
        };
        let p95_us = circuit.p95_us.map(|p95_us| p95_us as u64);
        Standing {
            is_avoided: circuit.is_avoided(now),
            p95_us: p95_us.unwrap_or(0),
            hedge_after_us: p95_us.map_or(u64::MAX, |p95_us| 2 * p95_us).min(circuit.stall_us()),
        }
    }

    /// A read was sent.
    pub(crate) fn on_asked(&mut self, node: NodeId, op: OpId, attempt: u16, now: Time) {
        if let Some(circuit) = self.circuits.get_mut(&node) {
            circuit.in_flight.push_back((op, attempt, now));
        }
    }

    /// A read was answered.
    pub(crate) fn on_answer(&mut self, node: NodeId, op: OpId, attempt: u16, now: Time) {
        let Some(circuit) = self.circuits.get_mut(&node) else {
            return;
        };
        let read = circuit
            .in_flight
            .iter()
            .position(|read| (read.0, read.1) == (op, attempt));
        if let Some((_, _, asked_at)) = read.and_then(|at| circuit.in_flight.remove(at)) {
            circuit.on_answer(now.0.saturating_sub(asked_at.0), now);
        }
    }

    /// Records the answer to something other than a read, as an upper bound on the round-trip time.
    pub(crate) fn on_round_trip(&mut self, node: NodeId, since: Time, now: Time) {
        if let Some(circuit) = self.circuits.get_mut(&node) {
            circuit.record_latency(now.0.saturating_sub(since.0), now);
        }
    }

    /// A peer has answered this node's greeting, which it was sent as soon as there was a connection.
    pub(crate) fn on_greeted(&mut self, node: NodeId, now: Time) {
        let connected_at = self.circuits.get(&node).map_or(now, |circuit| circuit.connected_at);
        self.on_round_trip(node, connected_at, now);
    }

    /// The peer's lowest recent latency, in microseconds; `None` if it has answered nothing.
    #[must_use]
    pub(crate) fn least_us(&self, node: NodeId) -> Option<u64> {
        self.circuits.get(&node).and_then(Circuit::least_us)
    }

    /// Records a refusal. It shows that the peer is not stalled, but is no sample of its read latency.
    pub(crate) fn on_refused(&mut self, node: NodeId, op: OpId, attempt: u16, now: Time) {
        if let Some(circuit) = self.circuits.get_mut(&node) {
            circuit
                .in_flight
                .retain(|read| read.0 != op || (attempt != 0 && read.1 != attempt));
            circuit.answered_at = now;
        }
    }

    /// The connection came or went: what was in flight is lost, and nothing is known of the new one.
    pub fn on_connection(&mut self, node: NodeId, now: Time) {
        if let Some(circuit) = self.circuits.get_mut(&node) {
            circuit.in_flight.clear();
            circuit.answered_at = now;
            circuit.connected_at = now;
            circuit.is_open = false;
        }
    }

    /// Records whether a peer reports slow syncs.
    pub(crate) fn set_slow(&mut self, node: NodeId, says_slow: bool) {
        if let Some(circuit) = self.circuits.get_mut(&node) {
            circuit.says_slow = says_slow;
        }
    }

    /// True if a peer reports slow syncs.
    #[must_use]
    pub fn says_slow(&self, node: NodeId) -> bool {
        self.circuits.get(&node).is_some_and(|circuit| circuit.says_slow)
    }

    /// Updates the circuits of peers that no read is asking.
    pub fn on_tick(&mut self, now: Time) {
        for circuit in self.circuits.values_mut() {
            circuit.check(now);
        }
    }

    /// Each peer's circuit, by id.
    pub fn views(&self) -> impl Iterator<Item = (NodeId, CircuitView)> + '_ {
        self.circuits.iter().map(|(&node, circuit)| {
            let view = CircuitView {
                is_open: circuit.is_open,
                in_flight: circuit.in_flight.len(),
                limit: circuit.limit as usize,
                p95_us: circuit.p95_us.unwrap_or(0.0) as u64,
                opened: circuit.opened,
                avoided: circuit.avoided,
                says_slow: circuit.says_slow,
            };
            (node, view)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(1);

    fn circuits() -> Circuits {
        Circuits::new([PEER].into_iter(), Time(0))
    }

    impl Circuits {
        fn is_avoided(&mut self, node: NodeId, now: Time) -> bool {
            self.standing(node, now).is_avoided
        }
    }

    fn view(circuits: &Circuits) -> CircuitView {
        circuits.views().next().expect("the peer").1
    }

    /// Reads one after another, each answered after `took_us`.
    fn reads(circuits: &mut Circuits, count: u64, took_us: u64, mut now: Time) -> Time {
        for read in 0..count {
            circuits.on_asked(PEER, OpId(read), 1, now);
            now = Time(now.0 + took_us);
            circuits.on_answer(PEER, OpId(read), 1, now);
        }
        now
    }

    #[test]
    fn the_estimate_of_the_95th_percentile_follows_the_answers() {
        let mut circuit = Circuit::new(Time(0));
        for answer in 0..5_000 {
            circuit.on_answer(1_000 * (1 + answer * 37 % 100), Time(0));
        }
        let p95_us = circuit.p95_us.expect("it has answered");
        assert!((85_000.0..110_000.0).contains(&p95_us), "{p95_us}");
    }

    #[test]
    fn a_peer_that_answers_nothing_is_avoided_and_one_that_loses_some_is_not() {
        let mut stalled = circuits();
        let mut now = reads(&mut stalled, 10, 1_000, Time(0));
        for op in 0..3 {
            stalled.on_asked(PEER, OpId(100 + op), 1, now);
        }
        assert!(!stalled.is_avoided(PEER, now.plus_ms(PEER_STALL_MS)));
        assert!(stalled.is_avoided(PEER, now.plus_ms(PEER_STALL_MS + 1)));
        assert_eq!(view(&stalled).opened, 1);

        let mut lossy = circuits();
        for op in 0..200 {
            lossy.on_asked(PEER, OpId(1_000 + op), 1, now);
            now = reads(&mut lossy, 4, 1_000, now);
        }
        assert!(!lossy.is_avoided(PEER, now));
        assert_eq!(view(&lossy).opened, 0, "a fifth of the answers never came");
    }

    #[test]
    fn a_stalled_peer_is_tried_by_one_read_at_a_time_until_it_answers_soon() {
        let mut circuits = circuits();
        let mut now = reads(&mut circuits, 10, 1_000, Time(0));
        for op in 0..3 {
            circuits.on_asked(PEER, OpId(op), 1, now);
        }
        assert!(circuits.is_avoided(PEER, now.plus_ms(PEER_STALL_MS + 1)));
        assert!(circuits.is_avoided(PEER, now.plus_ms(LOST_MS)));
        for op in 3..6 {
            now = now.plus_ms(LOST_MS + 1);
            assert!(!circuits.is_avoided(PEER, now), "this read tries it");
            circuits.on_asked(PEER, OpId(op), 1, now);
            assert!(circuits.is_avoided(PEER, now), "and no other");
        }
        now = reads(&mut circuits, 5, 1_000 * (PEER_STALL_MS + 1), now);
        assert!(view(&circuits).is_open, "it answers late");
        now = reads(&mut circuits, 1, 1_000, now);
        circuits.on_asked(PEER, OpId(10), 1, now);
        assert!(!circuits.is_avoided(PEER, now));
        assert_eq!(view(&circuits).opened, 1);
    }

    #[test]
    fn the_limit_of_a_peer_that_slows_down_falls_and_rises_again_with_use() {
        let mut circuits = circuits();
        let mut now = reads(&mut circuits, 100, 1_000, Time(0));
        let before = view(&circuits).limit;
        now = reads(&mut circuits, 50, 150_000, now);
        let slow = view(&circuits).limit;
        assert_eq!(slow, PEER_READS_MIN as usize, "from {before}");
        for op in 0..PEER_READS_MIN as u64 {
            circuits.on_asked(PEER, OpId(5_000 + op), 1, now);
        }
        assert!(circuits.is_avoided(PEER, now), "as many as it may have are in flight");
        for op in 0..2_000 {
            circuits.on_asked(PEER, OpId(6_000 + op), 1, now);
            now = Time(now.0 + 100);
            circuits.on_answer(PEER, OpId(6_000 + op), 1, now);
        }
        assert!(view(&circuits).limit > 2 * slow, "{}", view(&circuits).limit);
    }

    #[test]
    fn a_peer_that_says_that_its_syncs_are_slow_is_avoided_until_it_says_otherwise() {
        let mut circuits = circuits();
        circuits.set_slow(PEER, true);
        assert!(circuits.is_avoided(PEER, Time(0)) && circuits.says_slow(PEER));
        circuits.set_slow(PEER, false);
        assert!(!circuits.is_avoided(PEER, Time(0)));
        assert!(!circuits.is_avoided(NodeId(7), Time(0)), "nobody's circuit");
    }
}
