//! Estimates the rate of transfers that the network can bear. A link that is slower than the disks delays neither the
//! node's thread nor its syncs, but pages queue in it, ahead of the clients' messages. That shows in the time that
//! pages take.

use std::collections::BTreeMap;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::site::background::{BUDGET_MAX, TRANSFERS_FLOOR};

/// A page has queued if it took this much longer than twice the quickest page from its source, in microseconds.
const QUEUED_US: u64 = 20_000;
/// Replaces `QUEUED_US` while there are no clients, where a queue only matters once pages may time out.
const QUEUED_US_UNFELT: u64 = 1_000_000;
/// After a page that has not queued, the rate grows by itself divided by this.
const GROWTH_PARTS: u64 = 32;

/// A page that has arrived.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trip {
    pub from: NodeId,
    pub took_us: u64,
    /// About the bytes of all pages that were in flight with it.
    pub in_flight_bytes: u64,
}

#[derive(Debug)]
pub(super) struct Link {
    pub bytes_per_second: u64,
    quickest_us: BTreeMap<NodeId, u64>,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            bytes_per_second: BUDGET_MAX,
            quickest_us: BTreeMap::new(),
        }
    }
}

impl Link {
    /// Adjusts the rate after a page has arrived. `is_felt` says that a client may wait behind the pages.
    pub(super) fn on_page(&mut self, trip: Trip, is_felt: bool) {
        let quickest_us = self.quickest_us.entry(trip.from).or_insert(trip.took_us);
        *quickest_us = trip.took_us.min(*quickest_us);
        let usual_us = 2 * *quickest_us + if is_felt { QUEUED_US } else { QUEUED_US_UNFELT };
        let rate = if trip.took_us > usual_us && !active(Mutant::LinkFlooded) {
            let carried = trip.in_flight_bytes.saturating_mul(1_000_000) / trip.took_us;
            self.bytes_per_second.min(carried) / 4 * 3
        } else {
            self.bytes_per_second + self.bytes_per_second / GROWTH_PARTS
        };
        self.bytes_per_second = rate.clamp(TRANSFERS_FLOOR, BUDGET_MAX);
    }

    /// A page did not come in time.
    pub(super) fn on_timeout(&mut self) {
        self.bytes_per_second = TRANSFERS_FLOOR;
    }
}
