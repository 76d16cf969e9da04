//! Raft's safety invariants, checked after every step of a node. A term has one leader. A committed entry is on a
//! majority's disks, and is the same everywhere. The records of a *caught-up* member (one that is not waiting for a
//! snapshot) are the result of applying the committed entries to an empty bucket.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::base::id::{BucketId, GroupId, NodeId};
use torc_core::cluster::group_view::{GroupView, MemberView};
use torc_core::consistent::records;
use torc_core::model::key::RecordKey;
use torc_core::raft::{Content, Entry, MemberId};
use torc_redis::Memory;
use twox_hash::XxHash3_64;

use crate::checkers::Violation;
use crate::consistent::views::view;
use crate::world::World;
use crate::world::membership::Standing;

/// Follows one Raft group, and keeps its committed log.
pub(crate) struct RaftChecker {
    /// The bucket under which the stores keep the group's records.
    bucket: BucketId,
    /// The index of the last committed entry when a disk was lost or damaged; `None` once the group has recovered.
    pub harmed_at: Option<u64>,
    pub log: Vec<Committed>,
    /// The records after the last committed entry.
    pub records: Memory,
    /// The voters by the last committed entry that names any, sorted.
    pub voters: Vec<NodeId>,
    /// The index of that entry.
    voters_index: u64,
    /// The host and the boot that have led each term.
    leaders: BTreeMap<u64, (usize, u32)>,
    /// By host: the number of its boot and the state of its Raft member, as of the last check.
    seen: BTreeMap<usize, (u32, MemberView)>,
    /// Hosts whose disks may have lost what they had acknowledged.
    forgetful: Vec<usize>,
    /// The voters' identities in the group. A node that has lost its disk gets a new one.
    member_ids: Vec<MemberId>,
    /// Member ids that were on lost disks.
    lost: Vec<MemberId>,
}

/// An entry that some member has committed.
pub(crate) struct Committed {
    pub entry: Entry,
    /// When the first member committed it, in microseconds.
    pub at_us: u64,
    /// The digest of all of the group's records after this entry.
    digest: u64,
}

impl RaftChecker {
    pub(crate) fn new(bucket: BucketId) -> Self {
        Self {
            bucket,
            harmed_at: Some(0),
            log: Vec::new(),

            records: Memory::new(None),
            voters: Vec::new(),
            voters_index: 0,
            leaders: BTreeMap::new(),
            seen: BTreeMap::new(),
            forgetful: Vec::new(),
            member_ids: Vec::new(),
            lost: Vec::new(),
        }
    }

    /// A checker for another group of the same bucket, which a split has added.
    pub(crate) fn sibling(&self, group: GroupId) -> Self {
        Self {
            forgetful: self.forgetful.clone(),
            ..Self::new(group.bucket().expect("it has records"))
        }
    }

    pub(crate) fn group(&self) -> GroupId {
        GroupId::of(self.bucket)
    }

    /// Notes that a host has lost its disk, or has an older one.
    pub(crate) fn on_loss(&mut self, host: usize, node: NodeId) {
        self.forgetful.push(host);
        self.lost
            .extend(self.member_ids.iter().filter(|member_id| member_id.node == node));
    }

    /// Checks a host after a step. If its member's view has changed, returns the views before and after.
    pub(crate) fn check(
        &mut self,
        host: usize,
        view: Option<GroupView>,
        world: &mut World,
    ) -> Result<Option<(MemberView, MemberView)>, Violation> {
        let Some(GroupView {
            copy: Some(copy),
            voters,
            ..
        }) = view
        else {
            let this = &world.hosts[host];
            let is_excused = this.node.is_none() || this.disk.is_out_of_service || self.forgetful.contains(&host);
            if self.voters.contains(&this.id) && !is_excused && !world.is_removed(host) {
                return Violation::new(
                    "voters",
                    format!("host {host} has a vote, and has given up its replica"),
                );
            }
            return Ok(None);
        };
        let boot = world.hosts[host].boot;
        let before = self
            .seen
            .insert(host, (boot, copy))
            .filter(|seen| seen.0 == boot)
            .map(|seen| seen.1);
        if before == Some(copy) {
            return Ok(None);
        }
        let standing = |copy: MemberView| (copy.term, copy.is_leading, copy.is_voter, copy.is_caught_up);
        if before.map(standing) != Some(standing(copy)) {
            world.trace.event(world.now_us, host, || {
                format!("{:?}: {copy:?} among {voters:?}", self.group())
            });
        }
        if copy.is_leading && *self.leaders.entry(copy.term).or_insert((host, boot)) != (host, boot) {
            return Violation::new(
                "leaders",
                format!("host {host} is the second to lead in term {}", copy.term),
            );
        }
        for index in before.map_or(0, |before| before.committed) + 1..=copy.committed {
            self.check_entry(host, index, &voters, world)?;
        }
        let settled = |copy: MemberView| (copy.is_caught_up && copy.stored == copy.applied).then_some(copy.stored);
        if settled(copy).is_some() && settled(copy) != before.and_then(settled) {
            self.check_records(host, copy.stored, world)?;
        }
        Ok(before.map(|before| (before, copy)))
    }

