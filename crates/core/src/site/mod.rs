//! The shared context of a node's protocols: its clocks, ring, buckets and peers, the effects that it asks for, and the
//! replies queued for local operations. It makes no decisions. A *place* is one partition of one bucket. To *stamp* a
//! write is to give it its dot or timestamp. An *actor epoch* is the identity under which the node does that. A
//! *fallback* is a node that takes writes for a replica that is down, and keeps them as hints. A *step* is the handling
//! of one input.

pub(crate) mod actor;
pub mod admission;
pub mod background;
pub(crate) mod backlog;
mod bookmarks;
mod bursts;
mod cache_misses;
pub(crate) mod census;
pub(crate) mod change;
pub mod circuit;
mod clock_offset;
pub mod clocks;
mod collected;
pub(crate) mod damage;
pub(crate) mod deaths;
pub(crate) mod event;
pub mod failed_folds;
pub(crate) mod field_clocks;
pub(crate) mod field_counts;
pub(crate) mod forwards;
pub(crate) mod handovers;
pub(crate) mod key_locks;
mod lag;
pub(crate) mod lateness;
pub(crate) mod local;
pub(crate) mod lost_ranges;
pub(crate) mod memory_budget;
pub(crate) mod merkle;
pub(crate) mod missed;
pub(crate) mod open_commit;
pub(crate) mod peers;
mod programs;
pub mod quotas;
pub(crate) mod recent_writes;
mod remote_lag;
pub(crate) mod remote_writes;
mod replica_requests;
pub(crate) mod replica_states;
pub(crate) mod silence;
pub(crate) mod stats;
pub(crate) mod step_aside;
mod wide_reads;
pub(crate) mod write_windows;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::deadlines::Deadlines;
use crate::base::id::{ActorEpoch, ActorId, BucketId, CLUSTER_GROUP, NodeId, OpId, PartitionId, Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::random::Random;
use crate::base::time::{Hlc, HlcClock, Now, Time};
use crate::cluster::ring::{Ring, placement_hash};
use crate::cluster::routing::Routing;
use crate::model::bucket::{Bucket, Catalog, StorageClass};
use crate::model::causality::{ContextLimits, ShareLimits};
use crate::model::command::Command;
use crate::model::key::RecordKey;
use crate::model::keyspace::program::ProgramRunner;
use crate::model::outcome::Outcome;
use crate::model::quorum::Replica;
use crate::model::storage::{Corruption, Generation, Meta, Range, ReplicaState, StoreHealth, StoreOp, StoredHole};
use crate::protocol::client_registry::Version;
use crate::protocol::effect::{Effect, Notice, Outbox};
use crate::protocol::message::{Envelope, Message, Refusal, Refused};
use crate::site::actor::Stamper;
use crate::site::background::Background;
use crate::site::backlog::Backlog;
use crate::site::bookmarks::Bookmarks;
use crate::site::bursts::OpenBundle;
use crate::site::cache_misses::CacheMisses;
use crate::site::circuit::Circuits;
use crate::site::collected::Collected;
use crate::site::damage::Damage;
use crate::site::deaths::Deaths;
use crate::site::event::Event;
use crate::site::failed_folds::FailedFolds;
use crate::site::field_counts::FieldCounts;
use crate::site::handovers::Handovers;
use crate::site::key_locks::{KeyLocks, WaitingUpdate};
use crate::site::lateness::Lateness;
use crate::site::local::{Local, Origin, RunsAt};
use crate::site::lost_ranges::Losses;
use crate::site::memory_budget::MemoryBudget;
use crate::site::merkle::trees::Trees;
use crate::site::missed::MissedWrites;
use crate::site::open_commit::{COMMIT_WRITES_MAX, OpenCommit};
use crate::site::peers::Peers;
use crate::site::recent_writes::RecentWrites;
use crate::site::remote_lag::RemoteLag;
use crate::site::remote_writes::RemoteWrites;
use crate::site::replica_states::ReplicaStates;
use crate::site::stats::Stats;
use crate::site::step_aside::StepAside;
use crate::site::wide_reads::WideReads;

/// Writes of one operation are numbered from 1 to at most this.
const WRITE_ATTEMPTS_MAX: u16 = 2 * crate::base::limits::RESTAMPS_MAX;

/// True if this attempt number belongs to a client's write, and not to a read's write-back or to a write that nobody
/// waits for.
#[must_use]
pub(crate) fn is_of_a_write(attempt: u16) -> bool {
    (1..=WRITE_ATTEMPTS_MAX).contains(&attempt)
}

/// A key whose context (version vector) has more entries than its limit, for operators.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LongContext {
    pub key: RecordKey,
    /// How many entries the context had.
    pub entries: usize,
    /// When it was seen.
    pub at: Time,
}

