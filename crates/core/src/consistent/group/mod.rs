//! One group of a consistent bucket at this node: its clients' calls, and the node's member of it if it has one. The
//! ring (the cluster's assignment of replicas) decides whether the node becomes a member. It remains one until the
//! leader dismisses it. A *call* asks a group to run a *job*, a batch of commands. A group is *founded* on its first
//! call: the cluster group commits a *descriptor* that names its first voters and its *era*, which tells this founding
//! from later ones. A *turn* is the node's work from one `Input::Tick` to the next.

pub(super) mod index_entry;
pub(super) mod member;
mod messages;
mod quiescence;
pub(super) mod replica_removal;
pub(super) mod status_poll;

use std::rc::Rc;

use torc_txn::Job;

use crate::base::id::{GroupId, NodeId, RequestId, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster;
use crate::cluster::role::{Role, role_of};
use crate::consistent::budget::Held;
use crate::consistent::calls::{Calls, Leader, Leaderless, Request};
use crate::consistent::group::index_entry::IndexEntry;
use crate::consistent::group::member::GroupMember;
use crate::consistent::group::replica_removal::ReplicaRemoval;
use crate::consistent::group::status_poll::{StatusPoll, holders};
use crate::consistent::group_messages::send_about_group;
use crate::consistent::leader::service::Service;
use crate::consistent::pacing::Pacing;
use crate::consistent::placement::{bucket_of, part_of};
use crate::consistent::raft_log::RaftLog;
use crate::consistent::settings::Settings;
use crate::model::bucket::Api;
use crate::model::outcome::Answered;
use crate::model::storage::{CachedRecords, DiskSpace, GroupLog, StoreReply};
use crate::protocol::consistent::{GroupMessage, Status};
use crate::raft::HEARTBEAT_MS;
use crate::site::Site;

/// How often a group with pending calls is checked, in milliseconds.
const CHECK_MS: u64 = 50;
/// The founding of a group waits this many milliseconds for all replicas before a majority suffices. A founding, or
/// the creation of a bucket on its first use, is proposed again after as long.
const FOUNDING_MS: u64 = 500;

#[derive(Debug)]
pub(crate) struct BucketGroup {
    pub id: GroupId,
    pub calls: Calls,
    pub status_poll: StatusPoll,
    pub member: Option<GroupMember>,
    removal: Option<ReplicaRemoval>,
    pub pacing: Rc<Pacing>,
    /// A command to propose to the cluster group.
    pub proposal: Option<cluster::Command>,
    propose_at: Time,
    /// Jobs that the leader's background upkeep (the sweep) wants run, until the router takes them.
    pub jobs: Vec<Job>,
    /// The size of a majority and the number of replicas, as outcomes report them.
    majority: Answered,
    /// Since when calls have found no leader.
    leaderless_since: Time,
    /// Since when this node has known the group's replicas. A bucket that is created on first use has none before.
    placed_since: Time,
    /// The memory that the group held after the last event.
    pub held: Held,
    /// What the index of all groups knows of this one.
    pub indexed: IndexEntry,
    /// The group is in the node's queue of groups that wait for memory for unapplied entries (the backlog budget).
    pub is_starved: bool,
    /// When the group last had a call, or another reason not to be quiescent (idle, with its heartbeats stopped).
    pub used_at: Time,
    /// The group was quiescent after the last event.
    pub was_quiescent: bool,
    /// When the periodic check runs next.
    pub check_at: Time,
    /// When the group next needs a turn.
    pub due: Time,
}

impl BucketGroup {
    /// Starts from the log on disk, if there is one.
    pub(crate) fn new(id: GroupId, log: Option<&GroupLog>, pacing: &Rc<Pacing>, site: &mut Site) -> Self {
        let raft_log = log.and_then(|log| RaftLog::open(id, log, site));
        let member = raft_log.map(|raft_log| GroupMember::new(raft_log, pacing));
        let mut group = Self {
            id,
            calls: Calls::new(if active(Mutant::CallerReused) {
                site.id.0.into()
            } else {
                site.random.next_u64()
            }),
            status_poll: StatusPoll::default(),
            removal: (log.is_some() && member.is_none() && !active(Mutant::ClearingForgotten))
                .then(|| ReplicaRemoval::begin(id, site)),
            member,
            proposal: None,
            pacing: Rc::clone(pacing),
            jobs: Vec::new(),
            propose_at: Time(0),
            majority: Answered::default(),
            leaderless_since: Time::NEVER,
            placed_since: Time::NEVER,
            held: Held::default(),
            indexed: IndexEntry::ABSENT,
            is_starved: false,
            used_at: site.now.time,
            was_quiescent: false,
            check_at: site.now.time,
            due: site.now.time,
        };
        group.follow_ring(site);
        group
    }

    pub(crate) fn role(&self, site: &Site) -> Role {
        part_of(self.id, site).map_or(Role::Nobody, |part| role_of(site.id, part))
    }

    fn is_to_hold(&self, site: &Site) -> bool {
        !matches!(self.role(site), Role::Former | Role::Nobody)
    }

    /// Becomes a member, or stops being one, as ring and group descriptor say.
    pub(crate) fn follow_ring(&mut self, site: &mut Site) {
        self.resume(site);
        self.check_at = site.now.time;
        let replicas = part_of(self.id, site).map(|part| part.replicas.len() as u8);
        if replicas.is_none() || self.placed_since == Time::NEVER {
            // The new ring has either created the bucket, or made the proposal of its creation stale.
            self.propose_at = site.now.time;
            self.placed_since = replicas.map_or(Time::NEVER, |_| site.now.time);
        }
        // Calls to a bucket that is created on first use wait for its creation.
        let Some(n) = replicas.or_else(|| Some(site.catalog.bucket(bucket_of(self.id))?.n)) else {
            self.calls.end_all(site);
            return self.remove_replica(site);
        };
        self.majority.answered = n / 2 + 1;
        self.majority.n = n;
        if active(Mutant::RepeatRerouted)
            && let Some(group) = site.routing.ring().cluster().slot_group(self.id)
        {
            self.calls.redirect_all(group.slots);
        }
        let descriptor = site.routing.ring().cluster().descriptor(self.id).cloned();
        if let Some(descriptor) = descriptor {
            let is_named = |member: &GroupMember| descriptor.voters.contains(&member.raft_log.member_id());
            match self.member.take_if(|member| member.raft_log.era < descriptor.era) {
                // The new era was founded on this member's log.
                Some(member) if is_named(&member) => {
                    let mut raft_log = member.raft_log;
                    raft_log.found(descriptor.era, descriptor.voters, site);
                    self.member = Some(GroupMember::new(raft_log, &self.pacing));
                }
                // A rescue has chosen another log. This one stays, in case the survivor is lost before it serves.
                Some(mut member) if member.raft_log.raft.last().index > 0 => {
                    member.raft_log.supersede(site);
                    self.member = Some(GroupMember::new(member.raft_log, &self.pacing));
                }
                Some(_) => self.removal = Some(ReplicaRemoval::begin(self.id, site)),
                None => self.take_member_id(descriptor.era, site),
            }
        }
        let is_empty =
            |member: &GroupMember| member.raft_log.raft.last().index == 0 || active(Mutant::LeavesUndismissed);
        // A member with entries may still be needed for a majority, so it waits until the leader dismisses it.
        if !self.is_to_hold(site) && self.member.as_ref().is_some_and(is_empty) {
            self.remove_replica(site);
        }
    }

    fn take_member_id(&mut self, era: u64, site: &mut Site) {
        if self.member.is_none() && self.removal.is_none() && self.is_to_hold(site) && !site.out_of_service {
            self.member = Some(GroupMember::new(RaftLog::create(self.id, era, site), &self.pacing));
        }
    }

    fn remove_replica(&mut self, site: &mut Site) {
        if self.member.take().is_some() {
            self.removal = Some(ReplicaRemoval::begin(self.id, site));
        }
    }

    /// True if this node has nothing of the bucket on its disk.
    pub(crate) fn has_no_replica(&self) -> bool {
        self.member.is_none() && self.removal.is_none()
    }

    /// About how many records this node has yet to get, or to delete.
    pub(crate) fn records_left(&self) -> u64 {
        match (&self.member, &self.removal) {
            (Some(member), _) => member.transfer.records_left(&member.raft_log),
            (None, removal) => removal.as_ref().map_or(0, ReplicaRemoval::records_left),
        }
    }

    /// The leader, if this node knows one and can reach it.
    pub(crate) fn leader(&self, site: &Site) -> Option<Leader> {
        let raft_log = self.member.as_ref().map(|member| &member.raft_log);
        let (era, term) = raft_log.map_or((0, 0), |raft_log| (raft_log.era, raft_log.raft.term()));
        let followed = raft_log
            .and_then(|raft_log| raft_log.raft.leader())
            .map(|member_id| Leader {
                era,
                term,
                node: member_id.node,
            });
        // A voter hears from its leader directly, so it believes a polled status only if that names a later term.
        let is_voter = || raft_log.is_some_and(RaftLog::is_voter);
        let is_news =
            |told: &Leader| (told.era, told.term) > (era, term) || !is_voter() || self.role(site) != Role::Replica;
        let told = self
            .status_poll
            .leader(site.id)
            .filter(|told| Some(*told) > followed)
            .filter(is_news);
        told.or(followed).filter(|leader| site.is_reachable(leader.node))
    }

    pub(crate) fn service(&mut self) -> Option<&mut Service> {
        self.member.as_mut()?.service.as_mut()
    }

    fn serves_stale_reads(&self, now: Time) -> bool {
        self.member
            .as_ref()
            .is_some_and(|member| member.stale_reader.serves(&member.raft_log, now))
    }

    pub(crate) fn call(&mut self, request: Request, site: &mut Site) {
        let serves_stale = request.is_stale && self.serves_stale_reads(site.now.time);
        self.calls.begin(request, serves_stale, site);
    }

    /// Runs after each event: advances the member, sends the answers that are ready, and sets `due`.
    pub(crate) fn advance(
        &mut self,
        settings: &Settings,
        storage: Option<&mut (dyn CachedRecords + '_)>,
        site: &mut Site,
    ) {
        let now = site.now.time;
        self.resume_if_used(site);
        if site.out_of_service {
            // The store has failed, so the member could make neither votes nor entries durable. To the others it is
            // down until the node is restarted.
            self.member = None;
            self.removal = None;
        }
        let leader = self.leader(site);
        match &mut self.member {
            Some(GroupMember {
                stale_reader, raft_log, ..
            }) => {
                let is_of_etcd = || {
                    site.catalog
                        .bucket(raft_log.bucket())
                        .is_some_and(|it| it.api == Api::Etcd)
                };
                stale_reader.is_unbounded = leader.is_none() && is_of_etcd() && !active(Mutant::EtcdReadsNeedLeader);
                stale_reader.run(&mut self.calls, raft_log, &settings.languages, self.majority.n, site);
            }
            None => self.calls.send_local_to_leader(),
        }
        if let Some(member) = &mut self.member {
            member.advance(settings, storage, site);
        }
        self.send_answers(site);
        self.check_if_resumed(now);
        if leader.is_some() {
            self.leaderless_since = Time::NEVER;
        } else if self.calls.len() > 0 && self.leaderless_since == Time::NEVER {
            self.leaderless_since = now;
            self.check_at = now;
        }
        if self.calls.len() > 0 {
            self.check_at = self.check_at.min(now.plus_ms(CHECK_MS));
        }
        // A local leader without a service takes no calls, so being due at once would only spin.
        let can_send = leader.filter(|leader| leader.node != site.id || self.service().is_some());
        self.due = match &self.member {
            _ if can_send.is_some_and(|leader| self.calls.has_unsent(leader)) => now,
            Some(member) => member.due(settings, now).min(self.check_at),
            None => self.check_at,
        };
    }

    /// The service, if this node leads the group.
    pub(crate) fn serving(&self) -> Option<&Service> {
        self.member.as_ref()?.service.as_ref()
    }

    /// Passes the calls of this turn to the leader together, so that their records can be prefetched into the
    /// processor's cache at once. `groups` of this bucket are due in this turn.
    pub(crate) fn pass_calls_on(&mut self, groups: usize, site: &mut Site) {
        if site.now.time >= self.check_at {
            self.check(site);
        }
        let leader = self.leader(site);
        if let Some(leader) = leader.filter(|leader| leader.node != site.id) {
            self.send_calls(leader, site);
        }
        if let Some(GroupMember {
            service: Some(service),
            raft_log,
            ..
        }) = &mut self.member
        {
            service.renew_steps(groups);
            if let Some(leader) = leader.filter(|leader| leader.node == site.id) {
                let take = |request| service.take(site.id, request, false, &raft_log.share, site);
                self.calls.take_unsent(leader, site.now.time, take);
            }
        }
    }

    /// Ends the node's turn: sends what was batched, and acts on timers.
    pub(crate) fn end_turn(&mut self, site: &mut Site) {
        if let Some(member) = &mut self.member {
            // Committed entries are applied before the next one is proposed. Writing that entry schedules a further
            // batch to apply, which must be left for the next tick.
            member.raft_log.apply_announced(site);
            if let Some(service) = &mut member.service {
                service.end_turn(&mut member.raft_log, site);
            }
            member.raft_log.advance(site);
            member.stale_reader.end_turn();
        }
    }

    fn check(&mut self, site: &mut Site) {
        if self.check_quiescently(site) {
            return;
        }
        let now = site.now.time;
        let needs_leader = self.calls.len() > 0 && self.leader(site).is_none();
        if needs_leader && now >= self.propose_at {
            self.propose_creation(site);
        }
        let replicas = part_of(self.id, site).into_iter().flat_map(|part| &part.replicas);
        let answered = replicas.filter(|replica| site.is_reachable(**replica)).count() as u8;
        let leaderless = Leaderless {
            ms: self.leaderless_since.min(now).ms_until(now),
            is_cut_off: answered < self.majority.answered,
        };
        if self.serves_stale_reads(now) {
            self.calls.take_back_stale();
        }
        let is_late = self.calls.check(
            Answered {
                answered,
                ..self.majority
            },
            leaderless,
            site,
        );
        let is_leaving = self.member.is_some() && !self.is_to_hold(site);
        let is_superseded = |member: &GroupMember| member.raft_log.is_superseded();
        if is_late || is_leaving || needs_leader || self.member.as_ref().is_some_and(is_superseded) {
            self.poll_statuses(site);
        }
        if let Some(member) = self.member.as_mut().filter(|member| member.raft_log.is_member()) {
            member.check(site);
        }
        self.check_at = if self.has_no_replica() {
            Time::NEVER
        } else {
            now.next_multiple_of_ms(HEARTBEAT_MS)
        };
        self.advance_removal(site);
    }

    fn advance_removal(&mut self, site: &mut Site) {
        let is_urgent = self.removal.is_some() && self.is_removal_urgent(site);
        if let Some(removal) = &mut self.removal {
            self.check_at = self.check_at.min(removal.advance(is_urgent, site));
        }
    }

    /// True if disk space is short, or if the group may need this node, which can't be a member again until its old
    /// replica is removed.
    fn is_removal_urgent(&self, site: &Site) -> bool {
        let mut replicas = part_of(self.id, site).into_iter().flat_map(|part| &part.replicas);
        site.health.space != DiskSpace::Enough
            || self.is_to_hold(site)
            || replicas.any(|replica| !site.is_reachable(*replica))
    }

    /// Proposes to create the bucket, if it is one that is created on first use and does not exist yet.
    fn propose_creation(&mut self, site: &Site) {
        if let Some(command) = site.routing.ring().cluster().to_create_unused(bucket_of(self.id)) {
            let again_ms = if active(Mutant::CreationFloodsLog) {
                CHECK_MS
            } else {
                FOUNDING_MS
            };
            self.proposal = Some(command);
            self.propose_at = site.now.time.plus_ms(again_ms);
        }
    }

    /// Requests the status of every node that may have a log.
    pub(crate) fn poll_statuses(&mut self, site: &mut Site) {
        let Some(part) = part_of(self.id, site) else { return };
        let mut nodes = holders(part, site);
        let is_needed = self.calls.len() > 0;
        nodes.retain(|node| site.peers.is_up(*node));
        send_about_group(&nodes, self.id, GroupMessage::StatusRequest { is_needed }, site);
        let own = self.status(site.id, is_needed, site);
        self.on_status(site.id, own, site);
    }

    fn status(&mut self, asker: NodeId, is_needed: bool, site: &mut Site) -> Status {
        if is_needed {
            self.take_member_id(0, site);
            self.resume(site);
        }
        let member = self.member.as_ref();
        member.map(|member| member.status(asker, site)).unwrap_or_default()
    }

    fn on_status(&mut self, from: NodeId, status: Status, site: &mut Site) {
        let now = site.now.time;
        if let Some(member) = &mut self.member {
            member.on_status(&status, site);
            let epoch = part_of(self.id, site).map_or(0, |part| part.epoch);
            // A dismissal under an older ring does not count: the node may have been a replica again since.
            if member.follows(&status) && status.dismissed_at >= Some(epoch) && !self.is_to_hold(site) {
                self.remove_replica(site);
            }
        }
        self.status_poll.record(from, status, now);
        let is_founded = site.routing.ring().cluster().descriptor(self.id).is_some();
        if !is_founded && self.calls.len() > 0 && now >= self.propose_at {
            let has_waited = |since: Time| now >= since.plus_ms(FOUNDING_MS);
            let is_late = has_waited(self.leaderless_since)
                && (has_waited(self.placed_since) || active(Mutant::CreationUsesUpFoundingWait));
            self.proposal = self.status_poll.founding(self.id, is_late, site);
            if self.proposal.is_some() {
                self.propose_at = now.plus_ms(FOUNDING_MS);
            }
        }
    }

    /// Transfers leadership to `node` for balance.
    pub(crate) fn pass_to(&mut self, node: NodeId, site: &mut Site) {
        if let Some(member) = &mut self.member {
            member.leadership_transfer.pass_to(node, &mut member.raft_log, site);
        }
    }

    /// The client of a blocking request has gone.
    pub(crate) fn abandon(&mut self, request: RequestId, site: &mut Site) {
        match (self.calls.abandon(request, site), self.service()) {
            (Some((node, call)), _) if node != site.id => {
                send_about_group(&[node], self.id, GroupMessage::Cancel(call), site)
            }
            (Some((_, call)), Some(service)) => service.cancel(call),
            (Some(_) | None, _) => {}
        }
    }

    /// The connection to a node broke.
    pub(crate) fn on_broken(&mut self, node: NodeId, site: &mut Site) {
        self.resume(site);
        self.calls.on_broken(node);
        self.status_poll.forget(node);
        if let Some(member) = &mut self.member {
            member.raft_log.raft.on_broken(site.now.time, node);
        }
        if let Some(service) = self.service() {
            service.queue.drop_calls_of(|from| from == node);
            if !active(Mutant::LocksOutlastConnection) {
                service.is_sweep_due |= service.database.on_node_lost(node.0);
            }
        }
    }

    /// Handles a reply of the store, or returns it if the request was not made here.
    pub(crate) fn on_stored(&mut self, token: Token, reply: StoreReply, site: &mut Site) -> Option<StoreReply> {
        if let Some(member) = &mut self.member {
            return member.on_stored(token, reply, site);
        }
        let Some(removal) = self.removal.as_mut().filter(|removal| removal.token == Some(token)) else {
            return Some(reply);
        };
        let is_done = reply == StoreReply::Done;
        if removal.on_stored(reply, &self.pacing, site) {
            self.removal = None;
            self.follow_ring(site);
        } else if is_done {
            self.advance_removal(site);
        }
        None
    }
}
