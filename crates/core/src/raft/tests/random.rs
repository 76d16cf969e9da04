//! Randomized runs of up to five nodes under faults: messages late, lost and repeated, links cut one way or both, nodes
//! down, disks slow or lost, membership changes, log trimming and snapshot transfers, all at once. Then the faults
//! stop, and the group must serve again, with the membership that was requested last.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::base::random::Random;
use crate::base::time::Time;
use crate::raft::tests::world::{Disk, World, member_id};
use crate::raft::{Content, MemberId, Message};

const TICK_MS: u64 = 10;
/// A run has this many ticks with faults, and then `CALM_TICKS` without.
const STORM_TICKS: u64 = 3_000;
const CALM_TICKS: u64 = 2_000;

/// A group under test, with the faults that currently affect it.
struct Weather {
    world: World,
    random: Random,
    /// In flight, with their arrival times.
    messages: Vec<(Time, Message)>,
    /// Whether messages from one node to another are lost.
    is_cut: Vec<Vec<bool>>,
    down_until: Vec<Time>,
    /// A save takes so many ticks on average.
    disk_ticks: Vec<u64>,
    /// Snapshot transfers: each runs until then, and at least up to this entry.
    copies: Vec<Option<(Time, u64)>>,
    goal: Vec<MemberId>,
    /// Until then the goal stays.
    steady_from: Time,
    loss_percent: u64,
    is_stormy: bool,
}

/// What happened in a run, so that a test that tries nothing is noticed.
#[derive(Default, Debug)]
struct Counts {
    committed: usize,
    terms: usize,
    reads: u64,
    copies: u64,
    disks_lost: u64,
    changes: usize,
}

