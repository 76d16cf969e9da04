//! Keeps the size in the root (the record with the bucket's counters) up to date: each job adds the bytes that it
//! writes, and subtracts those of the records that it replaces.

use bytes::Bytes;

use crate::model::names::{self, Name, NameRange};
use crate::model::slots::SLOTS;
use crate::model::transfer::is_copied;
use crate::state::background::counts::SizeCount;
use crate::state::leader::State;
use crate::state::scope::Scope;

impl State {
    #[inline]
    pub(crate) fn has_size(&self) -> bool {
        self.context.size.bytes_max > 0
    }

    /// The size limit that applies here: a group gets the share of its slots.
    pub(crate) fn bytes_max(&self) -> u64 {
        let slots = self.scope.group().map_or(SLOTS, |group| group.slots().len());
        (u128::from(self.context.size.bytes_max) * u128::from(slots) / u128::from(SLOTS)) as u64
    }

    #[inline]
    pub(crate) fn counts_bytes(&self) -> bool {
        self.root.has_slot_names || self.has_size() || matches!(self.scope, Scope::Group(_))
    }

    /// Remembers the length that a record had before the job.
    #[inline]
    pub(crate) fn remember_length(&mut self, name: &[u8], length: usize) {
        if self.counts_bytes() {
            let hash = self.write_set.writes.hash(name);
            self.write_set.room.lengths.insert(hash, length);
        }
    }

    /// The names that may count towards the size.
    pub(crate) fn counted(&self) -> NameRange {
        if self.root.is_split {
            NameRange {
                start: Name::from_static(b"\0\x01\0\0\0\0\0\0"),
                end: Name::from_static(b"\xff\0\0\0\0\0\0\0"),
            }
        } else {
            names::of_keys(self.root.generation())
        }
    }

    /// How many bytes the job's writes add to the size, counting only the names for which `is_among` holds.
    pub(crate) fn growth(&self, is_among: impl Fn(&Name) -> bool) -> i64 {
        if self.write_set.writes.bytes() == 0 {
            return 0;
        }
        let weight = |name: &Name, length: Option<usize>| length.map_or(0, |length| (name.len() + length) as i64);
        let generation = self.root.generation();
        let is_counted = |name: &Name| self.root.is_split || names::generation_of(name) > 0;
        (self.write_set.writes.with_hashes())
            .filter(|(_, (name, _))| names::has_weight(name, generation) && is_counted(name) && is_among(name))
            .map(|(hash, (name, record))| {
                weight(name, record.as_ref().map(Bytes::len)) - weight(name, self.write_set.room.lengths.get(hash))
            })
            .sum()
    }

    /// Adds the writes of a finished job to the size.
    pub(crate) fn update_size(&mut self) {
        self.update_size_of_copy();
        let count = self.count.take();
        if !self.counts_bytes() {
            if self.write_set.writes.bytes() > 0 {
                self.root.bytes = None;
            }
        } else if let Some(bytes) = self.root.bytes {
            self.root.bytes = Some(bytes.saturating_add_signed(self.growth(|_| true)));
        } else if let Some(SizeCount { from, bytes }) = count {
            let bytes = bytes.saturating_add_signed(self.growth(|name| *name < from));
            if from < self.counted().end {
                self.count = Some(SizeCount { from, bytes });
            } else {
                self.root.bytes = Some(bytes);
            }
        }
    }

    /// Adds the writes of a finished job to the size of the copy that a split is sending to a new group, where that
    /// copy has already passed their names.
    #[inline]
    pub(crate) fn update_size_of_copy(&mut self) {
        let Some(copy) = self.scope.group().and_then(|group| group.copy.as_ref()) else {
            return;
        };
        let is_passed = |name: &Name| copy.next.as_ref().is_none_or(|next| name < next);
        let growth = self.growth(|name| is_passed(name) && is_copied(name, copy.slots, self.root.generation()));
        if let Some(copy) = &mut self.group().copy {
            copy.bytes = copy.bytes.saturating_add_signed(growth);
        }
    }
}
