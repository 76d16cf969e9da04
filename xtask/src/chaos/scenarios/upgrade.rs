//! A rolling upgrade: one node after another gets the new program while the clients work. After each, the two releases
//! serve together for a while, and the leader of `strong` is killed. Half-way a node joins and another leaves, so
//! partitions move between releases.
//!
//! Under a hold, all nodes then go back to the old program in the same way, and are upgraded once more. Only then is
//! the upgrade finalized.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::{held, mixed};
use crate::base::retry::retry_for;
use crate::chaos::clients::strong::Strong;
use crate::chaos::clients::writer::Totals;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::node::Node;
use crate::chaos::reporting::mark::Mark;

/// Each mix of releases serves at least this long, and acknowledges at least as many writes as the next constant says.
const MIXED_TIME: Duration = Duration::from_secs(5);
const MIXED_WRITES: u64 = 200;
const MIXED_TIME_MAX: Duration = Duration::from_secs(120);

/// Returns once all members run `new`, and the upgrade is final.
pub fn run(
    new: &Path,
    is_held: bool,
    cluster: &Cluster,
    strong: &Strong,
    tally: &Mutex<Totals>,
    marks: &mut Vec<Mark>,
) -> anyhow::Result<()> {
    let old = cluster.contact().program();
    ensure!(old != new, "--torc and --upgrade-to name the same program");
    let mut rollout = Rollout {
        cluster,
        strong,
        tally,
        marks,
        restarts: 0,
    };
    if !is_held {
        return rollout.install(new, "upgraded");
    }
    rollout.step("the upgrade is held", || held::begin(cluster, new))?;
    rollout.install(new, "upgraded")?;
    held::expect_state(cluster, "held")?;
    let trims = rollout.restarts as u64;
    rollout.step("the old release restores a backup, and imports an export", || {
        held::check_copies(cluster, &old, trims)
    })?;
    rollout.install(&old, "downgraded")?;
    rollout.install(new, "upgraded again")?;
    held::expect_state(cluster, "held")?;
    rollout.step("the upgrade is finalized", || held::finalize(cluster, &old))
}

struct Rollout<'a, 'b> {
    cluster: &'a Cluster,
    strong: &'a Strong<'b>,
    tally: &'a Mutex<Totals>,
    marks: &'a mut Vec<Mark>,
    /// How often a node has changed its program.
    restarts: usize,
}

impl Rollout<'_, '_> {
    /// Returns once all members run `program`.
    fn install(&mut self, program: &Path, verb: &str) -> anyhow::Result<()> {
        let cluster = self.cluster;
        while let Some(node) = first_without(cluster, program) {
            // Every other node leaves its log for the other release to recover.
            let is_killed = self.restarts % 2 == 1;
            let how = if is_killed { "killed" } else { "stopped" };
            self.step(&format!("{} is {how} and {verb}", node.name), || {
                if is_killed {
                    node.kill();
                } else {
                    node.stop()?;
                }
                held::start_with(node, program)
            })?;
            serve(self.tally)?;
            self.strong.drill(self.restarts)?;
            mixed::check_trims(cluster, self.restarts as u64)?;
            self.restarts += 1;
            if self.restarts == 2 {
                self.mix_releases(node)?;
            }
        }
        Ok(())
    }

    fn mix_releases(&mut self, new: &Node) -> anyhow::Result<()> {
        let cluster = self.cluster;
        let old = first_without(cluster, &new.program()).context("some are not upgraded yet")?;
        self.step("both releases count, import and collect", || {
            mixed::check_upkeep(cluster, old, new)
        })?;
        self.step("a node of the old release joins", || cluster.add(&[1]).map(drop))?;
        self.step(&format!("{} leaves", old.name), || cluster.drain(&[old]))
    }

    fn step(&mut self, what: &str, act: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
        self.marks.push(step(self.cluster, what.to_owned(), act)?);
        Ok(())
    }
}

/// Does something to the cluster, and waits until it is at rest.
pub fn step(cluster: &Cluster, what: String, act: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<Mark> {
    cluster.note(what.clone());
    let began_s = cluster.seconds();
    act()?;
    let ended_s = cluster.seconds();
    cluster.await_rest().with_context(|| what.clone())?;
    Ok(Mark {
        what,
        moves_left: 0,
        began_s,
        ended_s,
        whole_s: cluster.seconds(),
    })
}

/// A cluster that refused everything would break no promise.
pub fn serve(tally: &Mutex<Totals>) -> anyhow::Result<()> {
    let writes = || tally.lock().expect("no holder panics").writes;
    let before = writes();
    std::thread::sleep(MIXED_TIME);
    retry_for(MIXED_TIME_MAX, || {
        let done = writes() - before;
        ensure!(done >= MIXED_WRITES, "only {done} writes were acknowledged");
        Ok(())
    })
}

fn first_without<'a>(cluster: &'a Cluster, program: &Path) -> Option<&'a Node> {
    let runs_another = |node: &&Node| *node.program.lock().expect("no holder panics") != program;
    cluster.members().into_iter().find(runs_another)
}
