//! The memtable: the *names* (storage keys) written to one WAL segment, each with the *extent* (position and length) of
//! its latest value in the segment.
//!
//! A hash table finds a name, so a look-up or an overwrite touches three cache lines, where a B-tree takes seventeen.
//! For scans and the flush, new names are also kept in a few sorted *runs*. Two runs of one length are merged, as in
//! the logarithmic method of Bentley and Saxe.

use std::cmp::Ordering;
use std::hash::{BuildHasher, RandomState};
use std::hint::black_box;

use hashbrown::HashTable;
use itertools::Itertools;
use smallvec::SmallVec;
use twox_hash::XxHash3_64;

use crate::base::allocation::allocated_bytes;
use crate::base::ranges::sort_prefix;
use crate::wal::format::Extent;

/// Names up to this length are stored inline, as in `RecordKey`.
const IN_PLACE_BYTES: usize = 40;
/// The memory of a name that is inline: its [`Entry`], its [`Place`], and its share of the hash table.
const ENTRY_BYTES: usize = 104;
/// A sample that exceeds this many names is halved.
const SAMPLE_MAX: usize = 256;

/// A segment ends after this many names, so that its hash table never grows: readers would wait meanwhile.
const NAMES_MAX: usize = 1 << 20;
/// Entries are allocated so many at a time, so that none is ever moved.
const CHUNK_ENTRIES: usize = 512;
/// The newest run takes names by insertion until it has this many.
const RUN_NAMES_MIN: usize = 64;
/// Runs of this length are not merged, because readers wait meanwhile.
const RUN_NAMES_MAX: usize = 1 << 16;
/// An [`Inserter`] prefetches the entries of so many names at a time.
const PREFETCHED_NAMES: usize = 32;

/// The storage key of a record, or of a piece of the node's metadata.
pub(crate) type Name = SmallVec<u8, IN_PLACE_BYTES>;

#[derive(Debug)]
pub(crate) struct Memtable {
    entries: Entries,
    /// The number of each entry, by the hash of its name.
    numbers: HashTable<u32>,
    /// The seed of those hashes. It is random, so that clients can't choose names that collide.
    seed: u64,
    /// Each entry is in one run. No run is longer than the one before it.
    runs: Vec<Vec<Place>>,
    /// Roughly how much memory the entries take.
    pub bytes: usize,
    /// How many of the entries are removals.
    pub removals: usize,
    /// About one of every `1 << halvings` names.
    sample: Vec<Name>,
    halvings: u32,
}

/// An entry fills one cache line.
#[derive(Debug)]
#[repr(align(64))]
struct Entry {
    name: Name,
    extent: Extent,
}

const _: () = assert!(size_of::<Entry>() == 64);

/// The entries, numbered in the order of their arrival.
#[derive(Debug, Default)]
struct Entries(Vec<Vec<Entry>>);

/// An entry in a run.
#[derive(Clone, Copy, Debug)]
struct Place {
    /// The name's first sixteen bytes. They include the hash of a record's key, so they decide most comparisons.
    prefix: (u64, u64),
    number: u32,
}

/// Some of a memtable's names, chosen by their hashes.
pub(crate) struct Sample {
    pub names: Vec<Name>,
    /// How many names of the memtable each of these stands for.
    pub weight: u64,
}

/// Sets the latest extents of names, in the order given. The memtable has them all once this is dropped.
pub(crate) struct Inserter<'a> {
    memtable: &'a mut Memtable,
    waiting: Vec<Waiting>,
    /// The names of `waiting`, one after another.
    names: Vec<u8>,
}

struct Waiting {
    hash: u64,
    name_bytes: usize,
    extent: Extent,
    /// The number of the entry that probably has the name.
    guess: Option<u32>,
}

impl Inserter<'_> {
    #[inline]
    pub(crate) fn insert(&mut self, name: &[u8], extent: Extent) {
        self.waiting.push(Waiting {
            hash: XxHash3_64::oneshot_with_seed(self.memtable.seed, name),
            name_bytes: name.len(),
            extent,
            guess: None,
        });
        self.names.extend_from_slice(name);
        if self.waiting.len() == PREFETCHED_NAMES {
            self.flush();
        }
    }

    /// In the first loop, which compares no names, the processor overlaps the cache misses of many look-ups.
    fn flush(&mut self) {
        let Memtable { numbers, entries, .. } = &*self.memtable;
        for waiting in &mut self.waiting {
            waiting.guess = numbers.find(waiting.hash, |_| true).copied();
            black_box(waiting.guess.map(|number| entries.at(number).extent.bytes));
        }
        let mut names = &self.names[..];
        for waiting in &self.waiting {
            let name;
            (name, names) = names.split_at(waiting.name_bytes);
            self.memtable.insert(name, waiting);
        }
        self.waiting.clear();
        self.names.clear();
    }
}

impl Drop for Inserter<'_> {
    fn drop(&mut self) {
        self.flush();
    }
}

impl Default for Memtable {
    fn default() -> Self {
        Self::sized_for(0)
    }
}

