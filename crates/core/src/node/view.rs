//! A node's status and settings, as the server and the simulator see them.

use std::sync::Arc;

use super::Node;
use crate::available::anti_entropy::schedule::AntiEntropyProgress;
use crate::available::hinted_handoff::Hints;
use crate::available::tombstone_gc::GcProgress;
use crate::base::id::{ActorEpoch, BucketId, GroupId, NodeId};
use crate::base::time::{Time, Wall};
use crate::cluster::group_view::GroupView;
use crate::cluster::ring::Ring;
use crate::cluster::{NoRescue, Snapshot};
use crate::consistent;
use crate::gossip::liveness::Liveness;
use crate::gossip::member::Load;
use crate::metadata::group::Group;
use crate::model::bucket::Catalog;
use crate::model::causality::ContextLimits;
use crate::model::storage::CleanMarker;
use crate::protocol::work::Work;
use crate::recovery::rebuild::Shortfall;
use crate::recovery::scrub::ScrubProgress;
use crate::site::LongContext;
use crate::site::admission::AdmissionView;
use crate::site::background::Background;
use crate::site::circuit::CircuitView;
use crate::site::clocks::TimeService;
use crate::site::stats::Stats;

/// How long an overlong context is reported, in milliseconds: two walks of tombstone GC, which may shorten it.
const LONG_CONTEXT_MS: u64 = 10 * 60 * 1_000;

impl Node {
    /// The Merkle tree checkpoint that a clean stop writes together with `clean_marker`.
    #[must_use]
    pub fn checkpoint(&self) -> Vec<u8> {
        // The next boot has the newer ring, on which trees may stand for other buckets.
        if self.site.routing.is_changing() {
            return Vec::new();
        }
        self.site.trees.checkpoint()
    }

    /// What a clean shutdown writes, once every commit is durable and no request is in flight; `None` if the store
    /// failed.
    #[must_use]
    pub fn clean_marker(&self) -> Option<CleanMarker> {
        let marker = self
            .site
            .stamper
            .marker(self.site.clock.reported(), self.boots.incarnation());
        (!self.site.out_of_service).then_some(marker)
    }

    #[must_use]
    pub fn stats(&self) -> &Stats {
        &self.site.stats
    }

    #[must_use]
    pub fn admission(&self) -> AdmissionView {
        self.admission.view(self.site.now.time)
    }

