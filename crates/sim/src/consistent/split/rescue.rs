//! What a [rescue](crate::consistent::run::rescue), which re-founds Raft groups from their survivors, must leave of a
//! split bucket, whose groups share out its hash slots and whose clients append to lists.
//!
//! Every slot must be served again. If the survivors had all that was committed, the history is checked as in any other
//! run. Otherwise writes are lost and transactions torn. Each list must then keep the entries that its last owner had,
//! going by the surviving logs. The set of keys must be consistent, and new revisions (write numbers) must be above all
//! earlier ones. If a survivor lacked records, the lists that depend on it are excused, and it must be possible to
//! empty the bucket.

use std::collections::BTreeMap;

use torc_core::consistent::records;
use torc_core::raft::{Content, Entry};
use torc_txn::Head;
use torc_txn::groups::slots_in;
use torc_txn::slots::{SlotRange, slot_of};

use crate::checkers::Violation;
use crate::consistent::history::call::{Call, CallFate};
use crate::consistent::record_names::HEADS;
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::rescue::Remains;
use crate::consistent::split::clients::ListClients;
use crate::consistent::split::history::{self, ListEntry, Versions};
use crate::consistent::split::leases;
use crate::coverage::{RescueLoss, Situation};
use crate::languages::lists::{Script, Step, length_in, list_key};

/// What a group's surviving log has of a list.
#[derive(Clone, Copy)]
struct Source {
    /// The group's first slot.
    first: u16,
    length: usize,
    /// Later in that log, the group hands the list's slot to another group.
    has_given: bool,
}

impl ConsistentRun<ListClients> {
    pub(in crate::consistent) fn judge_rescued_lists(
        &mut self,
        hosts: &[usize],
        remains: &Remains,
    ) -> Result<(), Violation> {
        self.check_lengths(hosts[0], remains)?;
        if remains.loss() == RescueLoss::Records {
            return self.command(hosts[0], "FLUSHDB").map(drop);
        }
        let last = self.append_to_all(hosts)?;
        let calls = &self.clients.calls;
        let jobs = &self.clients.jobs;
        let versions = history::versions_in(&calls[last]);
        if remains.loss() == RescueLoss::Nothing {
            history::check(calls, jobs, &versions)?;
            leases::check(calls, jobs, false)?;
            self.clients.readers.check(&versions, calls)?;
            self.clients.scans.check(&versions, calls)?;
        }
        check_revisions(&calls[..last], jobs, &versions)?;
        self.check_keys(hosts[0], &versions, 0)
    }

    /// Checks that each list can be read, and is no shorter than in the surviving logs.
    fn check_lengths(&mut self, host: usize, remains: &Remains) -> Result<(), Violation> {
        let sources = self.sources(remains);
        let cluster = self.world.ring.cluster();
        let incomplete = remains.incomplete.iter().filter_map(|group| cluster.slot_group(*group));
        let incomplete = Vec::from_iter(incomplete.map(|group| group.slots.first));
        for list in 0..self.world.setup.load.keys as u8 {
            let slot = slot_of(list_key(list).as_bytes());
            let source = sources.get(&list);
            let on_its_way = source.map_or(0, |source| source.first)..=slot;
            if incomplete.iter().any(|first| on_its_way.contains(first)) {
                continue;
            }
            let call = self.ask(host, vec![Step::Read(list)])?;
            let entries = history::versions_in(&self.clients.calls[call]).remove(0);
            let Some(&Source {
                first,
                length,
                has_given,
            }) = source
            else {
                continue;
            };
            if entries.len() < length {
                let what = format!("the group at slot {first} had {length} entries of list {list}: {entries:?}");
                return Violation::new("durability", what);
            }
            self.world
                .coverage
                .met
                .extend((has_given && length > 0).then_some(Situation::RescueUsesKeptCopy));
        }
        Ok(())
    }

    /// For each list, the last group that has had its slot, going by the logs that have survived.
    fn sources(&mut self, remains: &Remains) -> BTreeMap<u8, Source> {
        let cluster = self.world.ring.cluster();
        let mut logs = BTreeMap::new();
        let mut is_forgotten = false;
        for raft in self.groups() {
            let group = raft.group();
            let committed = raft.log.iter().map(|it| &it.entry);
            let era = cluster.descriptor(group).map(|descriptor| descriptor.era);
            let log = match remains.kept.get(&group) {
                Some(kept) => Vec::from_iter(kept),
                None if era.is_some() && era == remains.eras.get(&group).copied() => committed.collect(),
                // The cluster group has lost the entry that founded this group, so no survivor was a member of it.
                None => {
                    is_forgotten |= !raft.log.is_empty();
                    continue;
                }
            };
            logs.extend(cluster.slot_group(group).map(|group| (group.slots.first, log)));
        }
        let lists = self.world.setup.load.keys as u8;
        let sources = logs
            .into_iter()
            .flat_map(|(first, log)| lists_in(first, &log, lists))
            .collect();
        self.world
            .coverage
            .met
            .extend(is_forgotten.then_some(Situation::RescueForgetsGroup));
        sources
    }
}

/// The lists whose slots a group has had in its log, each as it was when the group last had it.
fn lists_in(first: u16, log: &[&Entry], lists: u8) -> Vec<(u8, Source)> {
    // The first group serves all slots, and has no record that names its slots until it is split.
    let mut slots = if first == 0 {
        SlotRange::ALL
    } else {
        SlotRange::default()
    };
    let mut widest = slots;
    let mut lengths = BTreeMap::new();
    for entry in log {
        let Content::Data(data) = &entry.content else { continue };
        _ = records::read_entry(data, |name, record| {
            // No client deletes a list, so a deletion is only the cleanup of the background sweep or of a split.
            let Some(record) = record else { return };
            slots = slots_in(name, &record).unwrap_or(slots);
            widest = if widest.is_empty() { slots } else { widest };
            if let Some(head) = name.starts_with(HEADS).then(|| Head::decode(&record)).flatten() {
                lengths.insert(name[8..].to_vec(), length_in(&head));
            }
        });
    }
    let source = |list| {
        let key = list_key(list);
        let slot = slot_of(list_key(list).as_bytes());
        let length = lengths.get(key.as_bytes()).copied().unwrap_or(0);
        let has_given = !slots.contains(slot);
        widest.contains(slot).then_some((
            list,
            Source {
                first,
                length,
                has_given,
            },
        ))
    };
    (0..lists).filter_map(source).collect()
}

/// Checks that revisions rise in each list, and that the last append's is above all that were seen before, lost or not.
fn check_revisions(calls: &[Call], jobs: &[Script], versions: &Versions) -> Result<(), Violation> {
    if let Some(entries) = versions
        .iter()
        .find(|entries| !entries.is_sorted_by(|a, b| a.revision < b.revision))
    {
        return Violation::new("revisions", format!("they don't rise in a list: {entries:?}"));
    }
    for (call, job) in calls.iter().zip(jobs) {
        let CallFate::Ran(_, answers) = &call.fate else {
            continue;
        };
        for (step, answer) in job.steps.iter().zip(answers) {
            let (Step::Read(list) | Step::Append(list)) = *step else {
                continue;
            };
            let revision = |entries: &[ListEntry]| entries.last().map(|entry| entry.revision);
            if revision(&history::entries_in(answer)) >= revision(&versions[usize::from(list)]) {
                return Violation::new("revisions", format!("those after the rescue are not above {call}"));
            }
        }
    }
    Ok(())
}