#[derive(Debug)]
pub struct Site {
    pub id: NodeId,
    /// The clocks of this step.
    pub now: Now,
    /// The ring, and the replicas of each partition.
    pub routing: Routing,
    pub catalog: Arc<Catalog>,
    /// The storage class of each bucket dropped since this node started.
    pub dropped: BTreeMap<BucketId, StorageClass>,
    /// Hybrid logical clock.
    pub clock: HlcClock,
    /// Stamps dots and timestamps.
    pub stamper: Stamper,
    /// Peers, sessions, clock skew.
    pub peers: Peers,
    /// The source of every random choice.
    pub random: Random,
    /// When each operation times out.
    pub deadlines: Deadlines,
    /// When operations check whether the nodes that they asked have answered (`Event::Check`).
    pub looks: Deadlines,
    /// How each peer answers reads.
    pub circuits: Circuits,
    /// The memory budget for read replies.
    pub memory_budget: MemoryBudget,
    /// The memory that unfinished work holds.
    pub backlog: Backlog,
    /// The store's health as the server or the simulator last reported it. `slow` is also set while writes queue for
    /// long.
    pub health: StoreHealth,
    /// A commit failed: no write is taken until the node is restarted.
    pub out_of_service: bool,
    /// The number of this boot.
    pub incarnation: u64,
    /// The number of the last message that this node has published; `None` unless it serves clients.
    pub(crate) last_published: Option<Version>,
    /// How fast background work may go.
    pub background: Background,
    /// The Merkle trees of this node's records.
    pub trees: Trees,
    /// Partitions in which a replica is known to be behind; anti-entropy compares them first.
    pub dirty: Vec<(PartitionId, BucketId, NodeId)>,
    /// The writes that other replicas have missed.
    pub missed: MissedWrites,
    pub(crate) remote_writes: RemoteWrites,
    pub(crate) remote_lag: RemoteLag,
    pub stats: Stats,
    /// The locks that serialize the updates of each key.
    pub locks: KeyLocks,
    /// Partitions that are about to get another primary replica.
    pub handovers: Handovers,
    pub(crate) lateness: Lateness,
    pub(crate) step_aside: StepAside,
    pub(crate) bookmarks: Bookmarks,
    pub(crate) field_counts: FieldCounts,
    pub(crate) census: census::Census,
    pub damage: Damage,
    /// Damage that scrubs have found in this step, other than that of single records.
    pub corrupt: Vec<Corruption>,
    /// Work for this step.
    pub local: VecDeque<Local>,
    /// The messages that wait for the end of the burst.
    bundles: Vec<OpenBundle>,
    /// What [`Self::read_rotation`] returns, and whether this burst has called it.
    rotation: usize,
    is_rotation_used: bool,
    /// The writes that wait for the end of the burst.
    open_commit: Option<OpenCommit>,
    /// So many writes, or commands, don't wait for the end of the burst.
    pub(crate) commit_writes_max: usize,
    pub(crate) wide_reads: WideReads,
    pub(crate) cache_misses: CacheMisses,
    /// Effects of this step.
    pub out: Outbox,
    /// Whether each local replica is complete.
    pub replica_states: ReplicaStates,
    pub(crate) losses: Losses,
    /// How far tombstone GC has come in each place, as numbered rounds (generations).
    pub generations: BTreeMap<(PartitionId, BucketId), Generation>,
    /// How long all replicas must have held a dead record before it is collected, in milliseconds.
    pub gc_grace_ms: u64,
    /// Until then, listings ask all replicas and not only a quorum, because a replica's summary has recently come late.
    pub summaries_late_until: Time,
    /// Proves to tombstone GC that a record has been here for the grace period.
    pub recent_writes: RecentWrites,
    /// What tombstone GC has just removed.
    pub(crate) collected: Collected,
    /// Where tombstone GC expects garbage.
    pub deaths: Deaths,
    /// The limits on the size of causal contexts.
    pub context_limits: ContextLimits,
    /// When the shares of counters are closed and folded.
    pub share_limits: ShareLimits,
    pub(crate) program_runner: Option<Rc<dyn ProgramRunner>>,
    /// The counters whose shares this node is folding.
    pub(crate) folding: BTreeSet<RecordKey>,
    pub(crate) failed_folds: FailedFolds,
    /// The last put that met a context above its bound.
    pub long_context: Option<LongContext>,
    /// This node's disk was restored from an older copy, and the node does not know yet what tombstone GC has collected
    /// since. It stamps nothing and takes no hints.
    pub is_unsettled: bool,
    clock_healthy: bool,
    clock_error_ms: i64,
    expiry_error_ms: i64,
    clock_verdict: clocks::ClockVerdict,
    pub(crate) time_service: clocks::TimeService,
    clock_agrees_with_all: bool,
    is_cluster_wall_disputed: bool,
    cluster_clock_error_ms: i64,
    /// When the wall clock last jumped.
    jumped_at: Option<Time>,
    /// The nodes that have last reported a lack of disk space, this one included.
    full_disks: BTreeSet<NodeId>,
    /// The last number that `next_attempt` gave.
    attempts: u16,
    next_token: u64,
}

