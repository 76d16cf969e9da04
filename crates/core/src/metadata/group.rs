//! This node's part in the cluster group, the Raft group that decides on members, buckets and the ring. A few members
//! vote (`raft`); every node pulls committed entries from its peers, at once when a message names a newer ring, and
//! once a second from a random peer. So changes reach a thousand nodes quickly, and cost the leader little. A *rescue*
//! founds the group anew after it has lost its majority for good, and begins a new *era* of its log.

use std::fmt;

use crate::base::id::{CLUSTER_GROUP, NodeId, Token};
use crate::base::limits::FRAME_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::random::Random;
use crate::base::time::Time;
use crate::cluster::rescue::era_of;
use crate::cluster::{Cluster, Command, NoRescue, Snapshot, drawn_member_id};
use crate::gossip::liveness::Liveness;
use crate::metadata::batching::Gathering;
use crate::metadata::divergence::Divergence;
use crate::metadata::log::MetadataLog;
use crate::model::storage::{BootState, GroupLog, LogChange, StoreOp};
use crate::protocol::message::Message;
use crate::protocol::metadata::ClusterMessage;
use crate::raft::{self, Raft};
use crate::site::Site;

/// How often a node asks a random peer for new entries, in milliseconds.
const ASK_MS: u64 = 1_000;
/// A node that knows of a newer ring repeats its request after so long, in milliseconds: client requests wait for the
/// reply.
const ASK_AGAIN_MS: u64 = 20;
/// A node tells so many peers at once that it has a new ring. Each of them does the same.
const TOLD_MAX: usize = 16;
/// A longer proposal of a peer is dropped. Its entry might fit into no frame, and nothing could be decided after it.
const PROPOSAL_BYTES_MAX: usize = FRAME_BYTES_MAX / 2;
/// A voter that is dead for this long is replaced, in milliseconds: most nodes are back before.
const AWAY_MS: u64 = 600_000;
/// A group may be rescued when no leader was heard of for so long, in milliseconds: several elections.
const LEADERLESS_MS: u64 = 10_000;

#[derive(Debug)]
pub struct Group {
    random: Random,
    metadata_log: MetadataLog,
    /// A log that replaces the metadata log once it is on the disk. Until then the current log takes no part in Raft.
    next: Option<(Token, GroupLog)>,
    gathering: Gathering,
    divergence: Divergence,
    ask_at: Time,
    /// The applied index at this node's last request for a newer ring, and the time of that request.
    asked: (u64, Time),
    /// When this node last heard of a leader.
    led_at: Time,
    /// False if this node started as the only voter, until a peer says that it knows no later entry. The node does not
    /// lead before that: on a restored disk it would decide an entry a second time.
    is_confirmed: bool,
}

/// A one-line summary of the group's state.
impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let applied = self.metadata_log.applied();
        let raft = self.metadata_log.raft();
        write!(
            f,
            "entry {applied}, led by {:?}, voters {:?}",
            raft.leader(),
            raft.voters()
        )
    }
}

/// Which member a disk belongs to, and of which cluster; `None` if it has neither founded nor joined one.
#[must_use]
pub fn known(boot: &BootState) -> Option<(NodeId, Cluster)> {
    let group = Group::open(boot, 0, Time(0))?;
    Some((group.node(), group.cluster().clone()))
}

impl Group {
    /// Opens the group from the boot state; `None` if the disk knows no cluster.
    #[must_use]
    pub fn open(boot: &BootState, seed: u64, now: Time) -> Option<Self> {
        let mut random = Random::new(seed);
        let log = boot.logs.iter().find(|log| log.group == CLUSTER_GROUP)?;
        let metadata_log = MetadataLog::open(log, random.next_u64(), now)?;
        let members = metadata_log.cluster().living().count();
        Some(Self {
            is_confirmed: members == 1 || metadata_log.raft().voters() != [metadata_log.member_id()],
            metadata_log,
            random,
            next: None,
            gathering: Gathering::default(),
            divergence: Divergence::default(),
            ask_at: now,
            asked: (0, now),
            led_at: now,
        })
    }

