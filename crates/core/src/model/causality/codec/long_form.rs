//! The stored form of a record with one long value, in pieces, so that hashing it does not copy the value.

use crc_fast::{CrcAlgorithm, Digest};
use twox_hash::XxHash3_128;
use twox_hash::xxhash3_128::Hasher;

use crate::model::causality::codec::requests::{self, Form};
use crate::model::causality::codec::{VERSION, v1};
use crate::model::causality::{Payload, Record};

/// A shorter value is copied, which costs less than hashing in pieces.
const VALUE_BYTES_MIN: usize = 4 << 10;

pub(super) struct LongForm<'a> {
    /// All that precedes the value.
    head: Vec<u8>,
    value: &'a [u8],
}

impl<'a> LongForm<'a> {
    /// `None` unless the record has a long value, and is a last-writer-wins record of version 1.
    #[inline]
    pub(super) fn of(record: &'a Record) -> Option<Self> {
        let lww = record.as_lww()?;
        let Payload::Value(value) = &lww.payload else {
            return None;
        };
        let is_merging = lww.needs_merging() || lww.observed.is_some();
        if value.data.len() < VALUE_BYTES_MIN || is_merging || requests::form_of(&lww.marks) == Form::Whole {
            return None;
        }
        let mut emptied = lww.clone();
        if let Payload::Value(value) = &mut emptied.payload {
            value.data.clear();
        }
        let mut head = vec![VERSION];
        v1::push(&Record::Lww(emptied), &mut head);
        let value = &value.data[..];
        Some(Self { head, value })
    }

    /// XXH3-128 of `prefix` and the stored form.
    pub(super) fn hash_after(&self, prefix: &[u8]) -> u128 {
        let mut checksum = Digest::new(CrcAlgorithm::Crc32Iscsi);
        checksum.update(&self.head);
        checksum.update(self.value);
        let checksum = (checksum.finalize() as u32).to_le_bytes();
        let mut hasher = Hasher::new();
        for piece in [prefix, &self.head, self.value, &checksum] {
            hasher.write(piece);
        }
        hasher.finish_128()
    }

    /// XXH3-128 of all that precedes the value, and of the value's length.
    pub(super) fn hash_without_value(mut self, seed: u64) -> u128 {
        self.head.extend_from_slice(&(self.value.len() as u64).to_le_bytes());
        XxHash3_128::oneshot_with_seed(seed, &self.head)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::{Hlc, Wall};
    use crate::model::causality::codec::encode;
    use crate::model::causality::{LwwRecord, Value};

    #[test]
    fn the_pieces_hash_like_the_whole_stored_form() {
        for (bytes, content_type) in [(VALUE_BYTES_MIN, ""), (100_001, "text/plain")] {
            let mut lww = LwwRecord {
                payload: Payload::Value(Value {
                    data: (0..bytes).map(|at| at as u8).collect(),
                    content_type: content_type.into(),
                }),
                cleared_at: Hlc(7),
                ..LwwRecord::default()
            };
            lww.expiry.at = Some(Wall(9));
            let record = Record::Lww(lww);
            let long = LongForm::of(&record).expect("it is long");
            let whole = [b"name", &encode(&record)[..]].concat();
            assert_eq!(long.hash_after(b"name"), XxHash3_128::oneshot(&whole));
        }
    }

    #[test]
    fn the_hash_without_the_value_follows_every_register() {
        let changes: [fn(&mut LwwRecord); 5] = [
            |_| {},
            |record| record.timestamp.dot.counter += 1,
            |record| record.cleared_at = Hlc(7),
            |record| record.expiry.at = Some(Wall(9)),
            |record| record.payload = Payload::Value(Value::plain(vec![0; VALUE_BYTES_MIN + 1].into())),
        ];
        let hashes = changes.map(|change| {
            let mut lww = LwwRecord {
                payload: Payload::Value(Value::plain(vec![0; VALUE_BYTES_MIN].into())),
                ..LwwRecord::default()
            };
            change(&mut lww);
            let record = Record::Lww(lww);
            LongForm::of(&record).expect("it is long").hash_without_value(5)
        });
        assert_eq!(std::collections::BTreeSet::from(hashes).len(), hashes.len());
    }
}
