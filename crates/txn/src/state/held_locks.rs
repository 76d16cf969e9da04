//! The locks of a transaction, at its coordinator, and what the groups have reported with them. Each group has a time
//! of its own: the job runs in the latest of them, and expiries are translated when they are read and written.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::model::head::retimed;
use crate::model::names::{self, Name, Owner};
use crate::model::page::Write;
use crate::model::redirect::Need;
use crate::model::root::{Outages, Root};
use crate::model::slots::{SLOTS, slot_of};
use crate::model::statistics::Statistics;
use crate::model::transfer::is_shipped;
use crate::model::write_fence::WriteFence;
use crate::mutants::{Mutant, active};
use crate::protocol::effects::{Effects, signal_of};
use crate::protocol::grant::Grant;
use crate::protocol::locks::{GroupNumber, LockHandle, LockMode, TxnId};

#[derive(Clone, Debug)]
pub(crate) struct HeldLocks {
    pub txn: TxnId,
    pub mode: LockMode,
    pub is_bucket: bool,
    /// In the order of their slots. The first group is the *primary participant*, which decides the outcome.
    pub grants: Vec<GroupGrant>,
    /// How long the locking took.
    pub slack_ms: u64,
    /// The transaction's wall-clock time in the feed: no earlier than that of any change in its groups.
    pub wall_ms: u64,
}

/// A lock, and the group that has granted it.
#[derive(Clone, Debug)]
pub(crate) struct GroupGrant {
    pub group: GroupNumber,
    pub grant: Grant,
}

impl HeldLocks {
    /// The primary participant: the first group, which decides the outcome.
    pub(crate) fn primary(&self) -> GroupNumber {
        self.group(0)
    }

    /// The groups of the grants, in order.
    pub(crate) fn groups(&self) -> impl Iterator<Item = GroupNumber> {
        self.grants.iter().map(|granted| granted.group)
    }

    pub(crate) fn group(&self, index: usize) -> GroupNumber {
        self.grants[index].group
    }

    pub(crate) fn is_exclusive(&self) -> bool {
        self.mode == LockMode::Exclusive
    }

    pub(crate) fn grant_of(&self, slot: u16) -> Option<&Grant> {
        Some(&self.grants[self.index_of(slot)?].grant)
    }

    pub(crate) fn meets(&self, need: Need) -> bool {
        match need {
            Need::Slot(slot) => self.grant_of(slot).is_some(),
            Need::Range(range) => (range.first..range.end).all(|slot| self.grant_of(slot).is_some()),
            Need::AllGroups => self.is_bucket,
            Need::Bucket => self.is_bucket && self.mode != LockMode::Passing,
            Need::Alignment => self.is_bucket && self.is_exclusive(),
        }
    }

    fn index_of(&self, slot: u16) -> Option<usize> {
        let index = self
            .grants
            .partition_point(|GroupGrant { grant, .. }| grant.slots.bounds().end <= slot);
        self.grants.get(index)?.grant.slots.around(slot).map(|_| index)
    }

    /// The index of the grant whose group is asked for this record.
    pub(crate) fn source_of(&self, name: &[u8]) -> usize {
        match names::owner_of(name) {
            Owner::Slot(slot) => self.index_of(slot).expect("the job has been checked"),
            Owner::Everywhere | Owner::Group => 0,
        }
    }

    pub(crate) fn handle(&self, index: usize) -> LockHandle {
        LockHandle {
            txn: self.txn,
            ticket: self.grants[index].grant.ticket,
        }
    }

    fn each<T>(&self, get: impl Fn(&Grant) -> T) -> impl Iterator<Item = T> {
        self.grants.iter().map(move |GroupGrant { grant, .. }| get(grant))
    }

    pub(crate) fn time_ms(&self) -> u64 {
        self.each(|grant| grant.time_ms).max().unwrap_or(0)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.each(|grant| grant.is_full).any(|is_full| is_full)
    }

    pub(crate) fn fence(&self) -> WriteFence {
        self.each(|grant| grant.fence).max().unwrap_or_default()
    }

    pub(crate) fn is_unaligned(&self) -> bool {
        self.grants.iter().any(|GroupGrant { grant, .. }| grant.is_unaligned)
    }

    pub(crate) fn is_out_of_room(&self) -> bool {
        self.grants
            .iter()
            .any(|GroupGrant { grant, .. }| grant.appendix.is_out_of_room)
    }

    pub(crate) fn has_feed(&self) -> bool {
        self.grants
            .iter()
            .any(|GroupGrant { grant, .. }| grant.appendix.has_feed)
    }

    /// The size of the bucket, if all its groups have told theirs.
    pub(crate) fn size_bytes(&self) -> Option<u64> {
        let mut sizes = self.each(|grant| grant.appendix.size.map(|size| size.bytes));
        if self.is_bucket {
            sizes.try_fold(0_u64, |sum, bytes| sum.checked_add(bytes?))
        } else {
            None
        }
    }

    /// The share of the bucket's size that the group with this slot has, if it has told it.
    pub(crate) fn share_at(&self, slot: u16) -> Option<u64> {
        Some(self.grant_of(slot)?.appendix.size?.bytes_max)
    }

    /// How far a group's time is behind the job's.
    fn lag_ms(&self, index: usize) -> u64 {
        let lag_ms = self.time_ms() - self.grants[index].grant.time_ms;
        if active(Mutant::TimeUntranslated) { 0 } else { lag_ms }
    }

    /// Converts the expiry in a group's record to the job's time.
    pub(crate) fn translated(&self, index: usize, name: &[u8], record: Bytes) -> Bytes {
        retimed(name, record, |expiry| expiry.at_ms.saturating_add(self.lag_ms(index)))
    }

