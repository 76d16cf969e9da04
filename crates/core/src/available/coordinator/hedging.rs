//! Hedged reads: slow replicas are asked only if the others take long or are too few.

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::Meta;
use crate::base::id::NodeId;
use crate::base::limits::HOLD_BACK_MS_MAX;
use crate::base::time::Time;
use crate::model::quorum::{Tally, Verdict};
use crate::site::Site;

/// Slow replicas that a quorum read has not asked, because the others are enough.
#[derive(Debug)]
pub(crate) struct HeldBack {
    pub replicas: SmallVec<[NodeId; 3]>,
    /// When they are asked after all.
    pub until: Time,
}

/// Takes the slow replicas out of those to ask, if the others are enough.
pub(crate) fn hold_back(
    ask: &mut SmallVec<[NodeId; 3]>,
    tally: &Tally,
    meta: Meta,
    site: &mut Site,
) -> Option<Box<HeldBack>> {
    if ask.iter().all(|&node| node == site.id) {
        return None;
    }
    site.stats.remote_reads += 1;
    let now = site.now.time;
    let mut replicas: SmallVec<[NodeId; 3]> = SmallVec::new();
    for &node in ask.iter() {
        if site.circuits.is_avoided(node, now) {
            replicas.push(node);
        }
    }
    let mut without = tally.clone();
    replicas.iter().for_each(|&replica| without.fail(replica));
    if replicas.is_empty() || without.verdict() == Verdict::Unreachable {
        return None;
    }
    site.stats.reads_held_back += 1;
    ask.retain(|node| !replicas.contains(node));
    let until = now.plus_ms(HOLD_BACK_MS_MAX);
    site.looks.insert(until, meta.id);
    Some(Box::new(HeldBack { replicas, until }))
}
