//! Multi-Raft: all groups of one node together. Hands each call, message, store reply and timer to its group, shares
//! the memory budget among the groups, and does the work that spans several of them. A *call* asks a group to run a
//! *job*, a batch of commands. A *turn* is the node's work from one `Input::Tick` to the next. A group is *starved*
//! while it waits for others to free memory.

mod balance;
mod coordinator_tasks;
mod growth;
mod index;
mod lag;
mod pipelines;
mod quiescence_reports;
mod router;
mod splits;
pub(super) mod stored_logs;
mod view;

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::{Languages, TableCache};

use crate::base::id::{BucketId, GroupId, NodeId, Token};
use crate::base::limits::GROUP_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::role::{Role, role_of};
use crate::cluster::{self, Part};
use crate::consistent::budget::{Budget, BudgetShare, Held};
use crate::consistent::group::BucketGroup;
use crate::consistent::group::index_entry::IndexEntry;
use crate::consistent::group::member::GroupMember;
use crate::consistent::group::status_poll::{NoRescue, Rescue};
use crate::consistent::multi_raft::balance::Balance;
use crate::consistent::multi_raft::coordinator_tasks::CoordinatorTasks;
use crate::consistent::multi_raft::growth::Growth;
use crate::consistent::multi_raft::index::Index;
use crate::consistent::multi_raft::pipelines::Pipelines;
use crate::consistent::multi_raft::quiescence_reports::{NodeConditions, Reports};
use crate::consistent::multi_raft::router::Router;
use crate::consistent::multi_raft::splits::Splits;
use crate::consistent::multi_raft::stored_logs::{is_early, of_buckets};
use crate::consistent::pacing::Pacing;
use crate::consistent::placement::{bucket_of, part_of};
use crate::consistent::pubsub;
use crate::consistent::records;
use crate::consistent::settings::Settings;
use crate::model::key::RecordKey;
use crate::model::storage::{CachedRecords, GroupLog, StoreReply};
use crate::protocol::consistent::{ConsistentMessage, Publication};
use crate::protocol::effect::Effect;
use crate::site::Site;

/// The consistent buckets that this node replicates or calls.
#[derive(Debug)]
pub struct Groups {
    pub settings: Settings,
    /// Commands to propose to the cluster group.
    pub proposals: Vec<cluster::Command>,
    groups: BTreeMap<GroupId, BucketGroup>,
    /// The logs of groups whose creation this node's cluster state has yet to reach. Opening one would remove it.
    early_logs: Vec<GroupLog>,
    index: Index,
    /// The memory that all groups hold.
    held: Held,
    /// How many logs the node had at the end of its last turn.
    logs: u64,
    /// Groups that wait for others to free some of the backlog budget (the memory for unapplied entries), the longest
    /// wait first.
    starved: VecDeque<GroupId>,
    /// The starved group that is being resumed now.
    served: Option<GroupId>,
    balance: Balance,
    pacing: Rc<Pacing>,
    router: Router,
    pipelines: Pipelines,
    tasks: CoordinatorTasks,
    splits: Splits,
    pub(crate) growth: Growth,
    conditions: NodeConditions,
    reports: Reports,
    due: Time,
}

/// The part of a range of store keys in which this node may have records of one group.
struct TouchedRange {
    group: GroupId,
    /// From the first key up to the second, which is excluded.
    range: (Bytes, Bytes),
    has_other_replicas: bool,
}