    /// How each peer answers reads.
    pub fn circuits(&self) -> impl Iterator<Item = (NodeId, CircuitView)> + '_ {
        self.site.circuits.views().map(|(peer, view)| {
            // The last thing that a stopping node says is that it is slow, so that it gets no more work.
            let says_slow = view.says_slow && self.is_reachable(peer);
            (peer, CircuitView { says_slow, ..view })
        })
    }

    /// The settings of background work.
    #[must_use]
    pub fn background(&self) -> &Background {
        &self.site.background
    }

    /// True while a full pass of this background work that an operator asked for is not over.
    #[must_use]
    pub fn is_run_going(&self, work: Work) -> bool {
        match work {
            Work::Hints => self.hints.is_run_going(),
            Work::AntiEntropy => self.anti_entropy.is_run_going(),
            Work::Scrub => self.scrub.is_run_going(),
            Work::TombstoneGc => self.tombstone_gc.is_run_going(),
            Work::Transfers => false,
        }
    }

    pub fn set_hint_limits(&mut self, limits: crate::available::hinted_handoff::HintLimits) {
        self.site.missed.limit_beside_hints(limits.bytes_max as usize);
        self.hints.limit(limits);
    }

    #[must_use]
    pub fn hints(&self) -> &Hints {
        &self.hints
    }

    #[must_use]
    pub fn anti_entropy(&self) -> AntiEntropyProgress {
        self.anti_entropy.progress(&self.site)
    }

    /// True while this node, whose disk was restored from an older copy, quarantines the records deleted since.
    #[must_use]
    pub fn is_settling(&self) -> bool {
        self.site.is_unsettled
    }

    #[must_use]
    pub fn id(&self) -> NodeId {
        self.site.id
    }

    /// The cluster state, for a node that is to begin its log with it.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.group.snapshot()
    }

    /// The number of the ring that a member acts on, as far as this node has heard.
    #[must_use]
    pub fn ring_number_of(&self, node: NodeId) -> u64 {
        if node == self.site.id {
            return self.ring().epoch().number;
        }
        self.site.peers.ring_number_of(node)
    }

    /// The members that a rescue would remove for good: all that are out of reach. A *rescue* founds the cluster's Raft
    /// group anew after it has lost its majority.
    ///
    /// # Errors
    /// Why there is no rescue.
    pub fn rescue_plan(&self) -> Result<Vec<NodeId>, NoRescue> {
        self.group.rescue_plan(&self.site)
    }

    /// This node's member of the cluster group.
    #[must_use]
    pub fn group(&self) -> &Group {
        &self.group
    }

    #[must_use]
    pub fn tombstone_gc(&self) -> GcProgress {
        self.tombstone_gc.progress()
    }

    /// Changes how long all replicas must have held a dead record before it is collected, in milliseconds. For tests:
    /// less than the longest message delay resurrects deleted data.
    pub fn set_gc_grace_ms(&mut self, age_ms: u64) {
        self.site.gc_grace_ms = age_ms;
    }

    /// Changes the time within which a pass of the scrub ends and the next begins, in milliseconds. For tests.
    pub fn set_scrub_period_ms(&mut self, period_ms: u64) {
        self.scrub.set_period_ms(period_ms, &self.site);
    }

    /// For tests of fencing: this node does not wait for updates to end before a partition gets another primary
    /// replica.
    pub fn skip_handovers(&mut self) {
        self.site.handovers.timeout_ms = 0;
    }

    /// Changes how long contexts may grow: for tests.
    pub fn set_context_limits(&mut self, limits: ContextLimits) {
        self.site.context_limits = limits;
    }

    /// Changes how long a replica's answer may be without a memory reservation: for tests.
    pub fn set_short_answer_bytes(&mut self, bytes_max: usize) {
        self.site.memory_budget.short_bytes_max = bytes_max;
    }

    /// The last context above its bound that a put met, if that was lately.
    #[must_use]
    pub fn long_context(&self) -> Option<&LongContext> {
        let is_late = |long: &&LongContext| long.at.plus_ms(LONG_CONTEXT_MS) > self.site.now.time;
        self.site.long_context.as_ref().filter(is_late)
    }

    #[must_use]
    pub fn scrub(&self) -> ScrubProgress {
        self.scrub.progress()
    }

    /// Damaged records that are known and not repaired yet.
    #[must_use]
    pub fn damaged_records(&self) -> usize {
        self.site.damage.len()
    }

    /// The ring that this node serves.
    #[must_use]
    pub fn ring(&self) -> &Arc<Ring> {
        self.site.routing.ring()
    }

    /// The buckets that this node serves.
    #[must_use]
    pub fn catalog(&self) -> &Catalog {
        &self.site.catalog
    }

    /// Operations, replica jobs and locks in flight: zero on an idle node.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.operations.len()
            + self.postponed.len()
            + self.waiting_commands()
            + self.bulk.waiting()
            + self.write_windows.held()
            + self.consistent.in_flight()
            + self.admission.view(self.site.now.time).waiting
            + self.hints.in_flight()
            + self.local_replica.in_flight()
            + self.site.locks.len()
    }

    /// True if something is in flight for which a clean stop waits. It does not wait for the remaining calls of
    /// coordinator tasks: the groups recover without them, and their answers no longer reach a node that is stopping.
    #[must_use]
    pub fn holds_up_stop(&self) -> bool {
        self.in_flight() > self.consistent.calls_without_client() || self.site.has_unflushed()
    }

    /// The groups of all consistent buckets.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupView> {
        self.consistent.views(&self.site)
    }

    /// Plans the rescue of a group that has lost its majority, from the statuses that its nodes reported after
    /// `Input::PollGroups`.
    ///
    /// # Errors
    /// Why the group is not rescued.
    pub fn bucket_rescue(&self, group: GroupId) -> Result<consistent::Rescue, consistent::NoRescue> {
        self.consistent.rescue(group, &self.site)
    }

    /// Changes how many bytes of its log a consistent bucket keeps for members that lag.
    pub fn set_log_bytes_max(&mut self, bytes: u64) {
        self.consistent.settings.budget.log = bytes;
    }

    /// Changes the size above which a split bucket's group is split.
    pub fn set_group_bytes_max(&mut self, bytes: u64) {
        self.consistent.settings.group_bytes_max = bytes;
    }

    /// Changes how long a bucket rests between splits by load: a simulated run is short.
    pub fn set_split_rest_ms(&mut self, ms: u64) {
        self.consistent.settings.split_rest_ms = ms;
    }

    /// Sets the memory that the consistent buckets share.
    pub fn set_group_budget(&mut self, budget: crate::consistent::Budget) {
        self.consistent.settings.budget = budget;
    }

    /// Bytes that the consistent buckets hold in memory now.
    #[must_use]
    pub fn group_bytes(&self) -> u64 {
        self.consistent.held_bytes()
    }

    /// Operations that this node coordinates now. It is never less than the running commands of its clients, although
    /// those in a batch share an operation.
    #[must_use]
    pub fn operations_in_flight(&self) -> usize {
        self.operations.len().max(self.admission.running())
    }

    /// True if the peer can be asked now, or it is this node.
    #[must_use]
    pub fn is_reachable(&self, node: NodeId) -> bool {
        self.site.is_reachable(node)
    }

    /// What is believed of a member: this node is alive.
    #[must_use]
    pub fn liveness(&self, node: NodeId) -> Liveness {
        if node == self.site.id {
            return Liveness::Alive;
        }
        self.site.peers.liveness(node)
    }

    /// How busy a member says it is; `None` if nothing was heard of it.
    #[must_use]
    pub fn load_of(&self, node: NodeId) -> Option<Load> {
        let state = self.gossip.state(node)?;
        (state.heartbeat > 0).then_some(state.load)
    }

    /// The factor by which this node lengthens its failure detector's timeouts, because it may be slow itself. Normally
    /// it is 1.
    #[must_use]
    pub fn timeout_factor(&self) -> f64 {
        self.gossip.timeout_factor()
    }

    /// The current actor epoch (the random id under which this node numbers its writes), for `/v1/status`.
    #[must_use]
    pub fn actor_epoch(&self) -> ActorEpoch {
        self.site.stamper.actor_epoch()
    }

    /// This boot's number.
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.boots.incarnation()
    }

    /// For each other data centre, the age in milliseconds of the oldest write here that it may lack.
    #[must_use]
    pub fn data_centres_behind(&self) -> std::collections::BTreeMap<std::sync::Arc<str>, u64> {
        self.site.data_centres_behind()
    }

    /// How far this node's clock is off the median of all, in milliseconds.
    #[must_use]
    pub fn clock_skew_ms(&self) -> i64 {
        self.site.peers.clock_skew_ms(self.site.now)
    }

    /// False while this node's clock is too far off its peers': it gives writes no versions.
    #[must_use]
    pub fn is_clock_healthy(&self) -> bool {
        self.site.is_clock_healthy()
    }

    /// Tells the node whether a time service keeps its clock, which matters when it counts an outage.
    pub fn set_time_service(&mut self, time_service: TimeService) {
        self.site.time_service = time_service;
    }

    /// The peers' wall clock at this node's `Time(0)`, if times to live are counted from it because this node's own
    /// clock is off.
    #[must_use]
    pub fn peers_wall_at_start(&self) -> Option<Wall> {
        let agreed = self.site.agreed_wall();
        let now = self.site.now;
        (agreed != now.wall).then(|| Wall(agreed.0.saturating_sub(Time(0).ms_until(now.time))))
    }

    /// The replicas without which a bucket's rebuild can't end, and what they lack.
    #[must_use]
    pub fn rebuild_waits_for(&self, bucket: BucketId) -> Vec<(NodeId, Shortfall)> {
        self.rebuild.waits_for(bucket, &self.site)
    }

    /// Buckets being rebuilt, with the share done, 0 to 1.
    #[must_use]
    pub fn rebuilding(&self) -> Vec<(BucketId, f64)> {
        let buckets = self.site.replica_states.buckets_rebuilding();
        buckets.map(|bucket| (bucket, self.rebuild.progress(bucket))).collect()
    }
}
