//! The periodic work of the leaders in a split bucket: they recover unfinished transactions, and carry out the splits
//! that the cluster group has ordered. A *split* bucket has several Raft groups, which share out its slots (classes of
//! keys). In a split, a *parent* group gives its upper slots to a new *child*. A *rescue* founds a group anew after it
//! has lost its majority, and may lose its last decisions.

use torc_txn::groups::{CoordinatorTask, RecoveryAction};

use crate::base::id::{BucketId, GroupId};
use crate::base::time::Time;
use crate::cluster::{Cluster, Command};
use crate::consistent::group::member::GroupMember;
use crate::consistent::multi_raft::Groups;
use crate::consistent::multi_raft::coordinator_tasks::BackgroundTask;
use crate::consistent::placement::part_of;
use crate::consistent::raft_log::RaftLog;
use crate::model::bucket::language_of;
use crate::raft::HEARTBEAT_MS;
use crate::site::Site;

/// A split that the cluster group has forgotten in a rescue is proposed this often until it is known again, in
/// milliseconds.
const REORDER_MS: u64 = 2_000;

#[derive(Debug)]
pub(crate) struct Splits {
    pub check_at: Time,
    /// No split that a rescue has lost is ordered again before then.
    reorder_at: Time,
}

impl Default for Splits {
    fn default() -> Self {
        Self {
            check_at: Time::NEVER,
            reorder_at: Time(0),
        }
    }
}

impl Splits {
    pub(crate) fn follow_ring(&mut self, site: &Site) {
        let cluster = site.routing.ring().cluster();
        let has_work = cluster.slot_groups().next().is_some();
        self.check_at = if has_work { site.now.time } else { Time::NEVER };
    }
}

impl Groups {
    pub(super) fn check_splits(&mut self, site: &mut Site) {
        let now = site.now.time;
        self.order_lost_splits(site);
        if now < self.splits.check_at {
            return;
        }
        self.splits.check_at = now.next_multiple_of_ms(HEARTBEAT_MS);
        self.resume_if_conditions_change(site);
        self.report_quiescence(site);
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
                led.push((id, mapped.bucket, database.take_recovery_actions()));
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
        for (id, bucket, actions) in led {
            self.begin_recovery_actions(id, bucket, actions, site);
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
                Some(_) => {}
                None => self
                    .proposals
                    .extend(group.bucket().and_then(|bucket| cluster.to_allow_splits(bucket))),
            }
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
