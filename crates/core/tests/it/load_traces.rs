//! The autoscaling policy on load traces of days. The load is what all nodes together have to do: 1 is what one node
//! can.

use torc_core::base::id::NodeId;
use torc_core::base::random::Random;
use torc_core::base::time::Time;
use torc_core::cluster::scaling::{Decision, History, Limits, Load, decide};

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
/// Between two samples, in milliseconds.
const PERIOD: u64 = 10_000;

/// A cluster whose nodes come and go as is decided.
struct Trace {
    history: History,
    limits: Limits,
    nodes: usize,
    now: u64,
    moving_until: u64,
    /// When, from how many, to how many, at which load.
    steps: Vec<(u64, usize, usize, f64)>,
    named: Vec<NodeId>,
}

impl Trace {
    fn new(nodes: usize) -> Self {
        Self {
            history: History::default(),
            limits: Limits::new(3, 1_000),
            nodes,
            now: 0,
            moving_until: 0,
            steps: Vec::new(),
            named: Vec::new(),
        }
    }

    /// `loads`: what each node reports at a time, given the number of nodes.
    fn run(&mut self, hours: u64, mut loads: impl FnMut(u64, usize) -> Vec<(f64, f64)>) {
        let end = self.now + hours * HOUR;
        while self.now < end {
            let said = loads(self.now, self.nodes);
            let load = said.iter().map(|(busy, _)| busy).sum::<f64>();
            let said = said.into_iter().zip(1..).map(|((busy, disk), node)| Load {
                node: NodeId(node),
                busy: busy.min(1.0),
                disk: disk.min(1.0),
            });
            let is_calm = self.now >= self.moving_until;
            let at = Time::default().plus_ms(self.now);
            self.history.add(at, &said.collect::<Vec<_>>(), is_calm);
            match decide(&self.history, &self.limits) {
                Decision::Stay => {}
                Decision::Check(node) => self.named.push(node),
                Decision::Scale(nodes) => {
                    assert!(is_calm, "nothing is decided while something moves");
                    assert_ne!(nodes, self.nodes, "a step changes something");
                    self.steps.push((self.now, self.nodes, nodes, load));
                    self.nodes = nodes;
                    self.moving_until = self.now + 7 * MINUTE;
                    self.history = History::default();
                }
            }
            self.now += PERIOD;
        }
    }

    fn sizes(&self) -> Vec<usize> {
        self.steps.iter().map(|(_, _, to, _)| *to).collect()
    }
}

