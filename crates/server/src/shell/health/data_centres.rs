//! Findings (problems shown to operators, with remedies) about a cluster in several data centres.

use std::collections::BTreeMap;

use torc_core::cluster::ring::Ring;
use torc_core::model::bucket::Bucket;
use torc_core::model::quorum::QuorumSize;
use torc_frontends::findings::table;

use super::{Report, age_ms};
use crate::shell::state::Shell;

/// A data centre may be so far behind without a finding: time for a burst of writes, or for a restart.
const BEHIND_MS_MAX: u64 = 60_000;

pub(super) fn check(shell: &Shell, report: &mut Report) {
    let behind = shell.engine.borrow().node().data_centres_behind();
    if behind.is_empty() {
        return;
    }
    let is_far = |(_, ms): &(_, &u64)| **ms > 0 && **ms + age_ms(shell) >= BEHIND_MS_MAX;
    let far = Vec::from_iter((behind.iter().filter(is_far)).map(|(dc, ms)| format!("{dc} is {} s behind", ms / 1_000)));
    if !far.is_empty() {
        report.add(table::DATA_CENTRE_BEHIND.found(format!("data centre {}", far.join(", and "))));
    }
    let ring = shell.shared.ring();
    let unused = ring.cluster().unused_data_centres();
    if !unused.is_empty() {
        report.add(table::DATA_CENTRE_UNUSED.found(format!("data centre {} holds nothing", unused.join(" and "))));
    }
    for bucket in ring.available().filter_map(|id| ring.catalog().bucket(id)) {
        if let Some((dc, copies)) = fragile_data_centre(bucket, &ring) {
            let name = &*bucket.name;
            let cause = format!(
                "bucket '{name}' has local quorums, and partitions with {copies} of their copies in {dc}: one dead \
                 node there fails requests"
            );
            report.add(table::LOCAL_QUORUM_FRAGILE.found(cause).about("bucket", name));
        }
    }
}

/// A data centre of several nodes in which a local quorum needs all copies of some partition, and their number.
fn fragile_data_centre<'a>(bucket: &Bucket, ring: &'a Ring) -> Option<(&'a str, usize)> {
    let fragile_up_to = |size| match size {
        QuorumSize::LocalQuorum | QuorumSize::EachQuorum => 2,
        QuorumSize::LocalOne => 1,
        _ => 0,
    };
    let fragile_up_to = fragile_up_to(bucket.r).max(fragile_up_to(bucket.w));
    if fragile_up_to == 0 {
        return None;
    }
    let has_several_nodes = |dc: &str| ring.members().iter().filter(|member| *member.dc == *dc).count() > 1;
    let mut places = ring.places().filter(|place| place.1 == bucket.id);
    places.find_map(|place| {
        let mut copies = BTreeMap::<&str, usize>::new();
        for member in (ring.replica_slice(place).iter()).filter_map(|replica| ring.member(replica.node)) {
            *copies.entry(&member.dc).or_default() += 1;
        }
        (copies.into_iter()).find(|&(dc, copies)| copies <= fragile_up_to && has_several_nodes(dc))
    })
}
