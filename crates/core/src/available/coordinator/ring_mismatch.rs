//! Retries after a ring mismatch: a replica refused an operation because it or this node has yet to learn of a ring
//! change. It is asked again as soon as it names a newer ring, or after a while.

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::Meta;
use crate::base::id::NodeId;
use crate::base::limits::RING_WAIT_MS;
use crate::base::time::Time;
use crate::model::outcome::Cause;
use crate::site::Site;

#[derive(Debug, Default)]
pub(crate) struct OtherRing {
    /// The replicas that refused, each with the version of its ring at that time.
    nodes: SmallVec<(NodeId, u64), 3>,
    /// When they are retried even if they have named no newer ring.
    until: Time,
}

impl OtherRing {
    /// Records a refusal and schedules a wake-up of the operation.
    pub(crate) fn record(&mut self, node: NodeId, meta: Meta, site: &mut Site) {
        self.nodes.retain(|refuser| refuser.0 != node);
        self.nodes.push((node, site.peers.ring_number_of(node)));
        self.until = site.now.time.plus_ms(RING_WAIT_MS);
        site.looks.insert(self.until, meta.id);
    }

    /// True if none has refused since they were asked.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// The replicas to retry now.
    pub(crate) fn take_due(&mut self, site: &Site) -> SmallVec<NodeId, 3> {
        let is_due =
            |&(node, number): &(NodeId, u64)| self.until <= site.now.time || site.peers.ring_number_of(node) > number;
        let (due, waiting): (SmallVec<_, _>, _) = self.nodes.iter().copied().partition(is_due);
        self.nodes = waiting;
        due.into_iter().map(|(node, _)| node).collect()
    }
}

/// The failure to report if this node can never catch up with a peer's newer ring: it uses a ring only once that is on
/// its disk, and its store is out of service.
pub(crate) fn never_comes(peer: NodeId, site: &Site) -> Option<Cause> {
    let is_ahead = site.peers.ring_number_of(peer) > site.routing.ring_epoch().number;
    let why =
        "this node's store is out of service, so it can't follow the ring; ask another node, and restart this one";
    (site.out_of_service && is_ahead).then(|| Cause::Unavailable(why.into()))
}
