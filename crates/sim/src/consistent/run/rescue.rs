//! Runs in which two nodes are lost for good, mostly during a *split*, in which a parent Raft group hands some of its
//! hash slots to a new child. The operator *rescues* (founds again from a survivor's log) the cluster's own group, and
//! each group that has lost its majority. Then the cluster must settle, and the workload judges what is left.

use std::collections::{BTreeMap, BTreeSet};

use torc_core::base::id::GroupId;
use torc_core::consistent::{Rescue, records};
use torc_core::orders::{RescueEvent, RescueOrder, STATUS_POLL_MS};
use torc_core::protocol::effect::Input;
use torc_core::raft::{Content, Entry};
use torc_txn::groups::slots_in;
use torc_txn::names::{Owner, owner_of};

use crate::checkers::{Violation, bounds, moving};
use crate::consistent::checkers::raft::{Committed, RaftChecker};
use crate::consistent::run::workload::Workload;
use crate::consistent::run::{ConsistentRun, REST_US_MAX};
use crate::consistent::views::view;
use crate::coverage::{RescueLoss, Situation, SplitEvent};
use crate::workloads::orders::{Progress, Running};
use crate::world::membership::Standing;

/// The operator's pause before and after each rescue of the bucket's groups, in microseconds.
const PAUSE_US: u64 = 500_000;

/// What the surviving nodes have of the groups' logs.
pub(crate) struct Remains {
    /// The commit time of the first entry that no survivor has, in microseconds; `u64::MAX` if there is none.
    pub intact_until_us: u64,
    /// A lost entry has changed a record of which every group has a copy, such as a table's schema.
    pub lacks_shared: bool,
    /// The era of each group that existed when the nodes were lost. An era identifies one founding of a group.
    pub eras: BTreeMap<GroupId, u64>,
    /// The log that each rescued group has kept.
    pub kept: BTreeMap<GroupId, Vec<Entry>>,
    /// The rescued groups that had no survivor that was caught up. The operator was told so.
    pub incomplete: BTreeSet<GroupId>,
}

impl Remains {
    pub(crate) fn loss(&self) -> RescueLoss {
        if !self.incomplete.is_empty() {
            RescueLoss::Records
        } else if self.intact_until_us < u64::MAX {
            RescueLoss::LatestWrites
        } else {
            RescueLoss::Nothing
        }
    }
}

/// Judges a rescued cluster whose hosts are at rest. A violation of `rest` or `expiry` means that the cluster has not
/// settled yet, so the run waits and judges again.
pub(crate) type Judge<W> = fn(&mut ConsistentRun<W>, &[usize], &Remains) -> Result<(), Violation>;

impl<W: Workload> ConsistentRun<W> {
    pub(crate) fn play_rescue(&mut self, judge: Judge<W>) -> Result<(), Violation> {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        let hostile_us = self.world.setup.hostile_us;
        let count = self.world.hosts.len();
        let first = self.rng.index(count);
        let lost = [first, (first + 1) % count];
        let survivor = (first + 2) % count;
        let soonest_us = self.rng.below(hostile_us / 2);
        self.run_for(soonest_us)?;
        // In some runs the survivor is paused: it misses whole splits, and comes back when the others have gone.
        let absence_us = u64::from(self.rng.percent(40)) * self.rng.below(hostile_us / 2);
        if absence_us > 0 {
            self.world.pause(survivor, hostile_us);
            self.run_for(absence_us)?;
        }
        while self.world.ring.cluster().splits().next().is_none() && self.world.now_us < hostile_us {
            self.run_for(10_000)?;
        }
        if self.world.setup.seed % 4 == 2 {
            self.miss_child(survivor)?;
        }
        let into_split_us = self.rng.below(1_500_000);
        self.run_for(into_split_us)?;
        let mut remains = self.lose(lost);
        let give_up_us = self.world.now_us + REST_US_MAX;
        loop {
            self.rescue_groups(&mut remains)?;
            match self.judge_rescued(&remains, judge) {
                Err(found) if ["rest", "expiry"].contains(&found.property) && self.world.now_us < give_up_us => {}
                verdict => return verdict,
            }
        }
    }

    /// The survivor helps to found the child of a split, and then hears only of the parent until the split is over. So
    /// the rescue needs the records that the parent has retained of the child's slots.
    fn miss_child(&mut self, survivor: usize) -> Result<(), Violation> {
        let Some((_, child, _)) = self.world.ring.cluster().splits().next() else {
            return Ok(());
        };
        let hostile_us = self.world.setup.hostile_us;
        let is_split = |(_, other, _)| other == child;
        while self.world.ring.cluster().splits().any(is_split) && self.world.now_us < hostile_us {
            if self.world.ring.cluster().descriptor(child).is_some() {
                self.world.network.group_cuts.insert((survivor, child), u64::MAX);
            }
            self.run_for(2_000)?;
        }
        Ok(())
    }