impl Weather {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let count = 3 + random.below(3) as usize;
        let voters = 1 + random.below(count as u64) as usize;
        Self {
            world: World::new(count, voters),
            messages: Vec::new(),
            is_cut: vec![vec![false; count]; count],
            down_until: vec![Time(0); count],
            disk_ticks: vec![1; count],
            copies: vec![None; count],
            goal: (0..voters).map(member_id).collect(),
            steady_from: Time(0),
            loss_percent: [0, 2, 20][random.below(3) as usize],
            is_stormy: true,
            random,
        }
    }

    fn is_up(&self, node: usize) -> bool {
        self.down_until[node] <= self.world.now
    }

    fn any(&mut self) -> usize {
        self.random.below(self.world.hosts.len() as u64) as usize
    }

    fn tick(&mut self, counts: &mut Counts) {
        self.world.now = self.world.now.plus_ms(TICK_MS);
        for node in 0..self.world.hosts.len() {
            if !self.is_up(node) {
                continue;
            }
            while !self.world.hosts[node].saves.is_empty() && self.random.chance(1, self.disk_ticks[node]) {
                self.world.save(node);
            }
            if self.world.hosts[node].raft.deadline() <= self.world.now {
                self.world.act(node, |raft, now, out| raft.on_time(now, out));
            }
            self.keep_records(node, counts);
        }
        self.carry();
        if self.is_stormy {
            self.strike(counts);
        }
        let node = self.any();
        if self.is_up(node) {
            match self.random.below(6) {
                // A follower refuses.
                0 => self.world.propose(node, "entry").map_or((), |_| ()),
                1 => self.world.read(node),
                2 => self.hear(node),
                _ => {}
            }
        }
    }

    /// Learns from anyone what is committed.
    fn hear(&mut self, node: usize) {
        let other = self.any();
        let previous = self.world.hosts[node].raft.commit;
        let raft = &self.world.hosts[other].raft;
        let entries = (previous + 1..=raft.settled()).map_while(|index| raft.entry(index));
        let entries = entries.take(3).cloned().collect();
        self.world.act(node, |raft, _, out| raft.learn(previous, entries, out));
    }

    /// Sends new messages, and delivers those that have arrived.
    fn carry(&mut self) {
        for message in std::mem::take(&mut self.world.sent) {
            let copies = if self.random.chance(self.loss_percent, 100) {
                [0, 2][self.random.below(2) as usize]
            } else {
                1
            };
            for _ in 0..copies {
                let late_ms = if self.random.chance(self.loss_percent, 200) {
                    3_000
                } else {
                    20
                };
                let at = self.world.now.plus_ms(self.random.below(late_ms));
                self.messages.push((at, message.clone()));
            }
        }
        let now = self.world.now;
        let due: Vec<(Time, Message)> = self.messages.extract_if(.., |(at, _)| *at <= now).collect();
        for (_, message) in due {
            let from = message.from.node.0 as usize;
            let to = message.to.node.0 as usize;
            if self.is_up(to) && !self.is_cut[from][to] {
                self.world.deliver(message);
            }
        }
    }

    /// The node's own work: stores records, trims the log, and fetches a snapshot if it lacks records.
    fn keep_records(&mut self, node: usize, counts: &mut Counts) {
        let now = self.world.now;
        let source = self.any();
        let commit = self.world.hosts[node].raft.commit;
        if std::mem::take(&mut self.world.host(node).is_behind) {
            let is_open = self.is_up(source) && !self.is_cut[source][node] && self.copies[source].is_none();
            let applied = self.world.hosts[source].disk.applied;
            let start = self.world.hosts[source].raft.start_at(applied);
            if let Some(start) = start.filter(|start| is_open && start.at.index > commit) {
                self.copies[node] = Some((
                    now.plus_ms(self.random.below(2_000)),
                    self.world.hosts[source].raft.commit,
                ));
                let from = start.at.index;
                self.world.act(node, |raft, _, out| raft.copy(start, out));
                let host = self.world.host(node);
                if host.raft.log.start().at.index != from {
                    host.disk.copying = Some(from);
                }
                counts.copies += 1;
            }
        } else if let Some((until, shown)) = self.copies[node] {
            let is_noted = self.world.hosts[node].disk.copying == self.world.hosts[node].raft.copying;
            let is_given = is_noted
                && self.is_up(source)
                && self.copies[source].is_none()
                && self.world.hosts[source].raft.commit >= shown;
            if now >= until && commit >= shown && is_given {
                self.copies[node] = None;
                let host = self.world.host(node);
                let needed = host.disk.copying.expect("it is noted on the disk");
                assert!(
                    host.raft.log.start().at.index <= needed,
                    "{node} has trimmed what its copy needs"
                );
                host.disk.copying = None;
                host.raft.on_copied();
            }
        } else if self.random.chance(1, 20) {
            let host = self.world.host(node);
            host.disk.applied = commit.min(host.raft.log.durable());
            let upto = host.disk.applied.saturating_sub(self.random.below(40));
            let start = host.raft.trim(upto).clone();
            host.disk
                .entries
                .drain(..(start.at.index - host.disk.start.at.index) as usize);
            host.disk.start = start;
        }
    }

    /// Draws at most one fault, change of the membership or repair for this tick.
    fn strike(&mut self, counts: &mut Counts) {
        let node = self.any();
        let other = self.any();
        let now = self.world.now;
        match self.random.below(2_000) {
            0..10 => self.crash(node),
            10..14 => {
                self.crash(node);
                self.down_until[node] = self.world.now.plus_ms(self.random.below(8_000));
            }
            14..20 => self.is_cut[node][other] = true,
            20..24 => {
                let side: Vec<bool> = self.is_cut.iter().map(|_| self.random.chance(1, 2)).collect();
                for (from, links) in self.is_cut.iter_mut().enumerate() {
                    links
                        .iter_mut()
                        .zip(&side)
                        .for_each(|(link, to)| *link = side[from] != *to);
                }
            }
            24..36 => self.is_cut.iter_mut().flatten().for_each(|link| *link = false),
            36..40 => self.disk_ticks[node] = [1, 1, 5, 100][self.random.below(4) as usize],
            // Whoever leads must first notice that a disk is gone: two that are left of three can't bear another loss.
            40..43 if now >= self.steady_from => {
                let count = 1 + self.random.below(self.world.hosts.len() as u64) as usize;
                let first = self.any();
                let nodes = (0..count).map(|step| (first + step) % self.world.hosts.len());
                self.goal = nodes.map(|node| self.world.hosts[node].member_id).collect();
            }
            43..70 => self.tell_goal(node),
            70..72 => self
                .world
                .act(node, |raft, now, out| raft.hand_over(now, member_id(other), out)),
            72 if self.bears_loss_of(node) => {
                self.world.wipe(node);
                self.copies[node] = None;
                self.steady_from = now.plus_ms(2_000);
                counts.disks_lost += 1;
            }
            73..100 => _ = self.bears_loss_of(node),
            _ => {}
        }
    }

    fn crash(&mut self, node: usize) {
        self.world.crash(node);
        // A snapshot transfer resumes after a restart, or begins again if it was not recorded.
        let copying = self.world.hosts[node].disk.copying;
        self.copies[node] = copying.map(|_| (self.world.now, self.world.truth.len() as u64));
        for other in 0..self.world.hosts.len() {
            if self.random.chance(1, 2) {
                let now = self.world.now;
                self.world.host(other).raft.on_broken(now, member_id(node).node);
            }
        }
    }

    fn tell_goal(&mut self, node: usize) {
        for member_id in std::mem::take(&mut self.world.replaced) {
            self.goal
                .iter_mut()
                .filter(|old| old.node == member_id.node)
                .for_each(|old| *old = member_id);
        }
        let goal = self.goal.clone();
        self.world.change(node, &goal);
    }

    /// Whether a disk may be lost for good: three or more voters know one another and have all their disks. Then the
    /// others must have all that is committed, and one of them all records.
    fn bears_loss_of(&self, node: usize) -> bool {
        let hosts = &self.world.hosts;
        let lost = hosts[node].member_id;
        let voters = hosts[node].raft.voters().to_vec();
        let is_settled = |voter: &MemberId| {
            let host = &hosts[voter.node.0 as usize];
            let is_known = host.raft.log.changed_at() <= host.raft.log.durable().min(host.raft.commit);
            let goal = &host.raft.goal.voters;
            let is_steady = goal.is_empty() || *goal == self.goal;
            host.member_id == *voter && host.raft.voters() == voters && is_known && is_steady
        };
        let is_goal = self.goal.len() == voters.len() && self.goal.iter().all(|member_id| voters.contains(member_id));
        if voters.len() < 3 || !is_goal || !voters.contains(&lost) || !voters.iter().all(is_settled) {
            return false;
        }
        let rest = voters.iter().filter(|voter| **voter != lost);
        let disks: Vec<&Disk> = rest.map(|voter| &hosts[voter.node.0 as usize].disk).collect();
        let next = disks
            .iter()
            .max_by_key(|disk| disk.position())
            .expect("two or more are left");
        assert!(next.has_all(&self.world.truth), "only {node} has what is committed");
        let is_served = disks.iter().any(|disk| disk.copying.is_none() && disk.goes_on_in(next));
        assert!(is_served, "only {node} has the committed records");
        true
    }

    fn clear(&mut self) {
        self.is_stormy = false;
        self.loss_percent = 0;
        self.is_cut.iter_mut().flatten().for_each(|link| *link = false);
        self.down_until.fill(Time(0));
        self.disk_ticks.fill(1);
    }
}

