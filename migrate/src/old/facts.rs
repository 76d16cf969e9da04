//! What a node of format 1 knew beside its records: the keyspace `meta`. An empty value retracts a fact.
//!
//! ```text
//! value: | 01 | words u64 LE | rest | CRC32C u32 LE of all before |
//! key, numbers BE:  m: a clean stop   r bucket u32: rebuilding   g partition u16, bucket u32   k node u32, name: hint
//! words and rest:   actor epoch, key epoch, clock, boot          pinned, collected             since, 01, the record
//! ```

use bytes::Bytes;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::{Record, codec};
use torc_core::model::storage::Generation;

use super::Name;

/// A fact that outlives the conversion. Buckets and nodes have their old ids.
#[derive(Clone, PartialEq, Debug)]
pub enum Fact {
    /// The node was stopped cleanly, when its clock said this.
    Stopped(Hlc),
    /// Its copies of this bucket were being rebuilt.
    Rebuilding(u32),
    /// All buckets that it has to rebuild are named.
    KnowsCopies,
    /// How far tombstone GC has come in a partition of a bucket.
    Collected(u16, u32, Generation),
    Hint(Box<Hint>),
}

/// A record that is kept for a replica.
#[derive(Clone, PartialEq, Debug)]
pub struct Hint {
    pub replica: u32,
    pub name: Name,
    pub record: Record,
    pub since: Wall,
}

/// Kinds that are left behind: boots of the node and of its peers, which begin anew on all nodes; the list of heads,
/// which the new store makes itself; the scrub's position; the last removal.
const LEFT_BEHIND: &[u8] = b"inphsf";

/// True if nothing of this entry is needed.
pub fn is_left_behind(key: &[u8], value: &[u8]) -> bool {
    value.is_empty() || key.first().is_some_and(|kind| LEFT_BEHIND.contains(kind))
}

/// Reads any other entry; `None` if it is damaged.
pub fn read(key: &[u8], value: &[u8]) -> Option<Fact> {
    let (sealed, sum) = value.split_last_chunk()?;
    let body = sealed.strip_prefix(&[1])?;
    if crc_fast::crc32_iscsi(sealed) != u32::from_le_bytes(*sum) {
        return None;
    }
    Some(match *key {
        [b'm'] => words::<4>(body).map(|[_, _, hlc, _]| Fact::Stopped(Hlc(hlc)))?,
        [b'r', 0xff, 0xff, 0xff, 0xff] => Fact::KnowsCopies,
        [b'r', a, b, c, d] => Fact::Rebuilding(u32::from_be_bytes([a, b, c, d])),
        [b'g', p, q, a, b, c, d] => {
            let [pinned, collected] = words(body)?;
            let generation = Generation {
                pinned,
                collected,
                ..Generation::default()
            };
            Fact::Collected(u16::from_be_bytes([p, q]), u32::from_be_bytes([a, b, c, d]), generation)
        }
        [b'k', a, b, c, d, ref name @ ..] => {
            let (since, rest) = body.split_first_chunk()?;
            Fact::Hint(Box::new(Hint {
                replica: u32::from_be_bytes([a, b, c, d]),
                name: Name::read(name)?,
                record: codec::read(&Bytes::copy_from_slice(rest.strip_prefix(&[1])?)).ok()?,
                since: Wall(u64::from_le_bytes(*since)),
            }))
        }
        _ => return None,
    })
}

fn words<const N: usize>(body: &[u8]) -> Option<[u64; N]> {
    let (words, []) = body.as_chunks() else { return None };
    Some(<[[u8; 8]; N]>::try_from(words).ok()?.map(u64::from_le_bytes))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{any, proptest};
    use proptest::sample::{Index, select};

    use super::*;

    fn sealed(body: &[u8]) -> Vec<u8> {
        let value = [&[1], body].concat();
        [&value[..], &crc_fast::crc32_iscsi(&value).to_le_bytes()].concat()
    }

    proptest! {
        #[test]
        fn any_entry_is_judged_and_a_changed_one_is_no_fact(
            kind in select(&b"mrgkx"[..]),
            key in vec(any::<u8>(), 0..12),
            body in vec(0_u8..3, 0..40),
            at: Index,
        ) {
            let key = [&[kind], &key[..]].concat();
            let mut value = sealed(&body);
            let _ = read(&key, &value);
            *at.get_mut(&mut value) ^= 0x10;
            assert_eq!(read(&key, &value), None);
        }

        #[test]
        fn a_generation_is_read(pinned: u64, collected: u64) {
            let value = sealed(&[pinned.to_le_bytes(), collected.to_le_bytes()].concat());
            let generation = Generation { pinned, collected, ..Generation::default() };
            assert_eq!(read(b"g\x01\x02\0\0\0\x10", &value), Some(Fact::Collected(258, 16, generation)));
        }
    }
}
