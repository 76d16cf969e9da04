//! How far the other data centres are behind this node: the age of the oldest write that one of their replicas may
//! lack. A write counts until the replica acknowledges it. If it does not, the write's partition counts until
//! anti-entropy has compared it. So does every partition after a restart, since this state is in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::id::{BucketId, NodeId, Place};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::ring::{Ring, RingNode, Wanted};
use crate::site::Site;
use crate::site::merkle::trees::TreeId;

/// A write enters the Merkle tree when it is durable, which is taken to be within so many milliseconds.
const DURABLE_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct RemoteLag {
    /// The times of the first and the last write that a replica may lack.
    missed: BTreeMap<(TreeId, NodeId), (Time, Time)>,
}

impl RemoteLag {
    #[must_use]
    pub(crate) fn is_behind(&self, tree: TreeId, replica: NodeId) -> bool {
        self.missed.contains_key(&(tree, replica))
    }

    /// The replica holds all that this node's tree had at that time.
    pub(crate) fn on_compared(&mut self, tree: TreeId, replica: NodeId, at: Time) {
        let Some((first, last)) = self.missed.get_mut(&(tree, replica)) else {
            return;
        };
        if last.plus_ms(DURABLE_MS) <= at {
            self.missed.remove(&(tree, replica));
        } else {
            *first = (*first).max(Time(at.0.saturating_sub(DURABLE_MS * 1_000)));
        }
    }

    fn record(&mut self, tree: TreeId, replica: NodeId, at: Time) {
        let (first, last) = self.missed.entry((tree, replica)).or_insert((at, at));
        *first = at.min(*first);
        *last = at.max(*last);
    }
}

impl Site {
    /// True if data centres have their own copies of a bucket, or acknowledge its writes alone. Otherwise a quorum
    /// spans them, and one that lags is no different from a slow replica.
    #[must_use]
    pub(super) fn has_site_copies(&self, bucket: BucketId) -> bool {
        let wanted = self.routing.ring().cluster().wanted_by(bucket);
        matches!(wanted, Some(Wanted::ByDc(_))) || self.bucket(bucket).is_some_and(|bucket| bucket.w.is_local())
    }

    /// Notes that a replica may lack a write of that time, if it is in another data centre.
    pub(super) fn record_lag(&mut self, replica: NodeId, place: Place, at: Time) {
        let (partition, bucket) = place;
        if self.routing.dc_of(replica) != self.routing.own_dc()
            && self.routing.is_replica(self.id, place)
            && self.routing.is_replica(replica, place)
            && self.has_site_copies(bucket)
            && let Some(group) = self.trees.group(bucket)
        {
            self.remote_lag.record(TreeId { partition, group }, replica, at);
        }
    }

    /// Call this when it is unknown what the other data centres lack.
    pub(crate) fn doubt_remote_replicas(&mut self) {
        if active(Mutant::LagForgottenAtRestart) {
            return;
        }
        for place in self.routing.own_places() {
            for replica in self.routing.replicas(place).iter() {
                self.record_lag(replica.node, place, self.now.time);
            }
        }
    }

    /// A former replica may have taken with it the knowledge of what the others lack. So a change of the members, or of
    /// the partitions that this node holds, puts all in doubt.
    pub(crate) fn follow_ring_with_lag(&mut self, before: &Ring) {
        let ring = Arc::clone(self.routing.ring());
        let groups = self.trees.groups();
        let has = |node, tree: TreeId| tree.is_at(node, &ring) && ring.member(node).is_some();
        let is_shared = |&(tree, replica): &(TreeId, NodeId)| {
            groups.contains(&tree.group) && has(self.id, tree) && has(replica, tree)
        };
        let entries = self.remote_lag.missed.len();
        self.remote_lag.missed.retain(|pair, _| is_shared(pair));
        let has_lost_member = before.members().iter().any(|member| ring.member(member.id).is_none());
        if has_lost_member || self.remote_lag.missed.len() < entries {
            self.doubt_remote_replicas();
        }
    }

    /// By how many milliseconds each other data centre is behind. A node does not count while it is the only one of
    /// three or more that is down.
    #[must_use]
    pub(crate) fn data_centres_behind(&self) -> BTreeMap<Arc<str>, u64> {
        let mut oldest = BTreeMap::new();
        let missed = (self.remote_lag.missed.iter()).map(|((_, replica), (first, _))| (*replica, *first));
        let sent = self.remote_writes.unacknowledged();
        let sent = sent.filter(|(_, key, _)| self.has_site_copies(key.bucket()));
        for (replica, at) in missed.chain(sent.map(|(replica, _, at)| (replica, at))) {
            let first = oldest.entry(replica).or_insert(at);
            *first = at.min(*first);
        }
        let members = self.routing.members();
        let is_spared = |member: &RingNode| {
            let others = || (members.iter()).filter(|other| other.dc == member.dc && other.id != member.id);
            !self.peers.is_up(member.id) && others().count() >= 2 && others().all(|other| self.peers.is_up(other.id))
        };
        let mut behind = BTreeMap::new();
        for member in members {
            if self.routing.dc_of(member.id) == self.routing.own_dc() {
                continue;
            }
            let ms = behind.entry(Arc::clone(&member.dc)).or_insert(0);
            if let Some(first) = oldest.get(&member.id)
                && !is_spared(member)
            {
                *ms = first.ms_until(self.now.time).max(1).max(*ms);
            }
        }
        behind
    }
}