impl Memtable {
    /// An empty memtable whose hash table need not grow for `bytes_max` of entries, nor for the last batches of a
    /// segment, which exceed that.
    pub(crate) fn sized_for(bytes_max: usize) -> Self {
        Self {
            entries: Entries::default(),
            numbers: HashTable::with_capacity((bytes_max / ENTRY_BYTES / 4 * 5).min(NAMES_MAX)),
            seed: RandomState::new().hash_one(0),
            runs: Vec::new(),
            bytes: 0,
            removals: 0,
            sample: Vec::new(),
            halvings: 0,
        }
    }

    pub(crate) fn names(&self) -> usize {
        self.numbers.len()
    }

    /// True if its segment should end.
    pub(crate) fn is_full(&self, bytes_max: usize) -> bool {
        self.bytes > bytes_max || self.numbers.len() > NAMES_MAX
    }

    pub(crate) fn inserter(&mut self) -> Inserter<'_> {
        Inserter {
            memtable: self,
            waiting: Vec::with_capacity(PREFETCHED_NAMES),
            names: Vec::with_capacity(PREFETCHED_NAMES * IN_PLACE_BYTES),
        }
    }

    #[inline]
    fn insert(&mut self, name: &[u8], waiting: &Waiting) {
        let hash = waiting.hash;
        let extent = waiting.extent;
        self.removals += usize::from(extent.is_removal());
        let guess = waiting
            .guess
            .filter(|number| self.entries.at(*number).name[..] == *name);
        if let Some(number) = guess.or_else(|| self.find(hash, name)) {
            let before = std::mem::replace(&mut self.entries.at_mut(number).extent, extent);
            self.removals -= usize::from(before.is_removal());
            return;
        }
        let number = self.entries.push(name, extent);
        let hash_of = |number: &u32| XxHash3_64::oneshot_with_seed(self.seed, &self.entries.at(*number).name);
        self.numbers.insert_unique(hash, number, hash_of);
        self.add_to_runs(name, number);
        self.bytes += ENTRY_BYTES;
        if name.len() > IN_PLACE_BYTES {
            self.bytes += allocated_bytes(name.len());
        }
        if self.is_sampled(name) {
            self.sample.push(Name::from(name));
        }
        if self.sample.len() > SAMPLE_MAX {
            self.halvings += 1;
            let mut sample = std::mem::take(&mut self.sample);
            sample.retain(|name| self.is_sampled(name));
            self.sample = sample;
        }
    }

    fn find(&self, hash: u64, name: &[u8]) -> Option<u32> {
        let is_wanted = |number: &u32| self.entries.at(*number).name[..] == *name;
        self.numbers.find(hash, is_wanted).copied()
    }

    fn add_to_runs(&mut self, name: &[u8], number: u32) {
        let Self { entries, runs, .. } = self;
        let mut run = runs
            .pop_if(|run| run.len() < RUN_NAMES_MIN)
            .unwrap_or_else(|| Vec::with_capacity(RUN_NAMES_MIN));
        let prefix = prefix_of(name);
        run.insert(entries.count_below(&run, name), Place { prefix, number });
        while let Some(older) = runs.pop_if(|older| older.len() == run.len() && run.len() < RUN_NAMES_MAX) {
            let mut merged = Vec::with_capacity(2 * run.len());
            merged.extend(older.iter().merge_by(&run, |a, b| entries.order(a, b).is_lt()));
            run = merged;
        }
        runs.push(run);
    }

    /// The sample is chosen by hash, not by count, since commits write their kinds of records in a fixed order.
    fn is_sampled(&self, name: &[u8]) -> bool {
        XxHash3_64::oneshot(name).trailing_zeros() >= self.halvings
    }

    pub(crate) fn sample(&self) -> Sample {
        Sample {
            names: self.sample.clone(),
            weight: 1 << self.halvings,
        }
    }

    pub(crate) fn get(&self, name: &[u8]) -> Option<Extent> {
        let number = self.find(XxHash3_64::oneshot_with_seed(self.seed, name), name)?;
        Some(self.entries.at(number).extent)
    }

    /// The entries from `name` on, in order.
    pub(crate) fn from<'a>(&'a self, name: &[u8]) -> impl Iterator<Item = (&'a Name, Extent)> + use<'a> {
        let entries = &self.entries;
        let rests = Vec::from_iter(self.runs.iter().map(|run| &run[entries.count_below(run, name)..]));
        let places = (rests.into_iter()).kmerge_by(move |a: &&Place, b: &&Place| entries.order(a, b).is_lt());
        places.map(move |place| entries.shown(place))
    }

    /// The names below `end`, the highest first.
    pub(crate) fn below<'a>(&'a self, end: Option<&[u8]>) -> impl Iterator<Item = (&'a Name, Extent)> + use<'a> {
        let entries = &self.entries;
        let count = |run: &[Place]| end.map_or(run.len(), |end| entries.count_below(run, end));
        let fronts = Vec::from_iter(self.runs.iter().map(|run| run[..count(run)].iter().rev()));
        let places = (fronts.into_iter()).kmerge_by(move |a: &&Place, b: &&Place| entries.order(a, b).is_gt());
        places.map(move |place| entries.shown(place))
    }
}

