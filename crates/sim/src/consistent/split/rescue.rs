//! Runs in which two nodes are lost for good, mostly during a split. The operator rescues the cluster group, and each
//! group that has lost its majority.
//!
//! If the survivors had all that was committed, the history is checked as in any other run. Else writes are lost and
//! transactions torn. The bucket must still serve, with all that the survivors had, with sound keys, and with
//! revisions above all earlier ones. If a survivor lacked records, it must only be possible to empty the bucket.

use std::collections::BTreeMap;

use torc_core::base::id::GroupId;
use torc_core::consistent::{Rescue, records};
use torc_core::protocol::effect::Input;
use torc_core::raft::{Content, Entry};
use torc_txn::groups::slots_in;
use torc_txn::slots::{SLOTS, SlotRange, slot_of};
use torc_txn::{Head, Name};

use super::clients::Clients;
use super::history::Versions;
use super::language::{Script, Step, length_in, list_key};
use super::{HEADS, history, leases};
use crate::checkers::{Violation, bounds, moving};
use crate::consistent::call::{Call, Fate};
use crate::consistent::members::Members;
use crate::consistent::{BUCKET, REST_US_MAX, Run, view, views};
use crate::coverage::Event;
use crate::world::World;
use crate::world::membership::Standing;

/// All seeds from this one up to those about a split pool end with a rescue.
pub const RESCUE_SEEDS_FROM: u64 = 6_500_000_000;
/// The nodes have answered an operator's questions after so many microseconds.
const CENSUS_US: u64 = 500_000;

/// What the survivors have.
struct Remains {
    /// Each group has one with all its committed entries.
    is_whole: bool,
    /// The group of some rescue had none that was caught up, and the operator was told so.
    lacks_records: bool,
    /// The cluster group's survivors had not heard that the bucket was used.
    was_unfounded: bool,
    /// Each replica's group, a list in its slots, and the length of that.
    lengths: Vec<(GroupId, u8, usize)>,
    /// The log that each rescued group has kept.
    kept: BTreeMap<GroupId, Vec<Entry>>,
}

impl Remains {
    /// Where a group's slots ended, by the entries that it has kept.
    fn end_of(&self, members: &Members) -> u16 {
        let committed = Vec::from_iter(members.log.iter().map(|(entry, _)| entry.clone()));
        let mut end = SLOTS;
        for entry in self.kept.get(&members.group()).unwrap_or(&committed) {
            let Content::Data(data) = &entry.content else { continue };
            _ = records::read_entry(data, |name, record| {
                let slots = record.and_then(|record| slots_in(name, &record));
                end = slots.filter(|slots| !slots.is_empty()).map_or(end, |slots| slots.end);
            });
        }
        end
    }
}

impl Run<Clients> {
    pub(in crate::consistent) fn play_rescue(&mut self) -> Result<(), Violation> {
        let (hostile_us, count) = (self.world.setup.hostile_us, self.world.hosts.len());
        let first = self.rng.index(count);
        let (lost, survivor) = ([first, (first + 1) % count], (first + 2) % count);
        let soonest_us = self.rng.below(hostile_us / 2);
        self.go_on_for(soonest_us)?;
        // It misses whole splits, and comes back when the others have gone.
        let absence_us = u64::from(self.rng.percent(40)) * self.rng.below(hostile_us / 2);
        if absence_us > 0 {
            self.world.pause(survivor, hostile_us);
            self.go_on_for(absence_us)?;
        }
        while self.world.ring.cluster().splits().next().is_none() && self.world.now_us < hostile_us {
            self.go_on_for(10_000)?;
        }
        let into_split_us = self.rng.below(1_500_000);
        self.go_on_for(into_split_us)?;
        let mut remains = self.lose(lost);
        let give_up_us = self.world.now_us + REST_US_MAX;
        loop {
            self.rescue_groups(&mut remains)?;
            match self.judge_rescued(&remains) {
                Err(found) if ["rest", "expiry"].contains(&found.property) && self.world.now_us < give_up_us => {}
                verdict => return verdict,
            }
        }
    }

