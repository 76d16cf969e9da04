//! Finds the slot at which a group should be split. A measurement can be begun again at any time, at any node.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::coordinator::routing::map::Map;
use crate::coordinator::task::{CoordinatorTask, Report};
use crate::model::context::JobContext;
use crate::model::names::Name;
use crate::model::slots::SlotRange;
use crate::protocol::locks::GroupNumber;
use crate::protocol::requests::{Reply, Request};

/// Each half of an automatic split has at least one part in this many of the bytes.
const HALF_SHARE_MIN: u64 = 10;
/// In a bucket with a size limit, a half's share of the bytes exceeds its share of the slots by at most this many
/// percent.
const UNEVEN_PERCENT_MAX: u128 = 10;

impl CoordinatorTask {
    /// Reads the group's records, and reports [`Report::Median`], [`Report::Indivisible`] or [`Report::Uneven`], unless
    /// a call fails or the group has been emptied.
    pub fn measure(map: Rc<Map>, context: JobContext, group: GroupNumber) -> Self {
        Self::new(map, context, async move |link| {
            let mut sizes = BTreeMap::<u16, u64>::new();
            let mut next = Some(Name::new());
            while let Some(from) = next {
                let Some(Reply::Sizes(page, rest)) = link.call(group, &Request::Measure(from)).await else {
                    return;
                };
                let mut read_bytes = 0;
                for (slot, bytes) in page {
                    *sizes.entry(slot).or_default() += bytes.min(1 << 32);
                    read_bytes += bytes.min(1 << 32);
                }
                link.keep_pace(read_bytes).await;
                next = rest;
            }
            let Some((&largest, _)) = sizes.iter().max_by_key(|(_, bytes)| **bytes) else {
                return;
            };
            let slots = link
                .map()
                .ranges()
                .find(|(other, _)| *other == group)
                .map(|(_, slots)| slots);
            let may_split = |first| context.size.bytes_max == 0 || slots.is_some_and(|it| is_even(&sizes, it, first));
            link.report(match median(&sizes) {
                Some(first) if may_split(first) => Report::Median(first),
                Some(_) => Report::Uneven,
                None => Report::Indivisible(largest),
            });
        })
    }
}

/// False if one half would have a far larger share of the bytes than of the slots. The size limit is divided by slots,
/// so that half would evict keys that the bucket has room for.
fn is_even(sizes: &BTreeMap<u16, u64>, slots: SlotRange, first: u16) -> bool {
    let all = sizes.values().sum::<u64>();
    let below = sizes.range(..first).map(|(_, bytes)| bytes).sum();
    let lower = first.saturating_sub(slots.first);
    let fits = |(bytes, own): (u64, u16)| {
        100 * u128::from(bytes) * u128::from(slots.len())
            <= (100 + UNEVEN_PERCENT_MAX) * u128::from(all) * u128::from(own)
    };
    fits((below, lower)) && fits((all - below, slots.len().saturating_sub(lower)))
}

/// The slot that divides the bytes most evenly. `None` if even then one half would be too small.
fn median(sizes: &BTreeMap<u16, u64>) -> Option<u16> {
    let total = sizes.values().sum::<u64>();
    let mut below = 0;
    let smaller_half = |(&slot, &bytes): (&u16, &u64)| {
        below += bytes;
        ((below - bytes).min(total - (below - bytes)), slot)
    };
    let (bytes, slot) = sizes.iter().map(smaller_half).max()?;
    (bytes > 0 && bytes >= total / HALF_SHARE_MIN).then_some(slot)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_halves_the_bytes_unless_one_slot_has_nearly_all() {
        assert_eq!(median(&[(1, 10), (2, 10), (7, 5), (9, 15)].into()), Some(7));
        assert_eq!(median(&[(1, 20), (2, 100), (3, 5)].into()), Some(2));
        assert_eq!(median(&[(1, 5), (2, 100), (3, 5)].into()), None);
        assert_eq!(median(&[(4, 100)].into()), None);
    }
}
