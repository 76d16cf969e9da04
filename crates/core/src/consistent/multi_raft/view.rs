//! Status views of a node's consistent buckets.

use torc_txn::{SweepBacklog, SweepFailure};

use crate::base::id::{BucketId, GroupId, NodeId};
use crate::cluster::group_view::{GroupView, MemberView};
use crate::consistent::group::BucketGroup;
use crate::consistent::group::member::GroupMember;
use crate::consistent::multi_raft::Groups;
use crate::consistent::placement::part_of;
use crate::model::bucket::Mode;
use crate::raft::MemberId;
use crate::site::Site;

impl Groups {
    #[must_use]
    pub fn views(&self, site: &Site) -> Vec<GroupView> {
        let buckets = site.catalog.iter().filter(|bucket| bucket.mode == Mode::Consistent);
        let cluster = site.routing.ring().cluster();
        // An old node's backup or export founds a group for the marker of a hold. That group may need a rescue too.
        let whole = buckets.filter(|bucket| {
            let is_unused = cluster.descriptor(GroupId::of(bucket.id)).is_none();
            bucket.groups == 0 && !(is_unused && cluster.is_upgrade_marker(bucket))
        });
        let of_split = cluster.slot_groups();
        let all = whole.map(|bucket| (bucket.id, GroupId::of(bucket.id)));
        let all = all.chain(of_split.map(|(id, group)| (group.bucket, id)));
        let mut views = Vec::from_iter(all.map(|(bucket, id)| self.view(bucket, id, site)));
        views.sort_by_key(|view| (view.bucket, view.slots.map(|slots| slots.first)));
        views
    }

    /// About how many records this node has yet to get by snapshot transfers, to give for splits, and to delete from
    /// removed replicas.
    #[must_use]
    pub(crate) fn records_left(&self, site: &Site) -> u64 {
        let splits = site.routing.ring().cluster().splits();
        let parents = splits.filter_map(|(parent, ..)| self.groups.get(&parent)?.member.as_ref()?.service.as_ref());
        let of_splits = parents.map(|service| service.database.split_records_left());
        let of_groups = self.groups.values().map(BucketGroup::records_left);
        of_groups.chain(of_splits).fold(0, u64::saturating_add)
    }

    /// The backlog of the expiry sweep, over all groups that this node leads.
    #[must_use]
    pub(crate) fn sweep_backlog(&self) -> SweepBacklog {
        let members = self.groups.values().filter_map(|group| group.member.as_ref());
        let mut sum = SweepBacklog::default();
        for service in members.filter_map(|member| member.service.as_ref()) {
            let backlog = service.database.sweep_backlog();
            sum.records = sum.records.saturating_add(backlog.records);
            sum.lag_ms = sum.lag_ms.max(backlog.lag_ms);
        }
        sum
    }

    pub(crate) fn leads(&self, group: GroupId) -> bool {
        self.groups.get(&group).and_then(BucketGroup::serving).is_some()
    }

    /// True while this node's member of the group awaits records from a snapshot transfer.
    pub(crate) fn lacks_records(&self, group: GroupId) -> bool {
        let member = self.groups.get(&group).and_then(|group| group.member.as_ref());
        member.is_some_and(|member| member.raft_log.missing.is_some())
    }

    /// The groups that this node leads, each with its bucket.
    pub(crate) fn led(&self, site: &Site) -> impl Iterator<Item = (BucketId, &torc_txn::Database)> {
        let cluster = site.routing.ring().cluster();
        let led = self
            .groups
            .iter()
            .filter_map(|(id, group)| Some((*id, group.serving()?)));
        led.filter_map(|(id, service)| Some((cluster.bucket_of(id)?, &service.database)))
    }

    /// The failing tasks of the sweep, in all groups that this node leads.
    pub(crate) fn sweep_failures(&self) -> Vec<(BucketId, SweepFailure)> {
        let mut failures = Vec::new();
        for member in self.groups.values().filter_map(|group| group.member.as_ref()) {
            let Some(service) = &member.service else { continue };
            for failure in service.database.sweep_failures() {
                failures.push((member.raft_log.bucket(), failure));
            }
        }
        failures
    }

