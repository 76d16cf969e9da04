//! The three compact lists that Redis keeps in one string. Their numbers are little-endian unless said otherwise.
//!
//! ```text
//! listpack:  bytes u32 | count u16 | encoding, data, their length backwards | … | ff
//! ziplist:   bytes u32 | tail u32 | count u16 | the length of the item before, encoding, data | … | ff
//! intset:    width u32 | count u32 | integers
//! ```

use bytes::Bytes;

use crate::protocol::number;

const END: u8 = 0xff;
/// The longest backward length. Without a bound, a short item could keep a long, padded list in memory.
const BACKWARD_BYTES_MAX: usize = 5;
/// The lengths of texts whose backward length (the size that ends each item of a listpack) takes one byte more in Redis
/// 7 than in Redis 8 and Valkey. A server that restores the other's form may crash.
pub(super) const DISPUTED_LENGTHS: [usize; 2] = [(1 << 14) - 6, (1 << 21) - 6];

#[derive(Clone, Copy)]
pub(super) enum Layout {
    Listpack,
    Ziplist,
    Intset,
}

/// Reads the items of a list one by one. An integer comes as its digits. Each function answers `None` for damage.
#[derive(Clone)]
pub(super) struct Items<'a> {
    layout: Layout,
    whole: &'a Bytes,
    rest: &'a [u8],
    /// The width in bytes of an intset's integers.
    width: usize,
}

impl<'a> Items<'a> {
    pub(super) fn new(layout: Layout, whole: &'a Bytes) -> Option<Self> {
        let field = |at: usize| Some(u32::from_le_bytes(*whole.get(at..)?.first_chunk()?) as usize);
        let first = field(0)?;
        let start = [6, 10, 8][layout as usize];
        let rest = whole.get(start..)?;
        let rest = match layout {
            Layout::Intset if [2, 4, 8].contains(&first) && first * field(4)? == rest.len() => rest,
            Layout::Listpack | Layout::Ziplist if first == whole.len() => rest.strip_suffix(&[END])?,
            _ => return None,
        };
        Some(Self {
            layout,
            whole,
            rest,
            width: first,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub(super) fn text(&mut self) -> Option<Bytes> {
        match self.layout {
            Layout::Listpack => self.of_listpack(),
            Layout::Ziplist => self.of_ziplist(),
            Layout::Intset => self.integer_of(self.width),
        }
    }

    pub(super) fn integer(&mut self) -> Option<i64> {
        number::integer(&self.text()?)
    }

    fn of_listpack(&mut self) -> Option<Bytes> {
        let before = self.rest.len();
        let item = match self.byte()? {
            first @ ..0x80 => digits(first as i64),
            first @ 0x80..0xc0 => self.bytes(first & 0x3f)?,
            first @ 0xc0..0xe0 => digits(((first << 8 | self.byte()?) as i64) << 51 >> 51),
            first @ 0xe0..0xf0 => self.byte().and_then(|low| self.bytes((first & 0x0f) << 8 | low))?,
            0xf0 => self
                .array()
                .and_then(|length| self.bytes(u32::from_le_bytes(length) as usize))?,
            first @ 0xf1..=0xf4 => self.integer_of([2, 3, 4, 8][first - 0xf1])?,
            _ => return None,
        };
        let length = before - self.rest.len();
        let mut said = 0;
        for _ in 0..BACKWARD_BYTES_MAX {
            said = said << 7 | self.byte()? & 0x7f;
            if said == length {
                return Some(item);
            }
        }
        None
    }

    /// Reads an item of a ziplist. The lengths of its strings are big-endian.
    fn of_ziplist(&mut self) -> Option<Bytes> {
        if self.byte()? == 0xfe {
            self.array::<4>()?;
        }
        match self.byte()? {
            first @ ..0x40 => self.bytes(first),
            first @ 0x40..0x80 => self.byte().and_then(|low| self.bytes((first & 0x3f) << 8 | low)),
            0x80..0xc0 => self
                .array()
                .and_then(|length| self.bytes(u32::from_be_bytes(length) as usize)),
            0xc0 => self.integer_of(2),
            0xd0 => self.integer_of(4),
            0xe0 => self.integer_of(8),
            0xf0 => self.integer_of(3),
            0xfe => self.integer_of(1),
            first @ 0xf1..=0xfd => Some(digits(first as i64 - 0xf1)),
            _ => None,
        }
    }

    fn byte(&mut self) -> Option<usize> {
        self.rest.split_off_first().copied().map(usize::from)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.rest.split_off(..N)?.try_into().ok()
    }

    fn bytes(&mut self, length: usize) -> Option<Bytes> {
        Some(self.whole.slice_ref(self.rest.split_off(..length)?))
    }

    fn integer_of(&mut self, width: usize) -> Option<Bytes> {
        let mut high = [0; 8];
        high[8 - width..].copy_from_slice(self.rest.split_off(..width)?);
        Some(digits(i64::from_le_bytes(high) >> (64 - 8 * width)))
    }
}

fn digits(number: i64) -> Bytes {
    number.to_string().into()
}

/// Writes a listpack.
#[derive(Default)]
pub(super) struct Listpack {
    items: Vec<u8>,
    count: usize,
}

impl Listpack {
    pub(super) fn integer(&mut self, number: i64) {
        match number {
            0..0x80 => self.push(&[number as u8], &[]),
            _ => self.push(&[0xf4], &number.to_le_bytes()),
        }
    }

    pub(super) fn text(&mut self, text: &[u8]) {
        match text.len() {
            length @ ..0x40 => self.push(&[0x80 | length as u8], text),
            length @ 0x40..0x1000 => self.push(&(0xe000 | length as u16).to_be_bytes(), text),
            length => self.push(&[&[0xf0][..], &(length as u32).to_le_bytes()].concat(), text),
        }
    }

    pub(super) fn finish(self) -> Vec<u8> {
        let bytes = self.items.len() as u32 + 7;
        let count = u16::try_from(self.count).unwrap_or(u16::MAX);
        [&bytes.to_le_bytes()[..], &count.to_le_bytes(), &self.items, &[END]].concat()
    }

    fn push(&mut self, encoding: &[u8], data: &[u8]) {
        self.items.extend_from_slice(encoding);
        self.items.extend_from_slice(data);
        let length = encoding.len() + data.len();
        let more = length.ilog2() / 7;
        self.items.push((length >> (7 * more)) as u8);
        self.items
            .extend((0..more).rev().map(|place| (length >> (7 * place)) as u8 | 0x80));
        self.count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backward_length_that_is_padded_beyond_the_limit_is_damage() {
        let item_with = |backward_bytes: usize| {
            let mut list = vec![8 + backward_bytes as u8, 0, 0, 0, 1, 0, 7];
            list.resize(6 + backward_bytes, 0);
            list.extend([1, END]);
            let list = Bytes::from(list);
            Items::new(Layout::Listpack, &list).unwrap().integer()
        };
        assert_eq!(item_with(BACKWARD_BYTES_MAX), Some(7));
        assert_eq!(item_with(BACKWARD_BYTES_MAX + 1), None);
    }
}
