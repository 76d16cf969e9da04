//! Group descriptors: the voters with which the Raft group of a consistent bucket was founded. From then on the group's
//! own log names its voters.
//!
//! A group is *founded* by the first use of its bucket. A *rescue* founds it anew from one survivor, after it has lost
//! its majority for good. Each founding begins an *era*. A *revision* is the counter that rises with each write to the
//! bucket; clients use it as a fencing token, so it must rise across a rescue too.

use crate::base::features;
use crate::base::id::GroupId;
use crate::base::limits::REPLICAS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::cluster::{Answer, Cluster, PartId, Refusal};
use crate::model::bucket::Mode;
use crate::raft::MemberId;

/// Each rescue raises the lowest new revision by this. Revisions stay exact as Lua and JavaScript numbers.
const RESCUE_STEP: u64 = 1 << 44;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupDescriptor {
    /// The index of the metadata log entry that founded the group. Members of different eras ignore one another.
    pub era: u64,
    /// How many rescues the bucket had had at this founding. Rescues of the cluster group (the Raft group that keeps
    /// the cluster state) before the bucket's first use count too.
    pub rescues: u16,
    /// The first voters.
    pub voters: Vec<MemberId>,
}

impl GroupDescriptor {
    /// The group's new revisions are above this.
    #[must_use]
    pub fn revision_min(&self) -> u64 {
        u64::from(self.rescues) * RESCUE_STEP
    }

    #[must_use]
    pub fn revision_min_after_rescue(&self) -> u64 {
        self.revision_min() + RESCUE_STEP
    }
}

impl Cluster {
    /// `None` until the group is founded, which the first use of its bucket does.
    #[must_use]
    pub fn descriptor(&self, group: GroupId) -> Option<&GroupDescriptor> {
        self.descriptors.get(&group)
    }

    /// The groups that have been founded.
    pub fn founded(&self) -> impl Iterator<Item = GroupId> {
        self.descriptors.keys().copied()
    }

    /// The partition whose replicas are the group's voters; `None` unless it holds a consistent bucket.
    #[must_use]
    pub fn place_of_group(&self, group: GroupId) -> Option<PartId> {
        let (bucket, placement) = self
            .buckets
            .get(&self.bucket_of(group)?)
            .filter(|known| known.0.mode == Mode::Consistent)?;
        Some(PartId {
            placement: *placement,
            partition: (self.slot_group(group)).map_or_else(|| self.first_partition(bucket), |group| group.partition),
        })
    }

    /// Founds a group, or rescues one whose era is `after`. A first founding needs a majority of the living replicas as
    /// voters, and a rescue exactly one node of the group's partition.
    pub(super) fn found_group(
        &mut self,
        era: u64,
        group: GroupId,
        after: u64,
        voters: Vec<MemberId>,
    ) -> Result<Answer, Refusal> {
        let before = if active(Mutant::FoundedTwice) {
            None
        } else {
            self.descriptor(group)
        };
        if before.map_or(0, |descriptor| descriptor.era) != after {
            return Err(Refusal::Stale);
        }
        // The groups of a split bucket pass revisions to one another, so a rescued group must start above all of them.
        let siblings = self
            .bucket_of(group)
            .into_iter()
            .flat_map(|bucket| self.groups_of(bucket));
        let most = siblings.filter_map(|(id, _)| Some(self.descriptor(id)?.rescues)).max();
        let rescues = match before {
            Some(descriptor) => most.unwrap_or(descriptor.rescues).saturating_add(1),
            None => self.rescues_at_founding(group),
        };
        let is_once = |member_id: &MemberId| voters.iter().filter(|other| other.node == member_id.node).count() == 1;
        if !(1..=REPLICAS_MAX.into()).contains(&voters.len()) || !voters.iter().all(is_once) {
            return Err(Refusal::Invalid);
        }
        let place = self.place_of_group(group).ok_or(Refusal::Unknown)?;
        let part = self.part(place).ok_or(Refusal::Unknown)?;
        let is_alive = |node| !self.was_removed(node);
        let replicas = part.replicas.iter().filter(|replica| is_alive(**replica));
        let fits = match before {
            None => {
                voters.iter().all(|member_id| part.replicas.contains(&member_id.node))
                    && voters.len() > replicas.count() / 2
            }
            Some(_) => voters.len() == 1 && part.names(voters[0].node),
        };
        if !fits || !voters.iter().all(|member_id| is_alive(member_id.node)) {
            return Err(Refusal::Stale);
        }
        // The new epoch makes stale those steps of a move that were proposed without regard to this group.
        let part = self.part_mut(place)?;
        part.epoch = era;
        part.ready.clear();
        self.descriptors.insert(group, GroupDescriptor { era, rescues, voters });
        self.epoch = era;
        Ok(Answer::Done)
    }

    /// The `revision_min` with which the group of a new bucket will be founded.
    pub(super) fn revision_min_of_next_bucket(&self) -> u64 {
        let group = GroupId(u64::from(self.last_bucket) + 1);
        u64::from(self.rescues_at_founding(group)) * RESCUE_STEP
    }

    /// The rescue count with which a group is first founded. A rescue of the cluster group may have lost an earlier
    /// founding of this bucket, whose fencing tokens the new revisions must exceed. The later groups of a split bucket
    /// get 0, since they take their revisions over from the first.
    fn rescues_at_founding(&self, group: GroupId) -> u16 {
        let is_first = self.slot_group(group).is_none_or(|group| group.slots.first == 0);
        if is_first && self.has_feature(features::SPLIT_RECOVERY) {
            self.rescues_max()
        } else {
            0
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::{BucketId, NodeId};
    use crate::cluster::ring::Wanted;
    use crate::cluster::{Command, Member};
    use crate::model::bucket::Bucket;

    /// The lowest revision of a bucket whose first use comes after so many rescues of the cluster group.
    fn first_revision_min(features: u64, rescues: usize) -> u64 {
        let member = Member {
            features,
            ..Member::named("n1")
        };
        let mut cluster = Cluster::found(1, 64, vec![member], Bucket::initial());
        let create = cluster.to_create(Bucket::consistent(BucketId(0), "locks"), Wanted::Copies(1));
        cluster.apply(2, create).unwrap();
        let node: NodeId = cluster.members().next().unwrap().0;
        for _ in 0..rescues {
            cluster = cluster.rescued(node, &[]);
        }
        let group = GroupId::of(cluster.bucket_named("locks").unwrap().id);
        let after = 0;
        let voters = vec![MemberId { node, number: 1 }];
        let found = Command::Found { group, after, voters };
        cluster.apply(cluster.epoch() + 1, found).unwrap();
        cluster.descriptor(group).unwrap().revision_min()
    }

    #[test]
    fn tokens_rise_although_a_rescue_has_lost_the_first_use_of_their_bucket() {
        let all = [0, 1, 2].map(|rescues| first_revision_min(features::ALL, rescues));
        assert_eq!(all, [0, RESCUE_STEP, 2 * RESCUE_STEP]);
        let of_older_release = features::ALL & !features::SPLIT_RECOVERY;
        assert_eq!(
            first_revision_min(of_older_release, 1),
            0,
            "all members must decide alike"
        );
    }
}