    /// Takes the prefetched records out of the grants.
    pub(crate) fn take_heads(&mut self) -> BTreeMap<Name, Option<Bytes>> {
        let mut heads = BTreeMap::new();
        for index in 0..self.grants.len() {
            for (name, record) in std::mem::take(&mut self.grants[index].grant.heads) {
                let record = record.map(|record| self.translated(index, &name, record));
                heads.insert(name, record);
            }
        }
        heads
    }

    /// True if some groups have had a flush that others lack. Either a group has lost the flush when it was refounded
    /// without its majority, or the flush is under way. Only passing locks, which block no writer, can see the latter.
    pub(crate) fn differ_in_flushes(&self) -> bool {
        self.each(|grant| grant.flushes).min() != self.each(|grant| grant.flushes).max()
    }

    /// The root (the counters of keys, revisions and flushes) of the locked groups together, after the last flush that
    /// any of them has had.
    pub(crate) fn root(&self, salt: u64) -> Root {
        let flushes = self.each(|grant| grant.flushes).max().unwrap_or(0);
        let counted = if active(Mutant::OwnRevisionOnly) { 1 } else { usize::MAX };
        let held_until_ms = |(index, GroupGrant { grant, .. }): (usize, &GroupGrant)| match grant.expiry_held_until_ms {
            0 => 0,
            until_ms => until_ms.saturating_add(self.lag_ms(index)),
        };
        Root {
            salt,
            is_split: true,
            revision: self.each(|grant| grant.revision).take(counted).max().unwrap_or(0),
            keys: (self.each(|grant| grant.statistics.keys * u64::from(grant.flushes == flushes))).sum(),
            role: self.each(|grant| grant.role).max().unwrap_or_default(),
            flushes,
            flushes_swept: self.each(|grant| grant.flushes_swept).min().unwrap_or(0),
            outages: Outages {
                own_ms: 0,
                shift_ms: self.each(|grant| grant.outage_ms).max().unwrap_or(0),
            },
            expiry_held_until_ms: self.grants.iter().enumerate().map(held_until_ms).max().unwrap_or(0),
            ..Root::default()
        }
    }

    /// Extrapolates the bucket's statistics: slots that are not locked are assumed to have as many keys as the others.
    pub(crate) fn statistics(&self, keys: u64) -> Statistics {
        let mut expiring = 0_u128;
        let mut sum_ms = 0_u128;
        for of_group in self.each(|grant| grant.statistics) {
            let count = u128::from(of_group.expiring_keys.min(of_group.keys));
            expiring += count;
            sum_ms += count * u128::from(of_group.mean_ttl_ms);
        }
        let seen: u128 = self.each(|grant| u128::from(grant.slots.bounds().len())).sum();
        let scaled = |count: u128| (count * u128::from(SLOTS) / seen.max(1)) as u64;
        Statistics {
            keys: scaled(keys.into()),
            expiring_keys: scaled(expiring.min(keys.into())),
            mean_ttl_ms: (sum_ms / expiring.max(1)) as u64,
        }
    }

    /// Divides a job's result among the groups: one item for each grant. `root` is the root after the job.
    pub(crate) fn effects(&self, root: &Root, writes: Vec<Write>, signals: Vec<Bytes>) -> Vec<Effects> {
        let before = self.root(root.salt);
        let is_hold_changed = root.expiry_held_until_ms != before.expiry_held_until_ms;
        // Only writes of keys take a revision by themselves, and the feed needs one for every change.
        let is_change = !writes.is_empty() && !active(Mutant::NoRevisionWithoutKeys);
        let revision = root.revision.max(before.revision + u64::from(is_change));
        let of_group = |index: usize| Effects {
            revision,
            flushes: root.flushes,
            is_of_bucket: self.is_bucket,
            wall_ms: self.wall_ms,
            expiry_held_until_ms: is_hold_changed.then(|| root.expiry_held_until_ms.saturating_sub(self.lag_ms(index))),
            signals: Vec::from_iter((root.role != before.role).then(|| signal_of(root.role))),
            ..Effects::default()
        };
        let mut all = Vec::from_iter((0..self.grants.len()).map(of_group));
        let is_current = |name: &Name| [0, root.generation()].contains(&names::generation_of(name));
        for (name, record) in writes
            .into_iter()
            .filter(|(name, _)| is_shipped(name) && is_current(name))
        {
            if names::owner_of(&name) == Owner::Everywhere {
                (all.iter_mut()).for_each(|effects| effects.writes.push((name.clone(), record.clone())));
                continue;
            }
            let index = self.source_of(&name);
            let back = |record| retimed(&name, record, |expiry| expiry.at_ms.saturating_sub(self.lag_ms(index)));
            let record = record.map(back);
            all[index].writes.push((name, record));
        }
        for GrantSignal { grant_index, signal } in self.by_grant(signals) {
            all[grant_index].signals.push(signal);
        }
        all
    }

    /// Pairs each signal with the index of the grant that covers its key.
    pub(crate) fn by_grant(&self, signals: Vec<Bytes>) -> impl Iterator<Item = GrantSignal> {
        signals.into_iter().filter_map(|signal| {
            let grant_index = self.index_of(slot_of(signal.get(1..)?))?;
            Some(GrantSignal { grant_index, signal })
        })
    }
}

/// A signal, and the grant that covers its key.
pub(crate) struct GrantSignal {
    /// The index in [`HeldLocks::grants`].
    pub grant_index: usize,
    /// The signal: one byte, then the key.
    pub signal: Bytes,
}
