//! Encoding primitives for jobs, replies and records: LEB128 numbers and length-prefixed bytes.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Reads without copying. Each function answers `None` if the input ends too early.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    whole: &'a Bytes,
    left: &'a [u8],
}

#[inline]
pub fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Appends bytes after their length.
#[inline]
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Takes what [`put_number`] wrote off the front. The core and the store read their LEB128 numbers with this too.
#[inline]
pub fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Takes what [`put_bytes`] wrote off the front.
#[inline]
pub fn take_slice<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_number(bytes)?).ok()?;
    bytes.split_off(..length)
}

/// Takes one change off the front of a log entry's data: a record's name, and its new value unless it is removed.
#[inline]
pub fn take_change<'a>(data: &mut &'a [u8]) -> Option<(&'a [u8], Option<&'a [u8]>)> {
    let name = take_slice(data)?;
    match data.split_off_first()? {
        0 => Some((name, None)),
        1 => Some((name, Some(take_slice(data)?))),
        _ => None,
    }
}

impl<'a> Reader<'a> {
    #[inline]
    pub fn new(whole: &'a Bytes) -> Self {
        Self { whole, left: whole }
    }

    /// Starts reading after the first `skipped` bytes. Panics if the input is shorter.
    #[inline]
    pub fn after(whole: &'a Bytes, skipped: usize) -> Self {
        let left = &whole[skipped..];
        Self { whole, left }
    }

    /// The bytes that have not been read yet.
    #[inline]
    pub fn left(&self) -> &'a [u8] {
        self.left
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.left.is_empty()
    }

    #[inline]
    pub fn byte(&mut self) -> Option<u8> {
        self.left.split_off_first().copied()
    }

    /// Reads what [`put_number`] wrote.
    #[inline]
    pub fn number(&mut self) -> Option<u64> {
        take_number(&mut self.left)
    }

    /// Reads a number that must be below 2^63, so that it fits a signed reply and can rise without overflow.
    #[inline]
    pub fn counter(&mut self) -> Option<u64> {
        self.number().filter(|number| number >> 63 == 0)
    }

    /// Reads what [`put_bytes`] wrote.
    #[inline]
    pub fn slice(&mut self) -> Option<&'a [u8]> {
        take_slice(&mut self.left)
    }

    /// Like [`Self::slice`], but the result shares the memory of the input.
    #[inline]
    pub fn bytes(&mut self) -> Option<Bytes> {
        let length = self.slice()?.len();
        Some(self.last(length))
    }

    /// Reads `length` bytes that have no length prefix.
    pub fn take(&mut self, length: usize) -> Option<Bytes> {
        self.left.split_off(..length)?;
        Some(self.last(length))
    }

    #[inline]
    pub fn rest(&mut self) -> Bytes {
        let length = std::mem::take(&mut self.left).len();
        self.last(length)
    }

    /// The last bytes that were read. [`Bytes::slice_ref`] would take twice the instructions.
    #[inline]
    fn last(&self, length: usize) -> Bytes {
        if length == 0 {
            return Bytes::new();
        }
        let end = self.whole.len() - self.left.len();
        self.whole.slice(end - length..end)
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Bytes {
    postcard::to_vec(value).expect("it has no map").into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes_exact(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_ends_within_ten_bytes_and_within_its_input() {
        for (continued, after) in (0..20).flat_map(|continued| [0, 1, 20].map(|after| (continued, after))) {
            let bytes = [vec![0x81; continued], vec![1; after]].concat();
            let mut rest = &bytes[..];
            let left = take_number(&mut rest).map(|_| rest.len());
            let expected = if continued < 10 { after.checked_sub(1) } else { None };
            assert_eq!(left, expected, "{bytes:?}");
        }
    }
}