impl Site {
    #[must_use]
    pub fn new(id: NodeId, ring: Arc<Ring>, clock: HlcClock, seed: u64, now: Now) -> Self {
        let started_at = clock.reported().max(Hlc::at(now.wall));
        let mut random = Random::new(seed);
        let stamper = Stamper::new(id, ActorEpoch(random.next_u64()));
        let circuits = Circuits::new(std::iter::empty(), now.time);
        let peers = Peers::new(std::iter::empty(), now, &mut random);
        let trees = Trees::new(ring.partitions());
        let deaths = Deaths::new(ring.partitions());
        let catalog = Arc::clone(ring.catalog());
        let routing = Routing::new(id, ring);
        Self {
            id,
            now,
            routing,
            catalog,
            dropped: BTreeMap::new(),
            clock,
            stamper,
            peers,
            random,
            deadlines: Deadlines::default(),
            looks: Deadlines::default(),
            circuits,
            memory_budget: MemoryBudget::default(),
            backlog: Backlog::default(),
            health: StoreHealth::default(),
            out_of_service: false,
            incarnation: 0,
            last_published: None,
            background: Background::default(),
            trees,
            dirty: Vec::new(),
            missed: MissedWrites::default(),
            remote_writes: RemoteWrites::default(),
            remote_lag: RemoteLag::default(),
            stats: Stats::default(),
            locks: KeyLocks::default(),
            handovers: Handovers::default(),
            lateness: Lateness::default(),
            step_aside: StepAside::default(),
            bookmarks: Bookmarks::default(),
            field_counts: FieldCounts::new(started_at),
            census: census::Census::default(),
            damage: Damage::default(),
            corrupt: Vec::new(),
            local: VecDeque::new(),
            bundles: Vec::new(),
            rotation: 0,
            is_rotation_used: false,
            open_commit: None,
            commit_writes_max: COMMIT_WRITES_MAX,
            wide_reads: WideReads::default(),
            cache_misses: CacheMisses::default(),
            out: Outbox::new(),
            replica_states: ReplicaStates::default(),
            losses: Losses::default(),
            generations: BTreeMap::new(),
            gc_grace_ms: crate::base::limits::GC_GRACE_MS,
            summaries_late_until: Time(0),
            recent_writes: RecentWrites::default(),
            collected: Collected::default(),
            deaths,
            context_limits: ContextLimits::default(),
            share_limits: ShareLimits::default(),
            program_runner: None,
            folding: BTreeSet::new(),
            failed_folds: FailedFolds::default(),
            long_context: None,
            is_unsettled: false,
            clock_healthy: true,
            clock_error_ms: 0,
            expiry_error_ms: 0,
            clock_verdict: clocks::ClockVerdict::Open,
            time_service: clocks::TimeService::Absent,
            clock_agrees_with_all: true,
            is_cluster_wall_disputed: false,
            cluster_clock_error_ms: 0,
            jumped_at: None,
            full_disks: BTreeSet::new(),
            attempts: 0,
            next_token: 0,
        }
    }

