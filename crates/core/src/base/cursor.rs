//! Byte-level decoding of input from a disk, a peer or a client. Every read is bounds-checked, and every number has one
//! canonical encoding, so encoded values can be compared and hashed byte by byte. Variable-length integers are LEB128.

use bytes::Bytes;
use smallvec::SmallVec;
use torc_txn::codec::take_number;

/// What a [`Cursor`] found wrong: the bytes end too early, or a number is not in its shortest form. Nothing more can be
/// said about bytes that passed their checksum.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the bytes are malformed")]
pub struct Malformed;

/// A shorter piece of shared bytes is copied, so that it does not keep all of them in memory.
pub(crate) const SHARED_BYTES_MIN: usize = 1 << 20;

/// A position in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor<'a> {
    bytes: &'a [u8],
    at: usize,
    items_max: usize,
    /// `bytes`, if pieces may share their memory.
    shared: Option<&'a Bytes>,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self::within(bytes, usize::MAX)
    }

    /// A cursor that refuses any list of more than `items_max` items.
    pub(crate) fn within(bytes: &'a [u8], items_max: usize) -> Self {
        Self {
            bytes,
            at: 0,
            items_max,
            shared: None,
        }
    }

    /// A cursor whose [`Self::bytes`] does not copy a large piece.
    pub(crate) fn sharing(bytes: &'a Bytes) -> Self {
        Self {
            shared: Some(bytes),
            ..Self::new(bytes)
        }
    }

    /// Reads a length, and so many bytes. They share the memory of all only if they are large, and most of it.
    pub(crate) fn bytes(&mut self) -> Result<Bytes, Malformed> {
        let length = self.count(1)?;
        let taken = self.take(length)?;
        let shared = self
            .shared
            .filter(|all| length >= SHARED_BYTES_MIN.max(all.len() - all.len() / 8));
        Ok(shared.map_or_else(|| Bytes::copy_from_slice(taken), |all| all.slice_ref(taken)))
    }

    /// How many bytes were read.
    pub(crate) fn at(&self) -> usize {
        self.at
    }

    /// How many bytes are left.
    pub(crate) fn left(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// The next `count` bytes.
    pub(crate) fn take(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        let taken = self.bytes[self.at..].get(..count).ok_or(Malformed)?;
        self.at += count;
        Ok(taken)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, Malformed> {
        let byte = *self.bytes.get(self.at).ok_or(Malformed)?;
        self.at += 1;
        Ok(byte)
    }

    /// Two bytes, little-endian.
    pub(crate) fn u16(&mut self) -> Result<u16, Malformed> {
        self.array().map(u16::from_le_bytes)
    }

    /// Four bytes, little-endian.
    pub(crate) fn u32(&mut self) -> Result<u32, Malformed> {
        self.array().map(u32::from_le_bytes)
    }

    /// Eight bytes, little-endian.
    pub(crate) fn u64(&mut self) -> Result<u64, Malformed> {
        self.array().map(u64::from_le_bytes)
    }

    /// A LEB128 number in its shortest form.
    #[inline]
    pub(crate) fn varint(&mut self) -> Result<u64, Malformed> {
        let (value, length) = match self.bytes.get(self.at..) {
            Some(&[only @ ..0x80, ..]) => (only.into(), 1),
            Some(&[low, high @ 1..0x80, ..]) => (u64::from(low & 0x7f) | u64::from(high) << 7, 2),
            _ => return self.long_varint(),
        };
        self.at += length;
        Ok(value)
    }

    fn long_varint(&mut self) -> Result<u64, Malformed> {
        let whole = &self.bytes[self.at..];
        let mut rest = whole;
        let value = take_number(&mut rest).ok_or(Malformed)?;
        let length = whole.len() - rest.len();
        self.at += length;
        // A last byte of zero is padding, and a tenth byte has room for one bit.
        match (length, whole[length - 1]) {
            (2.., 0) | (10, 2..) => Err(Malformed),
            _ => Ok(value),
        }
    }

    /// A count of items of at least `item_bytes` each: one that can't fit into what is left is refused before anything
    /// is allocated for it.
    #[inline]
    pub(crate) fn count(&mut self, item_bytes: usize) -> Result<usize, Malformed> {
        let count = usize::try_from(self.varint()?).map_err(|_| Malformed)?;
        if count > self.items_max.min(self.left() / item_bytes) {
            Err(Malformed)
        } else {
            Ok(count)
        }
    }

    /// Reads a length, and returns where that many bytes lie.
    #[inline]
    pub(crate) fn range(&mut self) -> Result<std::ops::Range<usize>, Malformed> {
        let length = usize::try_from(self.varint()?).map_err(|_| Malformed)?;
        let start = self.at;
        self.take(length)?;
        Ok(start..self.at)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        self.take(N).map(|bytes| bytes.try_into().expect("taken as N bytes"))
    }
}

/// Where bytes are written: a `Vec` for records, a `SmallVec` on the stack for tokens.
pub(crate) trait Sink {
    fn push(&mut self, byte: u8);
    fn extend_from_slice(&mut self, bytes: &[u8]);
}

impl Sink for Vec<u8> {
    fn push(&mut self, byte: u8) {
        Self::push(self, byte);
    }

    fn extend_from_slice(&mut self, bytes: &[u8]) {
        Self::extend_from_slice(self, bytes);
    }
}

impl<const N: usize> Sink for SmallVec<u8, N> {
    fn push(&mut self, byte: u8) {
        Self::push(self, byte);
    }

    fn extend_from_slice(&mut self, bytes: &[u8]) {
        Self::extend_from_slice_copy(self, bytes);
    }
}

/// Writes a number in LEB128, in its shortest form.
pub(crate) fn push_varint(out: &mut impl Sink, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Writes a length and the bytes.
pub(crate) fn push_bytes(out: &mut impl Sink, bytes: &[u8]) {
    push_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// CRC32C (Castagnoli), the checksum of everything that Torc stores or sends.
pub(crate) fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_number_has_one_spelling() {
        for spelling in [
            &[0x80, 0x00][..],
            &[0xff, 0x80, 0x00],
            &[0x80; 10],
            &[0xff; 10],
            &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2],
            &[0x80],
            &[],
        ] {
            assert_eq!(Cursor::new(spelling).varint(), Err(Malformed), "{spelling:02x?}");
        }
        let mut longest = vec![0xff; 9];
        longest.push(1);
        assert_eq!(Cursor::new(&longest).varint(), Ok(u64::MAX));
    }

    #[test]
    fn a_count_that_cannot_fit_is_refused_before_anything_is_allocated() {
        let mut bytes = Vec::new();
        push_varint(&mut bytes, 3);
        bytes.extend_from_slice(&[0; 5]);
        assert_eq!(Cursor::new(&bytes).count(2), Err(Malformed));
        bytes.push(0);
        assert_eq!(Cursor::new(&bytes).count(2), Ok(3));
    }

    #[test]
    fn the_checksum_is_crc32c() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
    }

    proptest! {
        #[test]
        fn a_number_gives_itself_back(value: u64) {
            let mut bytes = Vec::new();
            push_varint(&mut bytes, value);
            let mut cursor = Cursor::new(&bytes);
            prop_assert_eq!(cursor.varint(), Ok(value));
            prop_assert_eq!(cursor.left(), 0);
        }
    }
}
