//! The node: the top-level state machine that connects all protocols. Each input goes to the operation, replica or
//! protocol that it concerns, and whatever these ask of one another is done before the step ends. A *step* is the
//! handling of one input, and an *operation* is the state machine of one command. The *driver*, the server or the
//! simulator, feeds the inputs and carries out the effects.

mod accounts;
mod admission;
mod backlogs;
mod backpressure;
mod bulk;
mod cached_answers;
mod clients;
mod closing;
mod comparisons;
mod damage;
mod lag;
mod liveness;
mod messages;
mod moves;
mod pacing;
mod prefetch;
mod readiness;
mod reads;
mod recovery;
mod replacement;
mod request;
mod ring;
mod starts;
mod step_aside;
mod timers;
mod tombstone_gc;
mod turn;
mod view;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::available::anti_entropy::AntiEntropy;
use crate::available::cleanup::Cleanup;
use crate::available::coordinator::lifecycle::OperationProgress;
use crate::available::hinted_handoff::Hints;
use crate::available::operations::Operations;
use crate::available::replica::{Asker, LocalReplica};
use crate::available::tombstone_gc::TombstoneGc;
use crate::available::tombstone_gc::quarantine::Quarantine;
use crate::base::fair_queue::FairQueue;
use crate::base::id::{BucketId, CommitId, NodeId, OpId, RequestId, Token};
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{HlcClock, Now, Time};
use crate::cluster::ring::Ring;
use crate::consistent::{Groups, pubsub};
use crate::gossip::Gossip;
use crate::gossip::member::Usage;
use crate::metadata::group::Group;
use crate::model::command::Command;
use crate::model::outcome::Outcome;
use crate::model::storage::{BootState, CachedRecords, StoreReply, Uncached};
use crate::node::admission::WaitingRequest;
use crate::node::bulk::Bulk;
use crate::node::clients::Clients;
use crate::node::comparisons::Comparisons;
use crate::node::recovery::Giving;
use crate::node::step_aside::RoleChanges;
use crate::node::turn::WaitingCommand;
use crate::protocol::consistent::Publication;
use crate::protocol::effect::{Effect, Input, Outbox};
use crate::protocol::message::{self, Message, Refusal, WriteReply};
use crate::recovery::boot::Boots;
use crate::recovery::moves::Moves;
use crate::recovery::rebuild::Rebuild;
use crate::recovery::rebuild::replacement::Replacement;
use crate::recovery::scrub::Scrub;
use crate::site::Site;
use crate::site::admission::Admission;
use crate::site::backlog::Charge;
use crate::site::event::Event;
use crate::site::local::{Local, Origin, RunsAt};
use crate::site::lost_ranges::Losses;
use crate::site::quotas::Quotas;
use crate::site::write_windows::WriteWindows;

pub use self::accounts::Counted;
pub use self::backlogs::SWEEP;

/// The heartbeat interval of an idle node, in milliseconds.
const PULSE_MS: u64 = 5_000;
/// Gossip has its own random generator, so that it does not perturb other random choices.
const GOSSIP_SEED: u64 = 0x676f_7373_6970;
/// The cluster group has its own random generator too.
const GROUP_SEED: u64 = 0x0067_726f_7570;
/// How often the housekeeping of peers and rebuilds runs, in milliseconds.
const HOUSEKEEPING_MS: u64 = 500;