    /// Checks that an entry which a host takes for committed is the known one, or else is on a majority's disks.
    fn check_entry(&mut self, host: usize, index: u64, voters: &[NodeId], world: &World) -> Result<(), Violation> {
        let bytes = world.hosts[host].disk.asked_entry(self.group(), index);
        let entry = match (self.log.get(index as usize - 1), bytes.and_then(Entry::from_bytes)) {
            (None, Some(entry)) => entry,
            (Some(known), entry) if entry.as_ref().is_none_or(|entry| *entry == known.entry) => return Ok(()),
            _ => return Violation::new("log", format!("host {host} takes another entry {index} for committed")),
        };
        let holds = |node: &&NodeId| {
            let other = world.index_of(**node);
            world.hosts[other].disk.durable_entry(self.group(), index) == bytes
                || self.forgetful.contains(&other)
                || world.is_removed(other)
        };
        let is_held_by = |voters: &[NodeId]| 2 * voters.iter().filter(holds).count() > voters.len();
        // The leader may have begun the next change of voters in the same step.
        let later = (index..).map_while(|index| world.hosts[host].disk.asked_entry(self.group(), index));
        let mut named = later.filter_map(|bytes| voters_of(&Entry::from_bytes(bytes)?));
        if !is_held_by(voters) && !is_held_by(&self.voters) && !named.any(|voters| is_held_by(&voters)) {
            return Violation::new(
                "acknowledged",
                format!("host {host} commits entry {index}, which no majority has on disk"),
            );
        }
        self.commit(entry, world.now_us);
        if index == 1 { self.check_founders(world) } else { Ok(()) }
    }

    /// Checks that the group which a split has added begins with enough voters to bear a loss. A bucket's first group
    /// may have fewer, since it has no keys to lose yet.
    fn check_founders(&self, world: &World) -> Result<(), Violation> {
        let mapped = world.ring.cluster().slot_group(self.group());
        let is_child = mapped.is_some_and(|group| group.slots.first > 0);
        let has_enough_nodes =
            world.setup.keeps_three_voters() && !(0..world.hosts.len()).any(|host| world.is_removed(host));
        if is_child && has_enough_nodes && self.voters.len() < 3 {
            return Violation::new(
                "voters",
                format!("{:?} of a split begins with {:?} alone", self.group(), self.voters),
            );
        }
        Ok(())
    }

    fn commit(&mut self, entry: Entry, at_us: u64) {
        let mut sum = self.log.last().map_or(0, |last| last.digest);
        if let Content::Data(data) = &entry.content {
            let read = records::read_entry(data, |name, value| {
                let key = records::key_of(self.bucket, name);
                let records = &mut self.records.records;
                sum ^= records
                    .remove(name)
                    .iter()
                    .chain(&value)
                    .fold(0, |sum, value| sum ^ digest(&key, value));
                records.extend(value.map(|value| (Bytes::copy_from_slice(name), value)));
            });
            assert!(read.is_ok(), "a committed entry can be read");
        }
        if let Some(voters) = voters_of(&entry) {
            self.voters = voters;
            self.voters_index = self.log.len() as u64 + 1;
        }
        if let Content::Voters(member_ids) = &entry.content {
            self.member_ids.clone_from(member_ids);
        }
        self.log.push(Committed {
            entry,
            at_us,
            digest: sum,
        });
    }

