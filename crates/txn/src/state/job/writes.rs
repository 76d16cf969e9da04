//! The records that a job has written. An operation can roll back to a savepoint, and savepoints nest.

use std::collections::BTreeMap;

use bytes::Bytes;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use crate::model::limits::ITEM_BYTES;
use crate::model::name_hasher::NameHasher;
use crate::model::names::Name;
use crate::model::page::{Range, Write};

/// The next job finds room for as many writes as the last one made, up to this many.
const KEPT_WRITES_MAX: usize = 128;
/// A job with so many writes gets room for [`LARGE_WRITES`] at once. Its vectors would otherwise be copied as they
/// grow, and hold up the thread. Room that is never touched takes no memory.
const MANY_WRITES: usize = 1 << 14;
const LARGE_WRITES: usize = 1 << 20;

#[derive(Default)]
pub(crate) struct Writes {
    /// Each name once, in the order of their first writes.
    records: Vec<Write>,
    /// The hash of each name in `records`.
    hashes: Vec<u64>,
    /// For each of `records`: the innermost savepoint that was open at its last write.
    written_under: Vec<u64>,
    /// The positions in `records`, each after the hash of its name.
    positions: HashTable<(u64, usize)>,
    /// The positions of the first of `records`, by name. Only scans need them, so they are added when one asks.
    sorted: BTreeMap<Name, usize>,
    /// What writes have replaced: once for each name and open savepoint, however often a script writes the name.
    replaced: Vec<Replaced>,
    /// How many savepoints were set.
    savepoints: u64,
    /// The number of the innermost open savepoint; 0 if none is open.
    open: u64,
    bytes: usize,
    hasher: NameHasher,
    /// How many records the last job wrote.
    last_count: usize,
}

struct Replaced {
    position: usize,
    /// `None` if the job had not written the name before.
    old: Option<Old>,
}

struct Old {
    value: Option<Bytes>,
    written_under: u64,
}

impl Replaced {
    /// True if undoing the savepoint must bring the old value back.
    fn precedes(&self, savepoint: u64) -> bool {
        self.old.as_ref().map_or(0, |old| old.written_under) < savepoint
    }
}

pub(crate) struct WritesSavepoint {
    outer: u64,
    replaced: usize,
    bytes: usize,
}

impl Writes {
    /// Begins a job.
    pub(crate) fn begin(&mut self, hasher: NameHasher) {
        if self.records.is_empty() {
            self.hasher = hasher;
        }
    }

    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// `Some(None)` if the job has deleted the record.
    #[inline]
    pub(crate) fn get(&self, name: &[u8]) -> Option<Option<&Bytes>> {
        self.get_hashed(name, self.hash(name))
    }

    /// [`Self::get`], for a name with this [hash](Self::hash).
    #[inline]
    pub(crate) fn get_hashed(&self, name: &[u8], hash: u64) -> Option<Option<&Bytes>> {
        if self.records.is_empty() {
            return None;
        }
        Some(self.records[self.position_of(name, hash)?].1.as_ref())
    }

    /// Each write after the hash of its name.
    pub(crate) fn with_hashes(&self) -> impl Iterator<Item = (u64, &Write)> {
        self.hashes.iter().copied().zip(&self.records)
    }

    /// In the direction of the range.
    pub(crate) fn within(&mut self, range: &Range) -> impl Iterator<Item = &Write> {
        for (position, (name, _)) in self.records.iter().enumerate().skip(self.sorted.len()) {
            self.sorted.insert(name.clone(), position);
        }
        let positions = range.direction.over(self.sorted.range::<Name, _>(range.names()));
        positions.map(|(_, position)| &self.records[*position])
    }

    pub(crate) fn put(&mut self, name: Name, value: Option<Bytes>) {
        let hash = self.hash(&name);
        let length = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
        self.bytes += length(&value);
        let is_wanted = |(other, position): &(u64, usize)| *other == hash && self.records[*position].0 == name;
        match self.positions.entry(hash, is_wanted, |(hash, _)| *hash) {
            Entry::Occupied(known) => {
                let (_, position) = *known.get();
                let value = std::mem::replace(&mut self.records[position].1, value);
                let written_under = std::mem::replace(&mut self.written_under[position], self.open);
                self.bytes -= length(&value);
                if written_under < self.open {
                    let old = Some(Old { value, written_under });
                    self.replaced.push(Replaced { position, old });
                }
            }
            Entry::Vacant(place) => {
                let position = self.records.len();
                place.insert((hash, position));
                if position == 0 {
                    // Two more, for the root and the answer.
                    self.records.reserve(self.last_count.clamp(1, KEPT_WRITES_MAX) + 2);
                } else if position == MANY_WRITES {
                    self.records.reserve(LARGE_WRITES);
                    self.hashes.reserve(LARGE_WRITES);
                    self.written_under.reserve(LARGE_WRITES);
                    self.replaced.reserve(LARGE_WRITES);
                }
                self.bytes += ITEM_BYTES + name.len();
                self.records.push((name, value));
                self.hashes.push(hash);
                self.written_under.push(self.open);
                if self.open > 0 {
                    self.replaced.push(Replaced { position, old: None });
                }
            }
        }
    }

