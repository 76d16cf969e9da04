//! Finds the slots at which a group should be split. A measurement can be begun again at any time, at any node.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::coordinator::routing::map::Map;
use crate::coordinator::task::{CoordinatorTask, Report};
use crate::model::context::JobContext;
use crate::model::names::Name;
use crate::model::slots::{SlotRange, halving_slot};
use crate::protocol::locks::GroupNumber;
use crate::protocol::requests::{Reply, Request};

/// Each half of an automatic split has at least one part in this many of the bytes.
const HALF_SHARE_MIN: u64 = 10;
/// A split cuts off at most this much. The parent keeps its copy for a while, and half of a huge group may not fit on
/// the disks.
const CUT_BYTES_MAX: u64 = 2 << 30;
/// In a bucket with a size limit, a half's share of the bytes exceeds its share of the slots by at most this many
/// percent.
const UNEVEN_PERCENT_MAX: u128 = 10;

impl CoordinatorTask {
    /// Reads the group's records, and reports [`Report::Cuts`], [`Report::Indivisible`] or [`Report::Uneven`], unless a
    /// call fails or the group has been emptied. If a cut is `wanted`, it only checks that one.
    pub fn measure(map: Rc<Map>, context: JobContext, group: GroupNumber, wanted: Option<u16>) -> Self {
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
            let Some((_, mut slots)) = link.map().ranges().find(|(other, _)| *other == group) else {
                return;
            };
            let mut cuts = wanted.map_or_else(|| cuts(sizes.clone(), CUT_BYTES_MAX), |cut| vec![cut]);
            if cuts.is_empty() {
                let largest = sizes.iter().max_by_key(|(_, bytes)| **bytes);
                return largest
                    .into_iter()
                    .for_each(|(slot, _)| link.report(Report::Indivisible(*slot)));
            }
            if context.size.bytes_max > 0 {
                let even = cuts.iter().take_while(|&&cut| {
                    let is_even = is_even(&sizes, slots, cut);
                    sizes.split_off(&cut);
                    slots.end = cut;
                    is_even
                });
                cuts.truncate(even.count());
            }
            link.report(if cuts.is_empty() {
                Report::Uneven
            } else {
                Report::Cuts(cuts)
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

/// The slots at which to split, one after the other and from the top. The last one halves what is left. One measurement
/// serves them all, since it reads the whole group.
fn cuts(mut sizes: BTreeMap<u16, u64>, cut_bytes_max: u64) -> Vec<u16> {
    let mut cuts = Vec::new();
    loop {
        let mut above = 0;
        let fitting = sizes.iter().rev().enumerate().take_while(|(index, (_, bytes))| {
            above += **bytes;
            *index == 0 || above <= cut_bytes_max
        });
        let lowest = fitting.last().map_or(0, |(_, (slot, _))| *slot);
        let Some(median) = halving_slot(&sizes, HALF_SHARE_MIN) else {
            return cuts;
        };
        cuts.push(median.max(lowest));
        if median >= lowest {
            return cuts;
        }
        sizes.split_off(&lowest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_halves_the_bytes_unless_one_slot_has_nearly_all() {
        let cuts = |sizes: &[(u16, u64)]| cuts(sizes.iter().copied().collect(), 1_000);
        assert_eq!(cuts(&[(1, 10), (2, 10), (7, 5), (9, 15)]), [7]);
        assert_eq!(cuts(&[(1, 20), (2, 100), (3, 5)]), [2]);
        assert_eq!(cuts(&[(1, 5), (2, 100), (3, 5)]), []);
        assert_eq!(cuts(&[(4, 100)]), []);
    }

    #[test]
    fn a_huge_group_is_cut_into_bounded_pieces() {
        let sizes = BTreeMap::from_iter((0..100).map(|slot| (slot, 10)));
        assert_eq!(cuts(sizes.clone(), 500), [50]);
        assert_eq!(cuts(sizes.clone(), 499), [51, 26]);
        assert_eq!(cuts(sizes, 200), [80, 60, 40, 20]);
    }
}
