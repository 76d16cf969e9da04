//! Findings (problems shown to operators) about split buckets: consistent buckets whose 16,384 slots, or classes of
//! keys, are shared out among several Raft groups. Only a group's leader knows that it is too large, or that after a
//! forced recovery it waits to be reconciled: to agree with the other groups on their shared records.

use indicatif::HumanBytes;
use torc_core::base::limits::GROUPS_MAX;
use torc_core::cluster::LivenessView;
use torc_core::cluster::group_view::{GroupView, Guarantee, SplitObstacle, Strain};
use torc_core::cluster::ring::Ring;
use torc_core::node::Node;
use torc_frontends::findings::{Kind, table};
use torc_frontends::http::api::Finding;

use crate::shell::engine::notices::name;

pub(super) fn findings(node: &Node) -> Vec<Finding> {
    let ring = node.ring();
    let liveness = node.liveness_view();
    let found = |group: &GroupView| {
        let (kind, why) = obstacle(group, &liveness, ring)?;
        let bucket = ring.catalog().bucket(group.bucket)?.label();
        let slots = group
            .slots
            .map_or_else(String::new, |slots| format!(" (slots {slots})"));
        let first_slot = group.slots.map_or(0, |slots| slots.first);
        let finding = kind.found(format!("bucket '{bucket}'{slots} {why}"));
        Some(
            finding
                .about("bucket", bucket)
                .about("first_slot", first_slot.to_string()),
        )
    };
    node.groups().iter().filter_map(found).collect()
}

/// Why a group serves no client, can't split, or can't finish being split off; `None` if all is well.
fn obstacle(group: &GroupView, liveness: &LivenessView, ring: &Ring) -> Option<(&'static Kind, String)> {
    if group.awaits_reconciling {
        let why = "serves no client until it has been reconciled with the other groups";
        return Some((&table::GROUP_UNRECONCILED, why.into()));
    }
    if let Some((strain, obstacle)) = group.overgrown {
        return Some(overgrown(strain, obstacle));
    }
    // The remaining cases concern a new group that is still getting its records from the one that splits.
    if !group.is_filling {
        return None;
    }
    let away = group.replicas.iter().filter(|replica| liveness.away.contains(replica));
    let away = Vec::from_iter(away.map(|replica| name(ring, *replica))).join(", ");
    if !group.is_founded && !away.is_empty() {
        return Some((&table::SPLIT_BLOCKED, format!("can't be split off without {away}")));
    }
    let full = group.leader.filter(|leader| liveness.full.contains(leader))?;
    let why = format!("can't be split off: the disk of {} is full", name(ring, full));
    Some((&table::SPLIT_BLOCKED, why))
}

fn overgrown(strain: Strain, obstacle: SplitObstacle) -> (&'static Kind, String) {
    let state = match strain {
        Strain::Size(bytes) => format!("has {}", HumanBytes(bytes)),
        Strain::Load => "keeps its leader busy".to_owned(),
    };
    let blocked = |why: &str| (&table::SPLIT_BLOCKED, format!("{state}, and can't split: {why}"));
    let declined = |why: &str| {
        (
            &table::SPLIT_DECLINED,
            format!("{state}, and does not split unasked: {why}"),
        )
    };
    match obstacle {
        SplitObstacle::Slot(slot) => {
            let why = format!("{state}, most of it in slot {slot}, which no split can divide");
            (&table::SLOT_TOO_LARGE, why)
        }
        SplitObstacle::Uneven => {
            blocked("its keys lie so unevenly that one half would exceed its share of the bucket's bytes_max")
        }
        SplitObstacle::TooManyGroups => blocked(&format!("a cluster may have {GROUPS_MAX} groups")),
        SplitObstacle::NoRoom => blocked("a node lacks the disk space for a copy of its keys"),
        SplitObstacle::Guarantee(Guarantee::Tokens) => {
            declined("it has given out fencing tokens, and those of different locks would lose their order")
        }
        SplitObstacle::Guarantee(Guarantee::Watch) => {
            declined("it has been watched, and a watch could show writes to different keys out of order")
        }
        SplitObstacle::Guarantee(Guarantee::Rename) => {
            declined("it has renamed a collection to another slot, which would need a copy, and fail for a large one")
        }
        SplitObstacle::Crossing => declined(
            "over 5 % of its work is in scripts, transactions, pipelines or commands that would span groups, and be \
             far slower",
        ),
        SplitObstacle::LongScripts => declined("it has a script_seconds_max, which does not hold across groups"),
        SplitObstacle::NoSlots => {
            let why = format!("{state}, and can't split: it was created before release 0.6.0 was in force");
            (&table::BUCKET_CANNOT_SPLIT, why)
        }
    }
}

#[cfg(test)]
mod tests {
    use torc_core::base::id::{BucketId, GroupId, NodeId};
    use torc_core::cluster::{Cluster, Member};
    use torc_core::model::bucket::Bucket;

    use super::*;

    #[test]
    fn a_full_disk_the_limit_of_groups_and_a_rescue_are_findings() {
        let cluster = Cluster::found(7, 16, vec![Member::named("n1")], Bucket::initial());
        let ring = Ring::of(cluster.into());
        let mut liveness = LivenessView::default();
        let mut group = GroupView {
            bucket: BucketId(3),
            id: GroupId(4),
            slots: None,
            is_filling: true,
            is_founded: true,
            replicas: vec![NodeId(1)],
            leader: Some(NodeId(1)),
            voters: vec![NodeId(1)],
            copy: None,
            calls: 0,
            waiters: 0,
            proposals: 0,
            bytes: Some(1 << 33),
            overgrown: None,
            awaits_reconciling: false,
            locks: 0,
        };
        let told = |group: &GroupView, liveness: &LivenessView| {
            obstacle(group, liveness, &ring).map(|(kind, why)| format!("{}: {why}", kind.name))
        };
        assert_eq!(told(&group, &liveness), None);
        liveness.full.insert(NodeId(1));
        let full = "split_blocked: can't be split off: the disk of n1 is full";
        assert_eq!(told(&group, &liveness).as_deref(), Some(full));
        group.is_filling = false;
        assert_eq!(told(&group, &liveness), None);
        group.overgrown = Some((Strain::Size(1 << 33), SplitObstacle::TooManyGroups));
        let limit = "split_blocked: has 8.00 GiB, and can't split: a cluster may have 4096 groups";
        assert_eq!(told(&group, &liveness).as_deref(), Some(limit));
        group.awaits_reconciling = true;
        assert!(told(&group, &liveness).is_some_and(|told| told.starts_with("group_unreconciled: ")));
    }
}