    /// What was written since the innermost open savepoint, each name once.
    pub(crate) fn since(&self, savepoint: &WritesSavepoint) -> impl Iterator<Item = &Write> + use<'_> {
        let replaced = self.replaced[savepoint.replaced..].iter();
        replaced.map(|replaced| &self.records[replaced.position])
    }

    #[inline]
    pub(crate) fn savepoint(&mut self) -> WritesSavepoint {
        self.savepoints += 1;
        WritesSavepoint {
            outer: std::mem::replace(&mut self.open, self.savepoints),
            replaced: self.replaced.len(),
            bytes: self.bytes,
        }
    }

    /// Closes a savepoint and keeps its writes, which now belong to the enclosing savepoint.
    #[inline]
    pub(crate) fn keep(&mut self, savepoint: WritesSavepoint) {
        self.open = savepoint.outer;
        let mut kept = savepoint.replaced;
        for at in savepoint.replaced..self.replaced.len() {
            if self.replaced[at].precedes(savepoint.outer) {
                self.replaced.swap(kept, at);
                kept += 1;
            }
        }
        self.replaced.truncate(kept);
    }

    pub(crate) fn undo(&mut self, savepoint: WritesSavepoint) {
        self.open = savepoint.outer;
        self.bytes = savepoint.bytes;
        if savepoint.bytes == 0 {
            // Clear all at once: a long job that is stopped must not need seconds more to roll back.
            self.records.clear();
            return self.clear_indexes();
        }
        while self.replaced.len() > savepoint.replaced
            && let Some(Replaced { position, old }) = self.replaced.pop()
        {
            match old {
                Some(old) => {
                    self.records[position].1 = old.value;
                    self.written_under[position] = old.written_under;
                }
                None => self.remove_last(position),
            }
        }
    }

    /// Ends the job, and returns all its writes.
    pub(crate) fn finish(&mut self) -> Vec<Write> {
        let bytes_of = |(name, value): &Write| ITEM_BYTES + name.len() + value.as_ref().map_or(0, Bytes::len);
        debug_assert_eq!(
            self.bytes,
            self.records.iter().map(bytes_of).sum::<usize>(),
            "the limit on writes has counted exactly the writes that were not rolled back"
        );
        debug_assert_eq!(
            self.positions.len(),
            self.records.len(),
            "each written name is indexed once"
        );
        self.open = 0;
        self.bytes = 0;
        if !self.records.is_empty() {
            self.last_count = self.records.len();
            self.clear_indexes();
        }
        std::mem::take(&mut self.records)
    }

    /// Takes back the first write of a name. Those are undone in the reverse of their order.
    fn remove_last(&mut self, position: usize) {
        let (name, _) = self.records.remove(position);
        assert_eq!(position, self.records.len(), "later names were taken back before");
        let hash = self.hashes.remove(position);
        self.written_under.pop();
        self.sorted.remove(&name);
        if let Ok(entry) = self.positions.find_entry(hash, |(_, at)| *at == position) {
            entry.remove();
        }
    }

    fn clear_indexes(&mut self) {
        self.hashes.clear();
        self.hashes.shrink_to(KEPT_WRITES_MAX);
        self.written_under.clear();
        self.written_under.shrink_to(KEPT_WRITES_MAX);
        self.positions.clear();
        self.positions.shrink_to(KEPT_WRITES_MAX, |(hash, _)| *hash);
        self.replaced.clear();
        self.replaced.shrink_to(KEPT_WRITES_MAX);
        self.sorted.clear();
    }

    #[inline]
    pub(crate) fn hash(&self, name: &[u8]) -> u64 {
        self.hasher.hash(name)
    }

    #[inline]
    fn position_of(&self, name: &[u8], hash: u64) -> Option<usize> {
        let is_wanted = |(other, position): &(u64, usize)| *other == hash && self.records[*position].0 == name;
        self.positions.find(hash, is_wanted).map(|(_, position)| *position)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_script_that_writes_one_name_again_and_again_keeps_one_old_value() {
        let mut writes = Writes::default();
        writes.put("name".into(), Some("first".into()));
        let bytes = writes.bytes();
        let script = writes.savepoint();
        for _ in 0..10 {
            let command = writes.savepoint();
            writes.put("name".into(), None);
            writes.keep(command);
        }
        assert_eq!((writes.replaced.len(), writes.bytes()), (1, bytes - "first".len()));
        writes.undo(script);
        assert_eq!(writes.finish(), [("name".into(), Some("first".into()))]);
    }

    proptest! {
        #[test]
        fn nested_savepoints_roll_back_as_copies_of_a_map_would(actions in vec((0..6_u8, 0..8_u8), 0..120)) {
            let mut writes = Writes::default();
            let mut model = BTreeMap::new();
            let mut savepoints = Vec::new();
            for (step, (action, number)) in actions.into_iter().enumerate() {
                let name = Name::copy_from_slice(&[number]);
                match action {
                    0 | 1 => {
                        let value = (action == 0).then(|| Bytes::from(step.to_string()));
                        writes.put(name.clone(), value.clone());
                        model.insert(name.clone(), value);
                    }
                    2 => savepoints.push((writes.savepoint(), model.clone())),
                    3 if let Some((savepoint, _)) = savepoints.pop() => writes.keep(savepoint),
                    4 if let Some((savepoint, before)) = savepoints.pop() => {
                        writes.undo(savepoint);
                        model = before;
                    }
                    _ => {
                        let range = Range::forwards(Name::from_static(&[0]), Name::from_static(&[9]), 1);
                        prop_assert!(writes.within(&range).cloned().eq(model.clone()));
                    }
                }
                prop_assert_eq!(writes.get(&name), model.get(&name).map(Option::as_ref));
                let weight = |value: &Option<Bytes>| ITEM_BYTES + 1 + value.as_ref().map_or(0, Bytes::len);
                prop_assert_eq!(writes.bytes(), model.values().map(weight).sum::<usize>());
            }
            let finished = writes.finish();
            prop_assert_eq!(finished.len(), model.len());
            prop_assert_eq!(BTreeMap::from_iter(finished), model);
        }
    }
}
