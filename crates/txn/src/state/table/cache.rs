//! The memory behind the record tables of all leaders on a node. They share one budget, so the records of a busy group
//! push out those of an idle one. Records are evicted by CLOCK, except those that are *pinned*: written by an entry
//! that the store has not applied yet.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use bytes::Bytes;

use crate::model::name_hasher::NameHasher;
use crate::state::table::open_entry::Position;
use crate::state::table::segments::Segments;
use crate::state::table::slot::{Owner, Slot};

/// A record that is read often survives this many rounds of the CLOCK's hand without being read.
const USES_MAX: u8 = 3;
/// How many buckets the hand visits at most to make room for a short record. Most may be pinned or in use.
const VISITS_PER_RECORD: usize = 64;
/// A longer record allows one more visit for every so many bytes.
const BYTES_PER_VISIT: usize = 8;
/// How many buckets the hand visits at most when the limit is set: about 100 µs of work.
const VISITS_PER_LIMIT: usize = 4_096;
/// A record that is only read is not kept if it takes more than one of so many parts of the limit.
const RECORD_PARTS: usize = 8;

/// What the record tables of a node hold together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableUsage {
    pub bytes: u64,
    pub records: u64,
    /// How many reads the tables have answered since the node's start.
    pub hits: u64,
}

/// The memory of a node's record tables. Until it is given a limit, it holds only pinned records.
#[derive(Clone, Default)]
pub struct TableCache(Rc<RefCell<Slots>>);

impl TableCache {
    pub fn usage(&self) -> TableUsage {
        let slots = self.slots();
        TableUsage {
            bytes: slots.bytes() as u64,
            records: slots.slots.len() as u64,
            hits: slots.hits,
        }
    }

    /// Sets the limit. Each call evicts a bounded number of records, so a limit that was lowered takes several.
    /// The records of ended terms go even below the limit, since the store's cache can use their memory.
    pub fn limit(&self, bytes_max: u64) {
        let mut slots = self.slots();
        slots.bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        slots.evict(VISITS_PER_LIMIT);
        slots.remove_orphans();
    }

    #[inline]
    pub(super) fn slots(&self) -> RefMut<'_, Slots> {
        self.0.borrow_mut()
    }
}

impl fmt::Debug for TableCache {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.usage().fmt(formatter)
    }
}

#[derive(Default)]
pub(super) struct Slots {
    slots: Segments<Slot>,
    /// The sum of [`Slot::bytes`].
    records_bytes: usize,
    bytes_max: usize,
    /// For each leader that still serves: the position up to which the store has applied its entries.
    stored: BTreeMap<Owner, Position>,
    /// Records without an owner may be left until the hand has finished so many rounds.
    orphans_until: u64,
    /// How many owners there have been.
    owners: u32,
    /// The seed of all hashes. Clients don't know it, so they can't choose names that collide.
    seed: u64,
    pub hits: u64,
}

#[inline]
fn hasher_of(seed: u64, owner: Owner) -> NameHasher {
    let seed = seed ^ u64::from(owner.0);
    NameHasher { seed }
}

/// Bits of a hash that neither a segment nor a bucket is chosen by.
#[inline]
fn check_of(hash: u64) -> u8 {
    (hash >> 16) as u8
}

impl Slots {
    /// Adds an owner, which has no records yet. `seed` must be random; only that of the first owner is used.
    pub(super) fn add_owner(&mut self, seed: u64) -> Owner {
        if self.owners == 0 {
            self.seed = seed;
        }
        self.owners = self
            .owners
            .checked_add(1)
            .expect("fewer than 2^32 terms begin in one process");
        self.stored.insert(Owner(self.owners), 0);
        Owner(self.owners)
    }

    /// Nobody can find the owner's records any more, and the hand removes them when it comes by.
    pub(super) fn remove_owner(&mut self, owner: Owner) {
        self.stored.remove(&owner);
        // The hand is in the middle of a round.
        self.orphans_until = self.slots.rounds() + 2;
    }

    fn remove_orphans(&mut self) {
        for _ in 0..VISITS_PER_LIMIT {
            if self.slots.rounds() >= self.orphans_until {
                return;
            }
            let is_orphan = |slot: &mut Slot| !self.stored.contains_key(&slot.owner);
            let hash = |slot: &Slot| hasher_of(self.seed, slot.owner).hash(slot.name());
            if let Some(gone) = self.slots.visit_next(is_orphan, hash) {
                self.records_bytes -= gone.bytes();
            }
        }
    }

