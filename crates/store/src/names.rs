//! Names and where in the log their last stored form is: what a segment holds, in the order of tables.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

use smallvec::SmallVec;

use crate::log::Spot;

/// Names up to this length are kept in place, as in `RecordKey`.
const IN_PLACE_BYTES: usize = 40;
/// What an entry costs beside a longer name.
const ENTRY_BYTES: usize = 96;

/// A name of a record or a fact.
pub(crate) type Name = SmallVec<[u8; IN_PLACE_BYTES]>;

/// The first sixteen bytes of a name, as a number of the same order. They hold the hash of a record's name.
fn first_of(name: &[u8]) -> u128 {
    let mut first = [0; 16];
    let length = name.len().min(16);
    first[..length].copy_from_slice(&name[..length]);
    u128::from_be_bytes(first)
}

/// Names that begin alike: one, unless they are the fields of a hash.
#[derive(Debug)]
enum Alike {
    One(Name, Spot),
    Many(BTreeMap<Name, Spot>),
}

impl Alike {
    /// True if the name is new.
    fn insert(&mut self, name: Name, place: Spot) -> bool {
        match self {
            Self::One(held, at) if *held == name => {
                *at = place;
                false
            }
            Self::One(held, at) => {
                let held = (std::mem::take(held), *at);
                *self = Self::Many(BTreeMap::from([held, (name, place)]));
                true
            }
            Self::Many(places) => places.insert(name, place).is_none(),
        }
    }

    fn get(&self, name: &[u8]) -> Option<Spot> {
        match self {
            Self::One(held, place) => (**held == *name).then_some(*place),
            Self::Many(places) => places.get(name).copied(),
        }
    }

    fn from<'a>(&'a self, name: &[u8]) -> impl Iterator<Item = (&'a Name, Spot)> + use<'a> {
        let (one, many) = match self {
            Self::One(held, place) => ((**held >= *name).then_some((held, *place)), None),
            Self::Many(places) => (
                None,
                Some(places.range::<[u8], _>((Bound::Included(name), Bound::Unbounded))),
            ),
        };
        let many = many.into_iter().flatten().map(|(name, place)| (name, *place));
        one.into_iter().chain(many)
    }
}

/// See the module. A search compares numbers that lie side by side, and then one name. Comparing names all the way would miss
/// the processor's cache at each step.
#[derive(Debug, Default)]
pub(crate) struct Names {
    places: BTreeMap<u128, Alike>,
    bytes: usize,
}

impl Names {
    /// Notes what was written last.
    pub fn insert(&mut self, name: Name, place: Spot) {
        let bytes = ENTRY_BYTES + if name.spilled() { name.len() } else { 0 };
        let is_new = match self.places.entry(first_of(&name)) {
            Entry::Vacant(entry) => {
                entry.insert(Alike::One(name, place));
                true
            }
            Entry::Occupied(mut entry) => entry.get_mut().insert(name, place),
        };
        if is_new {
            self.bytes += bytes;
        }
    }

    /// Takes out the names that begin like this. They are short ones.
    pub fn take_under(&mut self, prefix: [u8; 5]) -> Vec<(Name, Spot)> {
        let under = self.from(&prefix).take_while(|(name, _)| name.starts_with(&prefix));
        let taken: Vec<_> = under.map(|(name, place)| (name.clone(), place)).collect();
        for (name, _) in &taken {
            self.places.remove(&first_of(name));
        }
        self.bytes -= taken.len() * ENTRY_BYTES;
        taken
    }

    pub fn get(&self, name: &[u8]) -> Option<Spot> {
        self.places.get(&first_of(name))?.get(name)
    }

    /// What they take in memory, about.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// In order, from a name on.
    pub fn from<'a>(&'a self, name: &[u8]) -> impl Iterator<Item = (&'a Name, Spot)> + use<'a> {
        let mut from = Some(Name::from_slice(name));
        let alike = self.places.range(first_of(name)..);
        // Only those that begin like the name may come before it.
        alike.flat_map(move |(_, alike)| alike.from(&from.take().unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::log::Position;

    /// Short ones, and such as begin alike for longer than a search compares at first.
    fn name() -> impl Strategy<Value = Vec<u8>> {
        let tail = vec(prop_oneof![Just(0_u8), Just(1), Just(255)], 0..4);
        (0_usize..18, tail).prop_map(|(alike, tail)| [vec![7; alike], tail].concat())
    }

    proptest! {
        #[test]
        fn names_are_found_in_order_with_their_last_place(written in vec(name(), 0..60), from in name()) {
            let (mut names, mut model) = (Names::default(), BTreeMap::new());
            for (length, name) in written.iter().enumerate() {
                let place = Spot { at: Position::first_of(1), bytes: length as u32 };
                names.insert(Name::from_slice(name), place);
                model.insert(name.clone(), place);
            }
            prop_assert_eq!(names.bytes(), model.len() * ENTRY_BYTES);
            prop_assert_eq!(names.get(&from), model.get(&from).copied());
            let found: Vec<_> = names.from(&from).map(|(name, place)| (name.to_vec(), place)).collect();
            let expected: Vec<_> = model.range(from..).map(|(name, place)| (name.clone(), *place)).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
