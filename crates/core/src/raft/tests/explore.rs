//! Bounded model checking: every order of events among three members, any of which may start an election, write, read,
//! crash or finish a save at any time. A message may arrive now, later, often or never, in any order. The harness in
//! `world.rs` checks each step.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash, Hasher};
use std::rc::Rc;

use twox_hash::XxHash3_64;

use crate::base::map::FastMap;
use crate::base::random::Random;
use crate::base::time::Time;
use crate::raft::leader::Peer;
use crate::raft::message::{Append, Message, Rpc};
use crate::raft::tests::world::World;
use crate::raft::{MemberId, Role};

/// How much may happen.
#[derive(Clone, Copy, Default)]
struct Bounds {
    terms: u64,
    writes: u8,
    reads: u8,
    crashes: u8,
    /// Times that the members may change.
    changes: u8,
    /// Saves take time, so that crashes lose something.
    is_disk_slow: bool,
}

#[derive(Clone)]
struct State {
    world: World,
    /// The members' hashes, since a step changes one of them.
    hashes: [u64; 3],
    /// All messages sent that could still matter, by their hash.
    said: Rc<BTreeMap<u64, Rc<Message>>>,
    left: Bounds,
    /// The events that led here.
    trace: Option<Rc<Event>>,
}

/// One event, and those before it.
struct Event {
    step: Step,
    before: Option<Rc<Event>>,
}

#[derive(Clone, Debug)]
enum Step {
    /// The member starts an election.
    Stand(usize),
    Write(usize),
    Read(usize),
    Save(usize),
    Crash(usize),
    /// The first node, which leads, adds the second to the voters, or removes it if it is one.
    Change(usize, usize),
    Deliver(Rc<Message>),
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = XxHash3_64::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl State {
    fn fingerprint(&self) -> u64 {
        let said = self.said.keys().fold(0, |sum: u64, key| sum.wrapping_add(*key));
        let left = (self.left.writes, self.left.reads, self.left.crashes, self.left.changes);
        hash(&(self.hashes, said, left, &self.world.truth, &self.world.leaders))
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps: Vec<Step> = self.said.values().cloned().map(Step::Deliver).collect();
        for (node, host) in self.world.hosts.iter().enumerate() {
            let leads = matches!(host.raft.role, Role::Leading(_));
            let mut offer = |is_possible: bool, step| steps.extend(is_possible.then_some(step));
            offer(!leads && host.raft.ballot.term < self.left.terms, Step::Stand(node));
            offer(leads && self.left.writes > 0, Step::Write(node));
            offer(leads && self.left.reads > 0, Step::Read(node));
            offer(self.left.crashes > 0, Step::Crash(node));
            offer(!host.saves.is_empty(), Step::Save(node));
            for other in 0..self.world.hosts.len() {
                offer(leads && self.left.changes > 0, Step::Change(node, other));
            }
        }
        steps
    }

    fn after(&self, step: &Step) -> State {
        let mut next = self.clone();
        let world = &mut next.world;
        let node = match step {
            Step::Stand(node) => {
                world.stand(*node);
                *node
            }
            Step::Write(node) => {
                next.left.writes -= 1;
                let data = ["a", "b", "c", "d"][next.left.writes as usize];
                world.propose(*node, data).expect("it leads");
                *node
            }
            Step::Read(node) => {
                next.left.reads -= 1;
                world.read(*node);
                *node
            }
            Step::Save(node) => {
                world.save(*node);
                *node
            }
            Step::Crash(node) => {
                next.left.crashes -= 1;
                world.crash(*node);
                *node
            }
            Step::Change(node, other) => {
                next.left.changes -= 1;
                let is_member = |member_id: &MemberId| member_id.node.0 as usize != *other;
                let mut voters: Vec<MemberId> = world.hosts[*node]
                    .raft
                    .voters()
                    .iter()
                    .copied()
                    .filter(is_member)
                    .collect();
                if voters.len() == world.hosts[*node].raft.voters().len() {
                    voters.push(world.hosts[*other].member_id);
                }
                world.change(*node, &voters);
                *node
            }
            Step::Deliver(message) => {
                world.deliver(Message::clone(message));
                message.to.node.0 as usize
            }
        };
        next.settle(node);
        next
    }

    /// Forgets what makes no difference, so that equal states are seen to be equal.
    fn settle(&mut self, node: usize) {
        while !self.left.is_disk_slow && !self.world.hosts[node].saves.is_empty() {
            self.world.save(node);
        }
        for message in std::mem::take(&mut self.world.sent) {
            let key = hash(&message);
            if !self.said.contains_key(&key) && self.may_matter(&message) {
                Rc::make_mut(&mut self.said).insert(key, Rc::new(message));
            }
        }
        let host = self.world.host(node);
        let is_idle = host.saves.is_empty();
        let raft = &mut host.raft;
        raft.deadline = Time(0);
        raft.loyal_until = Time(0);
        raft.random = Random::new(0);
        raft.led_term = 0;
        if is_idle {
            raft.asked.saves = 0;
        }
        self.hashes[node] = hash(&self.world.hosts[node]);
        if !self.said.values().all(|message| self.may_matter(message)) {
            let mut said = BTreeMap::clone(&self.said);
            said.retain(|_, message| self.may_matter(message));
            self.said = Rc::new(said);
        }
    }

    /// Whether a follower refuses only because the leader's earlier appends have not reached it yet. Resending them in
    /// other batches brings nothing new.
    fn is_overtaken(&self, refusal: &Message) -> bool {
        let log = &self.world.hosts[refusal.from.node.0 as usize].raft.log;
        self.said.values().any(|message| {
            let is_to_refuser = message.to == refusal.from && message.term == refusal.term;
            let next = |append: &Append| {
                log.has(append.previous) && append.previous.index + append.entries.len() as u64 > log.last().index
            };
            is_to_refuser && matches!(&message.rpc, Rpc::Append(append) if next(append))
        })
    }

    /// Whether a message could still change its receiver. What comes too late is at most answered with the newer term.
    fn may_matter(&self, message: &Message) -> bool {
        let raft = &self.world.hosts[message.to.node.0 as usize].raft;
        if message.term != raft.ballot.term {
            return message.term > raft.ballot.term;
        }
        match (&message.rpc, &raft.role) {
            (Rpc::RequestVote { .. }, _) => raft.ballot.vote.is_none(),
            (Rpc::Vote { .. }, Role::Candidate { votes, .. }) => !votes.contains(&message.from),
            (Rpc::Ack(ack), Role::Leading(leadership)) => {
                let is_news = |peer: &Peer| ack.upto > peer.matched || ack.heartbeat > peer.heartbeat || peer.is_probed;
                leadership.peer(message.from).is_some_and(is_news)
            }
            (Rpc::Refuse { .. }, Role::Leading(_)) => !self.is_overtaken(message),
            (Rpc::Append(append), Role::Following(following)) => {
                let upto = append.previous.index + append.entries.len() as u64;
                let is_new_leader = following.leader.is_none() || append.heartbeat > following.heartbeat;
                // After a crash it would be news again.
                self.left.crashes > 0 || is_new_leader || upto > following.matched || append.commit > raft.commit
            }
            (Rpc::Append(_), Role::Candidate { .. }) => true,
            _ => false,
        }
    }
}

/// Visits all states, and says how many there are.
fn explore(world: World, left: Bounds) -> usize {
    let mut first = State {
        world,
        hashes: [0; 3],
        said: Rc::default(),
        left,
        trace: None,
    };
    (0..3).for_each(|node| first.settle(node));
    let mut seen: FastMap<u64, ()> = FastMap::default();
    let mut waiting = VecDeque::from([first]);
    while let Some(state) = waiting.pop_front() {
        for step in state.steps() {
            let next = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| state.after(&step)));
            let before = state.trace.clone();
            let trace = Rc::new(Event { step, before });
            let Ok(mut next) = next else {
                panic!("this led to it:\n{}", trace.tell());
            };
            if seen.insert(next.fingerprint(), ()).is_none() {
                next.trace = Some(trace);
                waiting.push_back(next);
            }
        }
    }
    seen.len()
}

