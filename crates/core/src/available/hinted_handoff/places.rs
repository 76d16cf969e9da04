//! Hints by place (partition and bucket): the queries that tombstone GC, partition moves and restarts depend on. A
//! *hint* is a write that this node keeps for a replica that could not take it.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Hint, Hints, RETRY_MS};
use crate::base::id::{BucketId, NodeId, Place};
use crate::base::mutants::{Mutant, active};
use crate::cluster::{Cluster, Part};
use crate::model::key::RecordKey;
use crate::model::quorum::Replica;
use crate::site::Site;

impl Hints {
    /// True if there may be a hint for a place. Such a hint could bring back a record that the replicas have deleted.
    #[must_use]
    pub(crate) fn has_for(&self, place: Place, site: &Site) -> bool {
        let is_of_it = |key: &RecordKey| site.routing.place_of(key) == place;
        let head = site.routing.partitions().head(place);
        let mut firsts = self
            .kept
            .values()
            .filter_map(|of_replica| of_replica.range(&head..).next());
        firsts.any(|first| is_of_it(first.0)) || self.forgetting.values().any(|forgotten| is_of_it(&forgotten.1))
    }

    /// True if a hint for a key of this bucket is kept, or is being stored.
    pub(crate) fn has_of(&self, bucket: BucketId) -> bool {
        let head = RecordKey::new(bucket, 0, &[], &[]);
        let mut firsts = self
            .kept
            .values()
            .filter_map(|of_replica| of_replica.range(&head..).next());
        firsts.any(|(key, _)| key.bucket() == bucket)
    }

    /// True if there is no hint for a place and none in flight can still be accepted, because the receiver's session
    /// token that it carries has expired. Hints sent before a restart count as sent at this node's start.
    #[must_use]
    pub fn is_clear(&self, place: Place, site: &Site) -> bool {
        let sent_at = self.sent_at.get(&place).copied().unwrap_or(self.started);
        let may_be_taken_until = sent_at.max(self.started).plus_ms(site.gc_grace_ms);
        !self.has_for(place, site) && may_be_taken_until <= site.now.time
    }

    /// Places that had hints when this node started.
    #[must_use]
    pub(crate) fn old_places(&self, site: &Site) -> BTreeSet<Place> {
        let kept = self.kept.values().flatten().filter(|entry| entry.1.is_old);
        kept.map(|(key, _)| site.routing.place_of(key)).collect()
    }

    /// The ring has changed: hints that could not be sent may have other replicas now.
    pub fn on_ring(&mut self, site: &Site) {
        self.check_at = self.check_at.min(site.now.time.plus_ms(RETRY_MS));
        for replica in self.resting.clone() {
            self.check_soon(replica, site.now.time);
        }
    }

    /// This node's disk was restored from an older copy. Its hints may long since have been delivered, deleted and
    /// collected by all replicas, so it drops those of every place in which tombstone GC has collected anything.
    pub(crate) fn drop_old(&mut self, is_collected: impl Fn(Place) -> bool, site: &mut Site) {
        self.drop_if(|place, hint| hint.is_old && is_collected(place), site);
    }

    /// Drops hints of places in which the ring gives this node no role, since tombstone GC would not ask for them.
    /// Either their bucket was dropped, or this node delivered them, said so, and now runs on an older disk.
    pub(super) fn drop_strays(&mut self, site: &mut Site) {
        let ring = Arc::clone(site.routing.ring());
        let own = site.id;
        let must_go = |place, hint: &Hint| {
            let Some(part) = ring.part(place) else { return true };
            // Replicas that were removed from the cluster never confirm a hint, so they are not waited for. This node
            // may succeed one after its cleanup, and will then read all the other replicas.
            let is_removed = |replica: &Replica| ring.member(replica.node).is_none();
            let replicas = ring.replicas(place);
            let (epoch, confirmed) = &hint.confirmed;
            let is_served = |replica: Replica| {
                is_removed(&replica) || (*epoch == replicas.epoch && confirmed.contains(&replica.node))
            };
            // Without a live replica the hint is the only copy, so it waits for a successor.
            let is_last_copy =
                replicas.writers().all(|replica| is_removed(&replica)) && !active(Mutant::LastHintDropped);
            let is_in_the_way = part.former.contains(&own) && replicas.iter().any(is_removed) && !is_last_copy;
            has_no_role(own, part, ring.cluster()) || (is_in_the_way && replicas.writers().all(is_served))
        };
        self.drop_if(must_go, site);
    }

    fn drop_if(&mut self, must_go: impl Fn(Place, &Hint) -> bool, site: &mut Site) {
        let mut going = Vec::new();
        for (&replica, hints) in &self.kept {
            let of_replica = hints
                .iter()
                .filter(|(key, hint)| must_go(site.routing.place_of(key), hint));
            going.extend(of_replica.map(|(key, hint)| (replica, key.clone(), Arc::clone(&hint.record))));
        }
        for (replica, key, record) in going {
            self.forget(replica, &key, &record, site);
            site.stats.hints_dropped += 1;
        }
    }
}

/// True if the ring gives this node no role in the hint's place. Tombstone GC does not wait for such a hint, so it must
/// not be delivered while it waits for [`Hints::drop_strays`].
pub(super) fn is_stray(key: &RecordKey, site: &Site) -> bool {
    let part = site.routing.part(site.routing.place_of(key));
    let cluster = site.routing.ring().cluster();
    part.is_some_and(|part| has_no_role(site.id, part, cluster)) && !active(Mutant::StrayHintDelivered)
}

/// Any node with a hint has a role in a partition whose replicas were all removed. Nothing is collected there.
fn has_no_role(node: NodeId, part: &Part, cluster: &Cluster) -> bool {
    !part.names(node) && (!cluster.is_orphan(part) || active(Mutant::FormerDropsLastHint))
}
