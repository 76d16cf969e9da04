//! Every fault in every stage of a move. A case follows one partition at a witness, a node that has no role in the
//! case. It counts only if the witness shows the stage before the fault and again once the fault is in force. Otherwise
//! it is tried again.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::faults::change;
use crate::chaos::faults::fault::{Fault, Strike};
use crate::chaos::nodes::cluster::{Cluster, REST_TIME_MAX};
use crate::chaos::nodes::node::Node;
use crate::chaos::options::Options;
use crate::chaos::reporting::mark::Mark;

const STAGES: [&str; 4] = ["copying", "joining", "leaving", "clearing"];
const ROLES: [&str; 4] = ["source", "target", "leader", "bystander"];
const SOURCE: usize = 0;
const TARGET: usize = 1;
const LEADER: usize = 2;
const POLL_EVERY: Duration = Duration::from_millis(5);
/// A stage may last only milliseconds. After a miss the messages of source and target are delayed by this many, which
/// makes it last.
const DELAY_MS: u32 = 400;
const TRIES_MAX: u32 = 20;
/// The witness has this long to hear of a step that was decided just before the fault.
const NEWS_TIME: Duration = Duration::from_millis(15);
/// Bytes a second: a node's usual pace, and one at which the copying lasts.
const PACE: u64 = 32 << 20;
const PACE_SLOW: u64 = 1 << 20;

/// A row of the table. Numbers stand for [`ROLES`].
#[derive(Clone, Copy, PartialEq)]
enum Case {
    Kill(usize),
    Pause(usize),
    Cut(usize, usize),
    DiskFull,
    Abort,
    KillAll,
}

/// The move that a case follows.
struct Scenario<'a> {
    cluster: &'a Cluster,
    /// Four different nodes, in the order of [`ROLES`].
    cast: [&'a Node; 4],
    witness: &'a Node,
    /// The HTTP path that asks a node about the partition.
    path: &'a str,
}

/// Runs all cases on five nodes, and prints the table.
pub fn run(options: &Options, cluster: &Cluster, marks: &mut Vec<Mark>) -> anyhow::Result<()> {
    let paths = paths(cluster)?;
    let mut draw = Draw::new(options.seed, 0);
    let mut table = format!("| | {} |\n|---|--:|--:|--:|--:|\n", STAGES.join(" | "));
    for case in Case::all() {
        table += &format!("| {} |", case.words());
        for stage in STAGES {
            let lasts = Duration::from_millis(500 + draw.below(options.fault_seconds * 1_000));
            let mark = case.hit(stage, lasts, cluster, &paths, &mut draw);
            let mark = mark.with_context(|| format!("{} while {stage}", case.words()))?;
            table += &format!(" {:.1} |", mark.whole_s - mark.ended_s);
            marks.push(mark);
        }
        table.push('\n');
    }
    println!("chaos: every stage was hit. Seconds from the fault's end until the cluster was at rest:\n{table}");
    Ok(())
}

impl Case {
    fn all() -> impl Iterator<Item = Self> {
        let roles = || 0..ROLES.len();
        let cuts = roles().flat_map(|one| (one + 1..ROLES.len()).map(move |other| Self::Cut(one, other)));
        let of_one = roles().map(Self::Kill).chain(roles().map(Self::Pause));
        [Self::DiskFull, Self::Abort, Self::KillAll]
            .into_iter()
            .chain(of_one)
            .chain(cuts)
    }

    fn words(self) -> String {
        match self {
            Self::Kill(role) => format!("kill -9 of the {}", ROLES[role]),
            Self::Pause(role) => format!("SIGSTOP of the {}", ROLES[role]),
            Self::Cut(one, other) => format!("cut between {} and {}", ROLES[one], ROLES[other]),
            Self::DiskFull => "full disk at the target".to_owned(),
            Self::Abort => "abort".to_owned(),
            Self::KillAll => "kill -9 of all".to_owned(),
        }
    }

