//! Metrics of the consistent buckets' Raft groups, by bucket, at the nodes that hold a replica. A *split* bucket has
//! several groups, each with a range of slots (classes of keys), which the label `first_slot` tells apart.

use torc_core::cluster::group_view::{GroupView, MemberView};
use torc_core::node::Node;

use crate::shell::measures::exposition::Exposition;

/// Reads one value from a group and from this node's replica of it (`copy`).
type Measure = fn(&GroupView, MemberView, &Node) -> u64;

#[rustfmt::skip]
const GAUGES: [(&str, &str, Measure); 11] = [
    ("torc_raft_has_leader", "1 if this node reaches a leader", |group, _, _| group.leader.is_some().into()),
    ("torc_raft_voters", "Voters of the group", |group, _, _| group.voters.len() as u64),
    ("torc_raft_voters_missing", "Voters that this node can't reach", missing),
    ("torc_raft_whole", "1 if this node's replica lacks no records", |_, copy, _| copy.is_caught_up.into()),
    ("torc_raft_term", "The term, which rises with each election", |_, copy, _| copy.term),
    ("torc_raft_committed_index", "The last entry that is known to be committed", |_, copy, _| copy.committed),
    ("torc_raft_stored_index", "The last entry that this node's records show", |_, copy, _| copy.stored),
    ("torc_raft_log_bytes", "Bytes of entries in memory", |_, copy, _| copy.log_bytes),
    ("torc_raft_waiters", "Blocking commands that wait at this leader", |group, _, _| group.waiters as u64),
    ("torc_raft_locks", "Transactions that hold or await locks at this leader", |group, _, _| group.locks as u64),
    ("torc_raft_bytes", "Size of a split bucket's group, at its leader", |group, _, _| group.bytes.unwrap_or(0)),
];

fn missing(group: &GroupView, _: MemberView, node: &Node) -> u64 {
    group.voters.iter().filter(|voter| !node.is_reachable(**voter)).count() as u64
}

pub(super) fn groups(node: &Node, exposition: &mut Exposition) {
    let groups = node.groups();
    let series = |measure: Measure| {
        groups.iter().filter(|group| group.is_founded).filter_map(move |group| {
            let name = node.ring().catalog().bucket(group.bucket)?.label();
            // The first slot identifies a group, since splits never change it.
            let slot = group.slots.map(|slots| ("first_slot", slots.first.to_string()));
            let labels = Vec::from_iter([("bucket", name)].into_iter().chain(slot));
            Some((labels, measure(group, group.copy?, node)))
        })
    };
    let sum = |measure| series(measure).map(|(_, value)| value).sum::<u64>() as f64;
    exposition.gauge(
        "torc_raft_groups",
        "Groups of consistent buckets of which this node holds a replica",
        sum(|_, _, _| 1),
    );
    exposition.gauge(
        "torc_raft_leaders",
        "Groups of consistent buckets that this node leads",
        sum(|_, copy, _| copy.is_leading.into()),
    );
    let calls: usize = groups.iter().map(|group| group.calls).sum();
    exposition.gauge(
        "torc_raft_calls",
        "Calls of this node's clients that wait for a leader's answer",
        calls as f64,
    );
    exposition.counter(
        "torc_raft_transactions",
        "Jobs over several groups that this node has coordinated",
        node.stats().transactions,
    );
    exposition.counters(
        "torc_raft_proposals",
        "Entries that this node has proposed since it began to lead",
        series(|group, _, _| group.proposals).collect(),
    );
    for (name, help, measure) in GAUGES {
        exposition.gauges(
            name,
            help,
            series(measure).map(|(labels, value)| (labels, value as f64)).collect(),
        );
    }
}