    /// Unpins the records that the owner has written last at this position or before.
    pub(super) fn on_stored(&mut self, owner: Owner, position: Position) {
        self.stored.insert(owner, position);
        self.evict(VISITS_PER_LIMIT);
    }

    #[inline]
    pub(super) fn hasher(&self, owner: Owner) -> NameHasher {
        hasher_of(self.seed, owner)
    }

    /// The slot that almost certainly holds the name with this hash. Finding it does not wait for the name's memory.
    #[inline]
    pub(super) fn guess(&self, owner: Owner, hash: u64) -> Option<&Slot> {
        let check = check_of(hash);
        self.slots.find(hash, |slot| slot.check == check && slot.owner == owner)
    }

    /// Finds a record without counting that as a use.
    #[inline]
    pub(super) fn peek(&self, owner: Owner, name: &[u8]) -> Option<&Slot> {
        let is_wanted = |slot: &Slot| slot.owner == owner && slot.name() == name;
        self.slots.find(self.hasher(owner).hash(name), is_wanted)
    }

    #[inline]
    pub(super) fn read(&mut self, owner: Owner, name: &[u8], hash: u64) -> Option<&Slot> {
        debug_assert_eq!(hash, self.hasher(owner).hash(name), "the job has the table's hasher");
        let is_wanted = |slot: &Slot| slot.owner == owner && slot.name() == name;
        let slot = self.slots.find_mut(hash, is_wanted)?;
        slot.uses = USES_MAX.min(slot.uses + 1);
        self.hits += 1;
        Some(slot)
    }

    /// Keeps a record that was read from the store. The table must not have it.
    pub(super) fn fill(&mut self, owner: Owner, name: &[u8], value: Option<&[u8]>) {
        if name.len() + value.map_or(0, <[u8]>::len) <= self.bytes_max / RECORD_PARTS {
            let hash = self.hasher(owner).hash(name);
            self.insert(hash, Slot::read(owner, check_of(hash), name, value));
        }
    }

    /// Changes a record and pins it. `log` is told the value and the position of the record's last change, and returns
    /// the position of this one.
    #[inline]
    pub(super) fn write(
        &mut self,
        owner: Owner,
        name: &[u8],
        value: Option<Bytes>,
        log: impl FnOnce(Option<&[u8]>, Position) -> Position,
    ) {
        let hash = self.hasher(owner).hash(name);
        let Some(slot) = (self.slots).find_mut(hash, |slot| slot.owner == owner && slot.name() == name) else {
            let written_at = log(value.as_deref(), 0);
            return self.insert(hash, Slot::written(owner, check_of(hash), name, value, written_at));
        };
        slot.written_at = log(value.as_deref(), slot.written_at);
        // Few deleted records are read again, and a million that expire must not push out all others.
        if value.is_none() {
            slot.uses = 0;
        }
        let before = slot.bytes();
        slot.set(value);
        let bytes = slot.bytes();
        self.records_bytes = self.records_bytes - before + bytes;
        if bytes > before {
            self.make_room_for(bytes - before);
        }
    }

    fn insert(&mut self, hash: u64, slot: Slot) {
        let seed = self.seed;
        let bytes = slot.bytes();
        self.records_bytes += bytes;
        (self.slots).insert(hash, slot, |slot| hasher_of(seed, slot.owner).hash(slot.name()));
        self.make_room_for(bytes);
    }

    fn bytes(&self) -> usize {
        self.records_bytes + self.slots.bytes()
    }

    fn make_room_for(&mut self, bytes: usize) {
        self.evict(VISITS_PER_RECORD + bytes / BYTES_PER_VISIT);
    }

    /// Evicts records while the limit is exceeded, but visits no more than `visits` buckets.
    #[inline]
    fn evict(&mut self, visits: usize) {
        // A small table is not gone round more often than it takes to wear out every use.
        for _ in 0..visits.min(16 * usize::from(USES_MAX + 1) * (self.slots.len() + 1)) {
            if self.bytes() <= self.bytes_max {
                return;
            }
            let must_go = |slot: &mut Slot| match self.stored.get(&slot.owner) {
                None => true,
                Some(stored) if slot.written_at > *stored => false,
                Some(_) => slot.uses.checked_sub(1).map(|uses| slot.uses = uses).is_none(),
            };
            let hash = |slot: &Slot| hasher_of(self.seed, slot.owner).hash(slot.name());
            if let Some(gone) = self.slots.visit_next(must_go, hash) {
                self.records_bytes -= gone.bytes();
            }
        }
    }
}
