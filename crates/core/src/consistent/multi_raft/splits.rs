//! The periodic work of the leaders in a split bucket: they recover unfinished transactions, carry out the splits that
//! the cluster group has ordered, and propose to split groups that have grown too large. A *split* bucket has several
//! Raft groups, which share out its slots (classes of keys). In a split, a *parent* group gives its upper slots to a
//! new *child*. To *measure* a group is to look for the slot at which to split it. A *rescue* founds a group anew after
//! it has lost its majority, and may lose its last decisions.

use std::collections::BTreeMap;

use torc_txn::groups::{CoordinatorTask, RecoveryAction};

use crate::base::id::{BucketId, GroupId};
use crate::base::limits::GROUPS_MAX;
use crate::base::time::Time;
use crate::cluster::group_view::Oversize;
use crate::cluster::{Cluster, Command};
use crate::consistent::group::member::GroupMember;
use crate::consistent::multi_raft::Groups;
use crate::consistent::multi_raft::coordinator_tasks::BackgroundTask;
use crate::consistent::placement::part_of;
use crate::consistent::raft_log::RaftLog;
use crate::model::bucket::{TABLES_BUCKET_ID, language_of};
use crate::raft::HEARTBEAT_MS;
use crate::site::Site;

/// While a bucket has fewer groups per node than this, a group is split once it exceeds the usual size divided by
/// [`EARLY_SHARE`]: small groups spread the bucket's load sooner.
const GROUPS_PER_NODE: usize = 4;
const EARLY_SHARE: u64 = 16;
/// A group is measured this often at most, in milliseconds.
const MEASURE_MS: u64 = 2_000;
/// In a bucket with a size limit, a group that can't be split is measured again after this many milliseconds.
const REMEASURE_MS: u64 = 3_600_000;
/// A split that the cluster group has forgotten in a rescue is proposed this often until it is known again, in
/// milliseconds.
const REORDER_MS: u64 = 2_000;

#[derive(Debug)]
pub(crate) struct Splits {
    pub check_at: Time,
    /// No split that a rescue has lost is ordered again before then.
    reorder_at: Time,
    measured: BTreeMap<GroupId, Measurement>,
}

/// The last search for the slot at which to split a group.
#[derive(Debug)]
struct Measurement {
    at: Time,
    /// The group's size at the time of the search.
    bytes: u64,
    /// The search has found that no split would help.
    is_indivisible: bool,
    /// Why no split would help.
    why: Option<Oversize>,
    /// The bucket had a size limit at the time of the search.
    had_size: bool,
}

impl Measurement {
    /// True while the finding that the group can't be split still holds: until the group has grown by half, or shrunk
    /// by a third. A group that evicts keeps its size while its keys change, so in a bucket with a size limit the
    /// finding also expires after a while, or when the limit is removed.
    fn holds(&self, bytes: u64, has_size: bool, now: Time) -> bool {
        let is_outdated = self.had_size && (!has_size || self.at.plus_ms(REMEASURE_MS) <= now);
        let is_as_large = (self.bytes - self.bytes / 3..=self.bytes + self.bytes / 2).contains(&bytes);
        self.is_indivisible && is_as_large && !is_outdated
    }
}

impl Default for Splits {
    fn default() -> Self {
        Self {
            check_at: Time::NEVER,
            reorder_at: Time(0),
            measured: BTreeMap::new(),
        }
    }
}

impl Splits {
    pub(crate) fn follow_ring(&mut self, site: &Site) {
        let cluster = site.routing.ring().cluster();
        self.measured.retain(|group, _| cluster.slot_group(*group).is_some());
        let has_work = cluster.slot_groups().next().is_some() || cluster.wanted_by(TABLES_BUCKET_ID).is_some();
        self.check_at = if has_work { site.now.time } else { Time::NEVER };
    }

    pub(crate) fn on_median(&mut self, group: GroupId) {
        self.measured.entry(group).and_modify(|measured| measured.why = None);
    }

    pub(crate) fn on_indivisible(&mut self, group: GroupId, why: Oversize) {
        if let Some(measured) = self.measured.get_mut(&group) {
            measured.is_indivisible = true;
            measured.why = Some(why);
        }
    }
}

