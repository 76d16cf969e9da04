//! Apply markers. A Raft entry holds the records that it writes, so applying it need not log them again: a marker says
//! where in the marker's own segment the entry's data lie, and the memtable then points at the values in them.
//!
//! ```text
//! name:   | ff ff ff ff | 'a' | bucket u32 BE |
//! stored: | the data's offset u32 LE | their length u32 LE |
//! ```

use bytes::{Buf, BufMut, Bytes};
use torc_core::base::id::BucketId;
use torc_core::consistent::records::{self, Change};

use crate::wal::format::{Extent, Position, ValueSum, WalBatch};
use crate::wal::memtable::Inserter;

const PREFIX: [u8; 5] = *b"\xff\xff\xff\xffa";

/// Adds a marker for an entry's `data`, which lie at `at` in the batch's segment, before the marker.
pub(crate) fn add_marker(batch: &mut WalBatch, bucket: BucketId, at: Position, data: &Bytes) {
    assert_eq!(at.segment(), batch.at.segment(), "each segment is self-contained");
    let mut name = [0; PREFIX.len() + 4];
    name[..PREFIX.len()].copy_from_slice(&PREFIX);
    name[PREFIX.len()..].copy_from_slice(&bucket.0.to_be_bytes());
    batch.store(&name, |stored| {
        stored.put_u32_le(at.offset() as u32);
        stored.put_u32_le(data.len() as u32);
    });
    batch.marked.push(data.clone());
}

#[inline]
pub(crate) fn is_marker(name: &[u8]) -> bool {
    name.starts_with(&PREFIX)
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Marker {
    bucket: BucketId,
    /// Where the entry's data begin.
    at: Position,
    bytes: usize,
}

impl Marker {
    /// Reads the marker that is stored at `at`. `None` if it is malformed, or names data that don't precede it.
    pub(crate) fn read(name: &[u8], mut stored: &[u8], at: Position) -> Option<Self> {
        let bucket = u32::from_be_bytes(name.strip_prefix(&PREFIX)?.try_into().ok()?);
        let offset = stored.try_get_u32_le().ok()?;
        let bytes = stored.try_get_u32_le().ok()?;
        (stored.is_empty() && u64::from(offset) + u64::from(bytes) <= at.offset()).then(|| Self {
            bucket: BucketId(bucket),
            at: Position::new(at.segment(), offset as usize),
            bytes: bytes as usize,
        })
    }

    /// The entry's data, among all bytes of the segment up to the marker.
    pub(crate) fn data_in<'a>(&self, segment: &'a [u8]) -> &'a [u8] {
        &segment[self.at.offset() as usize..][..self.bytes]
    }

    /// Adds the entry's records to the memtable of its segment. `data` must be known to be intact, since the values'
    /// checksums are computed from them.
    pub(crate) fn index(&self, data: &[u8], memtable: &mut Inserter<'_>) {
        assert_eq!(data.len(), self.bytes, "they are this marker's");
        for Change { name, value } in records::changes_in(data) {
            let extent = value.map_or(Extent::stored(self.at, 0), |value| Extent {
                at: self.at.plus(value.start),
                bytes: value.len() as u32,
                sum: Some(ValueSum::of(&data[value])),
            });
            memtable.insert(records::key_of(self.bucket, name).as_bytes(), extent);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::wal::format::BATCH_HEAD_BYTES;
    use crate::wal::memtable::Memtable;

    #[test]
    fn a_marker_has_these_bytes_for_ever() {
        let mut batch = WalBatch::default().begin(Position::new(7, 0x400));
        add_marker(&mut batch, BucketId(3), Position::new(7, 0x102), &"12345".into());
        assert_eq!(
            batch.bytes[BATCH_HEAD_BYTES..],
            *b"\x01\x09\0\x08\0\0\0\xff\xff\xff\xffa\0\0\0\x03\x02\x01\0\0\x05\0\0\0"
        );
    }

    proptest! {
        #[test]
        fn any_marker_is_refused_or_names_only_what_precedes_it(
            (offset, bytes) in (0..80_u32, 0..80_u32),
            segment in vec(0..12_u8, 60),
            stored_bytes in 7..10_usize,
        ) {
            let stored = [offset.to_le_bytes(), bytes.to_le_bytes(), [0; 4]].concat();
            let marker = Marker::read(b"\xff\xff\xff\xffa\0\0\0\x03", &stored[..stored_bytes], Position::new(1, 60));
            prop_assert_eq!(marker.is_some(), stored_bytes == 8 && offset + bytes <= 60);
            let mut memtable = Memtable::default();
            marker.inspect(|marker| marker.index(marker.data_in(&segment), &mut memtable.inserter()));
            prop_assert!(memtable.from(b"").all(|(_, extent)| extent.at.offset() + u64::from(extent.bytes) <= 60));
        }
    }
}