impl Groups {
    /// Starts from the logs on disk.
    pub fn open(logs: &[GroupLog], languages: Languages, site: &mut Site) -> Self {
        let mut groups = Self {
            settings: Settings {
                languages,
                budget: Budget::default(),
                tables: TableCache::default(),
                group_bytes_max: GROUP_BYTES_MAX,
                split_rest_ms: growth::REST_MS,
                is_leaving: false,
                is_discarding: false,
            },
            proposals: Vec::new(),
            groups: BTreeMap::new(),
            early_logs: Vec::new(),
            index: Index::default(),
            held: Held::default(),
            logs: 0,
            starved: VecDeque::new(),
            served: None,
            balance: Balance::default(),
            pacing: Rc::default(),
            router: Router::default(),
            pipelines: Pipelines::default(),
            tasks: CoordinatorTasks::default(),
            splits: Splits::default(),
            growth: Growth::default(),
            conditions: NodeConditions::default(),
            reports: Reports::default(),
            due: Time::NEVER,
        };
        for log in of_buckets(logs) {
            if is_early(log, site) {
                groups.early_logs.push(log.clone());
            } else {
                groups.add(log.group, Some(log), site);
            }
        }
        groups.follow_ring(site);
        groups
    }

    fn add(&mut self, id: GroupId, log: Option<&GroupLog>, site: &mut Site) {
        let before = site.last_token();
        if let Some(replaced) = self.groups.insert(id, BucketGroup::new(id, log, &self.pacing, site)) {
            self.index.update(id, replaced.indexed, IndexEntry::ABSENT);
        }
        self.index.record_tokens(id, before, site.last_token());
    }

    /// Runs an event on a group, which is created if need be. Then advances the group, and updates the budget and the
    /// index.
    fn with<T>(&mut self, id: GroupId, site: &mut Site, event: impl FnOnce(&mut BucketGroup, &mut Site) -> T) -> T {
        self.with_storage(id, None, site, event)
    }