fn run(seed: u64, counts: &mut Counts) {
    let mut weather = Weather::new(seed);
    for _ in 0..STORM_TICKS {
        weather.tick(counts);
    }
    weather.clear();
    for tick in 0..CALM_TICKS {
        if tick % 100 == 0 {
            (0..weather.world.hosts.len()).for_each(|node| weather.tell_goal(node));
        }
        weather.tick(counts);
    }
    let world = &weather.world;
    let leader = world
        .leader()
        .unwrap_or_else(|| panic!("seed {seed}: nobody leads in the end"));
    let mut voters = world.hosts[leader].raft.voters().to_vec();
    let mut goal = weather.goal.clone();
    voters.sort();
    goal.sort();
    assert_eq!(voters, goal, "seed {seed}: the members are not those that were wanted");
    for voter in voters {
        let behind = world.truth.len() as u64 - world.hosts[voter.node.0 as usize].raft.commit;
        assert!(behind < 100, "seed {seed}: {voter:?} lacks {behind} entries");
    }
    counts.committed += world.truth.len();
    counts.terms += world.leaders.len();
    counts.reads += world.reads_done;
    let named = world.truth.iter().filter_map(|(entry, _)| match &entry.content {
        Content::Voters(voters) => Some(voters.len()),
        Content::Data(_) => None,
    });
    let named: Vec<usize> = named.collect();
    counts.changes += named.windows(2).filter(|pair| pair[0] != pair[1]).count();
}

fn run_all(seeds: std::ops::Range<u64>) -> Counts {
    let mut counts = Counts::default();
    for seed in seeds {
        let result = catch_unwind(AssertUnwindSafe(|| run(seed, &mut counts)));
        assert!(result.is_ok(), "seed {seed} failed, as said above");
    }
    counts
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn nothing_is_contradicted_in_any_weather_and_all_is_well_afterwards() {
    let counts = run_all(0..200);
    let least = counts
        .reads
        .min(counts.copies)
        .min(counts.disks_lost)
        .min(counts.changes as u64);
    assert!(least > 10, "too little was tried: {counts:?}");
}

#[test]
#[ignore = "takes minutes: cargo xtask ci raft"]
fn the_same_holds_for_many_more_seeds() {
    run_all(200..20_000);
}
