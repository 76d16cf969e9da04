//! The size and the timing of a pull: a request for one page of another replica's records.

use crate::base::limits::{PULL_BYTES_MAX, PULL_RECORDS_MAX};
use crate::model::hashes::HashRange;
use crate::model::storage::Range;
use crate::site::Site;
use crate::site::background::page_at;

/// How long an unanswered pull is waited for, in milliseconds.
pub(super) const PULL_TIMEOUT_MS: u64 = 5_000;
/// How soon to check whether pages have become durable, in milliseconds.
pub(super) const MERGE_MS: u64 = 2;

/// The first page of a range, which both sides of a pull read.
pub(crate) fn first_page(range: Range, bytes_per_second: u64, site: &Site) -> HashRange {
    let class = site.class_of(range.bucket);
    HashRange::new(
        range,
        class,
        page_at(bytes_per_second, PULL_RECORDS_MAX, PULL_BYTES_MAX),
    )
}
