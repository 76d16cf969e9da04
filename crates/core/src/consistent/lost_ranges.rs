//! The lost ranges of a Raft group: what its survivor lacked when a rescue made that the only copy. A job that needs a
//! record which is absent there fails. Each member stores the ranges, and passes them on with its snapshot transfers.

use std::ops::Range;

use bytes::Bytes;

use crate::base::id::{BucketId, PartitionId, Place};
use crate::base::time::Hlc;
use crate::consistent::records;
use crate::model::key::RecordKey;
use crate::model::loss::LostRange;
use crate::site::Site;

/// The place under which a node keeps the ranges of the group with these records. No ring has such a partition.
fn place_of(bucket: BucketId) -> Place {
    (PartitionId(u16::MAX), bucket)
}

/// Stores ranges of store keys as lost, before whatever is asked of the store next. They may come from a peer.
pub(super) fn add(bucket: BucketId, ranges: impl IntoIterator<Item = Range<Bytes>>, site: &mut Site) {
    let whole = records::range_of(bucket, records::bounds(bucket));
    for Range { start, end } in ranges {
        let is_valid = records::is_short(&start) && records::is_short(&end);
        if is_valid && let Some(range) = whole.overlap(&records::range_of(bucket, (start, end))) {
            // No later write replaces what is missing, so the time does not matter.
            let found_at = Hlc::ZERO;
            site.add_lost_range(place_of(bucket), LostRange { range, found_at });
        }
    }
    site.save_lost_ranges();
}

pub(super) fn forget(bucket: BucketId, site: &mut Site) {
    site.forget_lost_ranges(place_of(bucket));
    site.save_lost_ranges();
}

pub(super) fn exist(bucket: BucketId, site: &Site) -> bool {
    site.losses.of(place_of(bucket)).is_some()
}

#[inline]
pub(super) fn cover(key: &RecordKey, site: &Site) -> bool {
    (site.losses.of(place_of(key.bucket()))).is_some_and(|lost| lost.covers(key))
}

/// The bounds of the lost ranges that share a key with these bounds.
pub(super) fn overlapping(bucket: BucketId, bounds: (Bytes, Bytes), site: &Site) -> Vec<(Bytes, Bytes)> {
    let asked = records::range_of(bucket, bounds);
    let lost = site.losses.of(place_of(bucket)).into_iter();
    let lost = lost.flat_map(|lost| lost.overlapping(&asked));
    lost.filter_map(|lost| Some((lost.range.start.clone(), lost.range.end.clone()?)))
        .collect()
}