impl Groups {
    /// Why a group of this size, which this node leads, stays above `group_bytes_max`.
    pub(super) fn oversize(&self, id: GroupId, bytes: u64, site: &Site) -> Option<Oversize> {
        let measured = self.splits.measured.get(&id).and_then(|measured| measured.why);
        let has_no_room = site.routing.ring().cluster().slot_groups().count() >= GROUPS_MAX.into();
        let why = measured.or(has_no_room.then_some(Oversize::TooManyGroups));
        if bytes > self.settings.group_bytes_max {
            why
        } else {
            None
        }
    }

    pub(super) fn check_splits(&mut self, site: &mut Site) {
        let now = site.now.time;
        if now < self.splits.check_at {
            return;
        }
        self.splits.check_at = now.next_multiple_of_ms(HEARTBEAT_MS);
        self.resume_if_conditions_change(site);
        self.report_quiescence(site);
        self.split_tables_bucket_if_large(site);
        self.order_lost_splits(site);
        let cluster = site.routing.ring().cluster();
        let mut led = Vec::new();
        for (id, mapped) in cluster.slot_groups() {
            let member = self.groups.get_mut(&id).and_then(|group| group.member.as_mut());
            if let Some(GroupMember {
                service: Some(service),
                raft_log,
                ..
            }) = member
            {
                let is_replicated = service
                    .filled_at
                    .is_some_and(|index| is_at_all_replicas(index, raft_log, site));
                let database = &mut service.database;
                database.set_replicated(is_replicated);
                let own_bytes = database
                    .group_bytes()
                    .map(|bytes| bytes.saturating_sub(database.retained_bytes()));
                led.push((id, mapped.bucket, database.take_recovery_actions(), own_bytes));
            }
        }
        // A group is founded by its first call, which any of its replicas may make.
        let is_founder = |group| {
            let is_replica = part_of(group, site).is_some_and(|part| part.replicas.contains(&site.id));
            is_replica && cluster.descriptor(group).is_none()
        };
        let splits = Vec::from_iter(cluster.splits());
        let own = splits
            .iter()
            .filter(|(parent, ..)| self.term_led_in(*parent).is_some() || is_founder(*parent));
        let own = Vec::from_iter(own.filter_map(|split| Some((cluster.bucket_of(split.0)?, *split))));
        for (bucket, (parent, child, first)) in own {
            let split = |map, context| CoordinatorTask::split(map, context, parent.0, child.0, first);
            self.begin_background_task(BackgroundTask::Split(parent, child), bucket, site, split);
        }
        for (id, bucket, actions, bytes) in led {
            self.begin_recovery_actions(id, bucket, actions, site);
            if let Some(bytes) = bytes
                && splits.iter().all(|(parent, child, _)| ![*parent, *child].contains(&id))
            {
                self.split_if_large(id, bucket, bytes, site);
            }
        }
    }

    fn begin_recovery_actions(&mut self, id: GroupId, bucket: BucketId, actions: Vec<RecoveryAction>, site: &mut Site) {
        for action in actions {
            let cluster = site.routing.ring().cluster();
            let action = without_lost_groups(action, cluster);
            let is_founded =
                |child: &GroupId| cluster.bucket_of(*child) == Some(bucket) && cluster.descriptor(*child).is_some();
            let children = cluster.splits().map(|(_, child, _)| child).filter(is_founded);
            let children = Vec::from_iter(children.map(|child| child.0));
            let background = BackgroundTask::Recovery(id, action.clone());
            let languages = self.settings.languages.only(language_of(bucket));
            self.begin_background_task(background, bucket, site, |map, context| {
                CoordinatorTask::recovery(map, context, languages, id.0, children, action)
            });
        }
    }

