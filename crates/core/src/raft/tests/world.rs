//! Test harness for one Raft group: messages, saves and crashes happen only when a test says so. After every step it
//! checks Raft's safety properties (Ongaro, Ousterhout 2014, figure 3), and that no read misses what was committed
//! before it.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use bytes::Bytes;

use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::raft::{
    Effect, Election, Entry, Goal, MemberId, Message, Position, Raft, Read, Refusal, Save, Start, Stored,
};

/// One member with its node's disk.
#[derive(Clone, Hash)]
pub(crate) struct Host {
    pub member_id: MemberId,
    pub raft: Raft,
    /// What a crash leaves.
    pub disk: Disk,
    /// What was asked of the disk and is not durable.
    pub saves: VecDeque<Save>,
    /// Reads that wait, with how much was committed when they came.
    pub reads: Vec<(Read, u64)>,
    /// The leader's log no longer connects to this one.
    pub is_behind: bool,
}

pub(crate) type Disk = Stored;

#[derive(Clone, Hash, Default)]
pub(crate) struct World {
    pub now: Time,
    /// Shared by the states of an exploration, as long as nothing happens to them.
    pub hosts: Vec<Rc<Host>>,
    pub sent: Vec<Message>,
    /// What is committed, from the first entry on, and in which term.
    pub truth: Vec<(Entry, u64)>,
    pub leaders: BTreeMap<u64, MemberId>,
    /// Member ids that took the place of others.
    pub replaced: Vec<MemberId>,
    pub reads_done: u64,
}

/// The first member id of a node.
pub(crate) fn member_id(node: usize) -> MemberId {
    MemberId {
        node: NodeId(node as u32),
        number: 0,
    }
}

impl World {
    /// `count` nodes, of which the first `voters` found the group.
    pub(crate) fn new(count: usize, voters: usize) -> Self {
        let founders: Vec<MemberId> = (0..voters).map(member_id).collect();
        let mut world = Self::default();
        for node in 0..count {
            let voters = if node < voters { founders.clone() } else { Vec::new() };
            let at = Position::default();
            let disk = Disk {
                start: Start { at, voters },
                ..Disk::default()
            };
            let host = Host::start(member_id(node), disk, node as u64, world.now);
            world.hosts.push(Rc::new(host));
        }
        world
    }

    pub(crate) fn host(&mut self, node: usize) -> &mut Host {
        Rc::make_mut(&mut self.hosts[node])
    }

    /// Lets a member do something, and looks at what follows.
    pub(crate) fn act<T>(&mut self, node: usize, action: impl FnOnce(&mut Raft, Time, &mut Vec<Effect>) -> T) -> T {
        let mut effects = Vec::new();
        let result = action(&mut Rc::make_mut(&mut self.hosts[node]).raft, self.now, &mut effects);
        for effect in effects {
            self.on_effect(node, effect);
        }
        result
    }

    fn on_effect(&mut self, node: usize, effect: Effect) {
        let host = self.host(node);
        match effect {
            Effect::Save(save) => host.saves.push_back(save),
            Effect::Send(message) => self.sent.push(message),
            Effect::Committed(upto) => self.check_committed(node, upto),
            Effect::Confirmed(heartbeat) => {
                let confirmed: Vec<(Read, u64)> = host
                    .reads
                    .extract_if(.., |(read, _)| read.heartbeat <= heartbeat)
                    .collect();
                for (read, before) in confirmed {
                    assert!(
                        read.index >= before,
                        "a read at {node} shows {} of {before} committed entries",
                        read.index
                    );
                    self.reads_done += 1;
                }
            }
            Effect::Leader(leader) => {
                host.reads.clear();
                host.is_behind = false;
                if leader == Some(host.member_id) {
                    self.check_leader(node);
                }
            }
            Effect::Behind => host.is_behind = true,
            Effect::Diverged => panic!("{node} has committed another entry than its leader"),
            Effect::Replaced(member_id) => self.replaced.push(member_id),
        }
    }

