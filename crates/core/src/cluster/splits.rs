//! The map of each *split* bucket, a consistent bucket that is spread over several Raft groups: which group has which
//! *slots* (classes of keys, by hash), and which splits are ordered. A bucket begins with one group. In a *split* a
//! group, the *parent*, gives its upper slots to a new one, the *child*. Groups never merge.
//!
//! A group's voters are the replicas of one partition, and move with it. A child gets a free partition whose nodes have
//! the fewest of its bucket's slots, and so the fewest of its bytes.
//!
//! The log does not say which nodes are down, so a split may be given to one. The planner then has it reassigned.

use std::collections::BTreeMap;

use torc_txn::slots::{SLOTS, SlotRange};

use crate::base::features;
use crate::base::id::{BucketId, GroupId, NodeId, PartitionId};
use crate::base::limits::GROUPS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::cluster::backups::JobKind;
use crate::cluster::ring::{Partitions, placement_hash};
use crate::cluster::{Answer, Cluster, Command, Flaw, Part, PlacementId, Refusal};
use crate::model::bucket::Bucket;

/// At most this many groups of a bucket are split at a time.
const SPLITS_MAX: usize = 4;

/// A group of a split bucket.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SlotGroup {
    pub bucket: BucketId,
    pub slots: SlotRange,
    /// The partition of the bucket's placement whose replicas are the group's voters.
    pub partition: PartitionId,
    /// False while its split is under way. Its slots are its parent's too until then.
    pub is_serving: bool,
}

impl Cluster {
    /// A group of a split bucket; `None` for any other group.
    #[must_use]
    pub fn slot_group(&self, group: GroupId) -> Option<&SlotGroup> {
        self.slot_groups.get(&group)
    }

    /// The groups of all split buckets.
    pub fn slot_groups(&self) -> impl Iterator<Item = (GroupId, &SlotGroup)> {
        self.slot_groups.iter().map(|(id, group)| (*id, group))
    }

    /// The groups of one split bucket; none if the bucket is whole.
    pub fn groups_of(&self, bucket: BucketId) -> impl Iterator<Item = (GroupId, &SlotGroup)> {
        self.slot_groups().filter(move |(_, group)| group.bucket == bucket)
    }

    /// The groups of a consistent bucket, whole or split.
    #[must_use]
    pub fn all_groups_of(&self, bucket: BucketId) -> Vec<GroupId> {
        let later = self.groups_of(bucket).filter(|(_, group)| group.slots.first > 0);
        [GroupId::of(bucket)]
            .into_iter()
            .chain(later.map(|(id, _)| id))
            .collect()
    }

    /// The bucket that a group serves, which may be gone.
    #[must_use]
    pub fn bucket_of(&self, group: GroupId) -> Option<BucketId> {
        self.slot_group(group).map(|group| group.bucket).or(group.bucket())
    }

    /// The splits that are under way: each parent with its child, and the child's first slot.
    pub fn splits(&self) -> impl Iterator<Item = (GroupId, GroupId, u16)> {
        let children = self.slot_groups().filter(|(_, child)| !child.is_serving);
        children.filter_map(|(id, child)| Some((self.parent_of(child)?, id, child.slots.first)))
    }

    /// False while the bucket has as many splits under way as it may, or the cluster as many groups.
    #[must_use]
    pub(crate) fn has_room_for_split(&self, bucket: BucketId) -> bool {
        let children = self.groups_of(bucket).filter(|(_, group)| !group.is_serving);
        children.count() < SPLITS_MAX && self.slot_groups.len() < GROUPS_MAX.into()
    }

    /// The command that makes a whole bucket a split one of a single group, if it can become that now.
    #[must_use]
    pub(crate) fn to_allow_splits(&self, id: BucketId) -> Option<Command> {
        let (old, _) = (self.buckets.get(&id)).filter(|(old, _)| old.begins_whole() && old.groups == 0)?;
        self.check_first_split().ok()?;
        let new = Bucket {
            groups: 1,
            ..old.clone()
        };
        Some(self.to_adjust(new, self.wanted_by(id)?.clone()))
    }

    /// Refuses to split a whole bucket before all nodes support that, and during a backup, which must save the bucket's
    /// settings as they were for its records.
    pub(super) fn check_first_split(&self) -> Result<(), Flaw> {
        match &self.backups().job {
            _ if !self.has_feature(features::SPLITS) => Err(Flaw::NotUpgraded),
            Some(job) if job.kind == JobKind::Backup => Err(Flaw::SplitInBackup),
            _ => Ok(()),
        }
    }

