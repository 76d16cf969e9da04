//! Corrupt local records, as found by reads, writes and scrubs. Each is repaired from the other replicas, with retries
//! until that succeeds. Until then it is unknown, not absent: it may have held an acknowledged write. If no replica has
//! a good copy, it is *lost*. It then stays unknown until it is overwritten, or an operator accepts the loss.
//!
//! ```text
//! noted ──▶ waiting ──due──▶ being repaired ──it can be read──▶ forgotten
//!              ▲─────────────────────┘ a replica was missing, the record is lost, or its repair was only now sent
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::base::id::BucketId;
use crate::base::time::Time;
use crate::model::key::RecordKey;
use crate::protocol::effect::Notice;
use crate::site::Site;

/// Most damaged records remembered. Once those are repaired, another scrub finds the others again.
const DAMAGED_MAX: usize = 10_000;
/// Most repairs at a time.
const REPAIRS_MAX: usize = 16;
/// How long after a repair for which a replica was missing the next one begins, in milliseconds.
const RETRY_MS: u64 = 5_000;

/// How long after a repair was sent the record is checked again, in milliseconds.
const CONFIRM_MS: u64 = 1_000;

/// How often a member of a Raft group asks for a lost record again, in milliseconds. It can't lead meanwhile.
const FETCH_AGAIN_MS: u64 = 600_000;

/// How long such a member fetches no record after one that only an absent voter may have, in milliseconds.
const FETCH_PAUSE_MS: u64 = 10_000;

/// The result of a repair.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Repaired {
    /// The record can be read.
    Readable,
    /// What all other replicas hold is being written.
    Sent,
    /// A replica was missing.
    ReplicaMissing,
    /// No replica has a good copy.
    Lost,
    /// This node is no replica: the record stays unknown until the ring changes.
    Never,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Waiting(Time),
    BeingRepaired,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Loss {
    /// A member of a Raft group asks the others again at this time.
    Open(Time),
    /// An operator has ordered the record's removal.
    Accepted,
}

#[derive(Debug, Default)]
pub struct Damage {
    records: BTreeMap<RecordKey, State>,
    /// Those of `records` that are lost.
    lost: BTreeMap<RecordKey, Loss>,
    /// The losses that no damaged record stands for, each by the storage key at which it begins.
    lost_ranges: BTreeSet<Bytes>,
    /// Until when no record of these consistent buckets is fetched.
    paused: BTreeMap<BucketId, Time>,
    being_repaired: usize,
    /// Something was found or repaired since `take_due` last ran.
    is_pressing: bool,
    /// A record was found that did not fit into `records`.
    has_overflowed: bool,
    found: u64,
    /// A test's replacement for `DAMAGED_MAX`.
    pub(crate) scaled_max: Option<usize>,
}

impl Site {
    /// Reports a damaged local record, once, and schedules its repair.
    pub(crate) fn record_damage(&mut self, key: &RecordKey) {
        self.field_counts.forget(key);
        if self.damage.record(key) {
            self.stats.damaged_records += 1;
            self.notice(Notice::DamagedRecord { key: key.clone() });
        }
    }

    /// Reports that no replica has a good copy of a damaged record, once.
    pub(crate) fn record_lost(&mut self, key: &RecordKey) {
        if self.damage.record_lost(key, self.now.time) {
            self.stats.lost_records += 1;
            self.notice(Notice::LostRecord { key: key.clone() });
        }
    }

    /// Reports that no replica has the records from `start` on that damaged blocks held, once. Nobody knows how many
    /// they were, so they count as one.
    pub(crate) fn record_lost_range(&mut self, bucket: BucketId, start: Bytes) {
        if self.damage.remember_loss(start) {
            self.stats.lost_records += 1;
            self.notice(Notice::LostRange { bucket });
        }
    }

    /// Forgets a damaged record of a replica that is being deleted. If it was lost, the new replicas lack it.
    pub(crate) fn record_cleaned_up(&mut self, key: &RecordKey) {
        if self.damage.is_lost(key) && self.bucket(key.bucket()).is_some() {
            self.damage.remember_loss(key.to_bytes());
        }
        self.damage.forget(key);
    }

    /// True if no other replica can repair this record, should it be damaged here.
    pub(crate) fn is_beyond_repair(&self, key: &RecordKey) -> bool {
        self.damage.is_lost(key) || self.is_only_copy(key)
    }
}

impl Damage {
    /// Most damaged records remembered, and most lost ranges.
    fn remembered_max(&self) -> usize {
        self.scaled_max.unwrap_or(DAMAGED_MAX)
    }

    /// Records a damaged record; true if it was not known.
    pub fn record(&mut self, key: &RecordKey) -> bool {
        if self.records.contains_key(key) {
            return false;
        }
        self.found += 1;
        if self.records.len() >= self.remembered_max() {
            // Lost records must not keep the others from being repaired.
            let open = self.lost.extract_if(.., |_, loss| *loss != Loss::Accepted).next();
            let Some((lost, _)) = open else {
                self.has_overflowed = true;
                return true;
            };
            self.forget(&lost);
            self.remember_loss(lost.to_bytes());
        }
        self.records.insert(key.clone(), State::Waiting(Time(0)));
        self.is_pressing = true;
        true
    }

