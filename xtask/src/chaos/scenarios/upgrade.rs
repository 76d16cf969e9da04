//! A rolling upgrade: one node after another gets the new program while the clients work. After each, the two releases
//! serve together for a while, and the leader of `strong` is killed. Half-way a node joins and another leaves, so
//! partitions move between releases.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::mixed;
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

/// Returns once all members run `program`.
pub fn run(
    program: &Path,
    cluster: &Cluster,
    strong: &Strong,
    tally: &Mutex<Totals>,
    marks: &mut Vec<Mark>,
) -> anyhow::Result<()> {
    let mut upgraded = 0;
    while let Some(node) = first_without(cluster, program) {
        // Every other node leaves its log for the new release to recover.
        let is_killed = upgraded % 2 == 1;
        let how = if is_killed { "killed" } else { "stopped" };
        marks.push(step(cluster, format!("{} is {how} and upgraded", node.name), || {
            if is_killed {
                node.kill();
            } else {
                node.stop()?;
            }
            program.clone_into(&mut node.program.lock().expect("no holder panics"));
            node.start()
        })?);
        serve(tally)?;
        strong.drill(upgraded)?;
        mixed::check_trims(cluster, upgraded as u64)?;
        upgraded += 1;
        if upgraded == 2 {
            let old = first_without(cluster, program).context("some are not upgraded yet")?;
            let upkeep = || mixed::check_upkeep(cluster, old, node);
            marks.push(step(
                cluster,
                "both releases count, import and collect".to_owned(),
                upkeep,
            )?);
            let join = || cluster.add(&[1]).map(drop);
            marks.push(step(cluster, "a node of the old release joins".to_owned(), join)?);
            let leaver = first_without(cluster, program).context("some are not upgraded yet")?;
            marks.push(step(cluster, format!("{} leaves", leaver.name), || {
                cluster.drain(&[leaver])
            })?);
        }
    }
    ensure!(upgraded > 0, "--torc and --upgrade-to name the same program");
    Ok(())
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
