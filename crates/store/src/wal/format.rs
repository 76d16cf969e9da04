//! The write-ahead log's format. All integers are little-endian, and a *name* is a storage key.
//! ```text
//! NNNNNNNN.log: a segment; numbers in hexadecimal, one after the other
//! segment: | a mark | batches | stale bytes or zeros |
//! batch:   | CRC32C u32 of the rest | bytes u32 | position ^ salt u64 | durable u64 | items | zeros to 8n bytes |
//! mark:    a batch without items, which only says how far the log is durable
//! item:    | kind u8 | name bytes u16 | stored bytes u32 | name | stored value |
//! ```

use std::num::NonZeroU32;

use bytes::{Buf, BufMut, Bytes};
use torc_core::base::id::Token;
use torc_core::model::causality::codec;
use torc_core::model::storage::StoreReply;
use twox_hash::XxHash3_64;

/// A batch's header contains its own position, so a batch left in a recycled file is never taken for part of the log.
/// It also says how far the log was durable before the batch was written: nothing below that can be torn.
pub(crate) const BATCH_HEAD_BYTES: usize = 24;
const ITEM_HEAD_BYTES: usize = 7;
/// Batches begin at multiples of this offset.
pub(super) const ALIGNMENT: usize = 8;
/// A reused buffer shrinks to this size, so that one huge commit does not keep its memory in use.
const KEPT_BYTES_MAX: usize = 8 << 20;
/// To copy so many bytes would hold up the node's thread for milliseconds.
const DEFERRED_BYTES_MIN: usize = 2 << 20;

/// A per-store random number that no client knows. A recycled file still holds clients' values, and recovery looks for
/// batches in them. Without the salt nobody can forge a batch's position or checksum.
pub(crate) type Salt = u64;

/// A position in the log: a segment's number and an offset in its file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Position(u64);

impl Position {
    pub(crate) fn new(segment: u32, offset: usize) -> Self {
        Self(u64::from(segment) << 32 | offset as u64)
    }

    /// Where a segment's first batch begins, behind the mark.
    pub(crate) fn first_of(segment: u32) -> Self {
        Self::new(segment, BATCH_HEAD_BYTES)
    }

    pub(crate) fn segment(self) -> u32 {
        (self.0 >> 32) as u32
    }

    pub(crate) fn offset(self) -> u64 {
        self.0 & u64::from(u32::MAX)
    }

    pub(crate) fn plus(self, bytes: usize) -> Self {
        Self(self.0 + bytes as u64)
    }
}

/// Where a name's value lies in the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Extent {
    pub at: Position,
    /// The value's length.
    pub bytes: u32,
    /// Set for a bare value within a Raft entry, which has no checksum of its own. `None` for the value of an item.
    pub sum: Option<ValueSum>,
}

impl Extent {
    /// The value of an item. It is empty if the name was removed.
    pub(crate) fn stored(at: Position, bytes: u32) -> Self {
        Self { at, bytes, sum: None }
    }

    pub(crate) fn is_removal(self) -> bool {
        self.bytes == 0 && self.sum.is_none()
    }
}

/// The placeholder for a record that was lost in the log. It is shorter than any encoded record, so it reads as
/// damaged.
pub(crate) const NO_RECORD: &[u8] = &[0];

/// The checksum of a value within a Raft entry: 32 bits of its XXH3, with 1 in place of 0. It is never stored. For
/// values of some hundred bytes, CRC32C takes three times the instructions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ValueSum(NonZeroU32);

impl ValueSum {
    pub(crate) fn of(value: &[u8]) -> Self {
        Self(NonZeroU32::new(XxHash3_64::oneshot(value) as u32).unwrap_or(NonZeroU32::MIN))
    }

    /// Replaces `stored` with the stored form of a value that was read from the log, or with [`NO_RECORD`] if it is not
    /// the one that was written.
    pub(crate) fn restore(self, value: &[u8], stored: &mut Vec<u8>) {
        stored.clear();
        if Self::of(value) == self {
            codec::encode_plain_into(value, stored);
        } else {
            stored.extend_from_slice(NO_RECORD);
        }
    }
}

/// An item's kind: 1 stores something, and 2 removes the name.
fn kind_of(stored_bytes: u32) -> u8 {
    if stored_bytes > 0 { 1 } else { 2 }
}

