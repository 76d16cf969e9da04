//! The simulated network: how long each message takes, which are lost or duplicated, which directions are cut, and what
//! each end believes of its connections. A message once sent may arrive whatever has happened to both ends since.

use std::collections::{BTreeMap, BTreeSet};

use torc_core::base::id::GroupId;

use crate::rng::Rng;
use crate::setup::NetworkPlan;
use crate::world::bandwidth::Bandwidth;

/// One end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct End {
    /// This end believes that the connection is open.
    pub is_up: bool,
    /// Counts connections, so that news of an old one is not taken for news of the current one.
    pub generation: u32,
}

#[derive(Debug)]
pub(crate) struct Network {
    /// How messages travel now; calm once faults have stopped.
    pub plan: NetworkPlan,
    /// If set, delays follow from the bandwidth instead of the plan.
    pub bandwidth: Option<Bandwidth>,
    ends: Vec<Vec<End>>,
    /// Directed links on which everything is dropped while connections stay up.
    cuts: BTreeSet<(usize, usize)>,
    /// Until when a host neither sends nor gets a group's Raft messages, in microseconds.
    pub group_cuts: BTreeMap<(usize, GroupId), u64>,
    /// The extra delay of the pages of records that replicas send in anti-entropy (background repair), in microseconds.
    pub pages_late_us: u64,
    /// The extra delay of the commands that each host forwards, in microseconds. Control messages overtake them.
    pub forwards_late_us: Vec<u64>,
    /// Pairs that can't connect.
    severed: BTreeSet<(usize, usize)>,
    /// A host that can connect to no other. The operator's work, so it outlasts the end of any fault.
    pub isolated: Option<usize>,
    /// How much longer each host's messages take, in microseconds.
    slow_us: Vec<u64>,
    rng: Rng,
}

impl Network {
    /// A network in which no hosts are connected yet.
    #[must_use]
    pub(crate) fn new(hosts: usize, plan: NetworkPlan, seed: u64) -> Self {
        Self {
            plan,
            bandwidth: None,
            ends: vec![vec![End::default(); hosts]; hosts],
            cuts: BTreeSet::new(),
            group_cuts: BTreeMap::new(),
            pages_late_us: 0,
            forwards_late_us: vec![0; hosts],
            severed: BTreeSet::new(),
            isolated: None,
            slow_us: vec![0; hosts],
            rng: Rng::new(seed, 2),
        }
    }

    /// After how many microseconds each copy of a message arrives.
    pub(crate) fn arrivals(&mut self, from: usize, to: usize) -> impl ExactSizeIterator<Item = u64> + Clone + use<> {
        let mut arrivals = [0; 4];
        let mut count = 0;
        let mut arrives = self.is_open(from, to) && !self.rng.per_mille(self.plan.loss);
        while arrives && count < arrivals.len() {
            arrivals[count] = self.delay_us() + self.slow_us[from] + self.slow_us[to];
            count += 1;
            arrives = self.rng.per_mille(self.plan.duplicates);
        }
        arrivals.into_iter().take(count)
    }

    /// True if the link carries messages in this direction.
    pub(crate) fn is_open(&self, from: usize, to: usize) -> bool {
        self.ends[from][to].is_up && !self.cuts.contains(&(from, to)) && !self.is_severed(from, to)
    }

    /// What `host` believes of its connection to `peer`.
    #[must_use]
    pub(crate) fn end(&self, host: usize, peer: usize) -> End {
        self.ends[host][peer]
    }

    /// Changes what one end believes.
    pub(crate) fn set_end(&mut self, host: usize, peer: usize, end: End) {
        self.ends[host][peer] = end;
    }

    /// Drops messages in one direction.
    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.cuts.insert((from, to));
    }

    /// Lets messages pass again.
    pub(crate) fn repair(&mut self, from: usize, to: usize) {
        self.cuts.remove(&(from, to));
    }

    /// Makes every message from and to a host take so much longer.
    pub(crate) fn slow_down(&mut self, host: usize, more_us: u64) {
        self.slow_us[host] = more_us;
    }

    /// Keeps two hosts from connecting.
    pub(crate) fn sever(&mut self, a: usize, b: usize) {
        self.severed.insert((a.min(b), a.max(b)));
    }

    /// Lets them connect again.
    pub(crate) fn join(&mut self, a: usize, b: usize) {
        self.severed.remove(&(a.min(b), a.max(b)));
    }

    /// True if two hosts can't connect.
    #[must_use]
    pub(crate) fn is_severed(&self, a: usize, b: usize) -> bool {
        self.isolated.is_some_and(|host| host == a || host == b) || self.severed.contains(&(a.min(b), a.max(b)))
    }

    /// No cut, loss, duplicate or tail latency from now on.
    pub(crate) fn calm(&mut self) {
        self.cuts.clear();
        self.group_cuts.clear();
        self.severed.clear();
        self.slow_us.fill(0);
        self.plan.loss = 0;
        self.plan.duplicates = 0;
        self.plan.tail = 0;
    }

    fn delay_us(&mut self) -> u64 {
        let (low, high) = self.plan.delay_us;
        if self.rng.per_mille(self.plan.tail) {
            self.rng.log_between(high, self.plan.tail_us_max.max(high))
        } else {
            self.rng.between(low, high)
        }
    }
}
