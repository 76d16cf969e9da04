//! Recognises a stored item that is *canonical*: decoding and encoding it would give the same bytes. Every item that a
//! sound node has encoded is. The check builds no values.

use torc_txn::codec::Reader;

use crate::limits::NESTING_MAX;
use crate::value::Number;
use crate::value::stored::{self, EXPONENT_BIAS, StoredItem};

impl StoredItem {
    /// What [`item_weight`](crate::value::item_weight) says of the decoded item; `None` unless the item is canonical.
    pub(crate) fn weight_if_canonical(&self, each: usize) -> Option<usize> {
        let mut walk = Walk {
            from: Reader::new(&self.0),
            size: 0,
            bytes: 0,
            values: 0,
        };
        let size = walk.number()?;
        walk.members(1)?;
        let is_whole = walk.from.is_empty() && size == (walk.size + walk.bytes) as u64;
        is_whole.then(|| walk.bytes + each * walk.values)
    }
}

/// A pass over an item. Each function returns `None` at the first byte that the encoder would not have written.
struct Walk<'a> {
    from: Reader<'a>,
    /// The size so far, as DynamoDB counts it, without `bytes`.
    size: usize,
    /// The bytes of names, strings and binaries.
    bytes: usize,
    /// The number of values and of members of sets.
    values: usize,
}

impl<'a> Walk<'a> {
    /// Returns their number.
    fn members(&mut self, level: usize) -> Option<usize> {
        self.ascending(|walk| {
            let name = walk.text()?;
            walk.value(level).map(|()| name)
        })
    }

    fn value(&mut self, level: usize) -> Option<()> {
        self.values += 1;
        if level > NESTING_MAX {
            return None;
        }
        match self.from.byte()? {
            stored::S => _ = self.text()?,
            stored::N => _ = self.decimal()?,
            stored::B => _ = self.binary()?,
            stored::TRUE | stored::FALSE | stored::NULL => self.size += 1,
            stored::L => {
                let count = self.number()?;
                (0..count).try_for_each(|_| self.value(level + 1))?;
                self.size += 3 + count as usize;
            }
            stored::M => {
                let count = self.members(level + 1)?;
                self.size += 3 + count;
            }
            stored::SS => self.set(Self::text)?,
            stored::NS => self.set(Self::decimal)?,
            stored::BS => self.set(Self::binary)?,
            _ => return None,
        }
        Some(())
    }

    fn set<T: Ord>(&mut self, read: fn(&mut Self) -> Option<T>) -> Option<()> {
        let count = self.ascending(read)?;
        self.values += count;
        (count > 0).then_some(())
    }

    /// Reads a count, and that many elements, of which each must be above the one before. Returns the count.
    fn ascending<T: Ord>(&mut self, read: impl Fn(&mut Self) -> Option<T>) -> Option<usize> {
        let count = self.number()?;
        let mut last = None;
        for _ in 0..count {
            let next = Some(read(self)?);
            if next <= last {
                return None;
            }
            last = next;
        }
        Some(count as usize)
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        self.binary()
            .filter(|text| text.is_ascii() || str::from_utf8(text).is_ok())
    }

    fn binary(&mut self) -> Option<&'a [u8]> {
        self.check_shortest()?;
        let bytes = self.from.slice()?;
        self.bytes += bytes.len();
        Some(bytes)
    }

    fn decimal(&mut self) -> Option<Number> {
        let front = u16::try_from(self.number()?).ok()?;
        let digits = u128::from(self.number()?) | u128::from(self.number()?) << 64;
        let is_negative = front % 2 == 1;
        let exponent = i64::from(front / 2) - EXPONENT_BIAS;
        let number = Number::new(is_negative, digits, exponent).ok()?;
        self.size += number.size();
        // Dropping trailing zeros raises the exponent, so the digits need no comparison.
        (number.is_negative == is_negative && i64::from(number.exponent) == exponent).then_some(number)
    }

    fn number(&mut self) -> Option<u64> {
        self.check_shortest()?;
        self.from.number()
    }

    /// Checks that the next LEB128 number has no needless last byte, and no bits beyond the 64th.
    fn check_shortest(&self) -> Option<()> {
        let left = self.from.left();
        let last = left.iter().position(|byte| *byte < 0x80)?;
        matches!((last, left[last]), (0, _) | (1..=8, 1..) | (9, 1)).then_some(())
    }
}