    /// The views of the known groups in which this node is not a voter with all records. This is called often, so it
    /// builds no views of the healthy groups, which are most.
    pub(crate) fn unhealthy_views(&self, site: &Site) -> impl Iterator<Item = GroupView> {
        let is_healthy = |GroupMember { raft_log, .. }: &GroupMember| raft_log.missing.is_none() && raft_log.is_voter();
        let unhealthy = (self.groups.iter()).filter(move |(_, group)| !group.member.as_ref().is_some_and(is_healthy));
        unhealthy.filter_map(|(id, _)| Some(self.view(site.routing.ring().cluster().bucket_of(*id)?, *id, site)))
    }

    fn view(&self, bucket: BucketId, id: GroupId, site: &Site) -> GroupView {
        let mapped = site.routing.ring().cluster().slot_group(id);
        let group = self.groups.get(&id);
        let member = group.and_then(|group| group.member.as_ref());
        let service = member.and_then(|member| member.service.as_ref());
        let voters = group.map(|group| known_voters(group, site)).unwrap_or_default();
        let database = service.map(|service| &service.database);
        GroupView {
            bucket,
            id,
            slots: mapped.map(|group| group.slots),
            is_filling: mapped.is_some_and(|group| !group.is_serving),
            is_founded: site.routing.ring().cluster().descriptor(id).is_some(),
            replicas: part_of(id, site)
                .map(|part| part.next_replicas().to_vec())
                .unwrap_or_default(),
            leader: group.and_then(|group| serving_leader(group, site)),
            voters: voters.iter().map(|member_id| member_id.node).collect(),
            copy: member.map(member_view),
            calls: group.map_or(0, |group| group.calls.len()),
            waiters: service.map_or(0, |service| service.queue.blocked.waiters()),
            proposals: service.map_or(0, |service| service.proposals),
            bytes: mapped.and(database).and_then(torc_txn::Database::group_bytes),
            overgrown: database.and_then(|_| self.growth.overgrown(id)),
            awaits_reconciling: database.is_some_and(torc_txn::Database::awaits_reconciling),
            locks: service.map_or(0, |service| service.database.lock_count()),
        }
    }
}

/// The voters according to this node's log, or else to the status poll. A log that a rescue has superseded names voters
/// that are none any more.
fn known_voters<'a>(group: &'a BucketGroup, site: &'a Site) -> &'a [MemberId] {
    let Some(GroupMember { raft_log, .. }) = &group.member else {
        return group.status_poll.voters();
    };
    if raft_log.is_superseded() {
        return match site.routing.ring().cluster().descriptor(group.id) {
            Some(descriptor) if !group.status_poll.knows_era(descriptor.era) => descriptor.voters.as_slice(),
            Some(_) | None => group.status_poll.voters(),
        };
    }
    match raft_log.raft.voters() {
        [] => group.status_poll.voters(),
        voters => voters,
    }
}

fn serving_leader(group: &BucketGroup, site: &Site) -> Option<NodeId> {
    let leader = group.leader(site)?.node;
    let lacks = match &group.member {
        Some(member) if leader == site.id => member.raft_log.missing.is_some(),
        Some(_) | None => group.status_poll.leads_without_records(leader, site.now.time),
    };
    (!lacks).then_some(leader)
}

fn member_view(GroupMember { raft_log, .. }: &GroupMember) -> MemberView {
    MemberView {
        era: raft_log.era,
        term: raft_log.raft.term(),
        last: raft_log.raft.last().index,
        committed: raft_log.raft.committed(),
        applied: raft_log.touched(),
        stored: raft_log.stored(),
        is_caught_up: raft_log.missing.is_none() && !raft_log.is_superseded(),
        is_voter: raft_log.is_voter(),
        is_leading: raft_log.is_leading(),
        is_quiescent: raft_log.raft.is_quiescent(),
        log_bytes: raft_log.raft.bytes(),
    }
}
