//! Whether this node is *late*: its least round trip to the other nodes of its data centre stays far above theirs to
//! one another. It measures that with pings, and only while it has reason to.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::base::time::Time;

/// An update that takes this long starts a measurement. A round trip must be as long to count as late.
const LATE_US_MIN: u64 = 20_000;
/// A late round trip is also this many times as long as that between the peers.
const LATE_FACTOR: u64 = 8;
/// The length of a measurement. One prompt answer within it shows that the node is not late.
const MEASUREMENT_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct Lateness {
    measurement: Option<Measurement>,
    /// When each peer's last pong came, and its round trip in microseconds.
    round_trips: BTreeMap<NodeId, (Time, u64)>,
}

#[derive(Debug)]
struct Measurement {
    ends_at: Time,
    answered: SmallVec<NodeId, 3>,
    least_us: u64,
    /// The least round trip that the peers have named.
    usual_us: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Finding {
    Late,
    /// The node is prompt, or too few peers have answered to tell whose fault a delay is.
    NotLate,
}

impl Lateness {
    /// This node has run an update in so many microseconds.
    pub(crate) fn on_update(&mut self, took_us: u64, now: Time) {
        if took_us >= LATE_US_MIN {
            self.measure(now);
        }
    }

    /// Begins a measurement, unless one is under way.
    pub(crate) fn measure(&mut self, now: Time) {
        self.measurement.get_or_insert_with(|| Measurement {
            ends_at: now.plus_ms(MEASUREMENT_MS),
            answered: SmallVec::new(),
            least_us: u64::MAX,
            usual_us: u64::MAX,
        });
    }

    #[must_use]
    pub(crate) fn is_measuring(&self) -> bool {
        self.measurement.is_some()
    }

    /// The least present round trip to another peer than `asker`. An older one would make each node of a cluster that
    /// has become busy find itself late.
    #[must_use]
    pub(crate) fn usual_us(&self, asker: NodeId, now: Time) -> Option<u64> {
        let others = self.round_trips.iter().filter(|(peer, _)| **peer != asker);
        let present = others.filter(|(_, (at, _))| at.ms_until(now) < MEASUREMENT_MS);
        present.map(|(_, (_, took_us))| *took_us).min()
    }

    pub(crate) fn on_pong(&mut self, peer: NodeId, took_us: u64, usual_us: Option<u64>, now: Time) {
        self.round_trips.insert(peer, (now, took_us));
        let Some(measurement) = &mut self.measurement else {
            return;
        };
        if !measurement.answered.contains(&peer) {
            measurement.answered.push(peer);
        }
        measurement.least_us = measurement.least_us.min(took_us);
        measurement.usual_us = measurement.usual_us.min(usual_us.unwrap_or(u64::MAX));
    }

    /// Ends the measurement if its time is over.
    pub(crate) fn take_finding(&mut self, now: Time) -> Option<Finding> {
        let ended = self.measurement.take_if(|measurement| measurement.ends_at <= now)?;
        let late_us = ended.usual_us.saturating_mul(LATE_FACTOR).max(LATE_US_MIN);
        let is_late = ended.answered.len() >= 2 && ended.least_us >= late_us;
        Some(if is_late { Finding::Late } else { Finding::NotLate })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The finding after pongs with these round trips and usual round trips, in milliseconds, each from another peer.
    fn finding(pongs: &[(u64, Option<u64>)]) -> Option<Finding> {
        let mut lateness = Lateness::default();
        lateness.on_update(LATE_US_MIN, Time(0));
        for (peer, (took_ms, usual_ms)) in (1..).zip(pongs) {
            lateness.on_pong(NodeId(peer), took_ms * 1_000, usual_ms.map(|ms| ms * 1_000), Time(0));
        }
        assert_eq!(lateness.take_finding(Time(0).plus_ms(MEASUREMENT_MS - 1)), None);
        lateness.take_finding(Time(0).plus_ms(MEASUREMENT_MS))
    }

    #[test]
    fn a_node_is_late_only_if_all_its_peers_are_far_from_it_and_near_to_one_another() {
        assert_eq!(finding(&[(20, Some(1)), (100, None)]), Some(Finding::Late));
        for pongs in [
            &[(19, Some(1)), (100, Some(1))][..],
            &[(100, Some(1))],
            &[(100, Some(13)), (100, Some(13))],
            &[(100, None), (100, None)],
        ] {
            assert_eq!(finding(pongs), Some(Finding::NotLate), "{pongs:?}");
        }
    }
}
