//! Shortens the pages of a snapshot transfer. A member that has missed many entries mostly still has the records. It
//! sends a digest of each with its *pull* (its request for a page), and the answer leaves out those that are equal.

use std::collections::BTreeMap;

use bytes::Bytes;
use twox_hash::XxHash3_64;

use crate::base::mutants::{Mutant, active};

type Record = (Bytes, Bytes);

/// Each pull has another seed, so a collision of two records does not repeat.
fn digest(seed: u64, (name, value): &Record) -> [u8; 8] {
    let value = if active(Mutant::DigestOfNameAlone) {
        &[][..]
    } else {
        value
    };
    XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot_with_seed(seed, name), value).to_le_bytes()
}

pub(super) fn of(seed: u64, records: &[Record]) -> Bytes {
    records.iter().flat_map(|record| digest(seed, record)).collect()
}

/// Removes the records that match one of the digests. Returns a bitmap with a set bit for each digest that matched.
pub(super) fn remove_known(seed: u64, digests: &[u8], records: &mut Vec<Record>) -> Bytes {
    let positions = BTreeMap::from_iter(digests.as_chunks::<8>().0.iter().zip(0_usize..));
    let mut bits = vec![0_u8; digests.len().div_ceil(64)];
    records.retain(|record| {
        let position = positions.get(&digest(seed, record));
        position
            .inspect(|position| bits[*position / 8] |= 1 << (*position % 8))
            .is_none()
    });
    bits.into()
}

/// The member's own records whose bits are set in the result of [`remove_known`].
pub(super) fn known(own: Vec<Record>, bits: &[u8]) -> impl Iterator<Item = Record> {
    let is_set = |position: usize| {
        bits.get(position / 8)
            .is_some_and(|byte| byte >> (position % 8) & 1 == 1)
    };
    (own.into_iter().enumerate()).filter_map(move |(position, record)| is_set(position).then_some(record))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_and_changed_records_travel() {
        let records = |all: &[(u8, u8)]| Vec::from_iter(all.iter().map(|it| (vec![it.0].into(), vec![it.1].into())));
        let own = records(&Vec::from_iter((0..12).map(|name| (name, 0))));
        let mut page = records(&[(0, 0), (1, 1), (9, 0), (20, 0)]);
        let bits = remove_known(7, &of(7, &own), &mut page);
        assert_eq!(page, records(&[(1, 1), (20, 0)]));
        assert_eq!(Vec::from_iter(known(own, &bits)), records(&[(0, 0), (9, 0)]));
    }
}