    /// Orders a split again that the parent has made but a rescue of the cluster group has lost, so that no group
    /// serves the child's slots. The cluster group refuses the order if the split is not lost and this node is merely
    /// behind.
    fn order_lost_splits(&mut self, site: &Site) {
        let cluster = site.routing.ring().cluster();
        if site.now.time < self.splits.reorder_at {
            return;
        }
        self.splits.reorder_at = site.now.time.plus_ms(REORDER_MS);
        for (&group, state) in &mut self.groups {
            let Some(own) = state.service().and_then(|service| service.database.group_slots()) else {
                continue;
            };
            let is_parent = || cluster.splits().any(|(parent, ..)| parent == group);
            match cluster.slot_group(group) {
                Some(mapped) if mapped.is_serving && own.end < mapped.slots.end && !is_parent() => {
                    self.proposals.push(Command::Split { group, first: own.end });
                }
                None if group == GroupId::of(TABLES_BUCKET_ID) => {
                    self.proposals.extend(cluster.to_split_tables_bucket())
                }
                Some(_) | None => {}
            }
        }
    }

    /// Proposes to split the bucket of DynamoDB's tables once it is large. While it is small it stays whole, which is
    /// faster.
    fn split_tables_bucket_if_large(&mut self, site: &Site) {
        let service = self
            .groups
            .get_mut(&GroupId::of(TABLES_BUCKET_ID))
            .and_then(|group| group.service());
        let bytes = service.map_or(0, |service| service.database.estimated_bytes());
        if bytes > self.settings.group_bytes_max / EARLY_SHARE {
            self.proposals
                .extend(site.routing.ring().cluster().to_split_tables_bucket());
        }
    }

    fn split_if_large(&mut self, id: GroupId, bucket: BucketId, bytes: u64, site: &mut Site) {
        let now = site.now.time;
        let bytes_max = self.settings.group_bytes_max;
        let cluster = site.routing.ring().cluster();
        let has_size = site
            .catalog
            .bucket(bucket)
            .is_some_and(|bucket| bucket.size.bytes_max > 0);
        let is_news = |last: &Measurement| last.at.plus_ms(MEASURE_MS) <= now && !last.holds(bytes, has_size, now);
        if bytes <= bytes_max / EARLY_SHARE || !self.splits.measured.get(&id).is_none_or(is_news) {
            return;
        }
        let nodes = cluster.members().filter(|(_, member)| member.may_hold()).count();
        let has_few = cluster.groups_of(bucket).count() < GROUPS_PER_NODE * nodes;
        let is_restored = site.catalog.bucket(bucket).is_some_and(|bucket| bucket.is_hidden);
        // Measuring reads all of the group's records, which is wasted if the cluster group would refuse the split.
        let may_split = !is_restored && cluster.has_room_for_split(bucket);
        if (bytes > bytes_max || has_few) && may_split && !self.tasks.is_doing(&BackgroundTask::Measure(id)) {
            // While the group is measured again, its status keeps showing the last reason why it was not split.
            let why = self.splits.measured.get(&id).and_then(|last| last.why);
            let measurement = Measurement {
                at: now,
                bytes,
                is_indivisible: false,
                why,
                had_size: has_size,
            };
            self.splits.measured.insert(id, measurement);
            self.begin_background_task(BackgroundTask::Measure(id), bucket, site, |map, context| {
                CoordinatorTask::measure(map, context, id.0)
            });
        }
    }
}

/// At a leader: true if every node from which a rescue might found the group anew has this entry, with all records.
fn is_at_all_replicas(index: u64, raft_log: &RaftLog, site: &Site) -> bool {
    let Some(part) = part_of(raft_log.group, site) else {
        return false;
    };
    let voters = raft_log.raft.voters().iter().map(|voter| voter.node);
    let mut nodes = voters.chain(part.replicas.iter().copied()).chain(part.next_replicas());
    nodes.all(|node| site.routing.ring().cluster().was_removed(node) || raft_log.raft.is_held_at(node, index))
}

/// Removes from a recovery action the groups that a rescue of the cluster group has lost, since they will never answer.
/// A transaction whose primary participant (the group that records its outcome) is lost is aborted.
fn without_lost_groups(action: RecoveryAction, cluster: &Cluster) -> RecoveryAction {
    match action {
        RecoveryAction::QueryOutcome { txn, primary } if cluster.has_lost(GroupId(primary)) => {
            RecoveryAction::Abort(txn)
        }
        RecoveryAction::ResendCommit { txn, mut others } => {
            others.retain(|other| !cluster.has_lost(GroupId(*other)));
            RecoveryAction::ResendCommit { txn, others }
        }
        other => other,
    }
}