impl Entries {
    /// Adds an entry, and returns its number.
    fn push(&mut self, name: &[u8], extent: Extent) -> u32 {
        let open = self.0.pop_if(|chunk| chunk.len() < CHUNK_ENTRIES);
        let mut chunk = open.unwrap_or_else(|| Vec::with_capacity(CHUNK_ENTRIES));
        let number = self.0.len() * CHUNK_ENTRIES + chunk.len();
        let name = Name::from(name);
        chunk.push(Entry { name, extent });
        self.0.push(chunk);
        u32::try_from(number).expect("a segment has fewer bytes than that")
    }

    fn at(&self, number: u32) -> &Entry {
        &self.0[number as usize / CHUNK_ENTRIES][number as usize % CHUNK_ENTRIES]
    }

    fn at_mut(&mut self, number: u32) -> &mut Entry {
        &mut self.0[number as usize / CHUNK_ENTRIES][number as usize % CHUNK_ENTRIES]
    }

    fn name(&self, place: &Place) -> &[u8] {
        &self.at(place.number).name
    }

    fn shown(&self, place: &Place) -> (&Name, Extent) {
        let Entry { name, extent } = self.at(place.number);
        (name, *extent)
    }

    #[inline]
    fn order(&self, a: &Place, b: &Place) -> Ordering {
        a.prefix.cmp(&b.prefix).then_with(|| self.name(a).cmp(self.name(b)))
    }

    /// How many names of a run are below this one.
    fn count_below(&self, run: &[Place], name: &[u8]) -> usize {
        let prefix = prefix_of(name);
        run.partition_point(|place| {
            place
                .prefix
                .cmp(&prefix)
                .then_with(|| self.name(place).cmp(name))
                .is_lt()
        })
    }
}

/// The [`sort_prefix`] in two halves, since the alignment of a `u128` would make a [`Place`] a third larger.
fn prefix_of(name: &[u8]) -> (u64, u64) {
    let prefix = sort_prefix(name);
    ((prefix >> 64) as u64, prefix as u64)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::wal::format::Position;

    /// Short names, and names whose common prefix is longer than the sixteen bytes that a search compares first.
    fn name() -> impl Strategy<Value = Vec<u8>> {
        let tail = vec(prop_oneof![Just(0_u8), Just(1), Just(255)], 0..4);
        (0_usize..18, tail).prop_map(|(alike, tail)| [vec![7; alike], tail].concat())
    }

    #[test]
    fn a_large_memtable_has_few_runs_none_too_long_and_all_names_in_order() {
        let mut names = Memtable::default();
        let count = 2 * RUN_NAMES_MAX + 3 * RUN_NAMES_MIN + 5;
        for number in 0..count as u64 {
            let name = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
            names.inserter().insert(&name, Extent::stored(Position::first_of(1), 1));
        }
        let lengths = Vec::from_iter(names.runs.iter().map(Vec::len));
        assert_eq!(
            lengths,
            [RUN_NAMES_MAX, RUN_NAMES_MAX, 2 * RUN_NAMES_MIN, RUN_NAMES_MIN, 5]
        );
        let all = Vec::from_iter(names.from(b"").map(|(name, _)| name));
        assert!(all.len() == count && all.is_sorted_by(|a, b| a < b));
        let used = count * (size_of::<Entry>() + size_of::<Place>()) + names.numbers.allocation_size();
        assert!(used <= names.bytes, "{used} are counted as {}", names.bytes);
    }

    proptest! {
        #[test]
        #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
        fn names_are_found_in_order_with_their_last_place(written in vec(name(), 0..600), from in name()) {
            let mut names = Memtable::sized_for(40 * ENTRY_BYTES);
            let mut model = BTreeMap::new();
            let mut inserter = names.inserter();
            for (length, name) in written.iter().enumerate() {
                let extent = Extent::stored(Position::first_of(1), length as u32);
                inserter.insert(name, extent);
                model.insert(name.clone(), extent);
            }
            drop(inserter);
            prop_assert_eq!(names.bytes, model.len() * ENTRY_BYTES);
            prop_assert_eq!(names.removals, model.values().filter(|extent| extent.is_removal()).count());
            prop_assert!(model.iter().all(|(name, extent)| names.get(name) == Some(*extent)));
            prop_assert_eq!(names.get(&from), model.get(&from).copied());
            let below = names.below(Some(&from)).map(|(name, _)| &name[..]);
            prop_assert!(below.eq(model.keys().rev().filter(|name| **name < from).map(|name| &name[..])));
            let found: Vec<_> = names.from(&from).map(|(name, extent)| (name.to_vec(), extent)).collect();
            let expected: Vec<_> = model.range(from..).map(|(name, extent)| (name.clone(), *extent)).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