    /// Destroys two hosts, and ends the faults and the calls. Returns what the other hosts have.
    fn lose(&mut self, lost: [usize; 2]) -> Remains {
        self.world.setup.hostile_us = self.world.now_us;
        self.checks_raft = false;
        lost.into_iter().for_each(|host| self.world.destroy(host));
        self.world.split_meets(SplitEvent::Rescue);
        let surviving_hosts = Vec::from_iter(self.world.standing(Standing::Wanted));
        let kept = |raft: &RaftChecker| {
            let copies = (surviving_hosts.iter()).filter_map(|host| view(*host, raft.group(), &self.world)?.copy);
            let committed = copies.filter(|copy| copy.is_caught_up).map(|copy| copy.committed);
            committed.max().unwrap_or(0) as usize
        };
        let first_loss_us = |raft: &RaftChecker| raft.log.get(kept(raft)).map(|lost| lost.at_us);
        let lacks_shared = self.groups().any(|raft| {
            let has_slots = raft.group() == self.first_group.group();
            changes_shared_records(raft, kept(raft), has_slots)
        });
        let cluster = self.world.ring.cluster();
        let era_of = |group| Some((group, cluster.descriptor(group)?.era));
        let remains = Remains {
            intact_until_us: self.groups().filter_map(first_loss_us).min().unwrap_or(u64::MAX),
            lacks_shared,
            eras: cluster.founded().filter_map(era_of).collect(),
            kept: BTreeMap::new(),
            incomplete: BTreeSet::new(),
        };
        self.world.network.group_cuts.clear();
        self.stop_faults();
        remains
    }

    /// Rescues the bucket's groups at a random node, as `torc cluster rescue` does. The cluster's own group is left to
    /// `workloads::operator`.
    fn rescue_groups(&mut self, remains: &mut Remains) -> Result<(), Violation> {
        let host = self.rng.pick(&Vec::from_iter(self.world.standing(Standing::Wanted)));
        self.world.dial();
        self.run_for(PAUSE_US)?;
        // As the docs say, the lost nodes are removed first.
        if (self.world.standing(Standing::Gone)).all(|lost| self.world.is_removed(lost)) {
            self.run_rescue(host, remains)?;
        }
        // A survivor that lacked records reports them as lost, and the operator gives them up.
        for host in Vec::from_iter(self.world.standing(Standing::Wanted)) {
            if self.world.hosts[host]
                .node
                .as_ref()
                .is_some_and(|node| node.losses() > 0)
            {
                self.world.step(host, Input::DropLost);
            }
        }
        self.run_for(PAUSE_US)
    }

    /// Runs one rescue command of the operator to its end, and notes what each group keeps in the step that proposes
    /// its rescue.
    fn run_rescue(&mut self, host: usize, remains: &mut Remains) -> Result<(), Violation> {
        let bucket = self.world.ring.catalog().bucket(self.world.setup.called_bucket());
        let agreed = Vec::from_iter(bucket.map(|bucket| bucket.name.to_string()));
        let mut order = Running::new(host, RescueOrder::new(None, agreed), &self.world);
        loop {
            match order.poll(&mut self.world) {
                Progress::Waiting => self.run_for(STATUS_POLL_MS * 1_000)?,
                Progress::Reported(RescueEvent::Proposing(group, rescue)) => {
                    remains
                        .kept
                        .entry(group.id)
                        .or_insert_with(|| self.log_of(group.id, &rescue));
                    // A survivor with an empty log does not count: another split refills its group.
                    remains
                        .incomplete
                        .extend((!rescue.is_caught_up && rescue.last > 0).then_some(group.id));
                }
                Progress::Reported(RescueEvent::Rescued(..) | RescueEvent::Skipped(..)) => {}
                Progress::Reported(RescueEvent::Ended(_)) | Progress::Died => return Ok(()),
            }
        }
    }

    /// The survivor's log. Its last entries may never have been committed, and the rescue commits them.
    fn log_of(&self, group: GroupId, rescue: &Rescue) -> Vec<Entry> {
        let disk = &self.world.hosts[self.world.index_of(rescue.survivor)].disk;
        let raft = self.groups().find(|raft| raft.group() == group);
        let committed = |index: u64| Some(raft?.log.get(index as usize - 1)?.entry.clone());
        let own = |index| disk.asked_entry(group, index).and_then(Entry::from_bytes);
        Vec::from_iter((1..=rescue.last).filter_map(|index| own(index).or_else(|| committed(index))))
    }

    fn judge_rescued(&mut self, remains: &Remains, judge: Judge<W>) -> Result<(), Violation> {
        let hosts = Vec::from_iter(self.world.standing(Standing::Wanted));
        let unrest = moving::unrest(&self.world).or(bounds::check_rest(&self.world).err().map(|found| found.what));
        if let Some(why) = unrest {
            return Violation::new("rest", why);
        }
        if self.world.is_upgrading() {
            return Violation::new("rest", "the upgrade has not ended".into());
        }
        self.check_unlocked(&hosts)?;
        judge(self, &hosts, remains)?;
        self.world.coverage.met.insert(Situation::RescueLoses(remains.loss()));
        Ok(())
    }
}

/// True if an entry after the first `kept` changes a record that all groups have. What a split copies into a new group
/// does not count, since a rescue can copy that again.
fn changes_shared_records(raft: &RaftChecker, kept: usize, mut has_slots: bool) -> bool {
    let mut is_changed = false;
    for (position, Committed { entry, .. }) in raft.log.iter().enumerate() {
        let Content::Data(data) = &entry.content else { continue };
        _ = records::read_entry(data, |name, record| {
            is_changed |= has_slots && position >= kept && owner_of(name) == Owner::Everywhere;
            has_slots |= (record.and_then(|record| slots_in(name, &record))).is_some_and(|slots| !slots.is_empty());
        });
    }
    is_changed
}