/// Commits that are written and synced together.
#[derive(Debug, Default)]
pub(crate) struct WalBatch {
    /// The batch's position in the log.
    pub at: Position,
    /// Until the batch is sealed, these lack what is `deferred`.
    pub bytes: Vec<u8>,
    /// Large parts of values, each after its offset in `bytes`. The writer's thread copies them there.
    deferred: Vec<(usize, Bytes)>,
    /// The tokens to answer, each with its reply on success.
    pub answers: Vec<(Token, StoreReply)>,
    /// For each apply marker in the batch, in order: the data of its entry.
    pub marked: Vec<Bytes>,
    /// One of the commits must be synced before it is answered.
    pub must_sync: bool,
    /// The next batch goes into the next segment.
    pub ends_segment: bool,
}

impl WalBatch {
    /// Starts an empty batch that reuses this one's buffers.
    pub(super) fn begin(mut self, at: Position) -> Self {
        self.bytes.clear();
        self.bytes.shrink_to(KEPT_BYTES_MAX);
        self.bytes.resize(BATCH_HEAD_BYTES, 0);
        self.deferred.clear();
        self.answers.clear();
        self.marked.clear();
        self.at = at;
        self.must_sync = false;
        self.ends_segment = false;
        self
    }

    /// Adds a name with the value that `encode` appends, and returns where that value lies.
    pub(crate) fn store(&mut self, name: &[u8], encode: impl FnOnce(&mut Vec<u8>)) -> Extent {
        self.store_with(name, |batch| encode(&mut batch.bytes))
    }

    /// Adds a name with a value of three parts. If `data` is large, it is not copied yet.
    pub(crate) fn store_parts(&mut self, name: &[u8], front: &[u8], data: &Bytes, back: &[u8]) -> Extent {
        self.store_with(name, |batch| {
            batch.bytes.extend_from_slice(front);
            match data.len() {
                ..DEFERRED_BYTES_MIN => batch.bytes.extend_from_slice(data),
                _ => batch.deferred.push((batch.bytes.len(), data.clone())),
            }
            batch.bytes.extend_from_slice(back);
        })
    }

    fn store_with(&mut self, name: &[u8], encode: impl FnOnce(&mut Self)) -> Extent {
        let head = self.bytes.len();
        self.bytes.extend_from_slice(&[0; ITEM_HEAD_BYTES]);
        self.bytes.extend_from_slice(name);
        let begin = self.len();
        encode(self);
        let at = self.at.plus(begin);
        let bytes = (self.len() - begin) as u32;
        let mut head = &mut self.bytes[head..];
        head.put_u8(kind_of(bytes));
        head.put_u16_le(name.len() as u16);
        head.put_u32_le(bytes);
        Extent::stored(at, bytes)
    }

    /// The value that [`Self::store`] has just put at `extent`.
    pub(crate) fn stored_at(&self, extent: Extent) -> &[u8] {
        &self.bytes[self.bytes.len() - extent.bytes as usize..]
    }

    /// Adds the removal of a name.
    pub(crate) fn remove(&mut self, name: &[u8]) -> Extent {
        self.store(name, |_| ())
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len() + self.deferred.iter().map(|(_, data)| data.len()).sum::<usize>()
    }

    pub(crate) fn end(&self) -> Position {
        self.at.plus(self.len().next_multiple_of(ALIGNMENT))
    }

    /// Fills in the header: its position, how far the log is durable, and the checksum.
    pub(crate) fn seal(&mut self, durable: Position, salt: Salt) -> &[u8] {
        let bytes = self.len().next_multiple_of(ALIGNMENT);
        if !self.deferred.is_empty() {
            // The writer may add zeros up to the end of a page.
            let mut whole = Vec::with_capacity(bytes + DEFERRED_BYTES_MIN);
            let mut copied = 0;
            for (offset, data) in self.deferred.drain(..) {
                whole.extend_from_slice(&self.bytes[std::mem::replace(&mut copied, offset)..offset]);
                whole.extend_from_slice(&data);
            }
            whole.extend_from_slice(&self.bytes[copied..]);
            self.bytes = whole;
        }
        self.bytes.resize(bytes, 0);
        let mut head = &mut self.bytes[4..];
        head.put_u32_le(bytes as u32);
        head.put_u64_le(self.at.0 ^ salt);
        head.put_u64_le(durable.0);
        let sum = crc_fast::crc32_iscsi(&self.bytes[4..]);
        self.bytes[..4].copy_from_slice(&sum.to_le_bytes());
        &self.bytes
    }
}