    /// The record's name for a key of a bucket.
    #[must_use]
    pub(crate) fn record_key(&self, bucket: &Bucket, partition_key: &[u8], sort_key: &[u8]) -> RecordKey {
        let hash = placement_hash(&bucket.name, partition_key);
        RecordKey::new(bucket.id, hash, partition_key, sort_key)
    }

    #[must_use]
    pub fn bucket(&self, id: BucketId) -> Option<Arc<Bucket>> {
        self.catalog.bucket(id).cloned()
    }

    /// The storage class of a bucket, even a dropped one.
    #[must_use]
    pub fn class_of(&self, bucket: BucketId) -> StorageClass {
        let class = self.catalog.bucket(bucket).map(|bucket| &bucket.storage);
        *class
            .or_else(|| self.dropped.get(&bucket))
            .unwrap_or(&StorageClass::Disk)
    }

    /// True if this node's copy of a record is the only one there is.
    #[must_use]
    pub(crate) fn is_only_copy(&self, key: &RecordKey) -> bool {
        self.routing.replicas_of(key).len() == 1
    }

    /// Reroutes a command that has had no effect to whichever node should run it now.
    pub(crate) fn plan_anew(&mut self, why: Refusal, origin: Origin, command: Command, deadline: Time) {
        self.local
            .push_back(Local::HandOver(why, origin, Box::new(command), deadline));
    }

    /// Runs every half second.
    pub(crate) fn on_housekeeping(&mut self) {
        self.peers.on_tick(self.now, &mut self.random);
        self.circuits.on_tick(self.now.time);
        self.collected.advance(self.now.time);
        self.note_overdue_remote_writes();
        self.save_lost_ranges();
        self.judge_clock();
        self.save_high_water_mark_if_lagging();
    }

    /// True if the node itself, or a peer that can be asked now.
    #[must_use]
    pub fn is_reachable(&self, node: NodeId) -> bool {
        node == self.id || self.peers.is_up(node)
    }

    pub(crate) fn record_disk(&mut self, node: NodeId, is_full: bool) {
        if is_full {
            self.full_disks.insert(node);
        } else {
            self.full_disks.remove(&node);
        }
    }

    /// True if a node has last reported a lack of disk space.
    #[must_use]
    pub(crate) fn has_full_disk(&self, node: NodeId) -> bool {
        self.full_disks.contains(&node)
    }

    /// The fallbacks for a key, in order: the reachable nodes among the first 2N of its preference list that are not
    /// replicas.
    #[must_use]
    pub fn fallbacks(&self, key: &RecordKey) -> SmallVec<Replica, 3> {
        let fallbacks = self.routing.fallbacks(self.routing.place_of(key));
        let reachable = fallbacks.into_iter().filter(|&node| self.is_reachable(node));
        let replica_at = |node| Replica {
            node,
            dc: self.routing.dc_of(node),
        };
        reachable.map(replica_at).collect()
    }

    /// True if this node may store hints of a key for `replica`, one of the key's replicas.
    #[must_use]
    pub(crate) fn may_be_fallback(&self, replica: NodeId, key: &RecordKey) -> bool {
        let place = self.routing.place_of(key);
        self.routing.is_replica(replica, place) && self.routing.is_fallback(place)
    }

