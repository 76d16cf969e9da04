//! An entry of a node of a collection's B+tree, and its encoding.
//!
//! ```text
//! entry  one byte with a bit for each field that is not zero or empty, then these: order, score, key, value
//! text   its length, then its bytes if it is short, or else the number of its part
//! ```
//! The order has eight bytes, little-endian, since a search reads it most. The other numbers are of variable length.

use bytes::Bytes;
use torc_txn::codec::{put_number, take_number};

use crate::limits::SHORT_TEXT_BYTES_MAX;

pub(super) const HAS_ORDER: u8 = 1;
const HAS_SCORE: u8 = 2;
const HAS_KEY: u8 = 4;
const HAS_VALUE: u8 = 8;
const HAS_ALL: u8 = HAS_ORDER | HAS_SCORE | HAS_KEY | HAS_VALUE;

/// A member, field or value. A short one is stored in its node, and a long one in a *part*: a separate record, which
/// has a number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Text<B = Bytes> {
    Short(B),
    Long { part: u64, length: usize },
}

/// One element of a collection. The table in [`crate::collection`] says what each type keeps in these fields. An
/// `Entry<&[u8]>` borrows its texts from a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Entry<B = Bytes> {
    /// The number by which a searchable tree is sorted first, such as a score or the hash of a member.
    pub order: u64,
    /// The member's score or, in a hash or a set, its position in the order of insertion. In a list, it is the
    /// fingerprint of a long element. No tree is sorted by it.
    pub score: u64,
    pub key: Text<B>,
    pub value: Text<B>,
}

impl<B: AsRef<[u8]>> Entry<B> {
    /// The length of its key and value.
    pub(crate) fn bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let fields_at = out.len();
        out.reserve(32 + self.key.inline().len() + self.value.inline().len());
        out.push(0);
        if self.order != 0 {
            out[fields_at] |= HAS_ORDER;
            out.extend_from_slice(&self.order.to_le_bytes());
        }
        if self.score != 0 {
            out[fields_at] |= HAS_SCORE;
            put_number(out, self.score);
        }
        for (bit, text) in [(HAS_KEY, &self.key), (HAS_VALUE, &self.value)] {
            if text.len() != 0 {
                out[fields_at] |= bit;
                put_number(out, text.len() as u64);
                match text {
                    Text::Short(bytes) => out.extend_from_slice(bytes.as_ref()),
                    Text::Long { part, .. } => put_number(out, *part),
                }
            }
        }
    }
}

impl<'a> Entry<&'a [u8]> {
    /// Reads the entry with which these bytes begin.
    #[inline]
    pub(super) fn decode(mut rest: &'a [u8]) -> Option<Self> {
        let (fields, order) = take_front(&mut rest).filter(|(fields, _)| *fields <= HAS_ALL)?;
        let mut entry = Self {
            order,
            ..Self::default()
        };
        if fields & HAS_SCORE != 0 {
            entry.score = take_number(&mut rest)?;
        }
        if fields & HAS_KEY != 0 {
            entry.key = Text::take(&mut rest)?;
        }
        if fields & HAS_VALUE != 0 {
            entry.value = Text::take(&mut rest)?;
        }
        Some(entry)
    }
}

impl<B: AsRef<[u8]>> Text<B> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Text::Short(bytes) => bytes.as_ref().len(),
            Text::Long { length, .. } => *length,
        }
    }

    /// The bytes that are stored in the node itself. A long text has none there.
    pub(crate) fn inline(&self) -> &[u8] {
        match self {
            Text::Short(bytes) => bytes.as_ref(),
            Text::Long { .. } => &[],
        }
    }
}

impl<'a> Text<&'a [u8]> {
    /// The same text, with bytes that outlive the node.
    #[inline]
    pub(super) fn owned(self, own: impl FnOnce(&[u8]) -> Bytes) -> Text {
        match self {
            Text::Short([]) => Text::default(),
            Text::Short(bytes) => Text::Short(own(bytes)),
            Text::Long { part, length } => Text::Long { part, length },
        }
    }

    #[inline]
    fn take(rest: &mut &'a [u8]) -> Option<Self> {
        let length = u32::try_from(take_number(rest)?).ok()? as usize;
        if length <= SHORT_TEXT_BYTES_MAX {
            return rest.split_off(..length).map(Text::Short);
        }
        take_number(rest).map(|part| Text::Long { part, length })
    }
}

impl<B: Default> Default for Text<B> {
    fn default() -> Self {
        Text::Short(B::default())
    }
}

/// Takes an entry's first byte, which says what fields it has, and its order.
#[inline]
pub(super) fn take_front(rest: &mut &[u8]) -> Option<(u8, u64)> {
    let fields = *rest.split_off_first()?;
    if fields & HAS_ORDER == 0 {
        return Some((fields, 0));
    }
    let (order, after) = rest.split_first_chunk()?;
    *rest = after;
    Some((fields, u64::from_le_bytes(*order)))
}

/// Validates and skips the fields that follow an entry's order.
#[inline]
pub(super) fn skip_back(fields: u8, rest: &mut &[u8]) -> Option<()> {
    if fields & HAS_SCORE != 0 {
        take_number(rest)?;
    }
    for bit in [HAS_KEY, HAS_VALUE] {
        if fields & bit != 0 {
            Text::take(rest)?;
        }
    }
    (fields <= HAS_ALL).then_some(())
}
