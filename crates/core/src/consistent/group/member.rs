//! This node's member of a bucket's Raft group: its journal, its snapshot transfers and, while it leads, its service.
//! The leader also drives membership changes: it makes the partition's replicas the voters, and sends the log to the
//! nodes that are to become replicas.

use std::collections::BTreeMap;

use crate::base::id::{NodeId, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::role::{Role, role_of};
use crate::consistent::budget::Held;
use crate::consistent::calls::SILENT_MS;
use crate::consistent::job_context::database_of;
use crate::consistent::leader::leadership_transfer::LeadershipTransfer;
use crate::consistent::leader::service::Service;
use crate::consistent::placement::part_of;
use crate::consistent::raft_log::Journal;
use crate::consistent::raft_log::loader::Loader;
use crate::consistent::reads::stale::StaleReader;
use crate::consistent::records;
use crate::consistent::sending::say;
use crate::consistent::settings::Settings;
use crate::consistent::snapshot_transfer::SnapshotTransfer;
use crate::gossip::liveness::Liveness;
use crate::model::storage::{AtHand, DiskSpace, StoreReply};
use crate::protocol::consistent::{GroupMessage, Header, Status};
use crate::protocol::effect::Notice;
use crate::raft::{self, Effect, Goal, MemberId};
use crate::site::Site;
use bytes::Bytes;

/// The time allowed for a first election, in milliseconds. After that a member without a leader asks for votes often.
const ELECTION_MS: u64 = 1_000;
/// It asks after a random time up to this, in milliseconds.
const PRE_VOTE_MS: u64 = 400;

#[derive(Debug)]
pub(crate) struct GroupMember {
    pub journal: Journal,
    pub transfer: SnapshotTransfer,
    pub service: Option<Service>,
    pub handover: LeadershipTransfer,
    pub stale_reader: StaleReader,
    /// At a leader: the followers that have reported the group as quiescent, and when. The latest comes last.
    pub reporters: Vec<(NodeId, Time)>,
    loader: Loader,
    /// The member ids that other nodes have reported.
    member_ids: BTreeMap<NodeId, MemberId>,
    /// The leader's log does not continue this one, so a snapshot transfer is needed.
    is_behind: bool,
    /// The last term whose leader lacked entries that this member has committed.
    diverged_in: Option<u64>,
    /// The highest term, and when its election may be taken for failed.
    election: (u64, Time),
}

impl GroupMember {
    pub(crate) fn new(mut journal: Journal) -> Self {
        Self {
            transfer: SnapshotTransfer::new(&mut journal),
            stale_reader: StaleReader::new(&mut journal),
            election: (journal.raft.term(), Time(0)),
            journal,
            service: None,
            handover: LeadershipTransfer::default(),
            reporters: Vec::new(),
            loader: Loader::default(),
            member_ids: BTreeMap::new(),
            is_behind: false,
            diverged_in: None,
        }
    }

    /// Does what follows from the last event.
    pub(crate) fn go_on(&mut self, settings: &Settings, storage: Option<&mut (dyn AtHand + '_)>, site: &mut Site) {
        if !self.journal.is_member() {
            return;
        }
        self.handover.is_leaving = settings.is_leaving;
        self.journal.is_fit = !settings.is_leaving && !site.health.slow && site.health.space == DiskSpace::Enough;
        self.journal.keep_to_share(site);
        self.loader.go_on(&self.journal, site);
        if !settings.is_discarding {
            self.transfer.go_on(&mut self.journal, site);
        }
        self.follow_leadership(settings, site);
        while let Some(news) = self.journal.news.pop() {
            self.on_news(news, site);
        }
        if let Some(service) = &mut self.service {
            (service.database).drain_wide_locks(self.journal.raft.is_about_to_hand_over(site.now.time));
            service.run(&mut self.journal, storage, site);
        }
        self.wait_for_wide_locks(site);
        self.handover.observe(&self.journal, site.now.time);
    }

    /// A leader that a move takes away lets the transactions with wide locks finish first. It grants no further ones,
    /// so the wait ends with their timeouts at the latest.
    fn wait_for_wide_locks(&mut self, site: &mut Site) {
        let has_one = |service: &Service| service.has_wide_transaction(&self.journal);
        let waits = !self.journal.raft.may_stay() && self.service.as_ref().is_some_and(has_one);
        if waits != self.journal.raft.delays_abdication() {
            (self.journal).act(site, |raft, now, out| raft.delay_abdication(now, waits, out));
        }
    }

    /// What it holds in memory.
    pub(crate) fn held(&self) -> Held {
        let pages = self.transfer.bytes();
        let service = self.service.as_ref().map(Service::held).unwrap_or_default();
        Held { pages, ..service }.plus(self.journal.held())
    }

    /// True if it waits for other groups to free some of the backlog budget.
    pub(crate) fn is_starved(&self) -> bool {
        match &self.service {
            Some(service) => service.is_starved(&self.journal),
            None => self.journal.is_starved(),
        }
    }

    /// True if this member leads, and could hand over to that node now without harm.
    pub(crate) fn may_pass_to(&self, node: NodeId, now: Time) -> bool {
        let is_calm = self
            .service
            .as_ref()
            .is_some_and(|service| !service.is_in_long_job(now) && !service.has_wide_transaction(&self.journal));
        is_calm && self.handover.steady_successor(node, &self.journal, now).is_some()
    }

    /// A member serves while it leads and lacks no records. Calls that an ended service has not answered are resent.
    fn follow_leadership(&mut self, settings: &Settings, site: &mut Site) {
        let term = self.journal.raft.term();
        if term != self.election.0 {
            let allowed_ms = ELECTION_MS * self.journal.raft.election_backoff();
            self.election = (term, site.now.time.plus_ms(allowed_ms));
        }
        let serves = self.journal.is_leading() && (self.journal.lack.is_none() || active(Mutant::ServesWhileLacking));
        if let Some(ended) = self.service.take_if(|service| !serves || service.term != term) {
            // Nodes without a log would not hear of it until their calls are late.
            let is_voter = |node: NodeId| {
                self.journal
                    .raft
                    .voters()
                    .iter()
                    .any(|member_id| member_id.node == node)
            };
            let own = site.id;
            for node in ended.askers.into_iter().filter(|node| !is_voter(*node) && *node != own) {
                say(
                    &[node],
                    self.journal.group,
                    GroupMessage::Status(self.status(node, site)),
                    site,
                );
            }
        }
        if serves && self.service.is_none() {
            let database = database_of(&self.journal, &settings.languages, site);
            self.service = Some(Service::new(database, &self.journal));
            self.choose_members(site);
        }
    }

    fn on_news(&mut self, news: Effect, site: &mut Site) {
        match (news, &mut self.service, self.journal.raft.leader()) {
            (Effect::Confirmed(heartbeat), Some(service), _) => service.read_index.on_confirmed(heartbeat),
            (Effect::Replaced(member_id), ..) if self.member_ids.get(&member_id.node) != Some(&member_id) => {
                self.member_ids.insert(member_id.node, member_id);
                self.choose_members(site);
            }
            (Effect::Diverged, ..) => self.on_diverged(site),
            (Effect::Behind, _, Some(leader)) => {
                self.is_behind = true;
                say(
                    &[leader.node],
                    self.journal.group,
                    GroupMessage::StatusRequest { is_needed: false },
                    site,
                );
            }
            _ => {}
        }
    }

    /// Any record may show entries that the group has lost, so a snapshot transfer replaces all. Its pages reflect at
    /// least as many entries as this member has applied, and so cover the leader's entries that it has skipped.
    fn on_diverged(&mut self, site: &mut Site) {
        let term = self.journal.raft.term();
        if self.diverged_in.replace(term) != Some(term) {
            let bucket = site.routing.ring().cluster().bucket_of(self.journal.group);
            site.notice(Notice::Diverged { bucket });
            self.on_damage(records::bounds(self.journal.bucket()), site);
        }
    }

    /// Runs a few times a second.
    pub(crate) fn look(&mut self, site: &mut Site) {
        let now = site.now.time;
        if self.journal.raft.leader().is_none() && now >= self.election.1 {
            self.journal.raft.hurry(now.plus_ms(site.random.below(PRE_VOTE_MS)));
        }
        if let Some(service) = &mut self.service {
            service.is_sweep_due = true;
            let is_fit = |node| self.handover.is_fit(node);
            service.shortage.look(&self.journal, is_fit, site);
            service
                .queue
                .drop_calls_of(|node| node != site.id && site.peers.sending_at(node).plus_ms(SILENT_MS) <= now);
            service.queue.drop_late(now);
            if self.journal.raft.has_committed_in_term() {
                self.stale_reader.on_own_commit(self.journal.raft.committed(), now);
            }
        }
        self.choose_members(site);
        let is_cut_off = |node| !site.is_reachable(node) && site.peers.liveness(node) == Liveness::Alive;
        self.journal.reaches_all = !self
            .journal
            .raft
            .voters()
            .iter()
            .any(|member_id| is_cut_off(member_id.node));
        self.handover.look(&mut self.journal, site);
    }

    fn choose_members(&mut self, site: &mut Site) {
        let Some(part) = part_of(self.journal.group, site).filter(|_| self.journal.is_leading()) else {
            return;
        };
        let member_id_of = |node: NodeId| {
            if node == site.id {
                return Some(self.journal.member_id());
            }
            let voting = self
                .journal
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
        self.journal.act(site, |raft, now, out| raft.change(now, goal, out));
    }

    pub(crate) fn on_raft(&mut self, from: NodeId, header: Header, message: raft::Message, site: &mut Site) {
        let journal = &mut self.journal;
        let is_for_this = header.era == journal.era && message.from.node == from && message.to.node == site.id;
        if !is_for_this || !journal.is_member() {
            return;
        }
        self.handover.on_group_message(from, header.is_fit, site.now.time);
        let (sender, term, mut commit) = (message.from, message.term, None);
        if let raft::Rpc::Append(append) = &message.rpc {
            self.is_behind &= append.is_start;
            commit = Some(append.commit);
        }
        journal.on_raft(header, message, site);
        let is_of_leader = journal.raft.leader() == Some(sender) && journal.raft.term() == term;
        if let Some(index) = commit.filter(|_| is_of_leader && journal.raft.has_committed_in_term()) {
            self.stale_reader.on_leader_commit(index, site.now.time);
        }
    }

    /// This member's reply to a status request.
    pub(crate) fn status(&self, asker: NodeId, site: &Site) -> Status {
        let (journal, raft) = (&self.journal, &self.journal.raft);
        let is_out = raft
            .settled_voters()
            .is_some_and(|voters| voters.iter().all(|member_id| member_id.node != asker));
        let part =
            part_of(journal.group, site).filter(|part| matches!(role_of(asker, part), Role::Former | Role::Nobody));
        Status {
            member_id: journal.is_member().then(|| journal.member_id()),
            era: journal.era,
            term: raft.term(),
            is_leading: journal.is_leading(),
            voters: raft.voters().to_vec(),
            last: raft.last(),
            trimmed: raft.trimmed(),
            is_refilling: journal.lack.as_ref().is_some_and(|lack| lack.is_refill),
            start: raft.start_at(journal.stored()).filter(|_| journal.lack.is_none()),
            time_ms: journal.time_ms(site.now.time),
            dismissed_at: part.filter(|_| is_out && journal.is_leading()).map(|part| part.epoch),
        }
    }

    /// True if a status comes from a leader that is no older than any that this member has heard of.
    pub(crate) fn follows(&self, status: &Status) -> bool {
        status.is_leading && status.era == self.journal.era && status.term >= self.journal.raft.term()
    }

    /// A member that is behind gives up its records only for those of a leader that has them all.
    pub(crate) fn on_status(&mut self, status: &Status, site: &mut Site) {
        if let Some(leader) = status
            .member_id
            .filter(|_| status.is_leading && status.era == self.journal.era && status.term < self.journal.raft.term())
        {
            // Else a removed member that once stood for election would never believe its dismissal.
            self.journal.act(site, |raft, _, out| raft.on_older_leader(leader, out));
        }
        if let Some(start) = status.start.clone()
            && self.follows(status)
            && status.term == self.journal.raft.term()
            && std::mem::take(&mut self.is_behind)
        {
            self.journal.restart_at(start, status.time_ms, site);
            self.transfer.begin_again(&mut self.journal);
        }
    }

    /// The records between two names of the store are damaged. The token names the write that notes it.
    pub(crate) fn on_damage(&mut self, range: (Bytes, Bytes), site: &mut Site) -> Token {
        self.transfer.begin_again(&mut self.journal);
        self.service = None;
        self.journal.begin_lack(range, site)
    }

    /// Handles a reply of the store, or returns it if the request was not made here.
    pub(crate) fn on_stored(&mut self, token: Token, reply: StoreReply, site: &mut Site) -> Option<StoreReply> {
        if let Some(service) = self.service.as_mut().filter(|service| service.awaits(token)) {
            service.on_stored(reply, site);
            None
        } else if self.stale_reader.awaits(token) {
            self.stale_reader.on_stored(reply, site);
            None
        } else if self.loader.awaits(token) {
            self.loader.on_stored(reply, &mut self.journal, site);
            None
        } else if self.journal.on_stored(token, reply == StoreReply::Done, site) {
            None
        } else {
            self.transfer.on_stored(token, reply, &mut self.journal, site)
        }
    }

    /// True if a move need not wait for this member, which has this role in it.
    pub(crate) fn has_done_its_share(&self, role: Role) -> bool {
        let (raft, member_id) = (&self.journal.raft, self.journal.member_id());
        let is_caught_up = self.journal.lack.is_none() && raft.leader().is_some() && raft.last().term == raft.term();
        match role {
            _ if active(Mutant::MovesWithoutGroup) => true,
            Role::Target => is_caught_up,
            Role::Joining => is_caught_up && raft.settled_voters().is_some_and(|voters| voters.contains(&member_id)),
            Role::Former => false,
            Role::Replica | Role::Leaving | Role::Nobody => true,
        }
    }

    /// When the next turn is to end.
    pub(crate) fn due(&self, settings: &Settings, now: Time) -> Time {
        let service = self.service.as_ref();
        let due = service
            .map_or(Time::NEVER, |service| service.due(&self.journal, now))
            .min(self.journal.due())
            .min(self.stale_reader.due(now));
        if settings.is_discarding || !self.journal.is_member() {
            due
        } else {
            due.min(self.transfer.due(&self.journal))
        }
    }
}