    /// Checks that a host's records are those that the log gives up to `index`.
    pub(crate) fn check_records(&self, host: usize, index: u64, world: &World) -> Result<(), Violation> {
        let held = world.hosts[host].disk.applied().iter();
        let held = held.filter(|(key, _)| key.bucket() == self.bucket || !world.setup.kind.is_split());
        let sum = held
            .clone()
            .fold(0, |sum, (key, record)| sum ^ digest(key, &records::value_of(record)));
        if sum == self.log[..index as usize].last().map_or(0, |last| last.digest) {
            return Ok(());
        }
        let mut logged = BTreeMap::new();
        for Committed { entry, .. } in &self.log[..index as usize] {
            if let Content::Data(data) = &entry.content {
                _ = records::read_entry(data, |name, value| {
                    _ = logged.insert(records::key_of(self.bucket, name), value)
                });
            }
        }
        let own = BTreeMap::from_iter(held.map(|(key, record)| (key.clone(), records::value_of(record))));
        let both = |key| (key, own.get(key), logged.get(key).and_then(Option::as_ref));
        let differing = own
            .keys()
            .chain(logged.keys())
            .map(both)
            .find(|(_, own, logged)| own != logged);
        Violation::new(
            "records",
            format!("host {host} is caught up at entry {index}, with other records than the log gives: {differing:?}"),
        )
    }

    /// Notes if the group has recovered from its last loss, and so can bear the next.
    pub(crate) fn tend(&mut self, world: &World) {
        if self.voters.len() >= 3
            && self
                .harmed_at
                .is_some_and(|index| self.weakness(index + 1, world).is_none())
        {
            self.harmed_at = None;
        }
    }

    pub(crate) fn on_harm(&mut self) {
        self.harmed_at = Some(self.log.len() as u64);
    }

    /// Why the group is not at full strength; `None` if it is. At full strength the voters are exactly the replicas
    /// that the cluster has assigned, are caught up, and know the entry at `index` as committed.
    pub(crate) fn weakness(&self, index: u64, world: &World) -> Option<String> {
        let cluster = world.ring.cluster();
        let part = cluster.part(cluster.place_of_group(self.group())?)?;
        // The successor of a removed replica may vote already, but the operator can still call that move off.
        if let Some(replica) = part.replicas.iter().find(|replica| cluster.was_removed(**replica)) {
            return Some(format!("{replica:?} was removed, and is still a replica"));
        }
        let mut replicas = part.next_replicas().to_vec();
        replicas.sort_unstable();
        if replicas != self.voters {
            return Some(format!("the voters are {:?}, the replicas {replicas:?}", self.voters));
        }
        if let Some(member_id) = self.member_ids.iter().find(|member_id| self.lost.contains(member_id)) {
            return Some(format!("{member_id:?} was lost, and still votes"));
        }
        let is_healthy =
            |copy: MemberView| copy.is_caught_up && copy.is_voter && copy.committed >= index.max(self.voters_index);
        let is_weak = |host: &usize| {
            let view = view(*host, self.group(), world).filter(|view| view.voters.len() == replicas.len());
            world.hosts[*host].standing != Standing::Wanted || !view.and_then(|view| view.copy).is_some_and(is_healthy)
        };
        let weak = replicas.iter().map(|replica| world.index_of(*replica)).find(is_weak);
        let damaged = world
            .standing(Standing::Wanted)
            .find(|host| world.hosts[*host].disk.has_damage());
        weak.map(|host| format!("host {host} lags"))
            .or(damaged.map(|host| format!("host {host} has damage")))
    }
}

/// The voters that an entry appoints, sorted.
pub(crate) fn voters_of(entry: &Entry) -> Option<Vec<NodeId>> {
    let Content::Voters(member_ids) = &entry.content else {
        return None;
    };
    let mut nodes: Vec<NodeId> = member_ids.iter().map(|member_id| member_id.node).collect();
    nodes.sort_unstable();
    Some(nodes)
}

fn digest(key: &RecordKey, value: &[u8]) -> u64 {
    XxHash3_64::oneshot(key.as_bytes()).wrapping_mul(XxHash3_64::oneshot(value) | 1)
}
