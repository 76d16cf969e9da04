//! An entry of a node of a collection's B+tree, and its encoding. All numbers are of variable length.
//!
//! ```text
//! entry  one byte with a bit for each field that is not zero or empty, then these: order, note, key, value
//! text   its length, then its bytes if it is short, or else the number of its part
//! ```

use bytes::Bytes;
use torc_txn::codec::{Reader, put_number, skip_number, take_number};

use crate::limits::SHORT_TEXT_BYTES_MAX;

/// A member, field or value. A short one is stored in its node, and a long one in a *part*: a separate record, which
/// has a number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Text {
    Short(Bytes),
    Long { part: u64, length: usize },
}

/// One element of a collection. The table in [`crate::collection`] says what each type keeps in these fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The number by which a searchable tree is sorted first, such as a score or the hash of a member.
    pub order: u64,
    /// A number that is not sorted by: a member's score, or its position in the order of insertion.
    pub note: u64,
    pub key: Text,
    pub value: Text,
}

impl Entry {
    /// The length of its key and value.
    pub(crate) fn bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let fields_at = out.len();
        out.push(0);
        for (bit, number) in [(1, self.order), (2, self.note)] {
            if number != 0 {
                out[fields_at] |= bit;
                put_number(out, number);
            }
        }
        for (bit, text) in [(4, &self.key), (8, &self.value)] {
            if text.len() != 0 {
                out[fields_at] |= bit;
                put_number(out, text.len() as u64);
                match text {
                    Text::Short(bytes) => out.extend_from_slice(bytes),
                    Text::Long { part, .. } => put_number(out, *part),
                }
            }
        }
    }

    /// The order of an encoded entry.
    pub(super) fn order_in(encoded: &[u8]) -> Option<u64> {
        match encoded.split_first()? {
            (fields, _) if fields & 1 == 0 => Some(0),
            (_, mut rest) => take_number(&mut rest),
        }
    }

    /// Validates the first entry of `rest` and skips it, without decoding it. Returns the length of its inline texts.
    #[inline]
    pub(super) fn skip(rest: &mut &[u8]) -> Option<usize> {
        let fields = rest.split_off_first().filter(|fields| **fields < 16)?;
        for _ in 0..(fields & 3).count_ones() {
            skip_number(rest)?;
        }
        let mut inline_bytes = 0;
        for _ in 0..(fields & 12).count_ones() {
            match u32::try_from(take_number(rest)?).ok()? as usize {
                length @ ..=SHORT_TEXT_BYTES_MAX => inline_bytes += rest.split_off(..length)?.len(),
                _ => skip_number(rest)?,
            }
        }
        Some(inline_bytes)
    }

    pub(super) fn decode(reader: &mut Reader) -> Option<Entry> {
        let fields = reader.byte().filter(|fields| *fields < 16)?;
        let mut number = |bit: u8| if fields & bit == 0 { Some(0) } else { reader.number() };
        let (order, note) = (number(1)?, number(2)?);
        let mut text = |bit: u8| match fields & bit {
            0 => Some(Text::default()),
            _ => Text::decode(reader),
        };
        let (key, value) = (text(4)?, text(8)?);
        Some(Entry {
            order,
            note,
            key,
            value,
        })
    }
}

impl Text {
    pub(crate) fn len(&self) -> usize {
        match self {
            Text::Short(bytes) => bytes.len(),
            Text::Long { length, .. } => *length,
        }
    }

    /// The bytes that are stored in the node itself. A long text has none there.
    pub(crate) fn inline(&self) -> &[u8] {
        match self {
            Text::Short(bytes) => bytes,
            Text::Long { .. } => &[],
        }
    }

    fn decode(reader: &mut Reader) -> Option<Text> {
        let length = u32::try_from(reader.number()?).ok()? as usize;
        if length <= SHORT_TEXT_BYTES_MAX {
            return reader.take(length).map(Text::Short);
        }
        reader.number().map(|part| Text::Long { part, length })
    }
}

impl Default for Text {
    fn default() -> Text {
        Text::Short(Bytes::new())
    }
}
