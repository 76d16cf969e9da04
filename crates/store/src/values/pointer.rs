//! What a table holds in place of a long value. Numbers are LEB128, and the hash is little-endian.
//! ```text
//! | 0xf0 | the value's number | its bytes | the bytes of its frame | [Merkle hash u128 | outline] |
//! ```

use torc_core::model::outline::Outline;
use torc_core::model::storage::{put_number, take_number};

/// No record begins with this byte. A corrupt one that does is stored in a value file, however short it is.
pub(crate) const MARK: u8 = 0xf0;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Pointer<'a> {
    pub number: u64,
    /// The value's length.
    pub bytes: u32,
    /// What the value takes in its file.
    pub frame_bytes: u32,
    /// `None` if the value is no intact record, or has too much beside its values.
    pub outline: Option<Outline<'a>>,
}

impl<'a> Pointer<'a> {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(MARK);
        for number in [self.number, self.bytes.into(), self.frame_bytes.into()] {
            put_number(out, number);
        }
        if let Some(outline) = self.outline {
            out.extend_from_slice(&outline.hash.to_le_bytes());
            out.extend_from_slice(outline.form);
        }
    }

    /// `None` if these bytes are a value themselves.
    pub(crate) fn decode(stored: &'a [u8]) -> Option<Self> {
        let mut rest = stored.strip_prefix(&[MARK])?;
        let number = take_number(&mut rest)?;
        let bytes = u32::try_from(take_number(&mut rest)?).ok()?;
        let frame_bytes = u32::try_from(take_number(&mut rest)?).ok()?;
        let outline = rest.split_first_chunk().map(|(hash, form)| Outline {
            bytes: bytes as usize,
            hash: u128::from_le_bytes(*hash),
            form,
        });
        Some(Self {
            number,
            bytes,
            frame_bytes,
            outline,
        })
    }
}