    /// A term has one leader, once, and it has all that was committed in earlier ones.
    fn check_leader(&mut self, node: usize) {
        let host = self.hosts[node].clone();
        let term = host.raft.ballot.term;
        let before = self.leaders.insert(term, host.member_id);
        assert_eq!(
            before, None,
            "{:?} is not the first to lead in term {term}",
            host.member_id
        );
        for ((entry, committed_in), index) in self.truth.iter().zip(1..) {
            let is_here = *committed_in >= term
                || index <= host.raft.log.start().at.index
                || host.raft.entry(index) == Some(entry);
            assert!(
                is_here,
                "the leader of term {term} lacks entry {index}, which is committed"
            );
        }
    }

    /// What is committed at one member is so at all, for ever.
    fn check_committed(&mut self, node: usize, upto: u64) {
        let host = &self.hosts[node];
        let start = host.raft.log.start().at.index;
        assert!(
            upto <= host.raft.log.last().index,
            "{node} calls committed what it does not have"
        );
        for index in start + 1..=upto {
            let entry = host.raft.entry(index).expect("it is after the start");
            match self.truth.get(index as usize - 1) {
                Some((known, _)) => assert_eq!(
                    known, entry,
                    "entry {index} is committed twice, the second time at {node}"
                ),
                None => {
                    assert_eq!(
                        self.truth.len() as u64 + 1,
                        index,
                        "entries are committed in their order"
                    );
                    self.truth.push((entry.clone(), host.raft.ballot.term));
                }
            }
        }
    }

    /// The disk finishes the first save that was asked for.
    pub(crate) fn save(&mut self, node: usize) {
        if let Some(save) = self.host(node).saves.pop_front() {
            let number = save.number;
            self.host(node).disk.write(save);
            self.act(node, |raft, now, out| raft.on_saved(now, number, out));
        }
    }

    /// The node stops and starts again. What was not durable is gone.
    pub(crate) fn crash(&mut self, node: usize) {
        let host = &self.hosts[node];
        let seed = host.raft.random.clone().next_u64();
        self.hosts[node] = Rc::new(Host::start(host.member_id, host.disk.clone(), seed, self.now));
    }

    /// The node's disk is replaced by an empty one.
    pub(crate) fn wipe(&mut self, node: usize) {
        let mut member_id = self.hosts[node].member_id;
        member_id.number += 1;
        self.hosts[node] = Rc::new(Host::start(member_id, Disk::default(), member_id.number, self.now));
    }

    /// Delivers a message, if its node is there.
    pub(crate) fn deliver(&mut self, message: Message) {
        let node = message.to.node.0 as usize;
        self.act(node, |raft, now, out| raft.on(now, message, out));
    }

    /// These nodes exchange messages until none is left, and their disks work. Messages that are not wanted are lost.
    pub(crate) fn talk_of(&mut self, nodes: &[usize], is_wanted: impl Fn(&Message) -> bool) {
        let is_here = |member_id: MemberId| nodes.contains(&(member_id.node.0 as usize));
        loop {
            for node in nodes {
                while !self.hosts[*node].saves.is_empty() {
                    self.save(*node);
                }
            }
            let sent = std::mem::take(&mut self.sent);
            if sent.is_empty() {
                return;
            }
            for message in sent {
                if is_here(message.from) && is_here(message.to) && is_wanted(&message) {
                    self.deliver(message);
                }
            }
        }
    }

    /// Like `talk_of`, but no message is lost.
    pub(crate) fn talk(&mut self, nodes: &[usize]) {
        self.talk_of(nodes, |_| true);
    }

    /// Time passes while these nodes exchange messages; the others are paused.
    pub(crate) fn pass_ms(&mut self, ms: u64, nodes: &[usize]) {
        self.pass_ms_of(ms, nodes, |_| true);
    }