/// A node's core state.
#[derive(Debug)]
pub struct Node {
    pub(crate) site: Site,
    operations: Operations,
    admission: Admission<WaitingRequest>,
    write_windows: WriteWindows<WaitingRequest>,
    bulk: Bulk,
    /// The commands that wait for the end of the burst.
    turn: FairQueue<BucketId, WaitingCommand>,
    quotas: Quotas,
    /// The last poll of each read-only bucket that an operator has waited for at this node.
    write_polls: BTreeMap<BucketId, closing::WritePoll>,
    counting: accounts::Counting,
    comparisons: Comparisons,
    /// The backlog charges of commands forwarded by other nodes.
    forwarded: FastMap<(NodeId, OpId), Charge>,
    local_replica: LocalReplica,
    /// The store says that its syncs are slow.
    has_slow_syncs: bool,
    /// The node reports itself as slow until this time, because writes have queued for long at the local replica.
    behind_until: Time,
    boots: Boots,
    pub(crate) rebuild: Rebuild,
    replacement: Replacement,
    gossip: Gossip,
    anti_entropy: AntiEntropy,
    hints: Hints,
    tombstone_gc: TombstoneGc,
    quarantine: Quarantine,
    cleanup: Cleanup,
    moves: Moves,
    role_changes: RoleChanges,
    /// Commands that wait for this node to act on the newest ring.
    postponed: Vec<(Origin, Box<Command>, Time)>,
    /// Set after a start, while the ring from the disk may be outdated. Commands that one node could answer alone wait
    /// until the peers have confirmed the ring, or until this time has passed (`confirm_ring`).
    doubts_ring_until: Option<Time>,
    /// The last commit that was asked for before this node heard of the newest ring.
    asked_before_ring: CommitId,
    /// Peers that have refused an operation because of the ring, and have named no newer one since.
    on_other_ring: BTreeSet<NodeId>,
    scrub: Scrub,
    unrepairable: damage::Unrepairable,
    /// This node's part in the cluster group.
    group: Group,
    consistent: Groups,
    /// `None` until the driver says where clients find this node.
    clients: Option<Clients>,
    /// Pages that the store is reading for peers that rebuild.
    pulls: BTreeMap<Token, Giving>,
    /// The node is about to stop.
    is_leaving: bool,
    /// This node's disk usage and readiness, as the driver last measured them.
    usage: Option<Usage>,
    /// Peers that may not know yet that this node leaves.
    uninformed: Vec<NodeId>,
    /// When the timers last ran.
    timed_at: Time,
    housekeeping_at: Time,
    pulse_at: Time,
}

impl Node {
    /// A node that has just started with what its disk held. Effects of starting go to `out`.
    /// `seed` seeds every random choice.
    ///
    /// # Panics
    /// If the disk knows no cluster: a node founds or joins one first ([`crate::cluster::Snapshot`]).
    #[must_use]
    pub fn new(seed: u64, boot: BootState, languages: torc_txn::Languages, now: Now, out: &mut Outbox) -> Self {
        let group = Group::open(&boot, seed ^ GROUP_SEED, now.time).expect("the disk knows its cluster");
        let id = group.node();
        let ring = Arc::new(Ring::of(Arc::new(group.cluster().clone())));
        let clock = HlcClock::resume(boot.marker.map(|marker| marker.hlc), boot.clock_mark, now.wall);
        let mut site = Site::new(id, ring, clock, seed, now);
        site.incarnation = boot.incarnation;
        site.losses = Losses::new(&boot.lost);
        let operations = Operations::new(&mut site.random);
        if boot.marker.is_some() {
            site.stamper.await_resumption();
        }
        let generations = boot.generations.iter();
        site.generations = generations.map(|entry| ((entry.0, entry.1), entry.2)).collect();
        let boots = Boots::new(&boot, &site);
        let members = site.routing.members().iter().map(|member| member.id);
        let gossip = Gossip::new(id, boots.incarnation(), members, seed ^ GOSSIP_SEED, now.time);
        let may_be_old = site.routing.members().len() > 1 && (boots.has_a_past() || !active(Mutant::NewDiskTrustsRing));
        let mut node = Self {
            local_replica: LocalReplica::new(&boot.cleared, site.routing.partitions()),
            scrub: Scrub::new(boot.scrub.clone(), &site),
            unrepairable: damage::Unrepairable::default(),
            consistent: Groups::open(&boot.logs, languages, &mut site),
            site,
            operations,
            admission: Admission::default(),
            write_windows: WriteWindows::default(),
            bulk: Bulk::default(),
            turn: FairQueue::default(),
            write_polls: BTreeMap::new(),
            quotas: Quotas::default(),
            counting: accounts::Counting::default(),
            comparisons: Comparisons::default(),
            forwarded: FastMap::default(),
            has_slow_syncs: false,
            behind_until: Time(0),
            boots,
            rebuild: Rebuild::default(),
            replacement: Replacement::default(),
            gossip,
            anti_entropy: AntiEntropy::new(seed, now.time),
            hints: Hints::new(boot.hints.clone(), seed, now.time),
            tombstone_gc: TombstoneGc::new(seed, now.time),
            quarantine: Quarantine::default(),
            cleanup: Cleanup::default(),
            moves: Moves::default(),
            role_changes: RoleChanges::default(),
            postponed: Vec::new(),
            doubts_ring_until: may_be_old.then(|| now.time.plus_ms(ring::DOUBT_MS)),
            asked_before_ring: 0,
            on_other_ring: BTreeSet::new(),
            group,
            clients: None,
            pulls: BTreeMap::new(),
            is_leaving: false,
            usage: None,
            uninformed: Vec::new(),
            timed_at: Time(0),
            housekeeping_at: now.time,
            pulse_at: now.time.plus_ms(PULSE_MS),
        };
        node.follow_members();
        node.quotas.follow(&node.site.catalog, now.time);
        node.site.judge_clock();
        node.site.trees.follow(id, node.site.routing.ring());
        node.site.trees.restore(&boot.trees);
        node.site.doubt_remote_replicas();
        node.take_stock(&boot);
        std::mem::swap(out, &mut node.site.out);
        node
    }

