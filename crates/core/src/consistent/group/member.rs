//! This node's member of a bucket's Raft group: its Raft log, its snapshot transfers and, while it leads, its
//! *service*, which runs the clients' jobs. The leader also drives membership changes: it makes the partition's
//! replicas the voters, and sends the log to the nodes that are to become replicas. A *member id* is a node's identity
//! in Raft, which it changes when its disk may have forgotten a vote. An *era* names one founding of the group: a new
//! one begins when it is founded anew after losing its majority.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::Table;

use crate::base::id::{NodeId, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::role::{Role, role_of};
use crate::consistent::budget::Held;
use crate::consistent::calls::SILENT_MS;
use crate::consistent::group_messages::send_about_group;
use crate::consistent::job_context::database_of;
use crate::consistent::leader::leadership_transfer::LeadershipTransfer;
use crate::consistent::leader::service::{CATCH_UP_MS, Service};
use crate::consistent::pacing::Pacing;
use crate::consistent::placement::part_of;
use crate::consistent::raft_log::RaftLog;
use crate::consistent::raft_log::loader::Loader;
use crate::consistent::reads::stale::StaleReader;
use crate::consistent::records;
use crate::consistent::settings::Settings;
use crate::consistent::snapshot_transfer::SnapshotTransfer;
use crate::gossip::liveness::Liveness;
use crate::model::bucket::TABLES_BUCKET_ID;
use crate::model::key::RecordKey;
use crate::model::storage::{CachedRecords, DiskSpace, StoreReply};
use crate::protocol::consistent::{GroupMessage, Header, Status};
use crate::protocol::effect::Notice;
use crate::raft::{self, Effect, Goal, MemberId};
use crate::site::Site;

/// The time allowed for a first election, in milliseconds. After that a member without a leader asks for votes often.
const ELECTION_MS: u64 = 1_000;
/// Such a member starts its next pre-vote after a random delay of up to this many milliseconds.
const PRE_VOTE_MS: u64 = 400;
/// After so many milliseconds without a leader, much may have expired that the sweep has yet to delete.
const LONG_GAP_MS: u64 = 2_000;

#[derive(Debug)]
pub(crate) struct GroupMember {
    pub raft_log: RaftLog,
    pub transfer: SnapshotTransfer,
    pub service: Option<Service>,
    pub leadership_transfer: LeadershipTransfer,
    pub stale_reader: StaleReader,
    /// At a leader: the followers that have reported the group as quiescent, and when. The latest comes last.
    pub reporters: Vec<(NodeId, Time)>,
    loader: Loader,
    /// The member ids that other nodes have reported.
    member_ids: BTreeMap<NodeId, MemberId>,
    /// The leader's log does not continue this one, so a snapshot transfer is needed.
    is_behind: bool,
    /// The last term whose leader lacked entries that this member has committed. The repair starts once in each term.
    diverged_in: Option<u64>,
    /// The highest term that this member has seen.
    election_term: u64,
    /// When the election of that term counts as failed, if it has brought no leader.
    election_fails_at: Time,
    /// From when the present time without a leader counts as long. After a restart it does at once.
    long_gap_at: Time,
}

impl GroupMember {
    pub(crate) fn new(mut raft_log: RaftLog, pacing: &Rc<Pacing>) -> Self {
        Self {
            transfer: SnapshotTransfer::new(&mut raft_log, Rc::clone(pacing)),
            stale_reader: StaleReader::new(&mut raft_log),
            election_term: raft_log.raft.term(),
            election_fails_at: Time(0),
            long_gap_at: if raft_log.has_restarted() { Time(0) } else { Time::NEVER },
            raft_log,
            service: None,
            leadership_transfer: LeadershipTransfer::default(),
            reporters: Vec::new(),
            loader: Loader::default(),
            member_ids: BTreeMap::new(),
            is_behind: false,
            diverged_in: None,
        }
    }

    /// Runs after each event: advances the log, the snapshot transfer and, at a leader, the jobs.
    pub(crate) fn advance(
        &mut self,
        settings: &Settings,
        storage: Option<&mut (dyn CachedRecords + '_)>,
        site: &mut Site,
    ) {
        if !self.raft_log.is_member() {
            return;
        }
        self.leadership_transfer.is_leaving = settings.is_leaving;
        self.raft_log.is_fit = !settings.is_leaving && !site.health.slow && site.health.space == DiskSpace::Enough;
        self.raft_log.keep_to_share(site);
        self.loader.advance(&self.raft_log, site);
        // The store may still remove records of a damaged file, and with them what a page has just written.
        if !settings.is_discarding {
            self.transfer.advance(&mut self.raft_log, site);
        }
        self.follow_leadership(settings, site);
        while let Some(news) = self.raft_log.news.pop() {
            self.on_news(news, site);
        }
        if let Some(service) = &mut self.service {
            (service.database).drain_wide_locks(self.raft_log.raft.is_about_to_hand_over(site.now.time));
            service.run(&mut self.raft_log, storage, site);
        }
        if !active(Mutant::LeavesWithWideLock) {
            self.wait_for_wide_locks(site);
        }
        self.leadership_transfer.observe(&self.raft_log, site.now.time);
    }

    /// If a partition move takes this leader out of the group, delays its stepping down until the transactions with
    /// wide locks (on a range of slots) have finished. It grants no further such locks, so the wait ends with their
    /// timeouts at the latest.
    fn wait_for_wide_locks(&mut self, site: &mut Site) {
        let has_one = |service: &Service| service.has_wide_transaction(&self.raft_log);
        let waits = !self.raft_log.raft.may_stay() && self.service.as_ref().is_some_and(has_one);
        if waits != self.raft_log.raft.delays_abdication() {
            (self.raft_log).act(site, |raft, now, out| raft.delay_abdication(now, waits, out));
        }
    }

    /// What the member holds in memory.
    pub(crate) fn held(&self) -> Held {
        let pages = self.transfer.bytes();
        let service = self.service.as_ref().map(Service::held).unwrap_or_default();
        Held { pages, ..service }.plus(self.raft_log.held())
    }

    /// True if the member waits for other groups to free some of the backlog budget.
    pub(crate) fn is_starved(&self) -> bool {
        match &self.service {
            Some(service) => service.is_starved(&self.raft_log),
            None => self.raft_log.is_starved(),
        }
    }

    /// True if this member leads, and could hand over to that node now without harm.
    pub(crate) fn may_pass_to(&self, node: NodeId, now: Time) -> bool {
        let is_calm = self
            .service
            .as_ref()
            .is_some_and(|service| !service.is_in_long_job(now) && !service.has_wide_transaction(&self.raft_log));
        is_calm
            && self
                .leadership_transfer
                .steady_successor(node, &self.raft_log, now)
                .is_some()
    }

    /// Starts or ends the service, which runs while this member leads and lacks no records. Callers resend the calls
    /// that an ended service has not answered.
    fn follow_leadership(&mut self, settings: &Settings, site: &mut Site) {
        let term = self.raft_log.raft.term();
        if term != self.election_term {
            let allowed_ms = ELECTION_MS * self.raft_log.raft.election_backoff();
            self.election_term = term;
            self.election_fails_at = site.now.time.plus_ms(allowed_ms);
        }
        let ends_long_gap = self.follow_gap(site);
        let serves =
            self.raft_log.is_leading() && (self.raft_log.missing.is_none() || active(Mutant::ServesWhileLacking));
        if let Some(ended) = self.service.take_if(|service| !serves || service.term != term) {
            // Callers that are not voters would not learn of the change until their calls are late, so they are told.
            let is_voter = |node: NodeId| {
                self.raft_log
                    .raft
                    .voters()
                    .iter()
                    .any(|member_id| member_id.node == node)
            };
            let own = site.id;
            for node in ended
                .callers
                .into_iter()
                .filter(|node| !is_voter(*node) && *node != own)
            {
                send_about_group(
                    &[node],
                    self.raft_log.group,
                    GroupMessage::Status(self.status(node, site)),
                    site,
                );
            }
        }
        if serves && self.service.is_none() {
            let table = Table::new(&settings.tables, site.random.next_u64());
            let database = database_of(&self.raft_log, &settings.languages, site).with_table(table);
            self.service = Some(Service::new(database, &self.raft_log, ends_long_gap));
            self.choose_members(site);
        }
    }

    /// Keeps track of the time without a leader. True if a long one has just ended.
    fn follow_gap(&mut self, site: &Site) -> bool {
        let now = site.now.time;
        if self.raft_log.raft.leader().is_none() {
            self.long_gap_at = self.long_gap_at.min(now.plus_ms(LONG_GAP_MS));
            return false;
        }
        let was_long = std::mem::replace(&mut self.long_gap_at, Time::NEVER) <= now;
        // Only the leader's sweep finds the expired items of DynamoDB's tables. Its deletions must come here first.
        if was_long && site.routing.ring().cluster().bucket_of(self.raft_log.group) == Some(TABLES_BUCKET_ID) {
            self.stale_reader.paused_until = now.plus_ms(CATCH_UP_MS + 4 * raft::HEARTBEAT_MS);
        }
        was_long
    }

    fn on_news(&mut self, news: Effect, site: &mut Site) {
        match (news, &mut self.service, self.raft_log.raft.leader()) {
            (Effect::Confirmed(heartbeat), Some(service), _) => {
                (service.read_index).on_confirmed(heartbeat, &self.raft_log, site.now.time);
            }
            (Effect::Replaced(member_id), ..) if self.member_ids.get(&member_id.node) != Some(&member_id) => {
                self.member_ids.insert(member_id.node, member_id);
                self.choose_members(site);
            }
            (Effect::Diverged, ..) => self.on_diverged(site),
            (Effect::Behind, _, Some(leader)) => {
                self.is_behind = true;
                send_about_group(
                    &[leader.node],
                    self.raft_log.group,
                    GroupMessage::StatusRequest { is_needed: false },
                    site,
                );
            }
            _ => {}
        }
    }

    /// Handles a leader that lacks entries which this member has committed. Any record may reflect those entries, so a
    /// snapshot transfer replaces all. Its pages reflect at least as many entries as this member has applied, and so
    /// cover the leader's entries that this member has skipped.
    fn on_diverged(&mut self, site: &mut Site) {
        let term = self.raft_log.raft.term();
        if self.diverged_in.replace(term) != Some(term) {
            let bucket = site.routing.ring().cluster().bucket_of(self.raft_log.group);
            site.notice(Notice::Diverged { bucket });
            self.on_damage(records::bounds(self.raft_log.bucket()), site);
        }
    }

    /// Does the periodic work, a few times a second: elections, the sweep of expired keys, dropping dead calls,
    /// membership and leadership transfer.
    pub(crate) fn check(&mut self, site: &mut Site) {
        let now = site.now.time;
        if self.raft_log.raft.leader().is_none() && now >= self.election_fails_at {
            self.raft_log
                .raft
                .hasten_pre_vote(now.plus_ms(site.random.below(PRE_VOTE_MS)));
        }
        if let Some(service) = &mut self.service {
            service.is_sweep_due = true;
            let is_fit = |node| self.leadership_transfer.is_fit(node);
            service.disk_shortage.check(&self.raft_log, is_fit, site);
            service
                .queue
                .drop_calls_of(|node| node != site.id && site.peers.sending_at(node).plus_ms(SILENT_MS) <= now);
            service.queue.drop_late(now);
            if self.raft_log.raft.has_committed_in_term() {
                self.stale_reader.on_own_commit(self.raft_log.raft.committed(), now);
            }
        }
        self.raft_log.keep_calendar(site);
        self.choose_members(site);
        let is_cut_off = |node| !site.is_reachable(node) && site.peers.liveness(node) == Liveness::Alive;
        self.raft_log.reaches_all = !self
            .raft_log
            .raft
            .voters()
            .iter()
            .any(|member_id| is_cut_off(member_id.node));
        self.leadership_transfer.check(&mut self.raft_log, site);
    }

    fn choose_members(&mut self, site: &mut Site) {
        let Some(part) = part_of(self.raft_log.group, site) else {
            return;
        };
        if !self.raft_log.is_leading() {
            return;
        }
        let member_id_of = |node: NodeId| {
            if node == site.id {
                return Some(self.raft_log.member_id());
            }
            let voting = self
                .raft_log
                .raft
                .voters()
                .iter()
                .rfind(|member_id| member_id.node == node);
            // A node that is addressed by a wrong member id replies with the right one.
            let member_id = self
                .member_ids
                .get(&node)
                .or(voting)
                .copied()
                .unwrap_or(MemberId { node, number: 0 });
            site.peers.is_known(node).then_some(member_id)
        };
        let goal = Goal {
            voters: part.next_replicas().into_iter().filter_map(member_id_of).collect(),
            learners: part.wanted().into_iter().filter_map(member_id_of).collect(),
        };
        self.raft_log.act(site, |raft, now, out| raft.change(now, goal, out));
    }

    pub(crate) fn on_raft(&mut self, from: NodeId, header: Header, message: raft::Message, site: &mut Site) {
        let raft_log = &mut self.raft_log;
        let is_for_this = header.era == raft_log.era && message.from.node == from && message.to.node == site.id;
        // Terms and indexes of different eras can't be compared, and a member id must be durable before it is used.
        if !is_for_this || !raft_log.is_member() {
            return;
        }
        self.leadership_transfer
            .on_group_message(from, header.is_fit, site.now.time);
        let sender = message.from;
        let term = message.term;
        let mut commit = None;
        if let raft::Rpc::Append(append) = &message.rpc {
            // A leader that has earlier entries may yet find a match, which would spare the snapshot transfer.
            self.is_behind &= append.is_start;
            commit = Some(append.commit);
        }
        raft_log.on_raft(header, message, site);
        let is_of_leader = raft_log.raft.leader() == Some(sender) && raft_log.raft.term() == term;
        if let Some(index) = commit
            && is_of_leader
            && raft_log.raft.has_committed_in_term()
        {
            self.stale_reader.on_leader_commit(index, site.now.time);
        }
    }

    /// This member's reply to a status request.
    pub(crate) fn status(&self, asker: NodeId, site: &Site) -> Status {
        let raft_log = &self.raft_log;
        let raft = &self.raft_log.raft;
        let is_out = raft
            .settled_voters()
            .is_some_and(|voters| voters.iter().all(|member_id| member_id.node != asker));
        let part =
            part_of(raft_log.group, site).filter(|part| matches!(role_of(asker, part), Role::Former | Role::Nobody));
        let left_part = if is_out && raft_log.is_leading() { part } else { None };
        Status {
            member_id: (raft_log.is_member() || raft_log.is_superseded()).then(|| raft_log.member_id()),
            era: raft_log.era,
            term: raft.term(),
            is_leading: raft_log.is_leading(),
            voters: raft.voters().to_vec(),
            last: raft.last(),
            trimmed: raft.trimmed(),
            is_refilling: raft_log.missing.as_ref().is_some_and(|missing| missing.is_refill),
            start: if raft_log.missing.is_none() {
                raft.start_at(raft_log.stored())
            } else {
                None
            },
            time: raft_log.time(site.now.time),
            dismissed_at: left_part.map(|part| part.epoch),
        }
    }

    /// True if a status comes from a leader that is no older than any that this member has heard of.
    pub(crate) fn follows(&self, status: &Status) -> bool {
        status.is_leading && status.era == self.raft_log.era && status.term >= self.raft_log.raft.term()
    }

    /// Handles another node's status. A member that is behind restarts its log, and so gives up its records, only for a
    /// current leader that lacks none.
    pub(crate) fn on_status(&mut self, status: &Status, site: &mut Site) {
        if self.raft_log.is_superseded() {
            if let Some(successor) = self.raft_log.successor(status, site) {
                *self = Self::new(successor, &self.transfer.pacing);
            }
            return;
        }
        if let Some(leader) = status.member_id
            && status.is_leading
            && status.era == self.raft_log.era
            && status.term < self.raft_log.raft.term()
        {
            // Tell the leader of this member's higher term. Otherwise a removed member that once stood for election
            // would ignore that leader for ever, and never learn of its removal.
            self.raft_log
                .act(site, |raft, _, out| raft.on_older_leader(leader, out));
        }
        if let Some(start) = status.start.clone()
            && self.follows(status)
            && status.term == self.raft_log.raft.term()
            && std::mem::take(&mut self.is_behind)
        {
            self.raft_log.restart_at(start, status.time, site);
            self.transfer.begin_again(&mut self.raft_log);
        }
    }

    /// Marks a range of store keys as damaged, so that a snapshot transfer replaces it. The token names the write that
    /// makes the mark durable.
    pub(crate) fn on_damage(&mut self, range: (Bytes, Bytes), site: &mut Site) -> Token {
        self.transfer.begin_again(&mut self.raft_log);
        self.service = None;
        self.raft_log.add_missing_range(range, site)
    }

    /// Fetches a damaged record from another member. If a snapshot transfer is under way, the record follows it.
    pub(crate) fn fetch(&mut self, key: &RecordKey, site: &mut Site) {
        if self.raft_log.missing.is_none() {
            self.service = None;
            self.raft_log.set_missing_record(key, site);
        }
    }

    /// Handles a reply of the store, or returns it if the request was not made here.
    pub(crate) fn on_stored(&mut self, token: Token, reply: StoreReply, site: &mut Site) -> Option<StoreReply> {
        if let Some(service) = self.service.as_mut().filter(|service| service.awaits(token)) {
            service.on_stored(reply, &self.raft_log, site);
            None
        } else if self.stale_reader.awaits(token) {
            self.stale_reader.on_stored(reply, site);
            None
        } else if self.loader.awaits(token) {
            self.loader.on_stored(reply, &mut self.raft_log, site);
            None
        } else if self.raft_log.on_stored(token, reply == StoreReply::Done, site) {
            None
        } else {
            self.transfer.on_stored(token, reply, &mut self.raft_log, site)
        }
    }

    /// True if the move of the group's partition need not wait for this member, whose node has this role in the move.
    pub(crate) fn has_done_its_share(&self, role: Role) -> bool {
        let raft = &self.raft_log.raft;
        let member_id = self.raft_log.member_id();
        let is_caught_up =
            self.raft_log.missing.is_none() && raft.leader().is_some() && raft.last().term == raft.term();
        match role {
            _ if active(Mutant::MovesWithoutGroup) => true,
            Role::Target => is_caught_up,
            Role::Joining => is_caught_up && raft.settled_voters().is_some_and(|voters| voters.contains(&member_id)),
            Role::Former => false,
            Role::Replica | Role::Leaving | Role::Nobody => true,
        }
    }

    /// When the member next has work to do.
    pub(crate) fn due(&self, settings: &Settings, now: Time) -> Time {
        let service = self.service.as_ref();
        let due = service
            .map_or(Time::NEVER, |service| service.due(&self.raft_log, now))
            .min(self.raft_log.due())
            .min(self.stale_reader.due(now));
        if settings.is_discarding || !self.raft_log.is_member() {
            due
        } else {
            due.min(self.transfer.due(&self.raft_log))
        }
    }
}