/// The header of a stored batch.
pub(super) struct BatchHead {
    pub sum: u32,
    /// The length of the whole batch.
    pub bytes: usize,
    /// How far the log was durable before the batch was written.
    pub durable: Position,
}

/// A stored batch whose checksum is right.
pub(super) struct StoredBatch<'a> {
    pub items: &'a [u8],
    /// How far the log was durable before the batch was written.
    pub durable: Position,
}

/// Reads the batch at `at`. `None` unless it is complete and was written for that position.
pub(super) fn read_batch(segment: &[u8], at: Position, salt: Salt) -> Option<StoredBatch<'_>> {
    let rest = segment.get(at.offset() as usize..)?;
    let BatchHead { sum, bytes, durable } = read_head(rest.first_chunk()?, at, salt)?;
    let items = rest.get(BATCH_HEAD_BYTES..bytes)?;
    (sum == crc_fast::crc32_iscsi(&rest[4..bytes])).then_some(StoredBatch { items, durable })
}

/// Decodes a header. `None` unless it was written for the position `at`.
pub(super) fn read_head(head: &[u8; BATCH_HEAD_BYTES], at: Position, salt: Salt) -> Option<BatchHead> {
    let mut head = &head[..];
    let sum = head.get_u32_le();
    let bytes = head.get_u32_le() as usize;
    (head.get_u64_le() == at.0 ^ salt).then(|| BatchHead {
        sum,
        bytes,
        durable: Position(head.get_u64_le()),
    })
}

pub(crate) struct Item<'a> {
    pub name: &'a [u8],
    pub stored: &'a [u8],
    pub extent: Extent,
}

/// Calls `show` with each item of a batch. `end` is the batch's end in the log. `None` if an item is malformed, or if
/// `show` says so.
pub(crate) fn read_items(mut items: &[u8], end: Position, mut show: impl FnMut(Item<'_>) -> Option<()>) -> Option<()> {
    while items.len() >= ALIGNMENT || items.iter().any(|&byte| byte != 0) {
        let mut head = items.split_off(..ITEM_HEAD_BYTES)?;
        let kind = head.get_u8();
        let name_bytes = head.get_u16_le();
        let bytes = head.get_u32_le();
        let name = items.split_off(..usize::from(name_bytes))?;
        let at = Position(end.0 - items.len() as u64);
        let stored = items.split_off(..bytes as usize)?;
        if kind != kind_of(bytes) {
            return None;
        }
        let extent = Extent::stored(at, bytes);
        show(Item { name, stored, extent })?;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use itertools::Itertools;

    use super::*;

    #[test]
    fn deferred_parts_give_the_batch_that_copies_would() {
        let data = Bytes::from(vec![7; DEFERRED_BYTES_MIN]);
        let [mut copied, mut deferred] = [(); 2].map(|()| WalBatch::default().begin(Position::first_of(7)));
        for name in [b"a", b"b"] {
            let extent = copied.store(name, |bytes| bytes.extend([b"front", &data[..], b"back"].concat()));
            assert_eq!(deferred.store_parts(name, b"front", &data, b"back"), extent);
            assert_eq!(deferred.remove(b"c"), copied.remove(b"c"));
        }
        assert!(deferred.bytes.len() < 100 && deferred.end() == copied.end());
        assert!(deferred.seal(Position::default(), 1) == copied.seal(Position::default(), 1));
    }

    #[test]
    fn the_log_has_these_bytes_for_ever() {
        let hex = |mut batch: WalBatch| {
            let bytes = batch.seal(Position::new(6, 96), 0x5a17 << 48);
            format!("{:02x}", bytes.iter().format(""))
        };
        let mark = WalBatch::default().begin(Position::new(7, 0));
        assert_eq!(hex(mark), "8c36c83b18000000000000000700175a6000000006000000");
        let mut batch = WalBatch::default().begin(Position::first_of(7));
        batch.store(b"ab", |bytes| bytes.push(0xcd));
        batch.remove(b"c");
        assert_eq!(
            hex(batch),
            "b895318230000000180000000700175a60000000060000000102000100000061\
             62cd0201000000000063000000000000"
        );
    }
}
