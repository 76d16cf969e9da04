//! Fingerprints of keys, by which `torc load` compares a bucket with its source. They depend neither on how a key is
//! cut into pieces nor, except in a list, on the order of its elements.

use std::hash::{Hash, Hasher};

use twox_hash::XxHash3_64;

use crate::backup::element::Element;
use crate::backup::piece::Piece;

/// Stands for a field that expires by itself, or for all the rest of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint {
    pub hash: u64,
    /// When that part of the key is gone, in milliseconds since 1970; `u64::MAX` for never. It is not hashed, because
    /// two clocks differ a little.
    pub ends_ms: u64,
}

/// Takes the pieces of one key after another.
#[derive(Default)]
pub struct Fingerprinter {
    /// The sum of the hashes of the key's elements so far.
    sum: u64,
    /// The rank of a list's next element.
    rank: u64,
}

impl Fingerprinter {
    /// The fingerprints that this piece completes; `None` if it is a library, or damaged.
    pub fn add(&mut self, piece: &Piece) -> Option<Vec<Fingerprint>> {
        let kind = piece.kind?;
        if piece.number == 0 {
            self.sum = kind as u64;
            self.rank = 0;
        }
        let ends_ms = Some(piece.expires_ms).filter(|ms| *ms > 0).unwrap_or(u64::MAX);
        let mut complete = Vec::new();
        for element in piece.elements()? {
            let hash = hash_of(&element, self.rank);
            self.rank += u64::from(kind == torc_txn::Kind::List);
            match element {
                Element::Field {
                    expires_ms: Some(own_ms),
                    ..
                } => complete.push(Fingerprint {
                    hash,
                    ends_ms: own_ms.min(ends_ms),
                }),
                _ => self.sum = self.sum.wrapping_add(hash),
            }
        }
        complete.extend(piece.is_last.then_some(Fingerprint {
            hash: self.sum,
            ends_ms,
        }));
        Some(complete)
    }
}

/// Leaves out a stream's statistics and its consumers' idle times, which not every release of Redis saves.
fn hash_of(element: &Element, rank: u64) -> u64 {
    let mut hasher = XxHash3_64::new();
    let state = &mut hasher;
    std::mem::discriminant(element).hash(state);
    match element {
        // Redis's PFCOUNT stores its result in the header of a HyperLogLog.
        Element::String { value, .. }
            if let Some((&[b'H', b'Y', b'L', b'L', form @ (0 | 1), 0, 0, 0, ..], registers)) =
                value.split_first_chunk::<16>() =>
        {
            (form, registers).hash(state)
        }
        Element::String { value, .. } => value.hash(state),
        Element::Item(item) => (item, rank).hash(state),
        Element::Field { name, value, .. } => (name, value).hash(state),
        // Adding zero turns -0 into 0.
        Element::Scored(member, score) => (member, (score + 0.0).to_bits()).hash(state),
        Element::Entry(id, fields) => (id.0, fields).hash(state),
        Element::LastId(id) => id.0.hash(state),
        Element::History { .. } => return 0,
        Element::Group { name, last, .. } => (name, last.0).hash(state),
        Element::Consumer { group, name, .. } => (group, name).hash(state),
        Element::Pending {
            group,
            consumer,
            id,
            deliveries,
            ..
        } => (group, consumer, id.0, deliveries).hash(state),
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use torc_txn::Kind;

    use super::*;

    /// The fingerprints of a key whose pieces have these letters as their elements.
    fn fingerprints(kind: Kind, pieces: &[&str]) -> Vec<Fingerprint> {
        let mut fingerprinter = Fingerprinter::default();
        let of_piece = |(number, letters): (usize, &&str)| {
            let elements = Vec::from_iter(letters.bytes().map(|letter| Element::Item(vec![letter].into())));
            let piece = Piece::of(kind, &elements, number + 1 == pieces.len());
            fingerprinter.add(&piece.placed(number as u64, 0, None)).unwrap()
        };
        pieces.iter().enumerate().flat_map(of_piece).collect()
    }

    /// A second load was refused once a client had counted a HyperLogLog at the source.
    #[test]
    fn the_count_that_a_hyperloglog_has_cached_makes_no_difference() {
        let of = |header: &str, count: &str, registers: &str| {
            let piece = Piece::of_string("".into(), [header, count, registers].concat().into());
            Fingerprinter::default().add(&piece.placed(0, 0, None)).unwrap()
        };
        let sparse = "HYLL\x01\0\0\0";
        assert_eq!(of(sparse, "00000000", "a"), of(sparse, "11111111", "a"));
        assert_ne!(of(sparse, "00000000", "a"), of(sparse, "00000000", "b"));
        assert_ne!(of("HYLLtext", "00000000", "a"), of("HYLLtext", "11111111", "a"));
    }

    #[test]
    fn type_and_elements_count_and_only_in_a_list_their_order() {
        let set = fingerprints(Kind::Set, &["abc"]);
        assert_eq!(set, fingerprints(Kind::Set, &["c", "ba"]));
        assert_ne!(set, fingerprints(Kind::Set, &["ab"]));
        let list = fingerprints(Kind::List, &["abc"]);
        assert_eq!(list, fingerprints(Kind::List, &["a", "bc"]));
        assert_ne!(list, fingerprints(Kind::List, &["acb"]));
        assert_ne!(fingerprints(Kind::Set, &["a"]), fingerprints(Kind::List, &["a"]));
    }
}
