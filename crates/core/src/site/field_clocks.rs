//! An upper bound on the clocks of a key's fields at the local replica, in constant memory. It shows at once that a
//! `DEL` has hidden all fields of a large key. Keys share slots, and each slot keeps the key with most of its writes
//! apart from the others, by Boyer and Moore's majority vote.

use crate::base::time::Hlc;

const SLOTS: usize = 1_024;

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    /// The placement hash of the key that leads the vote.
    leader: u64,
    lead: u64,
    of_leader: Hlc,
    of_others: Hlc,
}

#[derive(Debug)]
pub(crate) struct FieldClocks {
    slots: Vec<Slot>,
}

impl FieldClocks {
    /// `started_at` is the node's clock at its start, which stands for the fields that were stored before.
    pub(crate) fn new(started_at: Hlc) -> Self {
        let slot = Slot {
            of_leader: started_at,
            of_others: started_at,
            ..Slot::default()
        };
        Self {
            slots: vec![slot; SLOTS],
        }
    }

    /// Notes a write of a field of the key with this placement hash.
    #[inline]
    pub(crate) fn on_write(&mut self, hash: u64, clock: Hlc) {
        let slot = &mut self.slots[hash as usize % SLOTS];
        if slot.leader != hash && slot.lead > 0 {
            slot.lead -= 1;
            slot.of_others = slot.of_others.max(clock);
            return;
        }
        if slot.leader != hash {
            slot.leader = hash;
            slot.of_others = slot.of_others.max(slot.of_leader);
            slot.of_leader = slot.of_others;
        }
        slot.lead += 1;
        slot.of_leader = slot.of_leader.max(clock);
    }

    /// No field of the key with this placement hash has a higher clock, unless it was stored before the node's start
    /// and is ahead of what the node's clock follows.
    pub(crate) fn highest(&self, hash: u64) -> Hlc {
        let slot = &self.slots[hash as usize % SLOTS];
        if slot.leader == hash {
            slot.of_leader
        } else {
            slot.of_others
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// The hashes of keys that share a slot.
    fn hash(key: usize) -> u64 {
        (key * SLOTS) as u64
    }

    #[test]
    fn later_writes_of_small_keys_do_not_raise_the_bound_of_a_large_one() {
        let mut clocks = FieldClocks::new(Hlc(1));
        (2..=100).for_each(|clock| clocks.on_write(hash(1), Hlc(clock)));
        (2..50).for_each(|key| clocks.on_write(hash(key), Hlc(200)));
        assert_eq!(clocks.highest(hash(1)), Hlc(100));
    }

    proptest! {
        #[test]
        fn no_write_is_above_the_bound_of_its_key(writes in vec((0..3_usize, 0..100_u64), 0..20)) {
            let mut clocks = FieldClocks::new(Hlc(10));
            let mut highest = [10; 3];
            for (key, clock) in writes {
                clocks.on_write(hash(key), Hlc(clock));
                highest[key] = highest[key].max(clock);
                prop_assert!((0..3).all(|key| clocks.highest(hash(key)) >= Hlc(highest[key])));
            }
        }
    }
}
