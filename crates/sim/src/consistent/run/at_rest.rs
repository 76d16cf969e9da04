//! The checks of a consistent bucket after the faults have stopped. A violation of the property `rest` means only that
//! the cluster has not settled yet, so the driver of the run waits and tries again.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::base::id::GroupId;
use torc_core::consistent::records;
use torc_core::model::key::RecordKey;
use torc_txn::Name;
use torc_txn::names::{Owner, owner_of};
use torc_txn::slots::SlotRange;

use crate::checkers::{Violation, bounds, moving};
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::record_names::TRANSACTIONS;
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::workload::Workload;
use crate::consistent::views::{view, views};
use crate::excuses::Excuse;
use crate::world::membership::Standing;

/// A group's records, by name.
pub(crate) type Records = BTreeMap<Name, Bytes>;

impl<W: Workload> ConsistentRun<W> {
    /// Judges the cluster. Fails with the property `rest` or `expiry` if it is too early.
    pub(super) fn judge(&mut self) -> Result<(), Violation> {
        self.world.dial();
        let hosts: Vec<usize> = self.world.standing(Standing::Wanted).collect();
        for &host in &hosts {
            if self.world.hosts[host].disk.has_damage() {
                self.world.scrub(host);
            }
        }
        if self.first_group.log.is_empty() {
            W::found(self, hosts[0])?;
        }
        if self.world.is_upgrading() {
            return Violation::new("rest", "the upgrade has not ended".into());
        }
        self.groups().try_for_each(|raft| self.check_rest(raft))?;
        W::judge(self, &hosts)
    }

    /// Checks that a group has settled: its voters have applied the whole log, and other hosts keep nothing of it.
    fn check_rest(&self, raft: &RaftChecker) -> Result<(), Violation> {
        let world = &self.world;
        let unrest = raft
            .weakness(raft.log.len() as u64, world)
            .or_else(|| moving::unrest(world));
        if let Some(why) = unrest.or(bounds::check_rest(world).err().map(|found| found.what)) {
            return Violation::new("rest", why);
        }
        for host in world.standing(Standing::Wanted) {
            let disk = &world.hosts[host].disk;
            let is_voter = raft.voters.contains(&world.hosts[host].id);
            let has_log = disk
                .durable()
                .logs
                .get(&raft.group())
                .is_some_and(|log| !log.head.is_empty() || !log.entries.is_empty());
            let is_own = |key: &RecordKey| GroupId::of(key.bucket()) == raft.group() || !world.setup.kind.is_split();
            match view(host, raft.group(), world).and_then(|view| view.copy) {
                Some(copy) if is_voter && copy.stored == copy.last => raft.check_records(host, copy.stored, world)?,
                None if !has_log && !disk.applied().keys().any(is_own) => {}
                _ if is_voter => return Violation::new("rest", format!("host {host} has not applied its log")),
                _ => return Violation::new("rest", format!("host {host} is no replica, and keeps a log or records")),
            }
        }
        Ok(())
    }

    /// The records of each group. After a rescue (the re-founding of a group without a majority) the checkers don't
    /// follow the Raft logs, so the records are read from each leader's disk.
    pub(crate) fn records_at_rest(&self) -> Result<Vec<(GroupId, Records)>, Violation> {
        if self.checks_raft {
            let of_log = |raft: &RaftChecker| (raft.group(), raft.records.records.clone());
            if self.groups().any(|raft| self.was_replaced(raft)) {
                self.world.coverage.excuse(Excuse::ReplacedChild);
            }
            let kept = self.groups().filter(|raft| !self.was_replaced(raft));
            return Ok(kept.map(of_log).collect());
        }
        let of_leader = |group: GroupId| {
            let leads = |host: &usize| {
                let copy = view(*host, group, &self.world).and_then(|view| view.copy);
                copy.is_some_and(|copy| copy.is_leading && copy.stored == copy.last)
            };
            let Some(leader) = self.world.standing(Standing::Wanted).find(leads) else {
                return Violation::new("rest", format!("{group:?} has no leader that has applied its log"));
            };
            let all = self.world.hosts[leader].disk.applied().iter();
            let own = all.filter(|(key, _)| GroupId::of(key.bucket()) == group);
            let named = own.map(|(key, record)| (records::name_of(key), records::value_of(record)));
            Ok((group, named.collect()))
        };
        let cluster = self.world.ring.cluster();
        let groups = cluster.all_groups_of(self.world.setup.called_bucket()).into_iter();
        (groups
            .filter(|group| cluster.descriptor(*group).is_some())
            .map(of_leader))
        .collect()
    }

    /// Checks that no split is under way, and that nothing is locked.
    pub(super) fn check_unlocked(&self, hosts: &[usize]) -> Result<(), Violation> {
        let mut all = hosts.iter().flat_map(|host| views(*host, &self.world));
        match all.find(|view| view.is_filling || view.locks > 0) {
            Some(view) => Violation::new("rest", format!("{view:?} is still being split, or has locks")),
            None => Ok(()),
        }
    }

    /// Checks the same as [`Self::check_unlocked`], and that no group has a prepared or decided transaction, or records
    /// of another group's slots.
    pub(crate) fn check_groups(&self, hosts: &[usize]) -> Result<(), Violation> {
        self.check_unlocked(hosts)?;
        let cluster = self.world.ring.cluster();
        for (group, records) in self.records_at_rest()? {
            // The bucket of DynamoDB's tables may never have been split. Its one group then has all hash slots.
            let slots = cluster.slot_group(group).map_or(SlotRange::ALL, |group| group.slots);
            let is_foreign = |name: &[u8]| matches!(owner_of(name), Owner::Slot(slot) if !slots.contains(slot));
            let mut names = records.keys();
            if let Some(name) = names.find(|name| name.starts_with(TRANSACTIONS) || is_foreign(name)) {
                return Violation::new("rest", format!("the group of {slots} still has {name:?}"));
            }
        }
        Ok(())
    }
}
