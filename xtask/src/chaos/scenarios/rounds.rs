//! One round after another: a change of the ring begins, a fault strikes while partitions move, and the cluster has to
//! come to rest by itself.

use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::ValueEnum;

use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::clients::bank::Bank;
use crate::chaos::clients::strong::Strong;
use crate::chaos::clients::tables::Tables;
use crate::chaos::clients::writer::Totals;
use crate::chaos::faults::change::{self, Change};
use crate::chaos::faults::fault::{Fault, Strike};
use crate::chaos::nodes::cluster::{Cluster, REST_TIME_MAX};
use crate::chaos::nodes::node::{Node, Standing};
use crate::chaos::nodes::view::View;
use crate::chaos::nodes::{connection, group};
use crate::chaos::options::Options;
use crate::chaos::reporting::mark::Mark;

/// One change in this many is aborted.
const ABORTS_ONE_IN: u64 = 4;

/// What a node is to a change.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Role {
    Source,
    Target,
    Leader,
    StrongLeader,
    Bystander,
}

/// Runs rounds until the time is over or a promise is broken.
pub fn run(
    options: &Options,
    cluster: &Cluster,
    strong: &Strong,
    (tables, bank): (Option<&Tables>, Option<&Bank>),
    tally: &Mutex<Totals>,
    marks: &mut Vec<Mark>,
) -> anyhow::Result<()> {
    let until_s = cluster.seconds() + options.minutes as f64 * 60.0;
    let mut draw = Draw::new(options.seed, 0);
    let mut faults = Vec::new();
    let mut changes = Vec::new();
    while cluster.seconds() < until_s && tally.lock().expect("no holder panics").broken_count == 0 {
        let fault = deal(&mut faults, &options.faults, &mut draw);
        let change = match deal(&mut changes, &options.changes, &mut draw) {
            Change::ReplaceDead if fault.destroys() => Change::Replace.within_bounds(cluster)?,
            change => change.within_bounds(cluster)?,
        };
        let lasts = Duration::from_millis(draw.below(options.fault_seconds * 1_000));
        // The round gets a generator of its own: how many numbers it draws depends on timing.
        let mut draw = Draw::new(draw.below(u64::MAX), 1);
        let mark = round(cluster, change, fault, lasts, &mut draw);
        marks.push(mark.with_context(|| format!("{change:?} with {fault:?}"))?);
        bank.map_or(Ok(()), Bank::await_rest)?;
        strong.drill(marks.len() - 1)?;
        tables.map_or(Ok(()), Tables::drill)?;
        bank.map_or(Ok(()), Bank::await_rest)?;
        let tally = tally.lock().expect("no holder panics");
        let done = tally.reads + tally.writes;
        let failed = tally.errors.values().sum::<u64>();
        cluster.note(format!(
            "at rest with {} nodes; so far {done} requests done, {failed} failed",
            cluster.members().len()
        ));
    }
    Ok(())
}

/// Every kind comes once before any comes again. `chosen` are the kinds; empty: all.
fn deal<T: ValueEnum>(left: &mut Vec<T>, chosen: &[T], draw: &mut Draw) -> T {
    if left.is_empty() {
        left.extend_from_slice(if chosen.is_empty() { T::value_variants() } else { chosen });
    }
    left.swap_remove(draw.below(left.len() as u64) as usize)
}

fn round(cluster: &Cluster, change: Change, fault: Fault, lasts: Duration, draw: &mut Draw) -> anyhow::Result<Mark> {
    let begun = change.begin(cluster, draw)?;
    let mut view = await_moves(cluster, draw.one_of(&[0, 0, 1, 1, 20, 40, 70, 100]))?;
    view.strong_leader = group::leader(cluster, connection::BUCKET);
    let moves_left = view.moves();
    let is_aborted = draw.below(ABORTS_ONE_IN) == 0 && moves_left > 0;
    if is_aborted {
        change::abort(cluster)?;
    }
    let mut members = cluster.members();
    // A leaver that came back empty after its removal would join as a new node.
    members.retain(|node| !fault.destroys() || node.standing() == Standing::Member);
    let roles = [
        Role::Target,
        Role::Source,
        Role::Leader,
        Role::StrongLeader,
        Role::StrongLeader,
        Role::Bystander,
    ];
    let role = if fault == Fault::DiskFull {
        Role::Target
    } else {
        draw.one_of(&roles)
    };
    let node = role.choose(&members, &view, draw);
    members.retain(|other| other.name != node.name);
    let other = draw.one_of(&roles).choose(&members, &view, draw);
    let strike = Strike {
        cluster,
        node,
        other,
        meanwhile: &|| std::thread::sleep(lasts),
    };
    let words = fault.words(&strike);
    let began_s = cluster.seconds();
    let mut roles: Vec<_> = roles.into_iter().filter(|role| role.is_of(node, &view)).collect();
    roles.dedup();
    cluster.note(format!(
        "{words}; {moves_left} moves are left, {} is {roles:?}",
        node.name
    ));
    fault.make(&strike, draw)?;
    cluster.note("the fault is over".to_owned());
    let ended_s = cluster.seconds();
    if is_aborted {
        change::resume(cluster)?;
    }
    begun.finish(cluster)?;
    let what = format!("{}{}; {words}", begun.words, if is_aborted { ", aborted" } else { "" });
    Ok(Mark {
        what,
        moves_left,
        began_s,
        ended_s,
        whole_s: cluster.seconds(),
    })
}

/// Waits until the change has a plan, and `percent` percent of its moves are done.
fn await_moves(cluster: &Cluster, percent: u64) -> anyhow::Result<View> {
    let mut most = 0;
    retry_for(REST_TIME_MAX, || {
        let view = cluster.view()?;
        most = most.max(view.moves());
        let is_far_enough = view.state != "planning" && view.moves() * 100 <= most * (100 - percent);
        ensure!(is_far_enough, "the change does not go on: {view:?}");
        Ok(view)
    })
}

impl Role {
    fn is_of(self, node: &Node, view: &View) -> bool {
        view.row(node).is_some_and(|row| match self {
            Self::Source => row.to_give > 0,
            Self::Target => row.to_take > 0,
            Self::Leader => view.leader.as_ref() == Some(&node.name),
            Self::StrongLeader => view.strong_leader.as_ref() == Some(&node.name),
            Self::Bystander => row.to_give + row.to_take == 0,
        })
    }

    /// Chooses a node that has this role, or else any node.
    fn choose<'a>(self, among: &[&'a Node], view: &View, draw: &mut Draw) -> &'a Node {
        let fitting: Vec<_> = among.iter().copied().filter(|node| self.is_of(node, view)).collect();
        draw.one_of(if fitting.is_empty() { among } else { &fitting })
    }
}
