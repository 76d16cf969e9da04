//! Relayed replication: a write crosses the link to another data centre once. One replica there, the *relay*, passes it
//! on with the epoch and the session tokens that the coordinator has set. Each replica acknowledges for itself.

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::base::limits::HOLD_BACK_MS_MAX;
use crate::base::time::Time;
use crate::model::storage::Space;
use crate::protocol::message::{Attempt, Records};
use crate::site::Site;

/// The replicas that get a write through a relay, and have not been sent it directly.
#[derive(Debug)]
pub(crate) struct Relayed {
    /// Each replica with its relay.
    through: SmallVec<(NodeId, NodeId), 2>,
    /// A write that still lacks its quorum then goes to them directly.
    until: Time,
}

impl Relayed {
    /// Sends records to each other data centre with several of the replicas in `to`, and takes those out of `to`.
    pub(crate) fn send(
        to: &mut SmallVec<NodeId, 3>,
        attempt: Attempt,
        records: &Records,
        space: Space,
        site: &mut Site,
    ) -> Option<Box<Self>> {
        let mut through = SmallVec::new();
        let mut round_trip_us = 0;
        while let Some(receivers) = take_data_centre(to, site) {
            // A replica that has just been heard is the least likely to have stalled.
            let relay = *receivers.iter().max_by_key(|node| site.peers.heard_at(**node))?;
            site.ask_to_relay(relay, &receivers, attempt, records.clone(), space);
            let others = receivers.into_iter().filter(|node| *node != relay);
            through.extend(others.map(|node| (node, relay)));
            round_trip_us = round_trip_us.max(site.circuits.least_us(relay).unwrap_or(0));
        }
        if through.is_empty() {
            return None;
        }
        let until = Time(site.now.time.plus_ms(HOLD_BACK_MS_MAX).0 + round_trip_us);
        site.looks.insert(until, attempt.op);
        Some(Box::new(Self { through, until }))
    }

    /// Takes the replicas that a node which has failed or refused was to relay to. It may not have done so.
    pub(crate) fn take_behind(&mut self, relay: NodeId) -> SmallVec<NodeId, 2> {
        let (behind, others): (SmallVec<_, _>, _) = self.through.drain(..).partition(|pair| pair.1 == relay);
        self.through = others;
        behind.iter().map(|pair| pair.0).collect()
    }

    /// Takes all replicas, once their relays have had time enough.
    pub(crate) fn take_due(&mut self, now: Time) -> SmallVec<NodeId, 2> {
        if now < self.until {
            return SmallVec::new();
        }
        self.through.drain(..).map(|pair| pair.0).collect()
    }
}

/// Takes the nodes of a data centre out of `to`, if that is not this node's and has several of them.
fn take_data_centre(to: &mut SmallVec<NodeId, 3>, site: &Site) -> Option<SmallVec<NodeId, 3>> {
    let dc_of = |node: &NodeId| site.routing.dc_of(*node);
    let mut remote = to.iter().map(dc_of).filter(|dc| *dc != site.routing.own_dc());
    let dc = remote.find(|dc| to.iter().filter(|node| dc_of(node) == *dc).count() > 1)?;
    if site.remote_writes.is_full() {
        return None;
    }
    let receivers = to.iter().copied().filter(|node| dc_of(node) == dc).collect();
    to.retain(|node| dc_of(node) != dc);
    Some(receivers)
}
