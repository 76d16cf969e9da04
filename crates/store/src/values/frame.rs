//! The format of a value file: a row of *frames*, each with its own checksum. Integers are little-endian.
//! ```text
//! file:   | groups | directory | trailer |            group: | up to 256 values | their page of the index |
//! frame:  | XXH3-64 of the rest | number u64 | kind u8 | name bytes u16 | payload bytes u32 | name | payload |
//! ```
//! A value's frame has its number and its *name* (storage key), so the values can be found without the index.

use std::cell::RefCell;
use std::io;

use bytes::{Buf, BufMut};
use twox_hash::XxHash3_64;
use zstd::bulk::Decompressor;

use crate::disk::errors::damaged;

pub(crate) const HEAD_BYTES: usize = 23;
const CHECKSUM_BYTES: usize = 8;
/// No value is longer, since it was in one batch of the WAL.
pub(super) const BYTES_MAX: usize = 128 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Plain = 1,
    Zstd = 2,
    /// For each value of a group, in LEB128: its number less that of the one before, and the bytes of its frame.
    Page = 3,
    /// For each page, as u64: the number of its first value, and where the page begins and ends.
    Directory = 4,
    /// As u64: the three numbers of the file's name, and where the directory begins.
    Trailer = 5,
}

/// The head of a frame, which may be corrupt.
#[derive(Clone, Copy)]
pub(super) struct Head {
    checksum: u64,
    pub number: u64,
    pub kind: Kind,
    pub name_bytes: usize,
    /// The length of the whole frame.
    pub bytes: usize,
}

/// A frame whose checksum is right.
#[derive(Clone, Copy)]
pub(crate) struct Frame<'a> {
    pub number: u64,
    pub(super) kind: Kind,
    pub name: &'a [u8],
    pub(super) payload: &'a [u8],
    pub whole: &'a [u8],
}

thread_local! {
    /// A new context would cost more than a value of a few kilobytes does.
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// Appends a frame.
pub(super) fn encode(number: u64, kind: Kind, name: &[u8], payload: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.put_u64_le(0);
    out.put_u64_le(number);
    out.put_u8(kind as u8);
    out.put_u16_le(name.len() as u16);
    out.put_u32_le(payload.len() as u32);
    out.extend_from_slice(name);
    out.extend_from_slice(payload);
    let (checksum, rest) = out[start..].split_at_mut(CHECKSUM_BYTES);
    checksum.copy_from_slice(&XxHash3_64::oneshot(rest).to_le_bytes());
}

impl Head {
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut head = bytes.get(..HEAD_BYTES)?;
        let checksum = head.get_u64_le();
        let number = head.get_u64_le();
        let kinds = [Kind::Plain, Kind::Zstd, Kind::Page, Kind::Directory, Kind::Trailer];
        let kind = *kinds.get(usize::from(head.get_u8()).checked_sub(1)?)?;
        let name_bytes = usize::from(head.get_u16_le());
        let bytes = HEAD_BYTES + name_bytes + head.get_u32_le() as usize;
        (bytes <= BYTES_MAX).then_some(Self {
            checksum,
            number,
            kind,
            name_bytes,
            bytes,
        })
    }
}

impl<'a> Frame<'a> {
    /// Verifies the frame with which `bytes` begin.
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let frame = Self::verified_before(bytes)?;
        (Head::decode(bytes)?.checksum == XxHash3_64::oneshot(&frame.whole[CHECKSUM_BYTES..])).then_some(frame)
    }

    /// Like [`Self::decode`], for bytes that it has accepted already.
    pub(super) fn verified_before(bytes: &'a [u8]) -> Option<Self> {
        let head = Head::decode(bytes)?;
        let whole = bytes.get(..head.bytes)?;
        let (name, payload) = whole[HEAD_BYTES..].split_at(head.name_bytes);
        Some(Self {
            number: head.number,
            kind: head.kind,
            name,
            payload,
            whole,
        })
    }

    pub(super) fn is_value(&self) -> bool {
        matches!(self.kind, Kind::Plain | Kind::Zstd)
    }

    /// The value, which must have this length.
    pub(super) fn value(&self, bytes: usize) -> io::Result<Vec<u8>> {
        let decompress = |it: &mut Decompressor<'_>| it.decompress(self.payload, bytes.min(BYTES_MAX));
        let value = match self.kind {
            Kind::Zstd => DECOMPRESSOR.with_borrow_mut(decompress).map_err(damaged)?,
            Kind::Plain => self.payload.to_vec(),
            Kind::Page | Kind::Directory | Kind::Trailer => return Err(damaged("a frame holds no value")),
        };
        if value.len() != bytes {
            return Err(damaged("a value has another length than its pointer says"));
        }
        Ok(value)
    }
}