    /// True for the child of a split that is under way, unless the bucket is empty and awaits a restore.
    #[must_use]
    pub(crate) fn takes_over_keys(&self, group: GroupId) -> bool {
        let child = self.slot_group(group).filter(|group| !group.is_serving);
        let bucket = child.and_then(|child| self.buckets.get(&child.bucket));
        bucket.is_some_and(|(bucket, _)| !bucket.is_hidden)
    }

    /// Seeds the hash of a split bucket's keys.
    #[must_use]
    pub(crate) fn salt_of(&self, bucket: BucketId) -> u64 {
        self.id.rotate_left(17) ^ u64::from(bucket.0)
    }

    fn parent_of(&self, child: &SlotGroup) -> Option<GroupId> {
        let mut groups = self.groups_of(child.bucket);
        let (id, _) = groups.find(|(_, group)| group.is_serving && group.slots.contains(child.slots.first))?;
        Some(id)
    }

    /// The partition of a consistent bucket's first group, chosen by the hash of the bucket's name.
    pub(super) fn first_partition(&self, bucket: &Bucket) -> PartitionId {
        Partitions::new(self.partitions.into()).of_hash(placement_hash(&bucket.name, &[]))
    }

    /// Orders the next splits of a bucket that has fewer groups than it is set to. The groups with the most slots go
    /// first, and are cut in half.
    pub(super) fn grow(&mut self, id: BucketId) {
        let Some((bucket, _)) = self.buckets.get(&id).filter(|(bucket, _)| bucket.groups > 0) else {
            return;
        };
        let wanted = usize::from(bucket.groups);
        let partition = self.first_partition(bucket);
        self.slot_groups.entry(GroupId::of(id)).or_insert(SlotGroup {
            bucket: id,
            slots: SlotRange::ALL,
            partition,
            is_serving: true,
        });
        while self.groups_of(id).count() < wanted {
            let groups = self.after_splits(id);
            let widest = groups.iter().map(|(_, slots)| slots.len()).max();
            let mut candidates = groups.iter().filter(|(_, slots)| Some(slots.len()) == widest);
            if !candidates.any(|(group, slots)| self.add_child(*group, slots.first + slots.len() / 2).is_ok()) {
                return;
            }
        }
    }

    /// The slots that the groups will have, in order.
    fn after_splits(&self, bucket: BucketId) -> Vec<(GroupId, SlotRange)> {
        let firsts = BTreeMap::from_iter(self.groups_of(bucket).map(|(id, group)| (group.slots.first, id)));
        let ends = firsts.keys().skip(1).chain([&SLOTS]);
        (firsts
            .iter()
            .zip(ends)
            .map(|((&first, &id), &end)| (id, SlotRange { first, end })))
        .collect()
    }

    pub(super) fn order_split(&mut self, index: u64, group: GroupId, first: u16) -> Result<Answer, Refusal> {
        let bucket = self.slot_group(group).and_then(|group| self.buckets.get(&group.bucket));
        // A hidden bucket (one that is being restored) is not split by size, since the restore fills the groups that
        // exist.
        bucket.filter(|(bucket, _)| !bucket.is_hidden).ok_or(Refusal::Unknown)?;
        self.add_child(group, first)?;
        self.epoch = index;
        Ok(Answer::Done)
    }

    fn add_child(&mut self, group: GroupId, first: u16) -> Result<(), Refusal> {
        let parent = *self.slot_group(group).ok_or(Refusal::Unknown)?;
        let is_busy =
            (self.groups_of(parent.bucket)).any(|(_, child)| !child.is_serving && parent.slots.covers(child.slots));
        if first <= parent.slots.first || parent.slots.end <= first || self.slot_groups.len() >= GROUPS_MAX.into() {
            return Err(Refusal::Invalid);
        } else if is_busy || !self.has_room_for_split(parent.bucket) {
            return Err(Refusal::Stale);
        }
        let child = SlotGroup {
            slots: SlotRange { first, ..parent.slots },
            partition: self
                .emptiest_partition(parent.bucket, group, first, &[])
                .ok_or(Refusal::Unknown)?,
            is_serving: false,
            ..parent
        };
        self.insert_child(child);
        Ok(())
    }

    fn insert_child(&mut self, child: SlotGroup) {
        self.last_bucket += 1;
        self.slot_groups.insert(GroupId::of(BucketId(self.last_bucket)), child);
    }

    /// True for the child of a split whose founding waits for one of these nodes.
    fn awaits_any(&self, child: GroupId, nodes: &[NodeId]) -> bool {
        let part = self.place_of_group(child).and_then(|place| self.part(place));
        let has_one = part.is_some_and(|part| part.replicas.iter().any(|replica| nodes.contains(replica)));
        let is_founded = self.descriptor(child).is_some() && !active(Mutant::FoundedChildReplaced);
        has_one && !is_founded && self.takes_over_keys(child)
    }

