//! Corrupt local records, as found by reads, writes and scrubs. Each is repaired from all other replicas together
//! (`coordinator/repair_damage.rs`), with retries until that succeeds. Until then it is unknown, not absent: it may
//! have held an acknowledged write.
//!
//! ```text
//! noted ──▶ waiting ──due──▶ being repaired ──it can be read──▶ forgotten
//!              ▲─────────────────────┘ a replica was missing, or what all held was only now sent to be written
//! ```

use std::collections::BTreeMap;

use crate::base::time::Time;
use crate::model::key::RecordKey;

/// Most damaged records remembered; the next scrub finds the others again.
const DAMAGED_MAX: usize = 10_000;
/// Most repairs at a time.
const REPAIRS_MAX: usize = 16;
/// How long after a repair for which a replica was missing the next one begins, in milliseconds.
const RETRY_MS: u64 = 5_000;

/// How long after a repair was sent the record is checked again, in milliseconds.
const CONFIRM_MS: u64 = 1_000;

/// The result of a repair.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Repaired {
    /// The record can be read.
    Readable,
    /// What all other replicas hold is being written.
    Sent,
    /// A replica was missing.
    ReplicaMissing,
    /// There are no other replicas: the record stays unknown.
    Never,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Waiting(Time),
    BeingRepaired,
}

#[derive(Debug, Default)]
pub struct Damage {
    records: BTreeMap<RecordKey, State>,
    being_repaired: usize,
    /// Something was found or repaired since `take_due` last ran.
    is_pressing: bool,
    found: u64,
}

impl Damage {
    /// Notes a damaged record; true if it was not known.
    pub fn note(&mut self, key: &RecordKey) -> bool {
        if self.records.contains_key(key) {
            return false;
        }
        self.found += 1;
        if self.records.len() < DAMAGED_MAX {
            self.records.insert(key.clone(), State::Waiting(Time(0)));
            self.is_pressing = true;
        }
        true
    }

    /// Notes damage whose records are unknown. A scrub, which verifies everything on disk, must find them.
    pub(crate) fn note_somewhere(&mut self) {
        self.is_pressing = true;
    }

    /// Records that are to be repaired now.
    pub(crate) fn take_due(&mut self, now: Time) -> Vec<RecordKey> {
        let slots = REPAIRS_MAX - self.being_repaired;
        let is_due = |state: &State| matches!(state, State::Waiting(at) if *at <= now);
        let due = self.records.iter().filter(|(_, state)| is_due(state)).take(slots);
        let due: Vec<RecordKey> = due.map(|(key, _)| key.clone()).collect();
        for key in &due {
            self.records.insert(key.clone(), State::BeingRepaired);
        }
        self.being_repaired += due.len();
        self.is_pressing = false;
        due
    }

    /// A repair is over.
    pub(crate) fn on_repaired(&mut self, key: &RecordKey, repaired: Repaired, now: Time) {
        let Some(state) = self.records.get_mut(key) else { return };
        if *state == State::BeingRepaired {
            self.being_repaired -= 1;
            self.is_pressing = true;
        }
        *state = State::Waiting(match repaired {
            Repaired::Readable => {
                self.records.remove(key);
                return;
            }
            Repaired::Sent => now.plus_ms(CONFIRM_MS),
            Repaired::ReplicaMissing => now.plus_ms(RETRY_MS),
            Repaired::Never => Time::NEVER,
        });
    }

    /// The ring has changed: a record that had no other replicas may have some now.
    pub fn on_ring(&mut self) {
        let given_up = self
            .records
            .values_mut()
            .filter(|state| **state == State::Waiting(Time::NEVER));
        given_up.for_each(|state| *state = State::Waiting(Time(0)));
    }

    /// True if `take_due` may have something to give before the next tick.
    #[must_use]
    pub(crate) fn is_pressing(&self) -> bool {
        self.is_pressing
    }

    /// True if the record is damaged.
    #[must_use]
    pub fn is_known(&self, key: &RecordKey) -> bool {
        self.records.contains_key(key)
    }

    /// True if a record of the same partition key is damaged.
    #[must_use]
    pub(crate) fn is_known_under(&self, key: &RecordKey) -> bool {
        // Names are in the order of their bytes, and the name without a sort key comes first.
        let group = key.with_sort_key(&[]);
        let first = self.records.range(&group..).next();
        first.is_some_and(|(found, _)| found.as_bytes().starts_with(group.as_bytes()))
    }

    /// How many damaged records are known now.
    #[must_use]
    pub fn len(&self) -> usize {
        self.records.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// How many were found since the start.
    #[must_use]
    pub fn found(&self) -> u64 {
        self.found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::BucketId;

    fn key(number: u8) -> RecordKey {
        RecordKey::new(BucketId(1), 1, &[number], &[])
    }

    #[test]
    fn a_record_is_repaired_until_that_has_worked() {
        let mut damage = Damage::default();
        assert!(damage.note(&key(1)));
        assert!(!damage.note(&key(1)), "known already");
        assert_eq!(damage.take_due(Time(0)), [key(1)]);
        damage.on_repaired(&key(1), Repaired::ReplicaMissing, Time(0));
        assert_eq!(damage.take_due(Time(0)), []);
        assert_eq!(damage.take_due(Time(0).plus_ms(RETRY_MS)), [key(1)]);
        damage.on_repaired(&key(1), Repaired::Readable, Time(0));
        assert!(damage.is_empty());
        assert!(damage.note(&key(1)), "damaged again");
    }

    #[test]
    fn damage_of_one_partition_key_is_not_that_of_its_neighbours() {
        let mut damage = Damage::default();
        damage.note(&key(1));
        damage.note(&key(3));
        damage.note(&key(2).with_sort_key(b"field"));
        assert!(damage.is_known_under(&key(2)), "the head of what is damaged");
        assert!(
            damage.is_known_under(&key(2).with_sort_key(b"zzz")),
            "another field of it"
        );
        damage.on_repaired(&key(2).with_sort_key(b"field"), Repaired::Readable, Time(0));
        assert!(!damage.is_known_under(&key(2)));
        assert!(!damage.is_known_under(&key(4)), "nothing comes after it");
        assert!(
            damage.is_known_under(&key(3).with_sort_key(b"field")),
            "its head is damaged"
        );
    }

    #[test]
    fn few_are_repaired_at_one_time_and_a_bound_is_remembered() {
        let mut damage = Damage::default();
        for number in 0..100 {
            damage.note(&key(number));
        }
        let first = damage.take_due(Time(0));
        assert_eq!(first.len(), REPAIRS_MAX);
        assert_eq!(damage.take_due(Time(0)), []);
        damage.on_repaired(&first[0], Repaired::Readable, Time(0));
        assert_eq!(damage.take_due(Time(0)).len(), 1);
        assert_eq!(damage.found(), 100);
    }
}
