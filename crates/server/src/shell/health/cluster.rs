//! Findings (problems shown to operators, with remedies) about members, Raft groups and changes of membership, as this
//! node sees them.

use torc_core::cluster::{Phase, Upgrade};
use torc_core::gossip::liveness::Liveness;
use torc_frontends::findings::table;
use torc_frontends::http::api::{Blocked, BucketGroupView, GroupState};

use super::{Report, splits};
use crate::shell::autoscaler;
use crate::shell::engine::notices::name;
use crate::shell::links::LinkReport;
use crate::shell::state::Shell;

const CLOCK_SKEW_MS_MAX: u64 = 2_000;
const DAY_MS: u64 = 86_400_000;
/// A week shows a new release under every weekday's load. An older hold has probably been forgotten.
const HOLD_DAYS_MAX: u64 = 7;

pub(super) fn check(shell: &Shell, report: &mut Report) {
    let engine = shell.engine.borrow();
    let node = engine.node();
    if let Err(why) = node.readiness() {
        report.add(table::NOT_READY.found(format!("not ready: {why}")));
    }
    check_peers(shell, report);
    let skew_ms = node.clock_skew_ms();
    if skew_ms.unsigned_abs() > CLOCK_SKEW_MS_MAX {
        let seconds = skew_ms.unsigned_abs() / 1_000;
        let side = if skew_ms > 0 { "ahead of" } else { "behind" };
        report.add(table::CLOCK_OFF.found(format!("the clock is {seconds} s {side} the other nodes'")));
    }
    if node.refuses_request_ids() {
        let cause = "writes with a request id are refused: clocks are over a minute apart, and no majority agrees";
        report.add(table::REQUEST_IDS_REFUSED.found(cause));
    }
    if !node.liveness_view().can_decide() {
        let cause = "no majority of the cluster group is in reach: members, buckets and users can't change";
        report.add(table::NO_MAJORITY.found(cause));
    }
    BucketGroupView::all(node)
        .iter()
        .for_each(|group| check_group(group, report));
    report.extend(splits::findings(node));
    for Blocked { message, advice } in Blocked::of_change(node) {
        let warning = format!("{message}: {advice}");
        report.add_worded(warning, table::CHANGE_BLOCKED.found(message).with_remedy(advice));
    }
    if node.ring().cluster().phase() == Phase::Aborted {
        report.add(table::CHANGE_ABORTED.found(table::CHANGE_ABORTED.meaning));
    }
    check_size(shell, report);
    check_hold(shell, report);
    let crowded = Vec::from_iter(node.ring().cluster().crowded_machines());
    if !crowded.is_empty() {
        let cause = format!(
            "several replicas of a partition share a machine: {}",
            crowded.join(", ")
        );
        report.add(table::REPLICAS_SHARE_MACHINE.found(cause));
    }
    if let Some(why) = autoscaler::view(shell).and_then(|scaling| scaling.failure) {
        let failed = table::SCALING_FAILS.found(format!("the autoscaler's last order has failed: {why}"));
        // Routes and silences of `TorcOrdersFail` may match this label.
        report.add(failed.about("outcome", "failed"));
    }
}

fn check_hold(shell: &Shell, report: &mut Report) {
    let ring = shell.shared.ring();
    let Upgrade::Held { since: Some(since) } = ring.cluster().upgrade(false) else {
        return;
    };
    let days = super::now(shell).wall.0.saturating_sub(since.0) / DAY_MS;
    if days >= HOLD_DAYS_MAX {
        let release = ring.cluster().release_in_force();
        let cause = format!("the upgrade has been held for {days} days, so release {release} is still in force");
        report.add(table::UPGRADE_HELD.found(cause));
    }
}

fn check_peers(shell: &Shell, report: &mut Report) {
    let engine = shell.engine.borrow();
    let ring = shell.shared.ring();
    let node = engine.node();
    for LinkReport { peer: id, is_up, .. } in engine.links.stats() {
        let peer = name(&ring, id);
        let unreachable = |cause| table::PEER_UNREACHABLE.found(cause).about("peer", &peer);
        if !is_up {
            report.add(unreachable(format!("no connection to node '{peer}'")));
        }
        match node.liveness(id) {
            // Gossip keeps a node alive as long as others hear of it.
            Liveness::Alive if is_up && !node.is_reachable(id) => {
                report.add(unreachable(format!("node '{peer}' does not answer this one")));
            }
            Liveness::Alive => {}
            liveness @ (Liveness::Suspect | Liveness::Dead) => {
                let down = table::MEMBER_DOWN.found(format!("node '{peer}' is {}", liveness.name()));
                let remedy = down.remedy.replace("NODE", &peer);
                let down = down.about("peer", &peer).about("state", liveness.name());
                report.add(down.with_remedy(remedy));
            }
        }
    }
    for (id, circuit) in node.circuits() {
        let why = match (circuit.says_slow, circuit.is_open) {
            (true, _) => "says that its syncs are slow: reads and stamping avoid it",
            (false, true) => "answers no reads: they avoid it while others are enough",
            (false, false) => continue,
        };
        let peer = name(&ring, id);
        report.add(
            table::PEER_AVOIDED
                .found(format!("node '{peer}' {why}"))
                .about("peer", peer),
        );
    }
}

fn check_group(group: &BucketGroupView, report: &mut Report) {
    let Some(warning) = group.warning() else { return };
    let kind = match group.state {
        GroupState::Stopped => &table::BUCKET_STOPPED,
        _ => &table::BUCKET_DEGRADED,
    };
    // A group's message is a sentence about its state, followed by advice.
    let finding = match warning.split_once(". ") {
        Some((cause, advice)) => kind.found(cause).with_remedy(advice),
        None => kind.found(&warning),
    };
    let finding = match group.slots.as_ref().and_then(|slots| slots.split('-').next()) {
        Some(first) => finding.about("first_slot", first),
        None => finding,
    };
    report.add_worded(warning, finding.about("bucket", &group.bucket));
}

/// Reports a node that is alone although `join` names others, and a cluster with fewer nodes than replicas.
fn check_size(shell: &Shell, report: &mut Report) {
    let ring = shell.shared.ring();
    let is_alone = ring.members().len() == 1;
    if let Some(warning) = shell.join_warning.as_ref()
        && is_alone
    {
        report.add(table::JOIN_IGNORED.found(warning));
    }
    let buckets = ring.catalog().iter();
    let buckets = buckets.filter(|bucket| !ring.cluster().is_upgrade_marker(bucket));
    let copies = buckets.map(|bucket| (bucket.n, ring.copies(bucket.id)));
    if let Some((wanted, held)) = copies.filter(|(wanted, held)| held < wanted).max() {
        let kind = if is_alone {
            &table::SINGLE_NODE
        } else {
            &table::TOO_FEW_NODES
        };
        report.add(kind.found(format!(
            "fewer nodes than copies: buckets ask for {wanted} copies of a record, and the nodes can hold {held}"
        )));
    }
}