    /// Takes one input; effects go to `out`, which the driver drains before the next step.
    pub fn step(&mut self, now: Now, input: Input, out: &mut Outbox) {
        self.enter(now, out);
        // Commands that have waited for a step with the store's cache go on waiting, unless the driver lends it to
        // none.
        let runs_turn = self.waiting_commands() == 0 || matches!(input, Input::Tick);
        match input {
            Input::Request(request) => {
                if let Some(request) = self.admit(*request) {
                    let deadline = self.deadline_of(&request.command);
                    self.begin(Origin::Client(request.id), request.command, deadline, RunsAt::Anywhere);
                }
            }
            Input::Message { from, envelope } => self.on_message(from, *envelope, &mut Uncached),
            Input::Arriving { from } => self.on_arriving(from),
            Input::Stored { token, reply } => self.on_stored(token, reply, None),
            Input::Peer { node, up } => self.on_peer(node, up),
            Input::Unsent { node, op, attempt } => self.on_refused(node, op, attempt, Refusal::Busy),
            Input::Unanswered { node, op, attempt } => self.site.refuse(node, Some(op), attempt, Refusal::Busy),
            Input::StoreHealth(health) => self.on_health(health),
            Input::Snapshot(snapshot) => self.group.on_snapshot(*snapshot, &mut self.site),
            Input::Rescue(lost) => self.group.rescue(&lost, &mut self.site),
            Input::Control { work, change } => {
                self.site.background.change(work, change);
                self.timed_at = Time(0);
            }
            Input::Propose(command) => self.group.propose(*command, &mut self.site),
            Input::Leave => self.on_leave(),
            Input::Abandon(request) => self.consistent.abandon(request, &mut self.site),
            Input::Publish { channel, message } => {
                pubsub::publish(Publication::plain(channel, message), &mut self.site)
            }
            Input::Presence(changes) => self.on_own_registry_changes(changes),
            Input::Withdraw => self.withdraw(),
            Input::CheckClients => self.check_clients_now(),
            Input::PollGroups => self.consistent.poll_statuses(&mut self.site),
            Input::PollWrites(bucket) => self.poll_writes(bucket),
            Input::DropLost => self.drop_lost(),
            Input::Tick => {
                self.timed_at = Time(0);
                self.consistent.end_turn(None, &mut self.site);
            }
        }
        self.end_plain_step(runs_turn, out);
    }