    /// Changes the ring until the fault has met the stage.
    fn hit(
        self,
        stage: &str,
        lasts: Duration,
        cluster: &Cluster,
        paths: &[String],
        draw: &mut Draw,
    ) -> anyhow::Result<Mark> {
        for misses in 0..TRIES_MAX {
            let scenario = Scenario::set(cluster, paths, draw)?;
            let moves_left = cluster.view()?.moves();
            let late: Vec<&Node> = match &scenario {
                Some(scenario) if misses > 0 => vec![scenario.cast[SOURCE], scenario.cast[TARGET]],
                _ => Vec::new(),
            };
            late.iter()
                .try_for_each(|node| node.faults(|| json!({"delay_ms": [DELAY_MS, DELAY_MS]})))?;
            let pace = if stage == "copying" { PACE_SLOW } else { PACE };
            set_transfers(cluster, &json!({"paused": false, "bytes_per_second": pace}))?;
            let mut what = format!("{} while {stage}", self.words());
            let mut is_hit = false;
            let scenario = scenario.filter(|scenario| scenario.reaches(stage));
            let began_s = cluster.seconds();
            if let Some(scenario) = scenario {
                what += &format!("; {} are {:?}", ROLES.join(", "), scenario.cast.map(|node| &node.name));
                cluster.note(what.clone());
                is_hit = self.strike(&scenario, stage, lasts, draw)?;
            }
            late.iter().try_for_each(|node| node.faults(|| json!({})))?;
            let ended_s = cluster.seconds();
            set_transfers(cluster, &json!({"bytes_per_second": PACE}))?;
            cluster.await_rest()?;
            if is_hit {
                return Ok(Mark {
                    what,
                    moves_left,
                    began_s,
                    ended_s,
                    whole_s: cluster.seconds(),
                });
            }
            cluster.note("the stage was missed".to_owned());
        }
        bail!("the stage was missed {TRIES_MAX} times: run it on a machine that is less busy")
    }

    /// Returns when the fault is over; true if it has met the stage.
    fn strike(self, scenario: &Scenario, stage: &str, lasts: Duration, draw: &mut Draw) -> anyhow::Result<bool> {
        let (fault, node, other) = match self {
            Self::Kill(role) => (Fault::Kill, role, role),
            Self::Pause(role) => (Fault::Pause, role, role),
            Self::Cut(one, other) => (Fault::CutTwo, one, other),
            Self::DiskFull => (Fault::DiskFull, TARGET, TARGET),
            Self::Abort => return scenario.abort(stage),
            Self::KillAll => return scenario.kill_all(stage),
        };
        let cluster = scenario.cluster;
        let node = scenario.cast[node];
        let other = scenario.cast[other];
        let is_hit = Cell::new(false);
        let meanwhile = &|| {
            std::thread::sleep(NEWS_TIME);
            let is_in_force = self != Self::DiskFull || is_full(node);
            is_hit.set(is_in_force && scenario.poll().is_ok_and(|seen| scenario.shows(&seen, stage)));
            if is_hit.get() {
                std::thread::sleep(lasts);
            }
        };
        fault.make(
            &Strike {
                cluster,
                node,
                other,
                meanwhile,
            },
            draw,
        )?;
        Ok(is_hit.get())
    }
}

impl<'a> Scenario<'a> {
    /// Changes a capacity while transfers are paused. Finds a move in which the leader neither gives nor takes.
    fn set(cluster: &'a Cluster, paths: &'a [String], draw: &mut Draw) -> anyhow::Result<Option<Self>> {
        set_transfers(cluster, &json!({"paused": true}))?;
        let view = cluster.view()?;
        let mut others = cluster.members();
        let Some(leader) = others
            .extract_if(.., |node| view.leader.as_ref() == Some(&node.name))
            .next()
        else {
            return Ok(None);
        };
        let is_large = |node: &&Node| view.row(node).is_some_and(|row| row.capacity > 1);
        let large = others.iter().copied().find(is_large);
        let (node, capacity) = large.map_or((draw.one_of(&others), 4), |node| (node, 1));
        cluster.change_request(&json!({"capacity": {&node.name: capacity}}))?;
        retry_for(REST_TIME_MAX, || {
            ensure!(cluster.view()?.state != "planning", "no plan is made");
            Ok(())
        })?;
        // The last partitions are copied last.
        Ok(paths.iter().rev().find_map(|path| {
            let seen = leader.ask(path).ok()?;
            let mut others = others.clone();
            let mut take = |field| {
                others
                    .extract_if(.., |node| seen["moves"][0][field] == node.name)
                    .next()
            };
            let cast = [
                take("gives")?,
                take("takes")?,
                leader,
                others.swap_remove(draw.below(2) as usize),
            ];
            Some(Self {
                cluster,
                cast,
                witness: others[0],
                path,
            })
        }))
    }