    /// The command that moves to other nodes a split which waits for one of the `missing` nodes, if some partition has
    /// no replica on the `avoided` ones. `avoided` must include `missing`.
    pub(super) fn to_reassign_split(&self, missing: &[NodeId], avoided: Vec<NodeId>) -> Option<Command> {
        let mut waiting = self.splits().filter(|(_, child, _)| self.awaits_any(*child, missing));
        let has_way_out = |&(parent, child, first): &(GroupId, GroupId, u16)| {
            let bucket = self.slot_groups[&child].bucket;
            self.emptiest_partition(bucket, parent, first, &avoided).is_some()
        };
        let (_, child, _) = waiting.find(has_way_out)?;
        Some(Command::ReassignSplit { child, avoided })
    }

    /// Replaces a child by one on other nodes. That is safe before the child is founded (has its first voters): it has
    /// no records, and its parent has given up nothing. The new child gets another id, so that a late founding or a
    /// repetition of this command is refused.
    pub(super) fn reassign_split(&mut self, index: u64, id: GroupId, avoided: &[NodeId]) -> Result<Answer, Refusal> {
        if !self.awaits_any(id, avoided) {
            return Err(Refusal::Stale);
        }
        let child = self.slot_groups[&id];
        let parent = self.parent_of(&child).ok_or(Refusal::Unknown)?;
        self.slot_groups.remove(&id);
        let Some(partition) = self.emptiest_partition(child.bucket, parent, child.slots.first, avoided) else {
            self.slot_groups.insert(id, child);
            return Err(Refusal::TooFewNodes);
        };
        self.insert_child(SlotGroup { partition, ..child });
        self.epoch = index;
        Ok(Answer::Done)
    }

    /// How many slots of split buckets each partition of a placement has.
    pub(super) fn slots_by_partition(&self, placement: PlacementId) -> Vec<usize> {
        let mut counts = vec![0; self.partitions.into()];
        let is_there = |group: &&SlotGroup| self.buckets.get(&group.bucket).is_some_and(|it| it.1 == placement);
        (self.slot_groups.values().filter(is_there))
            .for_each(|group| counts[usize::from(group.partition.0)] += usize::from(group.slots.len()));
        counts
    }

    /// The best partition for the child that is to get the slots of `parent` from `first` on. It has no replica on the
    /// `avoided` nodes.
    fn emptiest_partition(
        &self,
        bucket: BucketId,
        parent: GroupId,
        first: u16,
        avoided: &[NodeId],
    ) -> Option<PartitionId> {
        let placement = self.buckets.get(&bucket)?.1;
        let parts = &self.placements.get(&placement)?.parts;
        let counts = self.slots_by_partition(placement);
        let mut by_node = BTreeMap::<NodeId, usize>::new();
        for (id, slots) in self.after_splits(bucket) {
            let kept = if id == parent { first - slots.first } else { slots.len() };
            for node in parts[usize::from(self.slot_groups[&id].partition.0)].wanted() {
                *by_node.entry(node).or_default() += usize::from(kept);
            }
        }
        let load = |part: &Part| -> usize { part.wanted().iter().filter_map(|node| by_node.get(node)).sum() };
        let is_allowed = |part: &Part| !(part.replicas.iter().chain(&part.wanted())).any(|node| avoided.contains(node));
        let allowed = (0..parts.len()).filter(|at| is_allowed(&parts[*at]));
        let emptiest = allowed.min_by_key(|at| (counts[*at], load(&parts[*at])))?;
        Some(PartitionId(emptiest as u16))
    }

    pub(super) fn end_split(&mut self, index: u64, group: GroupId) -> Result<Answer, Refusal> {
        let child = *(self.slot_group(group).filter(|child| !child.is_serving)).ok_or(Refusal::Stale)?;
        let parent = self
            .parent_of(&child)
            .and_then(|parent| self.slot_groups.get_mut(&parent));
        parent.ok_or(Refusal::Unknown)?.slots.end = child.slots.first;
        let is_serving = true;
        self.slot_groups.insert(group, SlotGroup { is_serving, ..child });
        self.grow(child.bucket);
        self.epoch = index;
        Ok(Answer::Done)
    }

