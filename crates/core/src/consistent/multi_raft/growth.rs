//! Decides when a group is split: once it is too large, or keeps its leader too busy. Each leader decides for its own
//! groups, and proposes the split to the cluster group. A split can't be undone, so one that would hurt is declined,
//! and the group's status says why. To *measure* a group is to read it, in search of the slots at which to cut it.

use std::collections::{BTreeMap, BTreeSet};

use torc_txn::Database;
use torc_txn::groups::CoordinatorTask;
use torc_txn::slots::{SLOTS, SlotRange};

use crate::base::features;
use crate::base::id::{BucketId, GroupId};
use crate::base::limits::GROUPS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::group_view::{SplitObstacle, Strain};
use crate::cluster::{Command, LivenessView};
use crate::consistent::multi_raft::Groups;
use crate::consistent::multi_raft::coordinator_tasks::BackgroundTask;
use crate::model::bucket::{Api, Bucket, Splitting};
use crate::site::Site;

/// How often a node looks at its groups, in milliseconds.
const CHECK_MS: u64 = 500;
/// A group is measured this often at most.
const MEASURE_MS: u64 = 2_000;
/// In a bucket with a size limit, a group that can't be split is measured again after this time.
const REMEASURE_MS: u64 = 3_600_000;
/// Before a bucket's first split, its leader waits for this many jobs, or for this time. Earlier leaders may have seen
/// too few to judge.
const OBSERVED_JOBS_MIN: u64 = 1_024;
const OBSERVED_MS: u64 = 30_000;

/// A group splits by load if its leader's node has been this busy for this long, while another is below `IDLE_PERCENT`.
const BUSY_PERCENT: u8 = 70;
const BUSY_MS: u64 = 60_000;
const IDLE_PERCENT: u8 = 40;
/// The group must cause one part in this many of the node's work.
const WORK_SHARE: u64 = 3;
/// With less work than this in `BUSY_MS`, something else keeps the node busy.
const WORK_MIN: u64 = 10_000;
/// The work of a request that no group of this node has run.
const REQUEST_WORK: u64 = 2;
/// A bucket does not split by load for this long after a split, nor beyond this many groups for each node.
pub(super) const REST_MS: u64 = 600_000;
const GROUPS_PER_NODE: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Growth {
    check_at: Time,
    led: BTreeMap<GroupId, Led>,
    /// `Some` while this node is busy and another is idle.
    busy: Option<Busy>,
    /// For each split bucket: how many groups it has, and until when it rests.
    rests: BTreeMap<BucketId, (usize, Time)>,
}

/// A group that this node leads.
#[derive(Debug)]
struct Led {
    since: Time,
    measured: Option<Measurement>,
    overgrown: Option<(Strain, SplitObstacle)>,
}

#[derive(Debug)]
struct Busy {
    /// The start of the present period of `BUSY_MS`, and the counters at that time.
    since: Time,
    counters: Option<Counters>,
    /// The groups that caused the load in the period before.
    causes: BTreeSet<GroupId>,
    /// The least free space on any node's disk.
    free_bytes: u64,
}

#[derive(Debug)]
struct Counters {
    requests: u64,
    /// The jobs and the work of each group.
    groups: BTreeMap<GroupId, (u64, u64)>,
}

#[derive(Debug)]
struct Measurement {
    at: Time,
    /// The group's size at that time.
    bytes: u64,
    had_size_limit: bool,
    is_for_load: bool,
    /// Where to cut the group, from the top. It is empty while the group is first measured.
    found: Result<Vec<u16>, SplitObstacle>,
}

/// What is to be done for a group that should be split.
enum Step {
    Wait,
    /// Makes a whole bucket a split one of a single group.
    AllowSplits,
    /// Measures the group, or only checks this cut.
    Measure(Option<u16>),
    Cut(u16),
}

/// A group as its leader sees it.
struct Candidate<'a> {
    bucket: &'a Bucket,
    database: &'a Database,
    slots: SlotRange,
    bytes: u64,
    led: &'a Led,
}

