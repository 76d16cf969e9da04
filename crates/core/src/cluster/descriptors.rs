//! Group descriptors: the voters with which the Raft group of a consistent bucket was founded. From then on the group's
//! own log names its voters.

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
    /// The metadata log entry that created it. Members of different eras ignore one another.
    pub era: u64,
    /// How many rescues its bucket had then.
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

    /// The groups that have one.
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

    pub(super) fn found_group(
        &mut self,
        era: u64,
        group: GroupId,
        after: u64,
        voters: Vec<MemberId>,
    ) -> Result<Answer, Refusal> {
        let before = self.descriptor(group).filter(|_| !active(Mutant::FoundedTwice));
        if before.map_or(0, |descriptor| descriptor.era) != after {
            return Err(Refusal::Stale);
        }
        // The groups of a split bucket hand their revisions on to one another.
        let siblings = self
            .bucket_of(group)
            .into_iter()
            .flat_map(|bucket| self.groups_of(bucket));
        let most = siblings.filter_map(|(id, _)| Some(self.descriptor(id)?.rescues)).max();
        let rescues = before.map_or(0, |descriptor| most.unwrap_or(descriptor.rescues).saturating_add(1));
        let is_once = |member_id: &MemberId| voters.iter().filter(|other| other.node == member_id.node).count() == 1;
        if !(1..=REPLICAS_MAX.into()).contains(&voters.len()) || !voters.iter().all(is_once) {
            return Err(Refusal::Unsound);
        }
        let place = self.place_of_group(group).ok_or(Refusal::Unknown)?;
        let part = self.part(place).ok_or(Refusal::Unknown)?;
        let is_alive = |node| !self.was_removed(node);
        let replicas = part.replicas.iter().filter(|replica| is_alive(**replica));
        let fits = match rescues {
            0 => {
                voters.iter().all(|member_id| part.replicas.contains(&member_id.node))
                    && voters.len() > replicas.count() / 2
            }
            _ => voters.len() == 1 && part.names(voters[0].node),
        };
        if !fits || !voters.iter().all(|member_id| is_alive(member_id.node)) {
            return Err(Refusal::Stale);
        }
        // Steps of a move that were proposed without a look at this group are refused.
        let part = self.part_mut(place)?;
        part.epoch = era;
        part.ready.clear();
        self.descriptors.insert(group, GroupDescriptor { era, rescues, voters });
        self.epoch = era;
        Ok(Answer::Done)
    }
}