    /// Sets the replica state of a place. The store confirms under the returned token that it is durable.
    pub fn hold(&mut self, place: Place, replica_state: Option<ReplicaState>) -> Token {
        if replica_state.is_none() {
            self.forget_lost_ranges(place);
            self.save_lost_ranges();
        }
        self.set_replica_state(place, replica_state);
        // After a restart the replica must still know that it lacks everything, or lost keys would read as absent.
        if self.replica_states.is_wiped(place) && !active(Mutant::WipeForgotten) {
            let stored = StoredHole {
                range: self.routing.partitions().range(place),
                boot: StoredHole::WIPED,
            };
            return self.ask_store(StoreOp::PutMeta(Meta::Hole(place.0, Box::new(stored))));
        }
        self.ask_store(StoreOp::PutMeta(Meta::ReplicaState(place.0, place.1, replica_state)))
    }

    /// As [`Self::hold`], for a place that is to be rebuilt and lacks only this range.
    pub(crate) fn hold_with_hole(&mut self, place: Place, hole: Range) -> Token {
        self.set_replica_state(place, Some(ReplicaState::Rebuilding));
        self.replica_states.set_hole(place, hole.clone());
        let stored = StoredHole {
            range: hole,
            boot: self.incarnation,
        };
        self.ask_store(StoreOp::PutMeta(Meta::Hole(place.0, Box::new(stored))))
    }

    fn set_replica_state(&mut self, place: Place, replica_state: Option<ReplicaState>) {
        let bucket = place.1;
        let was_rebuilding = self.replica_states.is_rebuilding(bucket);
        self.replica_states.set(place, replica_state);
        self.recent_writes.start_over(place);
        self.field_counts.forget_place(place, self.routing.partitions());
        match (was_rebuilding, self.replica_states.is_rebuilding(bucket)) {
            (false, true) => self.notice(Notice::Rebuilding { bucket }),
            (true, false) => self.notice(Notice::Rebuilt { bucket }),
            (true, true) | (false, false) => {}
        }
    }

    /// How far tombstone GC has come in a place.
    #[must_use]
    pub fn generation(&self, partition: PartitionId, bucket: BucketId) -> Generation {
        self.generations.get(&(partition, bucket)).copied().unwrap_or_default()
    }

    /// Persists a place's epoch (its version in the ring) before this node stores its first hint for it, or begins to
    /// copy it. Under this epoch or a later one, tombstone GC collects only once this node has stored the round's
    /// number (generation), or has confirmed that it has cleaned up. So a disk that has the data but not that
    /// generation was restored from an older copy.
    pub(crate) fn begin_keeping(&mut self, place: Place) {
        let own = self.generation(place.0, place.1);
        let epoch = self.routing.epoch_at(place);
        if own.epoch != epoch {
            let collected = 0;
            self.keep_generation(
                place.0,
                place.1,
                Generation {
                    epoch,
                    collected,
                    ..own
                },
            );
        }
    }

    /// Persists a GC generation; the answer comes under the token.
    pub(crate) fn keep_generation(
        &mut self,
        partition: PartitionId,
        bucket: BucketId,
        generation: Generation,
    ) -> Token {
        self.generations.insert((partition, bucket), generation);
        self.ask_store(StoreOp::PutMeta(Meta::Collected(partition, bucket, generation)))
    }

    /// Queues for a key's lock; true if it is held at once, else `Event::LockGranted` or `Event::Coalesced` comes.
    pub fn lock(&mut self, group: &Bytes, op: OpId, waiting: impl FnOnce() -> WaitingUpdate) -> bool {
        self.locks.acquire(group, op, waiting)
    }

    /// Leaves a key's lock, held or not.
    pub fn unlock(&mut self, group: &Bytes, op: OpId) {
        if let Some(next) = self.locks.release(group, op) {
            self.notify(next, Event::LockGranted);
        }
    }

    /// Starts a command whose outcome goes to `origin`.
    pub fn begin(&mut self, origin: Origin, command: Command, deadline: Time) {
        self.begin_at(RunsAt::Anywhere, origin, command, deadline);
    }