    /// Ends a step to which the driver has not lent its store. Nothing of it waits for the end of a burst.
    fn end_plain_step(&mut self, runs_turn: bool, out: &mut Outbox) {
        self.run_timers();
        self.finish_step(&mut Uncached);
        if runs_turn && self.waiting_commands() > 0 {
            self.run_turn(&mut Uncached);
            self.finish_step(&mut Uncached);
        }
        self.flush();
        self.hand_out(out);
    }

    fn enter(&mut self, now: Now, out: &mut Outbox) {
        std::mem::swap(out, &mut self.site.out);
        self.notice_stall(now.time);
        self.site.enter(now);
        self.gossip.enter(now.time);
    }

    /// Timers run once for all inputs with the same time. Whatever becomes due meanwhile gets its own tick.
    fn run_timers(&mut self) {
        if std::mem::replace(&mut self.timed_at, self.site.now.time) != self.site.now.time {
            self.on_time();
        }
    }

    /// Does all that the step's input has caused within this node.
    fn finish_step(&mut self, cache: &mut dyn CachedRecords) {
        self.gossip_to_world();
        self.advance_clients();
        self.settle(cache);
        self.let_in(cache);
        self.let_bulk_in(cache);
    }

    /// Gives the step's effects to the driver.
    fn hand_out(&mut self, out: &mut Outbox) {
        self.site.memory_budget.end_step();
        std::mem::swap(out, &mut self.site.out);
    }

    fn on_stored(&mut self, token: Token, reply: StoreReply, storage: Option<&mut dyn CachedRecords>) {
        self.site.background.controller.on_stored(token, self.site.now.time);
        if self.site.census.awaits(token) {
            return self.on_census_page(reply);
        }
        if let Some(giving) = self.pulls.remove(&token) {
            return self.give(giving, reply);
        }
        if self.group.on_stored(token, reply == StoreReply::Done, &mut self.site) {
            if reply != StoreReply::Done {
                self.site.on_commit_failed();
            }
            return;
        }
        let Some(reply) = self.anti_entropy.on_stored(token, reply, &mut self.site) else {
            return;
        };
        let Some(reply) = self.local_replica.on_stored(token, reply, &mut self.site) else {
            return;
        };
        // The scrub must see this reply too: before it discards a file, it may wait for a Raft group's write.
        let is_done = reply == StoreReply::Done;
        let unclaimed = self.consistent.on_stored(token, reply, storage, &mut self.site);
        let Some(reply) = unclaimed.or((is_done && self.scrub.is_discarding_any()).then_some(StoreReply::Done)) else {
            return;
        };
        let Some(reply) = self.rebuild.on_stored(token, reply, &mut self.site) else {
            return;
        };
        let Some(reply) = self.replacement.on_stored(token, reply, &mut self.site) else {
            return self.advance_replacement();
        };
        let Some(reply) = self.on_stored_for_gc(token, reply) else {
            return;
        };
        if self.on_checked(token, &reply) {
            return;
        }
        match self.scrub.on_stored(token, reply, &mut self.site) {
            Ok(places) => {
                self.consistent.settings.is_discarding = self.scrub.is_discarding_any();
                places.into_iter().for_each(|place| self.take_up(place));
            }
            Err(_) => {
                if is_done {
                    self.on_replica_state_saved(token);
                }
                if !self.hints.on_stored(token, is_done, &mut self.site) {
                    self.boots.on_stored(token, is_done, &mut self.site);
                }
                // Hints and local writes share one backlog limit, so a stored hint may make room for a waiting write.
                self.local_replica.stamp_waiting(&mut self.site);
            }
        }
    }