    fn poll(&self) -> anyhow::Result<Value> {
        self.witness.ask(self.path)
    }

    fn shows(&self, seen: &Value, stage: &str) -> bool {
        let takes = (stage != "clearing").then_some(&self.cast[TARGET].name);
        let wanted = json!({"stage": stage, "gives": self.cast[SOURCE].name, "takes": takes});
        seen["moves"].as_array().is_some_and(|moves| moves.contains(&wanted))
    }

    /// Waits for the stage. False if it has gone by unseen, or another node leads by then.
    fn reaches(&self, stage: &str) -> bool {
        let began = Instant::now();
        while let Ok(seen) = self.poll()
            && !seen["moves"].is_null()
            && began.elapsed() < REST_TIME_MAX
        {
            if self.shows(&seen, stage) {
                return self
                    .witness
                    .view()
                    .is_ok_and(|view| view.leader.as_ref() == Some(&self.cast[LEADER].name));
            }
            std::thread::sleep(POLL_EVERY);
        }
        false
    }

    /// The abort has met the stage if that still lasts, if nothing else was decided meanwhile, or if it has turned
    /// `joining` back.
    fn abort(&self, stage: &str) -> anyhow::Result<bool> {
        let before = self.poll()?;
        self.witness
            .client()
            .json("DELETE", &self.witness.url("/v1/cluster/changes"), None)?;
        let after = self.poll()?;
        let is_next = before["ring_epoch"].as_u64().map(|epoch| epoch + 1) == after["ring_epoch"].as_u64();
        let is_back = stage == "joining" && before["homes"] == after["homes"];
        let is_hit = self.shows(&before, stage) && (is_next || is_back || self.shows(&after, stage));
        let has_turned = !self.shows(&after, "copying") && !self.shows(&after, "joining");
        ensure!(has_turned, "a move goes on after an abort: {after}");
        self.cast.iter().try_for_each(|node| node.faults(|| json!({})))?;
        change::resume(self.cluster)?;
        Ok(is_hit)
    }

    /// The leader starts first. Alone it can decide nothing, so it shows the stage that was on its disk.
    fn kill_all(&self, stage: &str) -> anyhow::Result<bool> {
        let mut nodes = self.cluster.members();
        let leader = self.cast[LEADER];
        nodes.iter().for_each(|node| node.signal(Signal::KILL));
        nodes.iter().for_each(|node| node.kill());
        leader.start()?;
        let seen = retry_for(REST_TIME_MAX, || leader.ask(self.path))?;
        nodes.retain(|node| node.name != leader.name);
        nodes.into_iter().try_for_each(Node::start)?;
        Ok(self.shows(&seen, stage))
    }
}

/// The HTTP paths that ask about some partitions, in the order of the partitions.
fn paths(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let mut paths = BTreeMap::new();
    for path in (0..200).map(|key| format!("/v1/ring?bucket=default&key={key}")) {
        paths.insert(cluster.contact().ask(&path)?["partition"].as_u64(), path);
    }
    Ok(paths.into_values().collect())
}

fn set_transfers(cluster: &Cluster, settings: &Value) -> anyhow::Result<()> {
    cluster.members().into_iter().try_for_each(|node| {
        let url = node.url("/v1/admin/transfers");
        retry_for(REST_TIME_MAX, || node.client().json("POST", &url, Some(settings))).map(drop)
    })
}

/// True once the node has noticed that its disk is full. It checks ten times a second.
fn is_full(node: &Node) -> bool {
    (0..30).any(|_| {
        std::thread::sleep(POLL_EVERY);
        node.ask("/v1/status")
            .is_ok_and(|status| status["store"]["full"] == true)
    })
}