    /// Ends the faults and the calls too.
    fn lose(&mut self, lost: [usize; 2]) -> Remains {
        (self.world.setup.hostile_us, self.checks_raft) = (self.world.now_us, false);
        lost.into_iter().for_each(|host| self.world.destroy(host));
        self.world.split_meets(Event::Rescue);
        let survivors = Vec::from_iter(self.world.standing(Standing::Wanted));
        let has_all = |members: &Members| {
            let mut copies = (survivors.iter()).filter_map(|host| view(*host, members.group(), &self.world)?.copy);
            members.log.is_empty() || copies.any(|copy| copy.is_caught_up && copy.committed >= members.log.len() as u64)
        };
        let mut lengths = Vec::new();
        for (host, members) in (survivors.iter()).flat_map(|host| self.groups().map(move |members| (*host, members))) {
            let length = |list| {
                Some((
                    members.group(),
                    list,
                    length_at(host, members.group(), list, &self.world)?,
                ))
            };
            lengths.extend((0..self.world.setup.load.keys as u8).filter_map(length));
        }
        let mut clusters = survivors.iter().filter_map(|host| self.world.cluster_at(*host));
        let remains = Remains {
            is_whole: self.groups().all(has_all),
            lacks_records: false,
            was_unfounded: clusters.all(|cluster| cluster.descriptor(GroupId::of(BUCKET)).is_none()),
            lengths,
            kept: BTreeMap::new(),
        };
        self.world.network.group_cuts.clear();
        self.stop_faults();
        remains
    }

    /// As `torc cluster rescue` does at some node. The operator of all runs sees to the cluster group.
    fn rescue_groups(&mut self, remains: &mut Remains) -> Result<(), Violation> {
        let host = self.rng.pick(&Vec::from_iter(self.world.standing(Standing::Wanted)));
        self.world.dial();
        self.world.step(host, Input::LookAtGroups);
        self.go_on_for(CENSUS_US)?;
        // As the docs say, the lost nodes are removed first.
        let are_removed = (self.world.standing(Standing::Gone)).all(|lost| self.world.is_removed(lost));
        for group in views(host, &self.world).into_iter().filter(|_| are_removed) {
            let node = self.world.hosts[host].node.as_ref();
            if let Some(Ok(rescue)) = node.map(|node| node.bucket_rescue(group.id)) {
                remains
                    .kept
                    .entry(group.id)
                    .or_insert_with(|| self.log_of(group.id, &rescue));
                // An empty replica is mended by another split.
                remains.lacks_records |= !rescue.is_caught_up && rescue.last > 0;
                self.world.step(host, Input::Propose(Box::new(rescue.command)));
            }
        }
        self.go_on_for(CENSUS_US)
    }

    /// The survivor's log. Its last entries may never have been committed, and the rescue commits them.
    fn log_of(&self, group: GroupId, rescue: &Rescue) -> Vec<Entry> {
        let disk = &self.world.hosts[self.world.index_of(rescue.survivor)].disk;
        let members = self.groups().find(|members| members.group() == group);
        let committed = |index: u64| Some(members?.log.get(index as usize - 1)?.0.clone());
        let own = |index| disk.asked_entry(group, index).and_then(Entry::from_bytes);
        Vec::from_iter((1..=rescue.last).filter_map(|index| own(index).or_else(|| committed(index))))
    }