impl Measurement {
    /// False once the group has grown by half, or shrunk by a third without being cut. A group that evicts keeps its
    /// size while its keys change, so in a bucket with a size limit the result also expires after a while.
    fn holds(&self, bytes: u64, has_size_limit: bool, now: Time) -> bool {
        let has_expired = self.had_size_limit && (!has_size_limit || self.at.plus_ms(REMEASURE_MS) <= now);
        let has_shrunk = self.found.is_err() && bytes < self.bytes - self.bytes / 3;
        !has_expired && !has_shrunk && bytes <= self.bytes + self.bytes / 2
    }
}

impl Growth {
    pub(crate) fn overgrown(&self, group: GroupId) -> Option<(Strain, SplitObstacle)> {
        self.led.get(&group)?.overgrown
    }

    pub(crate) fn on_measured(&mut self, group: GroupId, found: Result<Vec<u16>, SplitObstacle>) {
        if let Some(measured) = self.led.get_mut(&group).and_then(|led| led.measured.as_mut()) {
            measured.found = found;
            self.check_at = Time(0);
        }
    }

    /// Takes this node's load, and what it knows of the others'.
    pub(crate) fn on_usage(&mut self, busy_percent: u8, liveness: &LivenessView, now: Time) {
        let mut reachable = liveness.usage.iter().filter(|(node, _)| !liveness.away.contains(node));
        let has_idle_node = reachable.any(|(_, usage)| usage.busy_percent < IDLE_PERCENT);
        if busy_percent < BUSY_PERCENT || !(has_idle_node || active(Mutant::LoadSplitWithoutIdleNode)) {
            self.busy = None;
            return;
        }
        let busy = self.busy.get_or_insert(Busy {
            since: now,
            counters: None,
            causes: BTreeSet::new(),
            free_bytes: 0,
        });
        busy.free_bytes = liveness.usage.values().map(|usage| usage.free_bytes).min().unwrap_or(0);
    }

    pub(crate) fn follow_ring(&mut self, rest_ms: u64, site: &Site) {
        let mut counts = BTreeMap::<BucketId, usize>::new();
        for (_, group) in site.routing.ring().cluster().slot_groups() {
            *counts.entry(group.bucket).or_default() += 1;
        }
        let rest = |(bucket, count)| match self.rests.get(&bucket) {
            Some(&(known, until)) if known == count => (bucket, (count, until)),
            _ if count == 1 || active(Mutant::LoadSplitsWithoutRest) => (bucket, (count, Time(0))),
            _ => (bucket, (count, site.now.time.plus_ms(rest_ms))),
        };
        self.rests = counts.into_iter().map(rest).collect();
    }
}

impl Counters {
    /// The groups that have caused enough of the node's work since `earlier`.
    fn causes_since(&self, earlier: &Self) -> BTreeSet<GroupId> {
        let added = |(id, (jobs, work)): (&GroupId, &(u64, u64))| {
            let (jobs_before, work_before) = earlier.groups.get(id)?;
            Some((*id, jobs.checked_sub(*jobs_before)?, work.checked_sub(*work_before)?))
        };
        let groups = Vec::from_iter(self.groups.iter().filter_map(added));
        let jobs: u64 = groups.iter().map(|(_, jobs, _)| jobs).sum();
        let of_groups: u64 = groups.iter().map(|(.., work)| work).sum();
        let all = of_groups + REQUEST_WORK * (self.requests - earlier.requests).saturating_sub(jobs);
        let causes = groups
            .iter()
            .filter(|(.., work)| *work >= WORK_MIN.max(all / WORK_SHARE));
        causes.map(|(id, ..)| *id).collect()
    }
}

