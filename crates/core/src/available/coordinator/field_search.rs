//! Shortcuts in the search for a field that shows, which decides whether a hash or a set exists. Until tombstone GC has
//! run, millions of hidden or removed fields may lie before that one, and more than a command can read in its time. So
//! a long search asks for the replicas' [counts](crate::site::field_counts), whose scans outlast the command.

use bytes::Bytes;

use crate::available::coordinator::digest_round::DigestRound;
use crate::available::coordinator::lifecycle::Meta;
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::validate::CheckedTarget;
use crate::model::key::RecordKey;
use crate::model::keyspace::{Gathered, range_of_key};
use crate::model::quorum::{QuorumSize, Tally};
use crate::model::storage::Range;
use crate::model::summary::Detail;
use crate::site::Site;

/// A search asks for the counts each time that it has read so many pages.
pub(super) const PAGES_PER_COUNT: u32 = 4;

/// A search that waits for the counts.
#[derive(Debug)]
pub(super) struct CountedSearch {
    pub round: DigestRound,
    /// Where the search goes on if they tell nothing.
    pub rest: Range,
}

/// What the counts tell a search.
#[derive(Debug)]
pub(super) enum Shortcut {
    NoFieldShows,
    /// No field before this name shows.
    SkipTo(Bytes),
}

impl CountedSearch {
    /// Asks a quorum. `None` if that is impossible, or if a strict read might have to write back what it agrees on.
    pub(super) fn start(
        meta: Meta,
        plan: &CheckedTarget,
        (r, is_strict): (QuorumSize, bool),
        rest: &Range,
        site: &mut Site,
    ) -> Option<Box<Self>> {
        let tally = Tally::of_read(&plan.replicas, r, site.routing.own_dc());
        let meets_later_reads = 2 * tally.needed() > tally.n() && plan.replicas.others().is_empty();
        if is_strict && !meets_later_reads {
            return None;
        }
        let range = range_of_key(&plan.key);
        let round = DigestRound::start(meta, (&plan.replicas, r), (&range, 1), Detail::Fields, site)?;
        let rest = rest.clone();
        Some(Box::new(Self { round, rest }))
    }
}

/// What follows from a quorum's count of `shown` fields. Nothing, unless it has counted under the head and the clear
/// that the search has read.
pub(super) fn shortcut(counted: Merged, shown: u32, head: &RecordKey, gathered: &Gathered) -> Option<Shortcut> {
    let counted_head = counted.record(head).and_then(|record| record.as_lww());
    let is_same_key =
        counted_head == gathered.head.as_deref() && counted.cleared_at(head) == gathered.partition_cleared_at;
    if !is_same_key {
        return None;
    }
    if shown == 0 {
        return Some(Shortcut::NoFieldShows);
    }
    let end = range_of_key(head).end;
    let is_in_key = |first: &Bytes| end.as_ref().is_some_and(|end| first < end);
    counted.complete_up_to.filter(is_in_key).map(Shortcut::SkipTo)
}