    fn judge_rescued(&mut self, remains: &Remains) -> Result<(), Violation> {
        let hosts = Vec::from_iter(self.world.standing(Standing::Wanted));
        let unrest = moving::unrest(&self.world).or(bounds::check_rest(&self.world).err().map(|found| found.what));
        if let Some(why) = unrest {
            return Violation::new("rest", why);
        }
        let ends = BTreeMap::from_iter(self.groups().map(|members| (members.group(), remains.end_of(members))));
        let is_mapped = |end: &u16| {
            self.world
                .ring
                .cluster()
                .slot_groups()
                .any(|(_, group)| group.slots.first == *end)
        };
        if !ends.values().all(|end| *end == SLOTS || is_mapped(end)) {
            // A limit: the map has lost a split that the parent has kept.
            return Ok(());
        }
        self.check_unlocked(&hosts)?;
        if remains.lacks_records {
            return self.command(hosts[0], "FLUSHDB").map(drop);
        }
        let last = self.append_to_all(&hosts)?;
        let (calls, jobs) = (&self.clients.calls, &self.clients.jobs);
        let versions = history::versions_in(&calls[last]);
        if remains.is_whole {
            history::check(calls, jobs, &versions)?;
            leases::check(calls, jobs, false)?;
            self.clients.readers.check(&versions, calls)?;
            self.clients.scans.check(&versions, calls)?;
        }
        for (list, entries) in (0..).zip(&versions) {
            // A group that has given the slot up ends the search for its records.
            let (slot, cluster) = (slot_of(list_key(list).as_bytes()), self.world.ring.cluster());
            let first_of = |group: &GroupId| cluster.slot_group(*group).map(|group| group.slots.first);
            let givers = ends.iter().filter(|(_, end)| **end <= slot);
            let last_giver = givers.filter_map(|(group, _)| first_of(group)).max();
            let owners = (remains.lengths.iter()).filter(|(group, of, _)| *of == list && first_of(group) > last_giver);
            if let Some(length) = owners
                .map(|owner| owner.2)
                .min()
                .filter(|length| entries.len() <= *length)
            {
                return Violation::new(
                    "durability",
                    format!("a survivor had {length} entries before {entries:?}"),
                );
            }
        }
        if !remains.was_unfounded {
            check_revisions(&calls[..last], jobs, &versions)?;
        }
        self.check_keys(hosts[0], &versions, 0)
    }
}

/// The length of a list in the durable records of a replica; `None` if that does not have the list's slot.
fn length_at(host: usize, group: GroupId, list: u8, world: &World) -> Option<usize> {
    let held = world.hosts[host].disk.durable().records.iter();
    let own = held.filter(|(key, _)| GroupId::of(key.bucket()) == group);
    let own = Vec::from_iter(own.map(|(key, record)| (records::name_of(key), records::value_of(record))));
    let slots = own.iter().find_map(|(name, record)| slots_in(name, record));
    // The first group has no record of its own until it is split.
    let slots = slots.or((group == GroupId::of(BUCKET) && !own.is_empty()).then_some(SlotRange::ALL))?;
    let key = list_key(list);
    let is_list = |name: &Name| name.starts_with(HEADS) && name[8..] == *key.as_bytes();
    let head = own
        .iter()
        .find(|(name, _)| is_list(name))
        .and_then(|(_, head)| Head::decode(head));
    slots
        .contains(slot_of(key.as_bytes()))
        .then(|| head.as_ref().map_or(0, length_in))
}

/// They rise in each list, and the last append's is above all that were seen before, lost or not.
fn check_revisions(calls: &[Call], jobs: &[Script], versions: &Versions) -> Result<(), Violation> {
    if let Some(entries) = versions.iter().find(|entries| !entries.is_sorted_by(|a, b| a.1 < b.1)) {
        return Violation::new("revisions", format!("they don't rise in a list: {entries:?}"));
    }
    for (call, job) in calls.iter().zip(jobs) {
        let Fate::Ran(_, answers) = &call.fate else { continue };
        for (step, answer) in job.steps.iter().zip(answers) {
            let (Step::Read(list) | Step::Append(list)) = *step else {
                continue;
            };
            let revision = |entries: &[(usize, u64)]| entries.last().map(|entry| entry.1);
            if revision(&history::entries_in(answer)) >= revision(&versions[usize::from(list)]) {
                return Violation::new("revisions", format!("those after the rescue are not above {call}"));
            }
        }
    }
    Ok(())
}
