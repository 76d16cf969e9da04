//! Sorts a stream of records by slot, a key's hash class as in Redis Cluster, as far as a bounded window allows. A
//! *split* bucket has a Raft group for each range of slots, and takes a commit for each group that a batch touches. So
//! sorted batches load as fast as into a bucket of one group. For an available bucket, a position on the hash ring
//! serves as the slot.
//!
//! This is replacement selection, also known as the elevator: a full window gives up the record with the next slot, and
//! begins again after the last. Records of one slot, and so of one key, keep their order.

use std::collections::BTreeMap;

/// The most records in the window. One pass over the slots gives about twice as many, so all batches in flight lie
/// within a thirtieth of the slots.
const RECORDS_MAX: usize = 1 << 16;
const BYTES_MAX: usize = 32 << 20;

pub(crate) struct SlotOrder<T> {
    /// The waiting records with their sizes in bytes, by slot and order of arrival.
    window: BTreeMap<(u16, u64), (T, usize)>,
    records_max: usize,
    bytes: usize,
    arrivals: u64,
    /// The slot of the record that left last.
    slot: u16,
}

impl<T> SlotOrder<T> {
    /// Where the order does not matter, records pass as they come.
    pub(crate) fn new(order_matters: bool) -> Self {
        Self {
            window: BTreeMap::new(),
            records_max: if order_matters { RECORDS_MAX } else { 0 },
            bytes: 0,
            arrivals: 0,
            slot: 0,
        }
    }

    /// Adds a record of this size. The caller then calls [`Self::overflow`] until that returns `None`.
    pub(crate) fn push(&mut self, slot: u16, bytes: usize, record: T) {
        self.window.insert((slot, self.arrivals), (record, bytes));
        self.arrivals += 1;
        self.bytes += bytes;
    }

    /// The next record, if the window holds too much.
    pub(crate) fn overflow(&mut self) -> Option<T> {
        let is_full = self.window.len() > self.records_max || self.bytes > BYTES_MAX;
        if is_full { self.pop() } else { None }
    }

    /// The next record, for the end of the stream.
    pub(crate) fn pop(&mut self) -> Option<T> {
        let next = self.window.range((self.slot, 0)..).next();
        let (&place, _) = next.or_else(|| self.window.first_key_value())?;
        let (record, bytes) = self.window.remove(&place)?;
        self.slot = place.0;
        self.bytes -= bytes;
        Some(record)
    }
}

#[cfg(test)]
mod tests {
    use torc_txn::slots::slot_of;

    use super::*;

    /// Record `number` has the key `number % 5_000`.
    fn sorted(may_be_split: bool, count: usize, bytes: usize) -> Vec<usize> {
        let mut order = SlotOrder::new(may_be_split);
        let mut all = Vec::new();
        for number in 0..count {
            order.push(slot_of(key(number).as_bytes()), bytes, number);
            all.extend(std::iter::from_fn(|| order.overflow()));
            assert!(order.bytes <= BYTES_MAX);
        }
        all.extend(std::iter::from_fn(|| order.pop()));
        all
    }

    fn key(number: usize) -> String {
        format!("user:{}", number % 5_000)
    }

    #[test]
    fn a_stream_longer_than_the_window_seldom_changes_its_group_and_each_key_keeps_its_order() {
        let mut all = sorted(true, 20_000, BYTES_MAX / 2_000);
        let group = |number: usize| slot_of(key(number).as_bytes()) / 2_048;
        let changes = all.windows(2).filter(|pair| group(pair[0]) != group(pair[1])).count();
        assert!(changes < 8 * 8, "{changes}");
        all.sort_by_key(|number| number % 5_000);
        assert!(
            all.into_iter()
                .eq((0..5_000).flat_map(|first| (first..20_000).step_by(5_000)))
        );
    }

    #[test]
    fn records_for_a_whole_bucket_pass_as_they_come() {
        assert!(sorted(false, 100, 1).into_iter().eq(0..100));
    }
}