    /// Like `with`, and lets jobs read directly from `storage` what the store has in memory.
    fn with_storage<T>(
        &mut self,
        id: GroupId,
        storage: Option<&mut (dyn CachedRecords + '_)>,
        site: &mut Site,
        event: impl FnOnce(&mut BucketGroup, &mut Site) -> T,
    ) -> T {
        let before = site.last_token();
        let group = self
            .groups
            .entry(id)
            .or_insert_with(|| BucketGroup::new(id, None, &self.pacing, site));
        let others = self.held.minus(group.held);
        debug_assert_eq!(
            others.plus(group.held),
            self.held,
            "the node's total includes each group's memory"
        );
        if let Some(member) = &mut group.member {
            member.raft_log.share = BudgetShare {
                budget: self.settings.budget,
                others,
                logs: self.logs,
                must_yield: !self.starved.is_empty() && self.served != Some(id),
            };
        }
        let publishing = group.serving().filter(|service| service.has_unpublished());
        let publishing_term = publishing.map(|service| service.term);
        let result = event(group, site);
        group.advance(&self.settings, storage, site);
        // The next leader may commit the entries of a service that has ended, but knows nothing of their messages.
        if publishing_term.is_some_and(|term| group.serving().is_none_or(|service| service.term != term)) {
            pubsub::report_unpublished(site);
        }
        group.held = group.member.as_ref().map(GroupMember::held).unwrap_or_default();
        self.held = others.plus(group.held);
        if !group.is_starved && group.member.as_ref().is_some_and(GroupMember::is_starved) {
            group.is_starved = true;
            self.starved.push_back(id);
        }
        self.proposals.extend(group.proposal.take());
        self.due = self.due.min(group.due);
        self.index.record_tokens(id, before, site.last_token());
        self.index.follow(id, group);
        for job in group.jobs.drain(..) {
            self.router.on_job_of_sweep(id, job, site);
        }
        if !group.calls.redirected.is_empty() {
            self.router.on_redirected(id, &mut group.calls.redirected, site);
        }
        result
    }

    /// The position of the first starved group that the budget admits now. A follower needs less than a leader.
    fn next_starved(&self) -> Option<usize> {
        let bytes_max = self.settings.budget.backlog;
        if self.held.unstored > bytes_max {
            return None;
        }
        let may_write = self.held.unstored + self.held.undecided <= bytes_max;
        let serves = |id| Some(self.groups.get(id)?.member.as_ref()?.service.is_some());
        self.starved.iter().position(|id| may_write || serves(id) != Some(true))
    }

    /// Resumes starved groups while the budget allows. One that wants more afterwards goes to the back of the queue.
    fn serve_starved(&mut self, site: &mut Site) {
        for _ in 0..self.starved.len() {
            self.served = self.next_starved().and_then(|at| self.starved.remove(at));
            let Some(id) = self.served else { break };
            if self.groups.contains_key(&id) {
                self.with(id, site, |group, _| group.is_starved = false);
            }
        }
        self.served = None;
    }

    /// Bytes that the groups hold in memory: logs, uncommitted records, pages of snapshot transfers, and jobs that wait
    /// at leaders. The calls of this node's own clients are not counted, nor what the store has been given.
    #[must_use]
    pub fn held_bytes(&self) -> u64 {
        self.held.bytes()
    }

    /// Settles with the store how much of its cache's memory the leaders' record tables may take.
    pub(crate) fn share_cache(&self, storage: &mut dyn CachedRecords) {
        let tables = &self.settings.tables;
        tables.limit(storage.share_cache(tables.usage()));
    }

    /// Runs an event on every group. It is meant for rare events: a new ring, a lost connection, an operator's request.
    fn with_each(&mut self, site: &mut Site, event: impl Fn(&mut BucketGroup, &mut Site)) {
        for id in self.groups.keys().copied().collect::<Vec<_>>() {
            self.with(id, site, &event);
        }
    }

    /// True if a job that this node has run may yet be committed, and have messages to publish.
    pub(crate) fn may_publish_later(&self) -> bool {
        let mut services = self.groups.values().filter_map(BucketGroup::serving);
        services.any(|service| service.has_unpublished()) || self.tasks.is_any_in_doubt()
    }

    /// The era (which founding of the group it is) and the term, if this node leads a group and serves it.
    #[must_use]
    pub(crate) fn term_led_in(&self, id: GroupId) -> Option<(u64, u64)> {
        let member = self.groups.get(&id)?.member.as_ref()?;
        Some((member.raft_log.era, member.service.as_ref()?.term))
    }

    pub fn on_message(&mut self, from: NodeId, message: ConsistentMessage, site: &mut Site) {
        match message {
            ConsistentMessage::Group(id, message) if self.groups.contains_key(&id) || part_of(id, site).is_some() => {
                self.with(id, site, |group, site| group.on_group_message(from, *message, site));
            }
            ConsistentMessage::Group(..)
            | ConsistentMessage::Lagging
            | ConsistentMessage::Numbered(..)
            | ConsistentMessage::LastNumber(..) => {}
            ConsistentMessage::Quiescent(groups) => self.on_quiescent(from, groups, site.now.time),
            ConsistentMessage::Published(channel, message) => {
                site.out.push(Effect::Published(Publication::plain(channel, message)));
            }
        }
    }

    /// Handles a reply of the store, or returns it if the request was not made here.
    pub(crate) fn on_stored(
        &mut self,
        token: Token,
        reply: StoreReply,
        storage: Option<&mut dyn CachedRecords>,
        site: &mut Site,
    ) -> Option<StoreReply> {
        match self
            .index
            .tokens
            .remove(&token)
            .filter(|id| self.groups.contains_key(id))
        {
            Some(id) => self.with_storage(id, storage, site, |group, site| group.on_stored(token, reply, site)),
            None => Some(reply),
        }
    }

    /// When `end_turn` is due.
    #[must_use]
    pub fn due(&self, now: Time) -> Time {
        let of_split = self.router.due().min(self.tasks.due()).min(self.splits.check_at);
        if self.next_starved().is_some() {
            now
        } else {
            self.due.min(of_split)
        }
    }

    /// Runs the calls that have gathered, sends what was batched, and acts on timers.
    pub fn end_turn(&mut self, mut storage: Option<&mut (dyn CachedRecords + '_)>, site: &mut Site) {
        self.serve_starved(site);
        self.check_splits(site);
        self.check_growth(site);
        self.route_again(site);
        self.run_tasks(site);
        for (id, node) in self.balance.next_step(&self.groups, site) {
            self.with(id, site, |group, site| group.pass_to(node, site));
        }
        let due = self.index.due_at(site.now.time);
        let groups = self.working_groups(&due, site);
        for id in due {
            let bucket = site.routing.ring().cluster().slot_group(id).map(|group| group.bucket);
            let groups = bucket.and_then(|bucket| groups.get(&bucket)).copied().unwrap_or(1);
            self.with_storage(id, storage.as_deref_mut(), site, |group, site| {
                group.pass_calls_on(groups, site)
            });
            self.with(id, site, BucketGroup::end_turn);
        }
        self.due = self.index.next_due();
        self.logs = self.index.logs();
    }

    /// For each split bucket, how many of these groups have jobs to run here.
    fn working_groups(&self, due: &[GroupId], site: &Site) -> BTreeMap<BucketId, usize> {
        let mut counts = BTreeMap::new();
        for id in due {
            if let Some(mapped) = site.routing.ring().cluster().slot_group(*id)
                && self
                    .groups
                    .get(id)
                    .and_then(BucketGroup::serving)
                    .is_some_and(|it| it.queue.has_work())
            {
                *counts.entry(mapped.bucket).or_default() += 1;
            }
        }
        counts
    }

    /// Adapts to a new ring: adds the groups that were founded, and forgets those of which nothing is left.
    pub fn follow_ring(&mut self, site: &mut Site) {
        for log in Vec::from_iter(self.early_logs.extract_if(.., |log| !is_early(log, site))) {
            self.add(log.group, Some(&log), site);
        }
        for id in site.routing.ring().cluster().founded().collect::<Vec<_>>() {
            if !self.groups.contains_key(&id) {
                self.add(id, None, site);
            }
        }
        self.with_each(site, BucketGroup::follow_ring);
        self.balance.follow_ring(site.id, site.routing.ring().cluster());
        self.router.follow_ring(site.routing.ring().cluster());
        self.splits.follow_ring(site);
        self.growth.follow_ring(self.settings.split_rest_ms, site);
        let is_gone = |id: &GroupId, group: &mut BucketGroup| {
            group.has_no_replica() && part_of(*id, site).is_none() && site.catalog.bucket(bucket_of(*id)).is_none()
        };
        for (id, group) in self.groups.extract_if(.., is_gone) {
            self.index.update(id, group.indexed, IndexEntry::ABSENT);
        }
    }

    /// True if no group of this partition holds up this node's next step in the partition's move.
    #[must_use]
    pub(crate) fn have_done_their_share(&self, place: cluster::PartId, part: &Part, site: &Site) -> bool {
        let cluster = site.routing.ring().cluster();
        let role = role_of(site.id, part);
        let founded = cluster
            .founded()
            .filter(|id| cluster.place_of_group(*id) == Some(place));
        founded
            .filter_map(|id| self.groups.get(&id))
            .all(|group| match &group.member {
                Some(member) => member.has_done_its_share(role),
                None => group.has_no_replica() && !matches!(role, Role::Target | Role::Joining),
            })
    }

    /// The connection to a node broke.
    pub(crate) fn on_broken(&mut self, node: NodeId, site: &mut Site) {
        self.with_each(site, |group, site| group.on_broken(node, site));
    }

    /// The node is about to stop: it hands over what it leads.
    pub(crate) fn on_leave(&mut self, site: &mut Site) {
        self.settings.is_leaving = true;
        self.with_each(site, |group, site| {
            group.resume(site);
            group.check_at = site.now.time;
        });
    }

    /// Gives members new Raft ids, because this disk was restored from an older copy and may have forgotten votes: a
    /// peer remembers boots up to number `seen` that the disk does not know. A member id that was drawn after those
    /// boots has forgotten nothing and is kept. Otherwise a peer with outdated knowledge could make a majority give up
    /// their ids, and so their votes.
    pub fn forget(&mut self, seen: u64, site: &mut Site) {
        self.with_each(site, |group, site| {
            let is_doubtful = |member: &mut GroupMember| {
                (member.raft_log.member_since_boot <= seen || active(Mutant::OldMemoryTakesMemberId))
                    && !active(Mutant::OldDiskKeepsMemberId)
            };
            if let Some(GroupMember { mut raft_log, .. }) = group.member.take_if(is_doubtful) {
                raft_log.change_member_id(site);
                group.member = Some(GroupMember::new(raft_log, &group.pacing));
            }
        });
    }

    /// The groups of which this node may have records between the store keys `first` and `last`, both included.
    fn touched(&self, first: &Bytes, last: &[u8]) -> Vec<TouchedRange> {
        let touched = |(id, group): (&GroupId, &BucketGroup)| {
            let member = group.member.as_ref().filter(|member| member.raft_log.touched() > 0)?;
            let (start, end) = records::bounds(member.raft_log.bucket());
            let range = (start.max(first.clone()), end.min([last, &[0]].concat().into()));
            (range.0 < range.1).then(|| TouchedRange {
                group: *id,
                range,
                has_other_replicas: member.raft_log.has_others(),
            })
        };
        self.groups.iter().filter_map(touched).collect()
    }

    /// True if other nodes have copies of all groups' records between these two store keys.
    #[must_use]
    pub(crate) fn can_copy(&self, first: &Bytes, last: &[u8]) -> bool {
        self.touched(first, last)
            .iter()
            .all(|touched| touched.has_other_replicas)
    }

    /// Marks the records between these two store keys as damaged, so that a snapshot transfer replaces them. The token
    /// names the last write that records this.
    pub(crate) fn on_damage(&mut self, first: &Bytes, last: &[u8], site: &mut Site) -> Option<Token> {
        let mut token = None;
        let mut touched = self.touched(first, last);
        touched.retain(|touched| touched.has_other_replicas);
        for TouchedRange { group: id, range, .. } in touched {
            let noted = self.with(id, site, |group, site| {
                Some(group.member.as_mut()?.on_damage(range, site))
            });
            token = noted.or(token);
        }
        token
    }

    /// True if the only copy of a group's root record may lie between these two store keys.
    pub(crate) fn has_only_root(&self, first: &Bytes, last: &[u8]) -> bool {
        let members = self.groups.values().filter_map(|group| group.member.as_ref());
        let mut alone = members.filter(|member| !member.raft_log.has_others());
        alone.any(|member| (&first[..]..=last).contains(&records::root_of(member.raft_log.bucket()).as_bytes()))
    }

    /// Has a damaged record fetched from another member. False if this node is no member of its group.
    pub(crate) fn fetch(&mut self, key: &RecordKey, site: &mut Site) -> bool {
        let Some(touched) = self.touched(&key.to_bytes(), key.as_bytes()).pop() else {
            return false;
        };
        let begun = self.with(touched.group, site, |group, site| {
            group.member.as_mut().map(|member| member.fetch(key, site))
        });
        begun.is_some()
    }

    /// Requests the status of every group, for an operator.
    pub(crate) fn poll_statuses(&mut self, site: &mut Site) {
        self.with_each(site, BucketGroup::poll_statuses);
    }

    /// Plans the rescue of a group from the statuses that its nodes have just reported.
    ///
    /// # Errors
    /// Why the group is not rescued.
    pub fn rescue(&self, id: GroupId, site: &Site) -> Result<Rescue, NoRescue> {
        let group = self.groups.get(&id).ok_or(NoRescue::NotNeeded)?;
        group.status_poll.rescue(id, site)
    }

    /// Calls of this node's clients that have no answer yet.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.index.calls() + self.router.len() + self.tasks.len()
    }

    /// How many calls in flight belong to coordinator tasks, or have nobody who awaits the answer. This visits every
    /// call.
    pub(crate) fn calls_without_client(&self) -> usize {
        self.groups.values().map(|group| group.calls.without_client()).sum()
    }
}