    /// Starts a command where `runs_at` says, because no better node would take it.
    pub(crate) fn begin_at(&mut self, runs_at: RunsAt, origin: Origin, command: Command, deadline: Time) {
        self.local
            .push_back(Local::Begin(origin, Box::new(command), deadline, runs_at));
    }

    /// True if all members support the feature.
    #[must_use]
    pub(crate) fn has_feature(&self, feature: u64) -> bool {
        self.routing.ring().cluster().has_feature(feature)
    }

    /// Wraps a message in the header that every message carries.
    #[must_use]
    pub fn envelope(&self, message: Message) -> Envelope {
        Envelope {
            epoch: self.routing.ring_epoch(),
            hlc: self.clock.reported(),
            wall: self.now.wall,
            session: self.peers.session(),
            message,
        }
    }

    /// Tells the sender that its message had no effect.
    pub fn refuse(&mut self, to: NodeId, op: Option<OpId>, attempt: u16, reason: Refusal) {
        self.stats.refusals += 1;
        self.send(&[to], Message::Refused(Refused { op, attempt, reason }));
    }

    /// Asks the store for something; the token names the answer.
    pub fn ask_store(&mut self, op: StoreOp) -> Token {
        self.close_commit_before(&op);
        let token = self.new_token();
        self.hand_to_store(token, op);
        token
    }

    fn new_token(&mut self) -> Token {
        self.next_token += 1;
        Token(self.next_token)
    }

    fn hand_to_store(&mut self, token: Token, op: StoreOp) {
        // Entries of a bucket's group count as client load: its followers see the clients in no other way.
        if matches!(&op, StoreOp::ChangeLog(log) if log.group != CLUSTER_GROUP && !log.entries.is_empty()) {
            self.background.controller.record_client(self.now.time);
        }
        if op.waits_for_sync() {
            self.background.controller.on_sync_asked(token, self.now.time);
        }
        self.out.push(Effect::Store { token, op });
    }

    /// The token of the last thing that the store was asked for. Tokens count up by one.
    #[must_use]
    pub fn last_token(&self) -> Token {
        Token(self.next_token)
    }

    /// Ends an operation with its outcome.
    pub fn finish(&mut self, origin: Origin, outcome: Outcome) {
        if matches!(origin, Origin::Client(_)) {
            self.memory_budget.on_outcome(outcome.found_bytes());
        }
        self.local.push_back(Local::Finished(origin, outcome));
    }

    /// Queues an event for an operation, to be delivered before this step ends.
    pub(crate) fn notify(&mut self, op: OpId, event: Event) {
        self.local.push_back(Local::Event(op, event));
    }

    /// Reports something to the operator.
    pub fn notice(&mut self, notice: Notice) {
        self.out.push(Effect::Notice(notice));
    }

    /// Reports that a put has met a version vector above its limit, and has pruned the entries of the `dropped` actors.
    pub(crate) fn record_long_context(&mut self, key: &RecordKey, entries: usize, dropped: Vec<ActorId>) {
        self.long_context = Some(LongContext {
            key: key.clone(),
            entries,
            at: self.now.time,
        });
        if dropped.is_empty() {
            return;
        }
        self.stats.context_entries_pruned += dropped.len() as u64;
        for &actor in &dropped {
            self.stamper.record_gone(actor);
        }
        let key = key.clone();
        self.notice(Notice::ContextPruned { key, dropped });
    }

    /// Takes the store out of service after a failed commit. What the disk holds of that commit is unknown, so its dots
    /// must not be stamped again, and nothing more is written until this node is restarted.
    pub(crate) fn on_commit_failed(&mut self) {
        if !self.out_of_service {
            self.out_of_service = true;
            self.new_actor_epoch("a commit failed");
            self.notice(Notice::StoreOutOfService);
        }
    }

    /// Ends the actor epoch and begins another.
    pub(crate) fn new_actor_epoch(&mut self, reason: &'static str) {
        let actor_epoch = ActorEpoch(self.random.next_u64());
        self.stamper.begin(actor_epoch);
        self.notice(Notice::NewActorEpoch { reason });
    }
}

#[cfg(test)]
pub(crate) mod tests;
