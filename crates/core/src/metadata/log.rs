//! The metadata log (the Raft log of the cluster group) on this node, and the cluster state that it has led to. An
//! entry is applied once this disk holds both the entry and the fact that it is committed. So nobody acts on a change,
//! or learns of it here, that this node could forget. A *member id* is a
//! node's identity in Raft, which it changes when its disk may have forgotten a vote.

use std::collections::{BTreeMap, VecDeque};

use crate::base::id::{CLUSTER_GROUP, NodeId, Token};
use crate::base::limits::RAFT_APPEND_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::snapshot::stored;
use crate::cluster::{Cluster, Command, Snapshot};
use crate::model::storage::{GroupLog, LogChange, StoreOp};
use crate::protocol::effect::Notice;
use crate::protocol::message::Message;
use crate::protocol::metadata::ClusterMessage;
use crate::raft::{Ballot, Content, Effect, Entry, Goal, HardState, MemberId, Raft, Save, Start, Stored, Timing};
use crate::site::Site;

/// This many entries are kept for nodes that lag; the log is trimmed when it has twice as many. A node that lacks more
/// gets the snapshot.
const KEPT: u64 = 1_000;

#[derive(Debug)]
pub(crate) struct MetadataLog {
    member_id: MemberId,
    raft: Raft,
    timing: Timing,
    cluster: Cluster,
    applied: u64,
    /// The log position and the voters that go with `cluster` when it is sent as a snapshot.
    shown: Start,
    /// The disk says that entries up to here are committed.
    committed: u64,
    /// What the disk was asked to hold last: the vote, the last entry, and where the log begins.
    ballot: Ballot,
    last: u64,
    start: Start,
    /// The snapshot on disk is older than `start`, so the next write must replace it.
    is_snapshot_due: bool,
    /// A snapshot from another node, with its index. It replaces `cluster` once it is on the disk.
    newer: Option<(u64, Cluster)>,
    /// Disk writes in flight.
    writes: VecDeque<Write>,
    /// The current member ids of other nodes, as they have reported them.
    member_ids: BTreeMap<NodeId, MemberId>,
}

/// A write of the log that is in flight.
#[derive(Debug)]
struct Write {
    token: Token,
    /// The number of the Raft save that this write completes, if any.
    save: Option<u64>,
    /// The commit index that this write stores.
    committed: u64,
}

impl MetadataLog {
    /// Opens the log from the disk; `None` if there is none to resume.
    pub(crate) fn open(log: &GroupLog, seed: u64, now: Time) -> Option<Self> {
        let HardState {
            member_id,
            ballot,
            committed,
            start,
        } = HardState::from_bytes(&log.head)?;
        let (applied, cluster) = log.snapshot.split_first_chunk()?;
        let applied = u64::from_le_bytes(*applied);
        let cluster = Cluster::from_bytes(cluster)?;
        let stored = Stored {
            ballot,
            start: start.clone(),
            entries: log.entries.iter().map(Entry::from_bytes).collect::<Option<_>>()?,
            applied: committed,
            copying: None,
        };
        let mut metadata_log = Self {
            member_id,
            raft: Raft::new(member_id, stored, seed, now)?,
            timing: Timing::default(),
            cluster,
            applied,
            shown: start.clone(),
            committed,
            ballot,
            last: log.start + log.entries.len() as u64,
            start,
            is_snapshot_due: false,
            newer: None,
            writes: VecDeque::new(),
            member_ids: BTreeMap::new(),
        };
        metadata_log.apply(drop);
        Some(metadata_log)
    }

    /// The cluster, as far as this node knows it durably.
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The last entry that the cluster state reflects.
    pub(crate) fn applied(&self) -> u64 {
        self.applied
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        let start = self.shown.clone();
        let cluster = self.cluster.clone();
        Snapshot { start, cluster }
    }