impl Candidate<'_> {
    /// The next step of a split for this reason.
    fn step(&self, strain: Strain, free_bytes: u64, site: &Site) -> Result<Step, SplitObstacle> {
        let now = site.now.time;
        let cluster = site.routing.ring().cluster();
        let is_unasked = self.bucket.splitting == Splitting::Auto;
        let is_for_load = strain == Strain::Load;
        if !self.bucket.has_slots() {
            return Err(SplitObstacle::NoSlots);
        } else if is_unasked && let Some(guarantee) = self.database.guarantee_in_use() {
            return Err(SplitObstacle::Guarantee(guarantee));
        } else if is_unasked && self.database.has_crossing_work() && !active(Mutant::CrossingIgnored) {
            return Err(SplitObstacle::Crossing);
        } else if is_unasked && self.bucket.script_seconds_max.is_some() {
            return Err(SplitObstacle::LongScripts);
        } else if cluster.slot_groups().count() >= GROUPS_MAX.into() {
            return Err(SplitObstacle::TooManyGroups);
        } else if is_for_load && free_bytes < self.bytes {
            return Err(SplitObstacle::NoRoom);
        }
        let workload = self.database.workload();
        let is_known = workload.jobs >= OBSERVED_JOBS_MIN || self.led.since.plus_ms(OBSERVED_MS) <= now;
        if is_unasked && self.slots == SlotRange::ALL && !is_known && !active(Mutant::SplitBeforeSamples) {
            return Ok(Step::Wait);
        }
        let is_checked = (is_unasked || is_for_load) && !active(Mutant::CrossingIgnored);
        let check = |cut| match is_checked && workload.crosses(self.slots, cut) {
            true => Err(SplitObstacle::Crossing),
            false => Ok(cut),
        };
        let wanted = is_for_load.then(|| workload.halving_cut(self.slots).map_err(SplitObstacle::Slot));
        let wanted = wanted.map(|cut| cut.and_then(check)).transpose()?;
        let has_size_limit = self.bucket.size.bytes_max > 0;
        if self.bucket.groups == 0 {
            return wanted.map_or_else(|| check(SLOTS / 2), Ok).map(|_| Step::AllowSplits);
        } else if let Some(cut) = wanted
            && !has_size_limit
        {
            return Ok(Step::Cut(cut));
        }
        let Some(measured) = &self.led.measured else {
            return Ok(Step::Measure(wanted));
        };
        if measured.is_for_load == is_for_load && measured.holds(self.bytes, has_size_limit, now) {
            let cuts = measured.found.as_ref().map_err(|obstacle| *obstacle)?;
            if let Some(&cut) = cuts.iter().find(|cut| **cut < self.slots.end) {
                return check(cut).map(Step::Cut);
            }
        }
        let may_measure = measured.at.plus_ms(MEASURE_MS) <= now;
        Ok(if may_measure { Step::Measure(wanted) } else { Step::Wait })
    }
}

impl Groups {
    pub(super) fn check_growth(&mut self, site: &mut Site) {
        let now = site.now.time;
        if now < self.growth.check_at {
            return;
        }
        self.growth.check_at = now.plus_ms(CHECK_MS);
        let ids = Vec::from_iter(self.groups.keys().copied().filter(|id| self.leads(*id)));
        self.growth.led.retain(|id, _| ids.binary_search(id).is_ok());
        self.find_causes_of_load(&ids, site);
        for id in ids {
            let must_stay_whole = self.led_database(id).is_some_and(Database::must_stay_whole);
            let led = self.growth.led.entry(id).or_insert(Led {
                since: now,
                measured: None,
                overgrown: None,
            });
            // A copy has yet to see its clients' work.
            if must_stay_whole {
                led.since = now;
            }
            self.grow(id, site);
        }
    }

    fn led_database(&self, id: GroupId) -> Option<&Database> {
        Some(&self.groups.get(&id)?.serving()?.database)
    }

    fn find_causes_of_load(&mut self, ids: &[GroupId], site: &Site) {
        let is_due = |busy: &Busy| busy.counters.is_none() || busy.since.plus_ms(BUSY_MS) <= site.now.time;
        let Some(mut busy) = self.growth.busy.take_if(|busy| is_due(busy)) else {
            return;
        };
        let counted = |id: &GroupId| {
            let workload = self.led_database(*id)?.workload();
            Some((*id, (workload.jobs, workload.work)))
        };
        let counters = Counters {
            requests: site.stats.requests + site.stats.peer_requests,
            groups: ids.iter().filter_map(counted).collect(),
        };
        busy.causes = (busy.counters.as_ref()).map_or_default(|earlier| counters.causes_since(earlier));
        busy.counters = Some(counters);
        busy.since = site.now.time;
        self.growth.busy = Some(busy);
    }

