//! `--sites`: two data centres with three replicas each, and local quorums. The link narrows or breaks, and one site
//! has a wrong clock or dies. No request at a running node may fail, and `torc cluster wait` must end.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{anyhow, ensure};
use serde_json::json;
use torc_testkit::wan::{DATA_CENTRES, Link, Wan};

use crate::base::draw::Draw;
use crate::chaos::clients::merging::{BUCKET, Merging};
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::connection::Connection;
use crate::chaos::nodes::node::{Node, Standing};
use crate::chaos::options::Options;
use crate::children;

const READY_TIME_MAX: Duration = Duration::from_secs(60);
/// Each site writes a long value so often: about 200 KB a second that don't compress much.
const LONG_VALUE_PAUSE: Duration = Duration::from_millis(40);

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Link(Link),
    /// One site's clocks are ahead by so many milliseconds.
    Clocks(i64),
    SiteDown,
}

pub fn run(options: &Options, program: &Path, dir: &Path) -> anyhow::Result<()> {
    let (cluster, wan) = Cluster::start_with_link(program, dir, options.partitions)?;
    let placement = json!({"east": 3, "west": 3});
    let settings = json!({"conflict": "merge", "placement": placement, "r": "local_quorum", "w": "local_quorum"});
    let merging = Merging::with_settings(&cluster, &settings)?;
    let mut draw = Draw::new(options.seed, 0);
    // Every kind of trouble comes at least once.
    while cluster.seconds() < (options.minutes * 60) as f64 || merging.is_unused() {
        let troubles = [
            Trouble::Link(Link::Narrow(draw.one_of(&[20_000, 100_000]))),
            Trouble::Clocks(draw.one_of(&[-600_000, -20_000, 20_000, 600_000])),
            Trouble::Link(draw.one_of(&[Link::Held, Link::Reset])),
            Trouble::SiteDown,
        ];
        for trouble in troubles {
            let dc = draw.one_of(&DATA_CENTRES);
            let site = Vec::from_iter(cluster.nodes().iter().filter(|node| node.dc == dc));
            cluster.note(format!("{trouble:?} at {dc}"));
            trouble.begin(&site, &wan)?;
            serve(&cluster, &merging, draw.below(u64::MAX), options.fault_seconds)?;
            trouble.end(&site, &wan)?;
            await_settled(cluster.contact())?;
            cluster.note("settled".into());
        }
    }
    merging.judge()?;
    cluster.stop()
}

impl Trouble {
    fn begin(self, site: &[&Node], wan: &Wan) -> anyhow::Result<()> {
        match self {
            Self::Link(link) => wan.set(link),
            Self::Clocks(ahead_ms) => restart(site, ahead_ms)?,
            Self::SiteDown => site.iter().for_each(|node| {
                node.kill();
                node.set_standing(Standing::Spare);
            }),
        }
        Ok(())
    }

    fn end(self, site: &[&Node], wan: &Wan) -> anyhow::Result<()> {
        wan.set(Link::Up);
        match self {
            Self::Link(_) => Ok(()),
            Self::Clocks(_) | Self::SiteDown => restart(site, 0),
        }
    }
}

fn await_settled(node: &Node) -> anyhow::Result<()> {
    let address = format!("127.0.0.1:{}", node.base_port + 2);
    let mut wait = Command::new(node.program());
    wait.args(["--addr", &address, "cluster", "wait", "--timeout", "120"]);
    children::run(&mut wait, 3 * READY_TIME_MAX)
}

fn restart(site: &[&Node], ahead_ms: i64) -> anyhow::Result<()> {
    site.iter().for_each(|node| node.kill());
    site.iter().try_for_each(|node| node.start_with_clock(ahead_ms))?;
    for node in site {
        node.ready_within(READY_TIME_MAX)?;
        node.set_standing(Standing::Member);
    }
    Ok(())
}

/// Lets the clients work for a while. Fails if a request has failed, or a node is not ready in the end.
fn serve(cluster: &Cluster, merging: &Merging, seed: u64, seconds: u64) -> anyhow::Result<()> {
    let is_over = AtomicBool::new(false);
    let members = cluster.members();
    std::thread::scope(|scope| {
        scope.spawn(|| merging.work(seed, &is_over));
        let ends = members.first().into_iter().chain(members.last());
        let writers = Vec::from_iter(ends.map(|node| scope.spawn(|| write_long_values(node, seed, &is_over))));
        std::thread::sleep(Duration::from_secs(seconds));
        is_over.store(true, Relaxed);
        (writers.into_iter()).try_for_each(|writer| writer.join().expect("no writer panics"))
    })?;
    ensure!(merging.failed() == 0, "{} local requests have failed", merging.failed());
    members.iter().try_for_each(|node| node.ask("/readyz").map(drop))
}

fn write_long_values(node: &Node, seed: u64, is_over: &AtomicBool) -> anyhow::Result<()> {
    let mut connection = Connection::open_in(node, BUCKET)?;
    let mut draw = Draw::new(seed, node.base_port.into());
    while !is_over.load(Relaxed) {
        let key = format!("long-{}", draw.below(500));
        let value = String::from_iter((0..500).map(|_| format!("{:016x}", draw.below(u64::MAX))));
        let reply = connection.ask(&["SET", &key, &value])?;
        reply.map_err(|error| anyhow!("{} answers a SET with {error}", node.name))?;
        std::thread::sleep(LONG_VALUE_PAUSE);
    }
    Ok(())
}