    /// Does what the parts of this node asked of one another, until nothing is left.
    fn settle(&mut self, cache: &mut dyn CachedRecords) {
        self.hear_of_ring();
        self.confirm_ring();
        loop {
            self.act_on_ring();
            if self.site.damage.is_pressing() {
                self.scrub.on_damage(&self.site);
                self.repair();
            }
            while let Some(command) = self.consistent.proposals.pop() {
                self.group.propose(command, &mut self.site);
            }
            if !self.site.corrupt.is_empty() {
                self.on_corruption();
            }
            for (partition, bucket, replica) in std::mem::take(&mut self.site.dirty) {
                self.anti_entropy.mark_dirty(partition, bucket, replica, &self.site);
            }
            let Some(local) = crate::base::map::pop_front(&mut self.site.local) else {
                return;
            };
            match local {
                Local::Read(attempt, want) => self.on_read(Asker::new(self.site.id, attempt), &want, cache),
                Local::Compare(op, r, question, deadline) => self.compare(op, (question, r), deadline, cache),
                Local::Merge(write, records, space) => {
                    let asker = write.map(|attempt| Asker::new(self.site.id, attempt));
                    self.local_replica.merge(asker, records, space, &mut self.site, cache);
                }
                Local::Change(attempt, changes, space, deadline) => {
                    self.local_replica
                        .change(attempt, changes, space, deadline, &mut self.site, cache);
                }
                Local::StampFor(replica, attempt, key, put) => {
                    self.hints.stamp(replica, attempt, key, *put, &mut self.site);
                }
                Local::Begin(origin @ Origin::Child(..), command, deadline, RunsAt::Anywhere) => {
                    self.begin_or_keep(origin, *command, deadline);
                }
                Local::Begin(origin, command, deadline, runs_at) => self.begin(origin, *command, deadline, runs_at),
                Local::HandOver(why, Origin::Forwarder(node, op), ..) => {
                    self.leave_forwarded(node, op);
                    self.site.refuse(node, Some(op), 0, why);
                }
                // Until this node acts on the ring it would refuse the command again.
                Local::HandOver(Refusal::WrongEpoch, origin, command, deadline) if self.site.routing.is_changing() => {
                    self.postponed.push((origin, command, deadline));
                }
                Local::HandOver(_, origin, command, deadline) => {
                    self.begin(origin, *command, deadline, RunsAt::Anywhere);
                }
                Local::Fold(key) => self.begin_fold(key),
                Local::Event(op, event) => self.hand(op, event),
                Local::Finished(origin, outcome) => self.answer(origin, outcome),
                Local::ReadRecords(origin, command, deadline, is_disputed) => {
                    self.read_records(origin, *command, deadline, is_disputed);
                }
            }
        }
    }

    fn hand(&mut self, id: OpId, event: Event) {
        let Some(operation) = self.operations.find(id) else {
            // The reply may be to a hint that this node has delivered to itself: it may have become a replica of what
            // it holds hints for.
            if let Event::Wrote(from, attempt, result) = &event {
                let op = id;
                let attempt = *attempt;
                let result = result.clone();
                self.hints
                    .on_reply(*from, &WriteReply { op, attempt, result }, &mut self.site);
            }
            return self.anti_entropy.on_event(id, event, &mut self.site);
        };
        if operation.on(event, &mut self.site) == OperationProgress::Done {
            self.operations.remove(id);
        }
        if let Some(next) = self.site.memory_budget.next() {
            self.site.notify(next, Event::Check);
        }
    }

    fn answer(&mut self, origin: Origin, outcome: Outcome) {
        match origin {
            Origin::Client(request) => {
                self.leave_admission(request);
                self.reply(request, outcome);
            }
            Origin::Bulk(request) => self.on_bulk_ended(request, outcome),
            Origin::Forwarder(node, op) => {
                self.leave_forwarded(node, op);
                self.site
                    .send(&[node], Message::ForwardReply(message::ForwardReply { op, outcome }));
            }
            Origin::Child(parent, index) => self.site.notify(parent, Event::Child(index, outcome)),
            Origin::CoordinatorTask(id, call) => self.consistent.on_task_call(id, call, &outcome, &mut self.site),
            Origin::Part(id, part) => self.consistent.on_part(id, part, outcome, &mut self.site),
            Origin::Nobody => {}
        }
    }

    fn reply(&mut self, request: RequestId, outcome: Outcome) {
        self.site.out.push(Effect::Reply { request, outcome });
    }
}