    /// Why the group should be split, if it should.
    fn strain_of(&self, id: GroupId, bucket: &Bucket, bytes: u64, site: &Site) -> Option<Strain> {
        let cluster = site.routing.ring().cluster();
        let nodes = || cluster.members().filter(|(_, member)| member.may_hold()).count();
        let is_asked = bucket.splitting == Splitting::AsSet && bucket.groups > 0;
        // Where every node has a replica, another group would only add to each node's work.
        if bytes > self.settings.group_bytes_max && (is_asked || nodes() > bucket.n.into()) {
            return Some(Strain::Size(bytes));
        }
        let is_cause = self.growth.busy.as_ref().is_some_and(|busy| busy.causes.contains(&id));
        let (groups, rests_until) = self.growth.rests.get(&bucket.id).copied().unwrap_or_default();
        let may_split = || rests_until <= site.now.time && groups < GROUPS_PER_NODE * nodes();
        (is_cause && bucket.has_slots() && may_split() && cluster.has_feature(features::RELEASE_0_6))
            .then_some(Strain::Load)
    }

    /// `None` if the group need not or may not be split now.
    fn next_step(&self, id: GroupId, site: &Site) -> Option<(BucketId, u64, Strain, Result<Step, SplitObstacle>)> {
        let cluster = site.routing.ring().cluster();
        let bucket = site.catalog.bucket(cluster.bucket_of(id)?)?;
        // A restore fills the groups that exist.
        if bucket.api != Api::Keys || bucket.splitting == Splitting::Never || bucket.is_hidden {
            return None;
        }
        let database = self.led_database(id).filter(|database| !database.must_stay_whole())?;
        let estimate = || (!bucket.has_slots()).then(|| Some(site.census.sums().get(&bucket.id)?.0.bytes))?;
        let bytes = database.group_bytes().or_else(estimate)?;
        let strain = self.strain_of(id, bucket, bytes, site)?;
        let is_splitting = cluster.splits().any(|(parent, child, _)| [parent, child].contains(&id));
        if is_splitting {
            return None;
        }
        let candidate = Candidate {
            bucket,
            database,
            slots: cluster.slot_group(id).map_or(SlotRange::ALL, |group| group.slots),
            bytes,
            led: self.growth.led.get(&id)?,
        };
        let free_bytes = self.growth.busy.as_ref().map_or(0, |busy| busy.free_bytes);
        Some((bucket.id, bytes, strain, candidate.step(strain, free_bytes, site)))
    }

    fn grow(&mut self, id: GroupId, site: &mut Site) {
        // While the group is measured again, its status keeps the last reason why it was not split.
        if self.tasks.is_doing(&BackgroundTask::Measure(id)) {
            return;
        }
        let next = self.next_step(id, site);
        let led = self.growth.led.get_mut(&id).expect("the group is led");
        let cluster = site.routing.ring().cluster();
        let Some((bucket, bytes, strain, step)) = next else {
            led.overgrown = None;
            return;
        };
        match step {
            Err(obstacle) => led.overgrown = Some((strain, obstacle)),
            Ok(Step::Wait) => {}
            Ok(Step::AllowSplits) => {
                led.overgrown = None;
                self.proposals.extend(cluster.to_allow_splits(bucket));
            }
            // The cluster group would refuse the split, and measuring reads all of the group's records.
            Ok(Step::Cut(_) | Step::Measure(_)) if !cluster.has_room_for_split(bucket) => {}
            Ok(Step::Cut(first)) => {
                led.overgrown = None;
                self.proposals.push(Command::Split { group: id, first });
            }
            Ok(Step::Measure(wanted)) => {
                led.measured = Some(Measurement {
                    at: site.now.time,
                    bytes,
                    had_size_limit: site.catalog.bucket(bucket).is_some_and(|it| it.size.bytes_max > 0),
                    is_for_load: wanted.is_some(),
                    found: Ok(Vec::new()),
                });
                self.begin_background_task(BackgroundTask::Measure(id), bucket, site, |map, context| {
                    CoordinatorTask::measure(map, context, id.0, wanted)
                });
            }
        }
    }
}