    pub(crate) fn member_id(&self) -> MemberId {
        self.member_id
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    pub(crate) fn timing(&self) -> &Timing {
        &self.timing
    }

    pub(crate) fn is_leading(&self) -> bool {
        self.raft.leader() == Some(self.member_id)
    }

    /// Runs an action on the Raft member, and carries out its effects.
    pub(crate) fn act<T>(&mut self, site: &mut Site, action: impl FnOnce(&mut Raft, Time, &mut Vec<Effect>) -> T) -> T {
        let mut effects = Vec::new();
        let result = action(&mut self.raft, site.now.time, &mut effects);
        self.timing.observe(&self.raft, site.now.time);
        for effect in effects {
            match effect {
                Effect::Save(save) => self.save(save, site),
                // The message is for a member id that this node had before it lost its disk, so it is dropped.
                Effect::Send(message) if message.to.node == self.member_id.node => {}
                Effect::Send(message) => {
                    site.send(&[message.to.node], Message::Raft(CLUSTER_GROUP, Box::new(message)));
                }
                Effect::Replaced(member_id) => drop(self.member_ids.insert(member_id.node, member_id)),
                // A voter that is behind or has diverged pulls from its peers, like every other node (`Group`).
                Effect::Committed(_) | Effect::Confirmed(_) | Effect::Leader(_) | Effect::Behind | Effect::Diverged => {
                }
            }
        }
        if active(Mutant::DecisionForgotten) {
            self.committed = self.raft.settled().max(self.committed);
            self.apply(|notice| site.notice(notice));
        }
        let is_known = |write: &Write| write.committed >= self.raft.settled();
        if self.raft.settled() > self.committed && !self.writes.back().is_some_and(is_known) {
            self.write(None, Vec::new(), site);
        }
        result
    }

    fn save(&mut self, save: Save, site: &mut Site) {
        if let Some(start) = save.start {
            self.start = start;
            self.is_snapshot_due = true;
        }
        self.ballot = save.ballot;
        self.last = save.after;
        self.write(Some(save.number), save.entries, site);
    }

    /// Writes the hard state, and the snapshot if one is due, and appends these entries to the log on disk.
    fn write(&mut self, save: Option<u64>, entries: Vec<Entry>, site: &mut Site) {
        let (committed, cluster) = match &self.newer {
            Some((index, cluster)) => (*index, cluster),
            None => (self.raft.settled().max(self.committed), &self.cluster),
        };
        let shown = if self.newer.is_some() { committed } else { self.applied };
        let head = HardState {
            member_id: self.member_id,
            ballot: self.ballot,
            committed,
            start: self.start.clone(),
        };
        let change = LogChange {
            group: CLUSTER_GROUP,
            head: head.to_bytes(),
            snapshot: std::mem::take(&mut self.is_snapshot_due).then(|| stored(shown, cluster)),
            start: self.start.at.index,
            after: self.last,
            entries: entries.iter().map(Entry::to_bytes).collect(),
            to_apply: Vec::new(),
        };
        self.last += entries.len() as u64;
        let token = site.ask_store(StoreOp::ChangeLog(Box::new(change)));
        self.writes.push_back(Write { token, save, committed });
    }

    /// Handles a reply of the store; true if the request was made here.
    pub(crate) fn on_stored(&mut self, token: Token, is_done: bool, site: &mut Site) -> bool {
        let Some(at) = self.writes.iter().position(|write| write.token == token) else {
            return false;
        };
        let done: Vec<Write> = self.writes.drain(..=at).collect();
        // A store that has failed stays so. Raft is not told of the save, so this member acknowledges nothing new.
        if !is_done {
            return true;
        }
        // Writes become durable in their order.
        for write in done {
            self.committed = self.committed.max(write.committed);
            if let Some(number) = write.save {
                self.act(site, |raft, now, out| raft.on_saved(now, number, out));
            }
        }
        self.apply(|notice| site.notice(notice));
        true
    }

    fn apply(&mut self, mut tell: impl FnMut(Notice)) {
        if let Some((index, cluster)) = self.newer.take_if(|newer| newer.0 <= self.committed) {
            debug_assert!(index > self.applied, "a snapshot never takes the cluster state back");
            self.applied = index;
            self.cluster = cluster;
        }
        while self.applied < self.committed
            && let Some(entry) = self.raft.entry(self.applied + 1)
        {
            assert!(
                self.applied < self.raft.committed(),
                "only committed entries change the cluster state"
            );
            self.applied += 1;
            if let Content::Data(data) = &entry.content
                && let Some(command) = Command::from_bytes(data)
            {
                let told = (!matches!(command, Command::Steps(_))).then(|| Box::new(command.clone()));
                let index = self.applied;
                let result = self.cluster.apply(self.applied, command);
                if let Some(command) = told {
                    tell(Notice::Decided { index, command, result });
                }
            }
        }
        if let Some(start) = self.raft.start_at(self.applied) {
            self.shown = start;
        }
        if self.applied > self.start.at.index + 2 * KEPT {
            let start = self.raft.trim(self.applied - KEPT).clone();
            self.is_snapshot_due |= start != self.start;
            self.start = start;
        }
    }

    /// The reply to a node that has applied the entries up to `after`: later entries, or else a snapshot. `None` if
    /// this node knows nothing later.
    pub(crate) fn since(&self, after: u64) -> Option<ClusterMessage> {
        if after >= self.applied {
            return None;
        }
        let mut bytes = 0;
        let entries = (after + 1..=self.applied).map_while(|index| self.raft.entry(index));
        let is_small = |entry: &&Entry| {
            let Content::Data(data) = &entry.content else {
                return true;
            };
            bytes += data.len() as u64;
            bytes <= RAFT_APPEND_BYTES_MAX
        };
        let entries: Vec<Entry> = entries.take_while(is_small).cloned().collect();
        if !entries.is_empty() {
            return Some(ClusterMessage::Entries { after, entries });
        }
        Some(ClusterMessage::Snapshot(self.snapshot().to_bytes()))
    }

    /// Takes the snapshot of another node, if this log ends before it.
    pub(crate) fn take(&mut self, Snapshot { start, cluster }: Snapshot, site: &mut Site) {
        let mut effects = Vec::new();
        let at = start.at;
        if self.raft.copy(start, &mut effects) {
            self.newer = Some((at.index, cluster));
        } else {
            self.raft.learn_committed(at, &mut effects);
        }
        // The snapshot is all that there is to transfer.
        self.raft.on_copied();
        self.act(site, |_, _, out| out.append(&mut effects));
    }

    /// Sets the desired voters, if this member leads. Raft gets there step by step.
    pub(crate) fn choose_voters(&mut self, is_away: impl Fn(NodeId) -> bool, site: &mut Site) {
        let voters = self.raft.voters().to_vec();
        let nodes: Vec<NodeId> = voters.iter().map(|voter| voter.node).collect();
        let member_id_of = |node: NodeId| {
            if node == self.member_id.node {
                return self.member_id;
            }
            let is_there = |member_id: &&MemberId| member_id.node == node;
            let known = self.member_ids.get(&node).or_else(|| voters.iter().find(is_there));
            // A node that is addressed by a wrong member id replies with the right one.
            known.copied().unwrap_or(MemberId { node, number: 0 })
        };
        let wanted = self.cluster.voters(&nodes, is_away, |node| !site.is_reachable(node));
        let goal = Goal {
            voters: wanted.into_iter().map(member_id_of).collect(),
            learners: Vec::new(),
        };
        let removed = voters.iter().filter(|voter| self.cluster.was_removed(voter.node));
        self.raft.set_lost_voters(removed.copied().collect());
        self.act(site, |raft, now, out| raft.change(now, goal, out));
    }
}