/// Each node has its share of the load, and reports up to a fifth more or less.
fn shared(load: f64, nodes: usize, random: &mut Random) -> Vec<(f64, f64)> {
    let noise = 0.8 + random.below(401) as f64 / 1_000.0;
    vec![(load / nodes as f64 * noise, 0.01); nodes]
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_load_that_only_trembles_changes_the_cluster_once_at_most() {
    for (seed, percent) in (5..=100).step_by(5).enumerate() {
        for nodes in [3, 4, 9, 50] {
            let mut random = Random::new(seed as u64);
            let mut trace = Trace::new(nodes);
            let load = nodes as f64 * f64::from(percent) / 100.0;
            trace.run(8, |_, nodes| shared(load, nodes, &mut random));
            assert!(
                trace.steps.len() <= 1,
                "{nodes} nodes at {percent} %: {:?}",
                trace.steps
            );
            if percent >= 75 {
                assert!(
                    trace.nodes as f64 * 0.6 > load,
                    "{nodes} nodes at {percent} %: nobody came"
                );
            }
            if percent <= 25 && nodes > 3 {
                assert!(trace.nodes < nodes, "{nodes} nodes at {percent} %: nobody left");
            }
        }
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn no_step_is_undone_before_the_load_has_fallen_by_a_fifth_or_risen_by_three_quarters() {
    let mut grown = 0;
    let mut shrunk = 0;
    for minutes in [10, 20, 40, 60, 90, 120, 240, 480, 1_440] {
        for high in [2.0, 3.0, 7.0, 30.0] {
            let mut trace = Trace::new(3);
            let wave = |now: u64| {
                let angle = now as f64 / (minutes * MINUTE) as f64 * std::f64::consts::TAU;
                high * (0.55 - 0.45 * angle.cos())
            };
            trace.run(2 + minutes / 20, |now, nodes| {
                vec![(wave(now) / nodes as f64, 0.01); nodes]
            });
            for pair in trace.steps.windows(2) {
                let [(_, before, between, load), (_, _, after, later)] = pair else {
                    unreachable!("windows of two");
                };
                // Means lag behind a wave by some minutes.
                match (between > before, after > between) {
                    (true, false) => assert!(*later < load * 0.85, "{minutes} minutes: {:?}", trace.steps),
                    (false, true) => assert!(*later > load * 1.6, "{minutes} minutes: {:?}", trace.steps),
                    (true, true) | (false, false) => {}
                }
                grown += u32::from(after > between);
                shrunk += u32::from(after < between);
            }
            // A wave that is shorter than the time that nodes must be idle never makes them go.
            if minutes < 30 {
                assert!(
                    trace.steps.iter().all(|(_, from, to, _)| to > from),
                    "{:?}",
                    trace.steps
                );
            }
        }
    }
    assert!(
        grown > 10 && shrunk > 10,
        "long waves must be followed: {grown}, {shrunk}"
    );
}

#[test]
fn a_cluster_under_one_wave_grows_and_shrinks_in_few_steps() {
    let mut trace = Trace::new(3);
    trace.run(1, |_, nodes| vec![(1.5 / nodes as f64, 0.01); nodes]);
    trace.run(2, |_, nodes| vec![(4.4 / nodes as f64, 0.01); nodes]);
    trace.run(2, |_, nodes| vec![(1.4 / nodes as f64, 0.01); nodes]);
    assert_eq!(
        trace.sizes(),
        [6, 9, 4],
        "3 nodes can't say how much more than all of their time they need"
    );
}

/// If nodes left as soon as the crest is out of the window, sized by the wave's tail, a second step would move their
/// bytes again.
#[test]
fn after_a_wave_that_ebbs_for_some_minutes_nodes_leave_in_one_step() {
    for minutes in [1, 5, 15] {
        let mut trace = Trace::new(9);
        trace.run(4, |now, nodes| {
            let ebbed = now.saturating_sub(HOUR) as f64 / (minutes * MINUTE) as f64;
            vec![((4.4 - 3.0 * ebbed.min(1.0)) / nodes as f64, 0.01); nodes]
        });
        assert_eq!(trace.sizes(), [4], "{minutes} minutes");
    }
}

#[test]
fn one_hot_node_is_named_and_brings_no_others() {
    let mut trace = Trace::new(5);
    trace.run(2, |_, nodes| {
        let mut loads = vec![(0.45, 0.5); nodes];
        loads[2] = (0.99, 0.5);
        loads
    });
    assert_eq!(trace.steps, []);
    assert!(trace.named.len() > 100 && trace.named.iter().all(|node| *node == NodeId(3)));
    let mut trace = Trace::new(5);
    trace.run(2, |_, nodes| {
        let mut loads = vec![(0.45, 0.5); nodes];
        loads[4] = (0.45, 0.95);
        loads
    });
    assert_eq!((trace.steps.len(), trace.named.last()), (0, Some(&NodeId(5))));
}

#[test]
fn nothing_is_decided_while_a_node_is_away_or_a_partition_moves() {
    for is_away in [false, true] {
        let mut trace = Trace::new(4);
        trace.moving_until = if is_away { 0 } else { 5 * HOUR };
        // A node that is away reports nothing; the next one goes every five minutes.
        trace.run(5, |now, nodes| {
            let gone = usize::from(is_away && now / (5 * MINUTE) % 2 == 1);
            vec![(0.95, 0.9); nodes - gone]
        });
        assert_eq!(trace.steps, []);
        trace.moving_until = 0;
        let since = trace.now;
        trace.run(1, |_, nodes| vec![(3.8 / nodes as f64, 0.3); nodes]);
        let (at, _, to, _) = trace.steps[0];
        assert!(to == 8 && at >= since + 9 * MINUTE, "{:?}", trace.steps);
    }
}

#[test]
fn full_disks_bring_nodes_and_those_stay() {
    let mut trace = Trace::new(4);
    trace.run(24, |_, nodes| vec![(0.05, 4.0 * 0.76 / nodes as f64); nodes]);
    assert_eq!(trace.sizes(), [6]);
}

#[test]
fn the_cluster_stays_within_its_limits() {
    let mut trace = Trace::new(3);
    trace.limits.nodes_max = 5;
    trace.run(5, |_, nodes| vec![(0.99, 0.2); nodes]);
    trace.run(5, |_, nodes| vec![(0.01, 0.01); nodes]);
    assert_eq!(trace.sizes(), [5, 3]);
}