    fn record_lost(&mut self, key: &RecordKey, now: Time) -> bool {
        if self.is_lost(key) {
            return false;
        }
        if self.is_known(key) {
            self.lost.insert(key.clone(), Loss::Open(now.plus_ms(FETCH_AGAIN_MS)));
            self.is_pressing = true;
        }
        true
    }

    /// Keeps a loss in sight although its records read as absent, or soon will. True if it is new, even if
    /// there is no room for it: it must still be counted.
    pub(crate) fn remember_loss(&mut self, start: Bytes) -> bool {
        if self.lost_ranges.len() >= self.remembered_max() {
            return !self.lost_ranges.contains(&start);
        }
        self.lost_ranges.insert(start)
    }

    /// An operator accepts the losses that are known now, so the lost records are removed.
    pub(crate) fn accept_losses(&mut self) {
        // Lost records that did not fit have left only a range. A scrub finds them again.
        self.has_overflowed |= !self.lost_ranges.is_empty();
        self.lost_ranges.clear();
        for (key, loss) in &mut self.lost {
            *loss = Loss::Accepted;
            if let Some(State::Waiting(due)) = self.records.get_mut(key) {
                *due = Time(0);
                self.is_pressing = true;
            }
        }
    }

    pub(crate) fn is_lost(&self, key: &RecordKey) -> bool {
        self.lost.contains_key(key)
    }

    pub(crate) fn is_loss_accepted(&self, key: &RecordKey) -> bool {
        self.lost.get(key) == Some(&Loss::Accepted)
    }

    /// How many records and ranges are lost.
    pub(crate) fn losses(&self) -> usize {
        self.lost.len() + self.lost_ranges.len()
    }

    pub(crate) fn lost_records(&self) -> usize {
        self.lost.len()
    }

    /// True if a member of a Raft group is to ask the others for this record now.
    pub(crate) fn take_fetch(&mut self, key: &RecordKey, now: Time) -> bool {
        if self.is_paused(key.bucket(), now) {
            return false;
        }
        match self.lost.get_mut(key) {
            Some(Loss::Open(due)) if *due > now => return false,
            Some(Loss::Open(due)) => *due = now.plus_ms(FETCH_AGAIN_MS),
            Some(Loss::Accepted) | None => {}
        }
        true
    }

    pub(crate) fn pause_fetches(&mut self, bucket: BucketId, now: Time) {
        self.paused.retain(|_, until| *until > now);
        self.paused.insert(bucket, now.plus_ms(FETCH_PAUSE_MS));
    }

    fn is_paused(&self, bucket: BucketId, now: Time) -> bool {
        self.paused.get(&bucket).is_some_and(|until| *until > now)
    }

    /// Leaves a lost record as it is, even if its loss was accepted.
    pub(crate) fn keep_lost(&mut self, key: &RecordKey, now: Time) {
        if let Some(loss) = self.lost.get_mut(key) {
            *loss = Loss::Open(now.plus_ms(FETCH_AGAIN_MS));
        }
    }

    /// A record of the bucket that waits to be repaired or removed.
    pub(crate) fn next_in(&self, bucket: BucketId, now: Time) -> Option<RecordKey> {
        if self.is_paused(bucket, now) {
            return None;
        }
        let waits = |key: &&RecordKey| key.bucket() == bucket && (!self.is_lost(key) || self.is_loss_accepted(key));
        self.records.keys().find(waits).cloned()
    }

    /// True once after more records were found than fit, when those that did fit are repaired or lost.
    pub(crate) fn take_overflow(&mut self) -> bool {
        // With more losses than can be remembered, every pass would find the same ones again, and call for another.
        let has_room = self.lost_ranges.len() < self.remembered_max();
        has_room && self.records.len() == self.lost.len() && std::mem::take(&mut self.has_overflowed)
    }

    /// Forgets a record that was replaced or removed.
    pub(crate) fn forget(&mut self, key: &RecordKey) {
        self.lost.remove(key);
        if self.records.remove(key) == Some(State::BeingRepaired) {
            self.being_repaired -= 1;
            self.is_pressing = true;
        }
    }

    /// Forgets the records in a range of storage keys that was replaced.
    pub(crate) fn forget_range(&mut self, range: std::ops::Range<&[u8]>) {
        let replaced = self.records.keys().filter(|key| range.contains(&key.as_bytes()));
        for key in Vec::from_iter(replaced.cloned()) {
            self.forget(&key);
        }
    }

    /// Records damage whose records are unknown. A scrub, which verifies everything on disk, must find them.
    pub(crate) fn record_somewhere(&mut self) {
        self.is_pressing = true;
    }