    /// Validates a snapshot: the serving groups of each split bucket must cover all its slots, without overlap.
    pub(super) fn are_maps_valid(&self) -> bool {
        let is_valid = |(id, group): (GroupId, &SlotGroup)| {
            let is_split = self
                .buckets
                .get(&group.bucket)
                .is_some_and(|(bucket, _)| bucket.groups > 0);
            is_split && id.bucket().is_some() && group.slots.is_valid() && group.partition.0 < self.partitions
        };
        let is_shared_out = |bucket: &Bucket| {
            let serving = self.groups_of(bucket.id).filter(|(_, group)| group.is_serving);
            let ends = BTreeMap::from_iter(serving.map(|(_, group)| (group.slots.first, group.slots.end)));
            ends.iter()
                .try_fold(0, |next, (first, end)| (*first == next).then_some(*end))
                == Some(SLOTS)
        };
        let mut split = self.buckets().filter(|(bucket, _)| bucket.groups > 0);
        self.slot_groups().all(is_valid) && split.all(|(bucket, _)| is_shared_out(bucket))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::Time;
    use crate::cluster::ring::Wanted;
    use crate::cluster::{Conditions, LivenessView, Member, Planner, PlannerTask, RingPlan};
    use crate::raft::MemberId;

    fn created(nodes: usize, features: u64, groups: u16) -> Result<(Cluster, BucketId), Refusal> {
        let member = |number| Member {
            features,
            ..Member::named(&format!("n{number}"))
        };
        let mut cluster = Cluster::found(1, 64, (0..nodes).map(member).collect(), Bucket::initial());
        let bucket = Bucket {
            groups,
            ..Bucket::consistent(BucketId(0), "split")
        };
        cluster.apply(2, cluster.to_create(bucket, Wanted::Copies(3)))?;
        Ok((cluster, BucketId(4)))
    }

    fn apply(cluster: &mut Cluster, command: Command) -> Result<Answer, Refusal> {
        cluster.apply(cluster.epoch() + 1, command)
    }

    #[test]
    fn a_bucket_grows_to_equal_groups_that_are_spread_evenly() {
        let (mut cluster, bucket) = created(6, features::ALL, 32).unwrap();
        while let Some((_, child, _)) = { cluster.splits().last() } {
            assert!(cluster.splits().count() <= SPLITS_MAX && cluster.are_maps_valid());
            assert_eq!(Cluster::from_bytes(&cluster.to_bytes()).as_ref(), Some(&cluster));
            apply(&mut cluster, Command::SplitDone(child)).unwrap();
            assert_eq!(apply(&mut cluster, Command::SplitDone(child)), Err(Refusal::Stale));
        }
        let widths = Vec::from_iter(cluster.groups_of(bucket).map(|(_, group)| group.slots.len()));
        assert_eq!(widths, [512; 32]);
        for (node, _) in cluster.members() {
            let parts = cluster
                .groups_of(bucket)
                .filter_map(|(id, _)| cluster.part(cluster.place_of_group(id)?));
            let held = parts.filter(|part| part.replicas.contains(&node)).count();
            assert!((15..=17).contains(&held), "{node:?} has {held} of 96 replicas");
        }
        apply(&mut cluster, Command::Drop(bucket)).unwrap();
        assert_eq!(cluster.slot_groups().count(), 0);
    }

    /// Sixteen groups are equal, and of 24 some are twice as wide as the others.
    #[test]
    fn nodes_that_join_get_their_share_of_the_slots() {
        for groups in [16, 24] {
            let (mut cluster, bucket) = created(3, features::ALL, groups).unwrap();
            while let Some((_, child, _)) = { cluster.splits().last() } {
                apply(&mut cluster, Command::SplitDone(child)).unwrap();
            }
            for number in 4..=6 {
                let member = Member {
                    features: features::ALL,
                    ..Member::named(&format!("new{number}"))
                };
                apply(&mut cluster, Command::Join(NodeId(number), member)).unwrap();
            }
            let goals = BTreeMap::from_iter(RingPlan::new(&cluster, &Conditions::default()).unwrap().goals);
            let mut held = BTreeMap::<NodeId, u16>::new();
            for (id, group) in cluster.groups_of(bucket) {
                let place = cluster.place_of_group(id).unwrap();
                let replicas =
                    (goals.get(&place)).map_or(&cluster.part(place).unwrap().replicas, |goal| &goal.replicas);
                replicas
                    .iter()
                    .for_each(|node| *held.entry(*node).or_default() += group.slots.len());
            }
            assert_eq!(Vec::from_iter(held.into_values()), [SLOTS / 2; 6], "{groups} groups");
        }
    }

    #[test]
    fn a_group_has_one_split_at_a_time_and_an_order_counts_once() {
        let (mut cluster, bucket) = created(3, features::ALL, 1).unwrap();
        let group = GroupId::of(bucket);
        let order = |first| Command::Split { group, first };
        assert_eq!(apply(&mut cluster, order(0)), Err(Refusal::Invalid));
        assert_eq!(apply(&mut cluster, order(100)), Ok(Answer::Done));
        assert_eq!(apply(&mut cluster, order(50)), Err(Refusal::Stale));
        assert_eq!(Vec::from_iter(cluster.splits()), [(group, GroupId(5), 100)]);
        apply(&mut cluster, Command::SplitDone(GroupId(5))).unwrap();
        assert_eq!(apply(&mut cluster, order(100)), Err(Refusal::Invalid));
        let bytes = cluster.to_bytes();
        let child = cluster.slot_groups[&GroupId(5)].partition.0 as u8;
        let map = [
            2,
            4,
            4,
            0,
            100,
            cluster.slot_groups[&group].partition.0 as u8,
            1,
            5,
            4,
            100,
            0x80,
            0x80,
            1,
            child,
            1,
        ];
        assert_eq!((bytes[0], &bytes[bytes.len() - map.len()..]), (6, &map[..]));
    }

    /// A bucket whose first split is ordered, the child, and the child's replicas.
    fn splitting(nodes: usize, features: u64) -> (Cluster, GroupId, Vec<NodeId>) {
        let (cluster, _) = created(nodes, features, 2).unwrap();
        let (_, child, _) = cluster.splits().next().unwrap();
        let replicas = replicas_of(child, &cluster);
        (cluster, child, replicas)
    }

    fn replicas_of(group: GroupId, cluster: &Cluster) -> Vec<NodeId> {
        let part = cluster.place_of_group(group).and_then(|place| cluster.part(place));
        part.unwrap().replicas.to_vec()
    }

    fn founding(group: GroupId, replicas: &[NodeId]) -> Command {
        let voters = replicas.iter().map(|&node| MemberId { node, number: 1 }).collect();
        let after = 0;
        Command::Found { group, after, voters }
    }

    /// What a planner proposes once these nodes have been away for so long.
    fn planned(cluster: &Cluster, away: &[NodeId], ms: u64) -> Option<Command> {
        let mut planner = Planner::default();
        let cluster = std::sync::Arc::new(cluster.clone());
        let liveness = LivenessView {
            away: away.iter().copied().collect(),
            ..LivenessView::default()
        };
        assert!(planner.check(Time(0), &cluster, &liveness).is_none());
        planner
            .check(Time(0).plus_ms(ms), &cluster, &liveness)
            .and_then(PlannerTask::work)
    }

    #[test]
    fn a_split_that_waits_for_a_node_is_reassigned_once() {
        let (mut cluster, child, replicas) = splitting(5, features::ALL);
        assert_eq!(planned(&cluster, &replicas[..1], 1_000), None);
        let command = planned(&cluster, &replicas[..1], 10_000).unwrap();
        apply(&mut cluster, command.clone()).unwrap();
        let [(_, successor, first)] = Vec::from_iter(cluster.splits())[..] else {
            panic!("one split is under way");
        };
        assert!(first == SLOTS / 2 && !replicas_of(successor, &cluster).contains(&replicas[0]));
        assert_eq!(planned(&cluster, &replicas[..1], 10_000), None);
        assert_eq!(apply(&mut cluster, command), Err(Refusal::Stale));
        assert_eq!(apply(&mut cluster, founding(child, &replicas)), Err(Refusal::Unknown));
    }

    /// A founded child may have the only records of its slots.
    #[test]
    fn a_founded_child_is_not_reassigned() {
        let (mut cluster, child, replicas) = splitting(5, features::ALL);
        let command = planned(&cluster, &replicas[..1], 10_000).unwrap();
        apply(&mut cluster, founding(child, &replicas)).unwrap();
        assert_eq!(planned(&cluster, &replicas[..1], 10_000), None);
        assert_eq!(apply(&mut cluster, command), Err(Refusal::Stale));
    }

    #[test]
    fn a_split_waits_if_no_other_nodes_could_take_it() {
        let (mut cluster, child, avoided) = splitting(3, features::ALL);
        assert_eq!(planned(&cluster, &avoided[..1], 10_000), None);
        let before = cluster.clone();
        let refused = apply(&mut cluster, Command::ReassignSplit { child, avoided });
        assert_eq!((refused, cluster), (Err(Refusal::TooFewNodes), before));
    }

    /// A replay of an old log must refuse what was refused then.
    #[test]
    fn there_is_none_until_all_members_have_the_feature() {
        let refusal = created(3, features::ALL & !features::SPLITS, 1).unwrap_err();
        assert_eq!(refusal, Flaw::NotUpgraded.into());
    }
}