    /// Like `pass_ms`, but messages that are not wanted are lost.
    pub(crate) fn pass_ms_of(&mut self, ms: u64, nodes: &[usize], is_wanted: impl Fn(&Message) -> bool) {
        let until = self.now.plus_ms(ms);
        while self.now < until {
            self.now = self.now.plus_ms(10);
            for node in nodes {
                self.act(*node, |raft, now, out| raft.on_time(now, out));
            }
            self.talk_of(nodes, &is_wanted);
        }
    }

    /// Makes this node a candidate in a new term, without a pre-vote.
    pub(crate) fn stand(&mut self, node: usize) {
        self.act(node, |raft, now, out| {
            raft.become_candidate(now, Election::HandedOver);
            raft.finish_step(out);
        });
    }

    pub(crate) fn propose(&mut self, node: usize, data: impl Into<Bytes>) -> Result<u64, Refusal> {
        self.act(node, |raft, _, out| raft.propose(data.into(), out))
    }

    /// Reads, if this member leads.
    pub(crate) fn read(&mut self, node: usize) {
        let before = self.truth.len() as u64;
        let mut effects = Vec::new();
        let read = self.host(node).raft.read(&[], &mut effects);
        if let Ok(read) = read {
            self.host(node).reads.push((read, before));
        }
        for effect in effects {
            self.on_effect(node, effect);
        }
    }

    pub(crate) fn change(&mut self, node: usize, voters: &[MemberId]) {
        let goal = Goal {
            voters: voters.to_vec(),
            learners: Vec::new(),
        };
        self.act(node, |raft, now, out| raft.change(now, goal, out));
    }

    /// Who leads in the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let leads = |node: &usize| self.hosts[*node].raft.leader() == Some(self.hosts[*node].member_id);
        let term = |node: &usize| self.hosts[*node].raft.ballot.term;
        (0..self.hosts.len()).filter(leads).max_by_key(term)
    }
}

impl Host {
    fn start(member_id: MemberId, disk: Disk, seed: u64, now: Time) -> Self {
        Self {
            member_id,
            raft: Raft::new(member_id, disk.clone(), seed, now).expect("the disk has what was applied"),
            disk,
            saves: VecDeque::new(),
            reads: Vec::new(),
            is_behind: false,
        }
    }
}

impl Disk {
    /// The last entry.
    pub fn last(&self) -> u64 {
        self.start.at.index + self.entries.len() as u64
    }

    /// The end of the log.
    pub fn position(&self) -> Position {
        self.entries.last().map_or(self.start.at, |entry| Position {
            term: entry.term,
            index: self.last(),
        })
    }

    fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.start.at.index + 1)? as usize)
    }

    /// Whether all that is committed is in the log or in the records.
    pub fn has_all(&self, truth: &[(Entry, u64)]) -> bool {
        let mut logged = (1..).zip(truth).skip(self.start.at.index as usize);
        logged.all(|(index, (entry, _))| self.entry(index) == Some(entry))
    }

    /// Whether another log has all that this one needs next.
    pub(crate) fn goes_on_in(&self, other: &Disk) -> bool {
        let first = other.start.at;
        let term = self.entry(first.index).map(|entry| entry.term);
        first.index <= self.start.at.index || term == Some(first.term)
    }

    fn write(&mut self, save: Save) {
        self.ballot = save.ballot;
        if let Some(start) = save.start {
            self.copying = Some(start.at.index);
            self.applied = start.at.index;
            self.start = start;
            self.entries.clear();
        }
        let left = save
            .after
            .checked_sub(self.start.at.index)
            .expect("no save reaches behind the start");
        assert!(left as usize <= self.entries.len(), "a save leaves a gap in the log");
        self.entries.truncate(left as usize);
        self.entries.extend(save.entries);
        assert!(self.last() >= self.applied, "a save cuts off what was applied");
    }
}
