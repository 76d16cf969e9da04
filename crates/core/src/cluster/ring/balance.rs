//! Load balancing as a minimum-cost flow: brings loads to their fair shares by the fewest exchanges. An exchange moves
//! one unit from one node to another within one partition; a chain of them leaves the nodes in between as they were.
//!
//! First every load becomes its share, rounded down or up (`level`); then cancelling negative cycles saves moves
//! (`save`). Where the possible loads are those of a flow, as they are for replicas and for primaries (`placement.rs`),
//! no such cycle is left exactly when the moves are fewest (Ahuja, Magnanti, Orlin, "Network Flows", ch. 9.6).

/// An assignment of partitions to nodes whose loads can be balanced by exchanges.
pub(super) trait Exchange {
    /// The load of each node.
    fn loads(&self) -> &[u32];
    /// Calls `visit(to, partition, merit)` for every exchange that takes a unit from `from`. For `save`, the merit is 2
    /// if the exchange saves a move (a copy of a partition), 1 if it changes nothing, and 0 if it costs one. Of
    /// exchanges between the same two nodes the one of greater merit is taken.
    fn each_exit(&self, from: usize, visit: &mut dyn FnMut(usize, usize, u8));
    fn exchange(&mut self, partition: usize, from: usize, to: usize);
}

/// A share this close to a whole number counts as that number, despite rounding errors.
const TOLERANCE: f64 = 1e-6;

/// The loads allowed for a node: its share, rounded down or up.
#[derive(Clone, Copy)]
struct Range {
    least: u32,
    most: u32,
}

impl Range {
    fn of(share: f64) -> Self {
        Self {
            least: (share + TOLERANCE).floor() as u32,
            most: (share - TOLERANCE).ceil() as u32,
        }
    }
}

/// The exchange by which a search reached a node.
#[derive(Clone, Copy)]
struct Step {
    from: usize,
    partition: usize,
    merit: u8,
    depth: u32,
}

/// Applies exchanges until every load is its share rounded down or up.
pub(super) fn level(state: &mut impl Exchange, shares: &[f64]) {
    let ranges: Vec<Range> = shares.iter().copied().map(Range::of).collect();
    loop {
        let mut by_excess: Vec<usize> = (0..shares.len()).collect();
        let excess: Vec<f64> = state
            .loads()
            .iter()
            .zip(shares)
            .map(|(&load, share)| f64::from(load) - share)
            .collect();
        by_excess.sort_by(|&a, &b| excess[b].total_cmp(&excess[a]));
        let is_short = |&node: &usize| state.loads()[node] < ranges[node].least;
        let has_short = by_excess.iter().any(is_short);
        let mut improved = false;
        for &from in &by_excess {
            let load = state.loads()[from];
            let is_over = load > ranges[from].most;
            if !is_over && (!has_short || load <= ranges[from].least) {
                continue;
            }
            let is_target = |to: usize| {
                let load = state.loads()[to];
                load < ranges[to].least || is_over && load < ranges[to].most
            };
            if let Some(chain) = shortest_chain(state, &excess, from, is_target) {
                // The chain is applied from its end: each exchange then hands its unit to a node that has just given
                // one away.
                for &(partition, from, to) in chain.iter().rev() {
                    state.exchange(partition, from, to);
                }
                improved = true;
                break;
            }
        }
        if !improved {
            return;
        }
    }
}

/// Applies cycles of exchanges that save moves, as long as there are any. A cycle may lead through the virtual node
/// `anybody`: there a load that was rounded down is rounded up, and another one down.
pub(super) fn save(state: &mut impl Exchange, shares: &[f64]) {
    let ranges: Vec<Range> = shares.iter().copied().map(Range::of).collect();
    while let Some(circle) = circle(state, &ranges) {
        for (partition, from, to) in circle {
            state.exchange(partition, from, to);
        }
    }
}

