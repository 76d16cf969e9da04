//! What a node shows of its consistent buckets.

use crate::bucket::Mode;
use crate::consistent::group::BucketGroup;
use crate::consistent::member::GroupMember;
use crate::consistent::{Groups, part_of};
use crate::id::{BucketId, NodeId};
use crate::site::Site;

/// The group of one bucket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupView {
    /// Whose.
    pub bucket: BucketId,
    /// False until the bucket is used.
    pub is_founded: bool,
    /// The nodes that are to vote.
    pub homes: Vec<NodeId>,
    /// The leader, if this node knows one that it can reach and that has all records.
    pub leader: Option<NodeId>,
    /// The nodes that vote. One that has lost its disk may be named twice.
    pub voters: Vec<NodeId>,
    /// What this node holds.
    pub copy: Option<CopyView>,
    /// Calls of this node's clients that have no answer yet.
    pub calls: usize,
    /// At the leader: jobs that wait for an element.
    pub waiters: usize,
    /// At the leader: entries that it has proposed in this reign.
    pub proposals: u64,
}

/// A member's log and records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CopyView {
    /// The entry of the cluster group that founded the group last.
    pub era: u64,
    /// The highest term that it knows.
    pub term: u64,
    /// Its last entry.
    pub last: u64,
    /// The last one of which it knows that it is committed.
    pub committed: u64,
    /// The records show no later one, unless they are being copied.
    pub applied: u64,
    /// The records show all up to this one.
    pub stored: u64,
    /// It lacks no records.
    pub is_whole: bool,
    /// Its seat has a vote.
    pub is_voter: bool,
    /// It leads.
    pub is_leading: bool,
    /// Entries in memory.
    pub log_bytes: u64,
}

impl GroupView {
    /// The voters, or the homes while this node knows no voters.
    #[must_use]
    pub fn electorate(&self) -> &[NodeId] {
        if self.voters.is_empty() {
            &self.homes
        } else {
            &self.voters
        }
    }

    /// True if this node has all records and a vote.
    #[must_use]
    pub fn is_sound_here(&self) -> bool {
        self.copy.is_some_and(|copy| copy.is_whole && copy.is_voter)
    }
}

impl Groups {
    /// All consistent buckets.
    #[must_use]
    pub fn views(&self, site: &Site) -> Vec<GroupView> {
        let buckets = site.catalog.iter().filter(|bucket| bucket.mode == Mode::Consistent);
        buckets.map(|bucket| self.view(bucket.id, site)).collect()
    }

    fn view(&self, bucket: BucketId, site: &Site) -> GroupView {
        let group = self.groups.get(&bucket);
        let member = group.and_then(|group| group.member.as_ref());
        let service = member.and_then(|member| member.service.as_ref());
        let own = member
            .map(|member| member.journal.raft.voters())
            .filter(|voters| !voters.is_empty());
        let voters = own.or(group.map(|group| group.census.voters())).unwrap_or_default();
        GroupView {
            bucket,
            is_founded: site.places.ring().cluster().charter(bucket).is_some(),
            homes: part_of(bucket, site)
                .map(|part| part.next_homes().to_vec())
                .unwrap_or_default(),
            leader: group.and_then(|group| serving_leader(group, site)),
            voters: voters.iter().map(|seat| seat.node).collect(),
            copy: member.map(copy_of),
            calls: group.map_or(0, |group| group.calls.len()),
            waiters: service.map_or(0, |service| service.queue.waiters()),
            proposals: service.map_or(0, |service| service.proposals),
        }
    }
}

fn serving_leader(group: &BucketGroup, site: &Site) -> Option<NodeId> {
    let (_, _, leader) = group.leader(site)?;
    let lacks = match &group.member {
        Some(member) if leader == site.id => member.journal.lack.is_some(),
        Some(_) | None => group.census.leads_in_vain(leader, site.now.time),
    };
    (!lacks).then_some(leader)
}

fn copy_of(GroupMember { journal, .. }: &GroupMember) -> CopyView {
    CopyView {
        era: journal.era,
        term: journal.raft.term(),
        last: journal.raft.last().index,
        committed: journal.raft.committed(),
        applied: journal.touched(),
        stored: journal.stored(),
        is_whole: journal.lack.is_none(),
        is_voter: journal.raft.voters().contains(&journal.seat()),
        is_leading: journal.is_leading(),
        log_bytes: journal.raft.bytes(),
    }
}
