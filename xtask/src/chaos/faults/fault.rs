//! Injected faults. Each fault begins, lasts and ends.

use std::sync::atomic::Ordering;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::flood::Flood;
use crate::base::draw::Draw;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::node::Node;

/// Kinds of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Fault {
    Kill,
    KillTwo,
    KillMachine,
    KillDataCentre,
    KillAll,
    Restart,
    Pause,
    Cut,
    CutOneWay,
    CutTwo,
    Loss,
    Delay,
    Clock,
    SlowSync,
    SlowDisk,
    GrowingValues,
    FailingSync,
    DiskFull,
    Wipe,
    FlipBits,
}

/// Whom a fault strikes, and for how long.
pub struct Strike<'a> {
    pub cluster: &'a Cluster,
    pub node: &'a Node,
    /// The second node, for faults that take two.
    pub other: &'a Node,
    /// The fault ends when this returns.
    pub meanwhile: &'a dyn Fn(),
}

impl Fault {
    /// True if a node loses data. Nothing is promised if two do at a time.
    pub fn destroys(self) -> bool {
        matches!(self, Self::Wipe | Self::FlipBits)
    }

    pub fn words(self, strike: &Strike) -> String {
        let name = &strike.node.name;
        let other = &strike.other.name;
        match self {
            Self::Kill => format!("{name} is killed"),
            Self::KillTwo => format!("{name} and {other} are killed"),
            Self::KillMachine => format!("all on the machine of {name} are killed"),
            Self::KillDataCentre => format!("all of {} are killed", strike.node.dc),
            Self::KillAll => "all are killed at once".to_owned(),
            Self::Restart => format!("{name} is stopped in order"),
            Self::Pause => format!("{name} is paused"),
            Self::Cut => format!("{name} is cut off"),
            Self::CutOneWay => format!("{name} is cut off one way"),
            Self::CutTwo => format!("{name} is cut off from {other}"),
            Self::Loss => "5 % of all messages are lost".to_owned(),
            Self::Delay => format!("{name}'s messages are late by up to 400 ms"),
            Self::Clock => format!("{name}'s clock is wrong by up to ten minutes"),
            Self::SlowSync => format!("{name} syncs in 500 ms"),
            Self::SlowDisk => format!("{name} syncs in 2 s, while long values are written through {other}"),
            Self::GrowingValues => format!("values grow that are written through {name}"),
            Self::FailingSync => format!("{name}'s syncs fail"),
            Self::DiskFull => format!("{name}'s disk is full"),
            Self::Wipe => format!("{name} loses its directory"),
            Self::FlipBits => format!("a bit flips in a table of {name}"),
        }
    }

    /// Returns when the fault is over.
    pub fn make(self, strike: &Strike, draw: &mut Draw) -> anyhow::Result<()> {
        let Strike {
            cluster,
            node,
            other,
            meanwhile,
        } = *strike;
        let mut members = cluster.members();
        match self {
            Self::Kill => kill(&[node], meanwhile),
            Self::KillTwo => kill(&[node, other], meanwhile),
            Self::KillMachine => {
                members.retain(|member| member.machine == node.machine);
                kill(&members, meanwhile)
            }
            Self::KillDataCentre => {
                members.retain(|member| member.dc == node.dc);
                kill(&members, meanwhile)
            }
            Self::KillAll => kill(&members, &|| {}),
            Self::Restart => node.stop().and_then(|()| kill(&[node], meanwhile)),
            Self::Pause => {
                node.signal(Signal::STOP);
                meanwhile();
                node.signal(Signal::CONT);
                Ok(())
            }
            Self::Cut => pretend(&[node], meanwhile, || json!({"cut": peers(node, &members)})),
            Self::CutOneWay => pretend(
                &[node],
                meanwhile,
                || json!({"cut": peers(node, &members), "one_way": true}),
            ),
            Self::CutTwo => pretend(&[node], meanwhile, || json!({"cut": peers(node, &[other])})),
            Self::Loss => pretend(&members, meanwhile, || json!({"drop": 0.05})),
            Self::Delay => pretend(&[node], meanwhile, || json!({"delay_ms": [0, 400]})),
            Self::Clock => {
                node.kill();
                node.start_with_clock(draw.one_of(&[-600_000, -2_000, 2_000, 600_000]))?;
                meanwhile();
                kill(&[node], &|| {})
            }
            Self::SlowSync => pretend(&[node], meanwhile, || json!({"fsync": "slow", "fsync_ms": 500})),
            Self::SlowDisk => pretend(
                &[node],
                &|| Flood::Overwrites.run(other, meanwhile),
                || json!({"fsync": "slow", "fsync_ms": 2_000}),
            ),
            Self::GrowingValues => {
                Flood::Growth.run(node, meanwhile);
                Ok(())
            }
            Self::FailingSync => {
                pretend(&[node], meanwhile, || json!({"fsync": "fail"}))?;
                // Its store is out of service until it is opened again.
                kill(&[node], &|| {})
            }
            Self::DiskFull => pretend(&[node], meanwhile, || json!({"free_bytes": 1_000})),
            Self::Wipe => {
                node.kill();
                meanwhile();
                node.start_empty(&members, 1)
            }
            Self::FlipBits => {
                node.stop()?;
                cluster.note(flip_bit(node, draw)?);
                node.configure(&members, 1)?;
                node.is_damaged.store(true, Ordering::Relaxed);
                node.start()
            }
        }
    }
}

fn kill(nodes: &[&Node], meanwhile: &dyn Fn()) -> anyhow::Result<()> {
    nodes.iter().for_each(|node| node.signal(Signal::KILL));
    nodes.iter().for_each(|node| node.kill());
    meanwhile();
    nodes.iter().try_for_each(|node| node.start())
}

fn pretend(nodes: &[&Node], meanwhile: &dyn Fn(), faults: impl Fn() -> Value) -> anyhow::Result<()> {
    nodes.iter().try_for_each(|node| node.faults(&faults))?;
    meanwhile();
    nodes.iter().try_for_each(|node| node.faults(|| json!({})))
}

/// The names of those that `node` knows as its peers: it refuses others.
fn peers<'a>(node: &Node, among: &[&'a Node]) -> Vec<&'a str> {
    let view = node.view().unwrap_or_default();
    let known = among
        .iter()
        .filter(|peer| peer.name != node.name && view.row(peer).is_some());
    known.map(|peer| peer.name.as_str()).collect()
}

/// Flips a bit in the first half of one of a stopped node's tables, and says where.
fn flip_bit(node: &Node, draw: &mut Draw) -> anyhow::Result<String> {
    let mut tables = Vec::new();
    let mut folders = vec![node.dir.clone()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.extend(Some(path).filter(|folder| !folder.ends_with("trash")));
            } else if path.parent().is_some_and(|parent| parent.ends_with("tables")) {
                tables.push(path);
            }
        }
    }
    tables.sort();
    if tables.is_empty() {
        return Ok("no table to flip a bit of yet".to_owned());
    }
    let table = &tables[draw.below(tables.len() as u64) as usize];
    let mut bytes = std::fs::read(table)?;
    let at = draw.below(bytes.len() as u64 / 2) as usize;
    bytes[at] ^= 1 << draw.below(8);
    std::fs::write(table, bytes)?;
    Ok(format!("byte {at} of {}", table.display()))
}
