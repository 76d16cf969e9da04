//! Publishes the findings to all threads, where the health calls of each protocol read them.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use torc_core::access::Rights;
use torc_frontends::findings::{Published, table};
use torc_frontends::http::api::Finding;
use torc_txn::slots::SLOTS;

use super::report;
use crate::shell::admin::replica_status::refresh_groups;
use crate::shell::state::Shell;

const REPORT_EVERY: Duration = Duration::from_secs(1);
/// The interval while the node is not ready or lacks slots. Clients wait for the end of that.
const REPORT_SOON: Duration = Duration::from_millis(200);
/// A report visits every Raft group, so the pause grows by one interval for so many of them.
const GROUPS_PER_INTERVAL: usize = 256;

/// Makes reports although nobody asks for one, until the node stops.
pub(super) async fn keep_reporting(shell: Rc<Shell>) {
    loop {
        let groups = shell.engine.borrow().node().groups();
        // A node without a replica of a group learns of its new leader only by asking.
        if groups.iter().any(|group| group.is_founded && group.leader.is_none()) {
            refresh_groups(&shell).await;
        }
        report(&shell, &Rights::Unauthenticated);
        let findings = shell.shared.findings();
        let is_awaited = findings.has(&table::NOT_READY) || findings.failed_slots() > 0;
        let interval = if is_awaited { REPORT_SOON } else { REPORT_EVERY };
        tokio::time::sleep(interval * (1 + groups.len() / GROUPS_PER_INTERVAL) as u32).await;
    }
}

pub(super) fn publish(shell: &Shell, findings: &[Finding]) {
    let published = Published::new(findings.to_vec(), failed_slots(shell, findings));
    shell.shared.clients.resp.set_findings(published);

    let engine = shell.engine.borrow();
    let ring = shell.shared.ring();
    let node = engine.node();
    let mut full = Vec::from_iter(ring.members().iter().map(|member| member.id));
    full.retain(|&id| id != node.id() && node.is_reachable(id) && node.load_of(id).is_some_and(|load| load.full));
    shell.shared.set_full_peers(full);
}

/// How many hash slots of Redis database 0 are not served, according to these findings.
fn failed_slots(shell: &Shell, findings: &[Finding]) -> u16 {
    let ring = shell.shared.ring();
    let Some(bucket) = ring.catalog().database(0).and_then(|name| ring.catalog().named(name)) else {
        return SLOTS;
    };
    let mut first_slots = BTreeSet::new();
    for finding in findings.iter().filter(|finding| finding.stops(&bucket.name)) {
        let Some(first) = finding
            .subject
            .get("first_slot")
            .and_then(|first| first.parse::<u16>().ok())
        else {
            return SLOTS;
        };
        first_slots.insert(first);
    }
    let groups = ring.cluster().slot_groups().map(|(_, group)| group);
    let serving = groups.filter(|group| group.bucket == bucket.id && group.is_serving);
    let stopped = serving.filter(|group| first_slots.contains(&group.slots.first));
    stopped.map(|group| group.slots.len()).sum()
}