    /// This node.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.metadata_log.member_id().node
    }

    /// The cluster, as far as this node knows it durably.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        self.metadata_log.cluster()
    }

    /// The cluster state as a snapshot, for a node that is to start its log from it.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.metadata_log.snapshot()
    }

    /// True if this node leads the group.
    #[must_use]
    pub fn is_leading(&self) -> bool {
        self.metadata_log.is_leading() && self.next.is_none()
    }

    /// Who leads. Only voters know that.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.metadata_log.raft().leader().map(|member_id| member_id.node)
    }

    /// True if this node has heard of no leader for several elections.
    #[must_use]
    pub fn is_leaderless(&self, now: Time) -> bool {
        self.leader().is_none() && self.led_at.plus_ms(LEADERLESS_MS) <= now
    }

    /// Who votes, as far as this node knows.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.metadata_log.raft().voters().iter().map(|voter| voter.node)
    }

    /// When `advance` is due.
    #[must_use]
    pub fn due(&self) -> Time {
        match self.next {
            Some(_) => Time::NEVER,
            None if !self.is_confirmed => self.ask_at,
            None => self
                .ask_at
                .min(self.metadata_log.raft().deadline())
                .min(self.gathering.due()),
        }
    }

    /// Acts on the timers that are due: Raft's own, batched proposals, the choice of voters, and the poll of a peer.
    pub fn advance(&mut self, site: &mut Site) {
        let now = site.now.time;
        if now < self.due() {
            return;
        }
        if site.out_of_service {
            // The store has failed. As a leader this node would apply nothing, and its planner would plan on an old
            // cluster state for ever.
            self.act(site, |raft, now, _| raft.on_time_without_disk(now));
        } else if self.is_confirmed {
            self.act(site, |raft, now, out| raft.on_time(now, out));
        }
        if let Some(steps) = self.gathering.take_due(now) {
            self.write(&steps, site);
        }
        if self.leader().is_some() {
            self.led_at = now;
        }
        if self.is_leading() {
            let is_dead = |node| node != site.id && site.peers.liveness(node) == Liveness::Dead;
            let is_away = |node: &NodeId| is_dead(*node) && site.peers.since(*node).plus_ms(AWAY_MS) <= now;
            let away: Vec<NodeId> = self.cluster().members().map(|(id, _)| id).filter(is_away).collect();
            self.metadata_log.choose_voters(|node| away.contains(&node), site);
            self.hand_over_if_slow(site);
        }
        if now >= self.ask_at {
            self.ask_at = now.plus_ms(if self.is_confirmed { ASK_MS } else { ASK_MS / 10 });
            let mut peers = self.draw_peers(1, site);
            let has_diverged = self.divergence.take_found();
            if has_diverged && self.is_leading() {
                self.reconcile(site);
            } else if has_diverged || self.led_at.plus_ms(LEADERLESS_MS / 2) <= now {
                peers.extend(self.voters().filter(|node| site.peers.is_up(*node)));
            }
            let digest = self.divergence.digest(&self.metadata_log);
            self.ask(&peers, Some(digest), site);
        }
    }

    fn reconcile(&mut self, site: &mut Site) {
        let command = self.divergence.reconcile(&self.metadata_log, site);
        if let Some(command) = command.filter(|command| command.to_bytes().len() <= PROPOSAL_BYTES_MAX) {
            self.write(&command, site);
        }
    }

    /// Hands leadership to a faster voter if this disk is slow. The leader's planner sees an entry only once it is on
    /// the leader's disk, so a slow one holds up every change.
    fn hand_over_if_slow(&mut self, site: &mut Site) {
        let is_faster = |member_id: &raft::MemberId| {
            !site.circuits.says_slow(member_id.node)
                && (site.health.slow || self.metadata_log.timing().is_much_faster(*member_id))
        };
        let successor = self.metadata_log.raft().successors(site.now.time).find(is_faster);
        if let Some(successor) = successor {
            self.act(site, |raft, now, out| raft.hand_over(now, successor, out));
        }
    }

    fn act(&mut self, site: &mut Site, action: impl FnOnce(&mut Raft, Time, &mut Vec<raft::Effect>)) {
        if self.next.is_none() {
            self.metadata_log.act(site, action);
        }
    }

    fn draw_peers(&mut self, count: usize, site: &Site) -> Vec<NodeId> {
        let mut peers: Vec<NodeId> = site.peers.up().collect();
        let count = count.min(peers.len());
        let draw = |_| peers.swap_remove(self.random.below(peers.len() as u64) as usize);
        (0..count).map(draw).collect()
    }

    /// Tells some random peers that this node has a new ring. An empty message does, since every message names its
    /// sender's ring.
    pub(crate) fn spread_news(&mut self, site: &mut Site) {
        let peers = self.draw_peers(TOLD_MAX, site);
        if !peers.is_empty() {
            site.send(&peers, Message::Pulse);
        }
    }

    /// A message names the ring of its sender: if that is a newer one, the sender is asked for it.
    pub(crate) fn on_ring_number(&mut self, from: NodeId, number: u64, site: &mut Site) {
        let applied = self.metadata_log.applied();
        let now = site.now.time;
        if number <= applied || number <= self.metadata_log.raft().settled() {
            return;
        }
        if self.asked.0 != applied || self.asked.1.plus_ms(ASK_AGAIN_MS) <= now {
            self.asked = (applied, now);
            self.ask(&[from], None, site);
        }
    }

    fn ask(&self, peers: &[NodeId], digest: Option<u64>, site: &mut Site) {
        if !peers.is_empty() && !active(Mutant::NewsUnasked) {
            let after = self.metadata_log.applied();
            site.send(peers, Message::Cluster(ClusterMessage::Ask { after, digest }));
        }
    }

    /// Handles a peer's request for entries, its reply to one, or its proposal.
    pub fn on_message(&mut self, from: NodeId, message: ClusterMessage, site: &mut Site) {
        match message {
            ClusterMessage::Ask { after, digest } => {
                if let Some(digest) = digest {
                    self.divergence.compare(after, digest, &self.metadata_log);
                }
                let is_led = self.leader().is_some();
                let answer = self
                    .metadata_log
                    .since(after)
                    .unwrap_or(ClusterMessage::Level { is_led });
                site.send(&[from], Message::Cluster(answer));
            }
            ClusterMessage::Entries { after, entries } if self.is_of_this_era(after) => {
                self.led_at = site.now.time;
                self.act(site, |raft, _, out| raft.learn(after, entries, out));
            }
            ClusterMessage::Snapshot(bytes) => {
                if let Some(snapshot) = Snapshot::from_bytes(&bytes) {
                    self.on_snapshot(snapshot, site);
                }
            }
            // Proposals count only from a peer whose disk is verified: an old disk may hold less than its node
            // believes.
            ClusterMessage::Propose(command) if site.peers.is_introduced(from) => {
                // A follower does not forward a proposal, since the sender has sent it to all voters.
                if self.is_leading()
                    && command.len() <= PROPOSAL_BYTES_MAX
                    && let Some(command) = Command::from_bytes(&command)
                {
                    self.propose(command, site);
                }
            }
            ClusterMessage::Level { is_led } => {
                self.is_confirmed = true;
                if is_led {
                    self.led_at = site.now.time;
                }
            }
            ClusterMessage::Entries { .. } | ClusterMessage::Propose(_) => {}
        }
    }

    /// Takes the snapshot of another node, if it is a newer one of this cluster.
    pub(crate) fn on_snapshot(&mut self, snapshot: Snapshot, site: &mut Site) {
        let ours = self.cluster();
        let theirs = &snapshot.cluster;
        let is_ours = theirs.id() == ours.id() && theirs.partitions() == ours.partitions();
        if !is_ours || snapshot.start.at.index <= self.metadata_log.applied() || self.next.is_some() {
            return;
        }
        if self.is_of_this_era(snapshot.start.at.index) {
            self.metadata_log.take(snapshot, site);
        } else {
            // The snapshot comes from a rescue, whose node leads now. That counts as hearing of a leader, which forbids
            // a second rescue here that would undo the first one's decisions.
            if !active(Mutant::RescuedTwice) {
                self.led_at = site.now.time;
            }
            let log = snapshot.log_of(site.id, self.random.next_u64());
            self.replace(log, site);
        }
    }

    fn is_of_this_era(&self, index: u64) -> bool {
        era_of(index) == era_of(self.metadata_log.applied())
    }

    /// Handles a Raft message from a member that acts on the ring of this number.
    pub(crate) fn on_raft(&mut self, from: NodeId, number: u64, message: raft::Message, site: &mut Site) {
        // A node whose store has failed can write no entry. If it answered, the leader would count on it.
        if site.out_of_service {
            return;
        }
        if message.from.node == from && message.to.node == site.id && self.is_of_this_era(number) {
            self.act(site, |raft, now, out| raft.on(now, message, out));
        }
    }

    /// The connection to a peer broke.
    pub(crate) fn on_broken(&mut self, node: NodeId, site: &mut Site) {
        self.act(site, |raft, now, _| raft.on_broken(now, node));
    }

    /// The link to a node lags.
    pub(crate) fn on_lag(&mut self, node: NodeId, lag: raft::Lag, site: &mut Site) {
        self.act(site, |raft, now, _| raft.on_lag(now, node, lag));
    }

    /// Proposes a command, here or through the leader. It may get lost, and may be proposed again.
    pub fn propose(&mut self, command: Command, site: &mut Site) {
        if !self.is_leading() {
            let voters: Vec<NodeId> = self.voters().filter(|node| *node != site.id).collect();
            if !voters.is_empty() {
                site.send(&voters, Message::Cluster(ClusterMessage::Propose(command.to_bytes())));
            }
            return;
        }
        let entry = match command {
            Command::Steps(steps) => self.gathering.add(steps, site.now.time),
            other => Some(other),
        };
        if let Some(entry) = entry {
            self.write(&entry, site);
        }
    }

    /// Appends a command to the log. It is dropped unless this node still leads, and Raft takes proposals now.
    fn write(&mut self, command: &Command, site: &mut Site) {
        self.act(site, |raft, _, out| _ = raft.propose(command.to_bytes(), out));
    }

    /// Takes a new member id (this node's identity in Raft), because a peer remembers boots that this disk does not
    /// know, so it may have forgotten a vote. `later_boots` has the seeds of this node's boots since, and the new id is
    /// drawn from the first. An id that one of those boots has drawn has forgotten nothing and is kept, or each further
    /// peer that remembers the lost boots would cost the group a voter again.
    pub fn forget(&mut self, later_boots: &[u64], site: &mut Site) {
        let has_drawn = |seed: &u64| drawn_member_id(site.id, *seed) == self.metadata_log.member_id();
        let may_keep_id = later_boots.iter().any(has_drawn) && !active(Mutant::OldMemoryTakesMemberId);
        if self.next.is_none() && !may_keep_id {
            let unused = later_boots.first().copied().filter(|seed| !has_drawn(seed));
            let seed = unused.unwrap_or_else(|| self.random.next_u64());
            self.replace(self.snapshot().log_of(site.id, seed), site);
        }
    }

    /// The members that a rescue would remove: all that are out of reach.
    ///
    /// # Errors
    /// Why there is no rescue.
    pub fn rescue_plan(&self, site: &Site) -> Result<Vec<NodeId>, NoRescue> {
        if !self.is_leaderless(site.now.time) {
            return Err(NoRescue::HasLeader);
        }
        let is_ahead =
            |peer| site.peers.ring_number_of(peer) > self.cluster().epoch() && !active(Mutant::RescueTrustsRing);
        if self.next.is_some() || site.routing.is_changing() || site.peers.connected().any(is_ahead) {
            return Err(NoRescue::Behind);
        }
        let members = site.routing.members().iter().map(|member| member.id);
        Ok(members
            .filter(|node| !site.peers.is_heard(*node) && *node != site.id)
            .collect())
    }

    /// Founds the group anew, if these are still the members that are lost.
    pub fn rescue(&mut self, lost: &[NodeId], site: &mut Site) {
        if self.rescue_plan(site).is_ok_and(|plan| plan == lost) {
            let cluster = self.cluster().rescued(site.id, lost);
            let snapshot = Snapshot::founding(cluster, site.id, self.random.next_u64());
            self.replace(snapshot.log_of_founder(), site);
        }
    }

    fn replace(&mut self, change: LogChange, site: &mut Site) {
        let mut log = GroupLog::default();
        log.change(&change);
        self.next = Some((site.ask_store(StoreOp::ChangeLog(Box::new(change))), log));
    }

    /// Handles a reply of the store; true if the request was made here.
    pub(crate) fn on_stored(&mut self, token: Token, is_done: bool, site: &mut Site) -> bool {
        let Some((asked, log)) = &self.next else {
            return self.metadata_log.on_stored(token, is_done, site);
        };
        if *asked != token {
            return false;
        }
        if is_done && let Some(metadata_log) = MetadataLog::open(log, self.random.next_u64(), site.now.time) {
            self.metadata_log = metadata_log;
            self.next = None;
            self.is_confirmed = true;
        }
        true
    }
}
