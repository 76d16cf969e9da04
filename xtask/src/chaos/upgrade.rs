//! A rolling upgrade: one node after another gets the new program while the clients work. After each, the two releases serve together
//! for a while, and the leader of `strong` is killed. Half-way a node joins and another leaves, so partitions move between releases.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Parser;

use super::cluster::Cluster;
use super::node::Node;
use super::rounds::Mark;
use super::strong::Strong;
use super::writer::Totals;
use super::{Options, patiently};

/// Each mix of releases serves at least so long, and acknowledges at least so many writes.
const MIXED_TIME: Duration = Duration::from_secs(5);
const MIXED_WRITES: u64 = 200;
const MIXED_TIME_MAX: Duration = Duration::from_secs(120);

/// The whole run, with a load that programs without optimisation can bear.
pub fn check(root: &Path, from: &Path, to: &Path) -> anyhow::Result<()> {
    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }
    let load = "chaos --keys 5000 --rate 300 --partitions 64"
        .split(' ')
        .map(OsStr::new);
    let programs = [
        "--torc".as_ref(),
        from.as_os_str(),
        "--upgrade-to".as_ref(),
        to.as_os_str(),
    ];
    super::run(root, &Line::try_parse_from(load.chain(programs))?.options)
}

/// Returns once all members run `program`.
pub(super) fn run(
    program: &Path,
    cluster: &Cluster,
    strong: &Strong,
    tally: &Mutex<Totals>,
    marks: &mut Vec<Mark>,
) -> anyhow::Result<()> {
    let old = version(cluster.contact())?;
    let mut upgraded = 0;
    while let Some(node) = first_with(cluster, &old)? {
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
        ensure!(version(node)? != old, "both programs are release {old}");
        serve(tally)?;
        strong.drill(upgraded)?;
        upgraded += 1;
        if upgraded == 2 {
            let join = || cluster.add(&[1]).map(drop);
            marks.push(step(cluster, format!("a node of release {old} joins"), join)?);
            let leaver = first_with(cluster, &old)?.context("some are not upgraded yet")?;
            marks.push(step(cluster, format!("{} leaves", leaver.name), || {
                cluster.drain(&[leaver])
            })?);
        }
    }
    Ok(())
}

/// Does something to the cluster, and waits until it is at rest.
fn step(cluster: &Cluster, what: String, act: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<Mark> {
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
fn serve(tally: &Mutex<Totals>) -> anyhow::Result<()> {
    let writes = || tally.lock().expect("no holder panics").writes;
    let before = writes();
    std::thread::sleep(MIXED_TIME);
    patiently(MIXED_TIME_MAX, || {
        let done = writes() - before;
        ensure!(done >= MIXED_WRITES, "only {done} writes were acknowledged");
        Ok(())
    })
}

fn first_with<'a>(cluster: &'a Cluster, release: &str) -> anyhow::Result<Option<&'a Node>> {
    for node in cluster.members() {
        if version(node)? == release {
            return Ok(Some(node));
        }
    }
    Ok(None)
}

/// The release that a node says it runs.
fn version(node: &Node) -> anyhow::Result<String> {
    let document = patiently(MIXED_TIME_MAX, || node.ask("/openapi.json"))?;
    let version = document["info"]["version"]
        .as_str()
        .context("a node names its version")?;
    Ok(version.to_owned())
}