/// Finds a cycle of exchanges that saves a move. The last exchange comes first.
fn circle(state: &impl Exchange, ranges: &[Range]) -> Option<Vec<(usize, usize, usize)>> {
    let anybody = ranges.len();
    let mut search = Search {
        costs: vec![0; anybody + 1],
        reached: vec![None; anybody + 1],
        is_open: vec![true; anybody + 1],
    };
    while search.is_open.contains(&true) {
        for (from, range) in ranges.iter().enumerate() {
            if std::mem::take(&mut search.is_open[from]) {
                state.each_exit(from, &mut |to, partition, merit| {
                    search.reach(to, from, partition, 1 - i32::from(merit));
                });
                if state.loads()[from] < range.most {
                    search.reach(anybody, from, 0, 0);
                }
            }
        }
        if std::mem::take(&mut search.is_open[anybody]) {
            for to in (0..anybody).filter(|&to| state.loads()[to] > ranges[to].least) {
                search.reach(to, anybody, 0, 0);
            }
        }
        if let Some(circle) = search.circle() {
            return Some(circle);
        }
    }
    None
}

/// Bellman-Ford search for a negative cycle, from all nodes at once.
struct Search {
    /// The cost, in moves, of the cheapest path to each node.
    costs: Vec<i32>,
    /// The last step of that path: from which node, in which partition.
    reached: Vec<Option<(usize, usize)>>,
    /// Whether a cheaper path to the node has been found since its outgoing exchanges were last relaxed.
    is_open: Vec<bool>,
}

impl Search {
    fn reach(&mut self, to: usize, from: usize, partition: usize, cost: i32) {
        if self.costs[from] + cost < self.costs[to] {
            self.costs[to] = self.costs[from] + cost;
            self.reached[to] = Some((from, partition));
            self.is_open[to] = true;
        }
    }

    /// If the paths form a cycle, its exchanges, the last first.
    fn circle(&self) -> Option<Vec<(usize, usize, usize)>> {
        let anybody = self.reached.len() - 1;
        let mut met_from = vec![None; self.reached.len()];
        for start in 0..self.reached.len() {
            let mut at = start;
            while let (None, Some((from, _))) = (met_from[at], self.reached[at]) {
                met_from[at] = Some(start);
                at = from;
            }
            if met_from[at] != Some(start) {
                continue;
            }
            let end = at;
            let mut circle = Vec::new();
            while let Some((from, partition)) = self.reached[at] {
                if from != anybody && at != anybody {
                    circle.push((partition, from, at));
                }
                at = from;
                if at == end {
                    return Some(circle);
                }
            }
        }
        None
    }
}

/// The shortest chain from `from` to a target; of several, the one that ends furthest below its share. A shortest chain
/// never needs the same free slot of a partition twice, so its exchanges don't disturb one another.
fn shortest_chain(
    state: &impl Exchange,
    excess: &[f64],
    from: usize,
    is_target: impl Fn(usize) -> bool,
) -> Option<Vec<(usize, usize, usize)>> {
    let mut reached: Vec<Option<Step>> = vec![None; excess.len()];
    reached[from] = Some(Step {
        from,
        partition: 0,
        merit: 0,
        depth: 0,
    });
    let mut frontier = vec![from];
    let mut depth = 0;
    while !frontier.is_empty() {
        depth += 1;
        let mut next = Vec::new();
        for &node in &frontier {
            state.each_exit(node, &mut |to, partition, merit| {
                let known = reached[to].as_ref();
                next.extend(known.is_none().then_some(to));
                if known.is_none_or(|step| step.depth == depth && step.merit < merit) {
                    reached[to] = Some(Step {
                        from: node,
                        partition,
                        merit,
                        depth,
                    });
                }
            });
        }
        let target = next
            .iter()
            .copied()
            .filter(|&to| is_target(to))
            .min_by(|&a, &b| excess[a].total_cmp(&excess[b]).then(a.cmp(&b)));
        if let Some(target) = target {
            return Some(chain_to(&reached, from, target));
        }
        frontier = next;
    }
    None
}

fn chain_to(reached: &[Option<Step>], from: usize, target: usize) -> Vec<(usize, usize, usize)> {
    let mut chain = Vec::new();
    let mut at = target;
    while at != from {
        let step = reached[at].expect("every node of a chain was reached");
        chain.push((step.partition, step.from, at));
        at = step.from;
    }
    chain.reverse();
    chain
}