impl Event {
    fn tell(&self) -> String {
        let before = self.before.as_ref().map_or(String::new(), |event| event.tell());
        format!("{before}{:?}\n", self.step)
    }
}

/// All follow node 0.
fn settled() -> World {
    let mut world = World::new(3, 3);
    world.stand(0);
    world.talk(&[0, 1, 2]);
    world
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn every_order_of_a_few_events_is_safe() {
    let terms = Bounds {
        terms: 2,
        ..Bounds::default()
    };
    let crash = Bounds {
        crashes: 1,
        is_disk_slow: true,
        ..terms
    };
    let counts = [
        explore(World::new(3, 3), terms),
        explore(settled(), Bounds { writes: 1, ..terms }),
        explore(settled(), Bounds { reads: 1, ..terms }),
        explore(settled(), Bounds { changes: 1, ..terms }),
        explore(settled(), crash),
    ];
    assert!(
        counts.iter().all(|count| *count > 500),
        "too little was tried: {counts:?}"
    );
}

#[test]
#[ignore = "takes minutes: cargo xtask ci raft"]
fn every_order_of_more_events_is_safe() {
    let terms = Bounds {
        terms: 2,
        ..Bounds::default()
    };
    let more = Bounds { terms: 3, ..terms };
    let crash = Bounds {
        crashes: 1,
        is_disk_slow: true,
        ..terms
    };
    let counts = [
        explore(World::new(3, 3), Bounds { writes: 2, ..terms }),
        explore(World::new(3, 3), crash),
        explore(
            settled(),
            Bounds {
                writes: 2,
                reads: 1,
                ..terms
            },
        ),
        explore(settled(), Bounds { writes: 2, ..more }),
        explore(settled(), Bounds { changes: 2, ..more }),
        explore(settled(), Bounds { writes: 1, ..crash }),
    ];
    assert!(
        counts.iter().all(|count| *count > 50_000),
        "too little was tried: {counts:?}"
    );
}
