//! Cluster bootstrap: the initial state, with the first members and buckets, all placed at once.

use crate::cluster::ring::Wanted;
use crate::cluster::{Cluster, Copies, Member, Part, Placement, PlacementId};
use crate::model::bucket::Bucket;

impl Cluster {
    /// A new cluster. `id` is drawn at random. The members get the ids from 1 on, in order; the buckets keep theirs.
    ///
    /// # Panics
    /// If no member has any capacity.
    #[must_use]
    pub fn found(id: u64, partitions: u32, members: Vec<Member>, buckets: Vec<Bucket>) -> Self {
        Self::found_placed(id, partitions, members, buckets, Self::place_new)
    }

    /// Like [`Cluster::found`], for nodes that hold data already: `place` says who has each partition of the buckets
    /// with a given replication.
    ///
    /// # Panics
    /// If no member has any capacity.
    #[must_use]
    pub fn found_placed(
        id: u64,
        partitions: u32,
        members: Vec<Member>,
        buckets: Vec<Bucket>,
        place: impl Fn(&Self, &Wanted) -> Vec<Copies>,
    ) -> Self {
        assert!(members.iter().any(Member::may_hold), "somebody holds the data");
        let mut cluster = Self {
            id,
            epoch: 1,
            decided: 1,
            ..Self::new(partitions as u16)
        };
        let features = members.iter().map(|member| member.features);
        cluster.features = features.reduce(|all, one| all & one).unwrap_or(0);
        for member in members {
            cluster.add_member(member);
        }
        cluster.mark_settled();
        for bucket in buckets {
            let placement = cluster.first_placement(Wanted::Copies(bucket.n), &place);
            cluster.last_bucket = bucket.id.0.max(cluster.last_bucket);
            cluster.buckets.insert(bucket.id, (bucket, placement));
        }
        Vec::from_iter(cluster.buckets.keys().copied())
            .into_iter()
            .for_each(|id| cluster.grow(id));
        cluster
    }

    fn first_placement(&mut self, wanted: Wanted, place: impl Fn(&Self, &Wanted) -> Vec<Copies>) -> PlacementId {
        if let Some((id, _)) = self.placements().find(|(_, placement)| placement.wanted == wanted) {
            return id;
        }
        let parts = place(self, &wanted).into_iter().map(|copies| Part {
            replicas: copies.replicas,
            fallbacks: copies.fallbacks,
            ..Part::default()
        });
        let parts = parts.collect();
        self.add_placement(Placement { wanted, parts })
    }
}