    /// Records that are to be repaired now.
    pub(crate) fn take_due(&mut self, now: Time) -> Vec<RecordKey> {
        let slots = REPAIRS_MAX - self.being_repaired;
        let due = self.records.iter().filter_map(|(key, state)| match state {
            State::Waiting(at) if *at <= now => Some((*at, key)),
            State::Waiting(_) | State::BeingRepaired => None,
        });
        let mut due = Vec::from_iter(due);
        // The longest wait comes first, or records that are tried again and again would keep the others out.
        due.sort_by_key(|(at, _)| *at);
        let due = Vec::from_iter(due.into_iter().take(slots).map(|(_, key)| key.clone()));
        for key in &due {
            self.records.insert(key.clone(), State::BeingRepaired);
        }
        self.being_repaired += due.len();
        self.is_pressing = false;
        due
    }

    /// A repair is over.
    pub(crate) fn on_repaired(&mut self, key: &RecordKey, repaired: Repaired, now: Time) {
        let due = match repaired {
            Repaired::Readable => return self.forget(key),
            Repaired::Sent => now.plus_ms(CONFIRM_MS),
            Repaired::ReplicaMissing | Repaired::Lost => now.plus_ms(RETRY_MS),
            Repaired::Never => Time::NEVER,
        };
        let Some(state) = self.records.get_mut(key) else { return };
        if std::mem::replace(state, State::Waiting(due)) == State::BeingRepaired {
            self.being_repaired -= 1;
            // Lost records are checked for ever, and so only a few at each tick.
            self.is_pressing |= repaired != Repaired::Lost;
        }
    }

    /// The ring has changed: a record that had no other replicas may have some now.
    pub fn on_ring(&mut self) {
        let given_up = self
            .records
            .values_mut()
            .filter(|state| **state == State::Waiting(Time::NEVER));
        given_up.for_each(|state| *state = State::Waiting(Time(0)));
        for loss in self.lost.values_mut().filter(|loss| **loss != Loss::Accepted) {
            *loss = Loss::Open(Time(0));
        }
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

    fn key(number: u8) -> RecordKey {
        RecordKey::new(BucketId(1), 1, &[number], &[])
    }

    #[test]
    fn a_record_is_repaired_until_that_has_worked() {
        let mut damage = Damage::default();
        assert!(damage.record(&key(1)));
        assert!(!damage.record(&key(1)), "known already");
        assert_eq!(damage.take_due(Time(0)), [key(1)]);
        damage.on_repaired(&key(1), Repaired::ReplicaMissing, Time(0));
        assert_eq!(damage.take_due(Time(0)), []);
        assert_eq!(damage.take_due(Time(0).plus_ms(RETRY_MS)), [key(1)]);
        damage.on_repaired(&key(1), Repaired::Readable, Time(0));
        assert!(damage.is_empty());
        assert!(damage.record(&key(1)), "damaged again");
    }

    #[test]
    fn damage_of_one_partition_key_is_not_that_of_its_neighbours() {
        let mut damage = Damage::default();
        damage.record(&key(1));
        damage.record(&key(3));
        damage.record(&key(2).with_sort_key(b"field"));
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
    fn records_beyond_the_bound_call_for_another_scrub_and_lost_ones_make_room_for_them() {
        let key = |number: usize| RecordKey::new(BucketId(1), number as u64, b"k", &[]);
        let mut damage = Damage::default();
        (0..=DAMAGED_MAX).for_each(|number| _ = damage.record(&key(number)));
        assert!(!damage.is_known(&key(DAMAGED_MAX)) && !damage.take_overflow());
        (0..DAMAGED_MAX).for_each(|number| _ = damage.record_lost(&key(number), Time(0)));
        assert!(damage.take_overflow() && !damage.take_overflow());
        damage.record(&key(DAMAGED_MAX));
        assert_eq!(
            (damage.next_in(BucketId(1), Time(0)), damage.losses()),
            (Some(key(DAMAGED_MAX)), DAMAGED_MAX)
        );
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn more_losses_than_can_be_remembered_call_for_no_scrub_until_they_are_accepted() {
        let keys = Vec::from_iter((0..=2 * DAMAGED_MAX as u64).map(|at| RecordKey::new(BucketId(1), at, b"k", &[])));
        let mut damage = Damage::default();
        let calls = [(); 3].map(|()| {
            keys.iter().for_each(|key| _ = damage.record(key));
            keys.iter().for_each(|key| _ = damage.record_lost(key, Time(0)));
            damage.take_overflow()
        });
        assert_eq!(calls, [true, false, false]);
        damage.accept_losses();
        assert!(damage.take_overflow());
    }

    #[test]
    fn few_are_repaired_at_one_time_and_a_bound_is_remembered() {
        let mut damage = Damage::default();
        for number in 0..100 {
            damage.record(&key(number));
        }
        let first = damage.take_due(Time(0));
        assert_eq!(first.len(), REPAIRS_MAX);
        assert_eq!(damage.take_due(Time(0)), []);
        damage.on_repaired(&first[0], Repaired::Readable, Time(0));
        assert_eq!(damage.take_due(Time(0)).len(), 1);
        assert_eq!(damage.found(), 100);
    }
}
