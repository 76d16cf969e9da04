//! Lost ranges: ranges of record keys of which no replica has all records. Nobody knows which keys were there, so a
//! record that is absent in such a range is unknown.

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed, push_bytes};
use crate::base::id::BucketId;
use crate::base::time::Hlc;
use crate::model::key::RecordKey;
use crate::model::storage::Range;

/// Most ranges in a list, which must fit into a message. Further ones widen the last.
const RANGES_MAX: usize = 1_024;

/// A range in which records may be missing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LostRange {
    pub range: Range,
    /// When the loss was found. A later `SET`, `DEL` or `FLUSHDB` replaces whatever is missing under it.
    pub found_at: Hlc,
}

/// A bounded list of lost ranges, which may overlap.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LostRanges(Vec<LostRange>);

impl LostRanges {
    /// Ranges that one replica lacks, and that others may still have.
    #[must_use]
    pub fn undated(ranges: impl IntoIterator<Item = Range>) -> Self {
        let mut all = Self::default();
        for range in ranges {
            let found_at = Hlc::ZERO;
            all.add(LostRange { range, found_at });
        }
        all
    }

    /// Adds a range. False if the list said as much already.
    pub fn add(&mut self, new: LostRange) -> bool {
        if self.0.iter().any(|known| known.includes(&new)) {
            return false;
        }
        self.0.retain(|known| !new.includes(known));
        match self.0.get_mut(RANGES_MAX - 1) {
            Some(last) => {
                last.range = last.range.spanning(&new.range);
                last.found_at = last.found_at.max(new.found_at);
            }
            None => self.0.push(new),
        }
        true
    }

    pub(crate) fn add_all<'a>(&mut self, others: impl IntoIterator<Item = &'a LostRange>) {
        for other in others {
            self.add(other.clone());
        }
    }

    #[must_use]
    pub fn as_slice(&self) -> &[LostRange] {
        &self.0
    }

    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The ranges in which this record lies.
    pub(crate) fn around<'a>(&'a self, key: &'a RecordKey) -> impl Iterator<Item = &'a LostRange> {
        self.0.iter().filter(|lost| lost.range.contains(key))
    }

    pub(crate) fn covers(&self, key: &RecordKey) -> bool {
        self.around(key).next().is_some()
    }

    /// The ranges that share a key with this one.
    pub(crate) fn overlapping<'a>(&'a self, range: &'a Range) -> impl Iterator<Item = &'a LostRange> {
        self.0.iter().filter(|lost| lost.range.overlap(range).is_some())
    }

    /// The keys that lie in both lists.
    #[must_use]
    pub(crate) fn intersection(&self, other: &Self) -> Self {
        let overlaps = self.0.iter().flat_map(|one| {
            let others = other.0.iter();
            others.filter_map(|another| one.range.overlap(&another.range))
        });
        Self::undated(overlaps)
    }

    /// The form on disk and on the wire. A length is a varint, and an empty end is that of the bucket.
    ///
    /// ```text
    /// for each range: | bucket u32 LE | found at u64 LE | length | start | length | end |
    /// ```
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for LostRange { range, found_at } in &self.0 {
            out.extend_from_slice(&range.bucket.0.to_le_bytes());
            out.extend_from_slice(&found_at.0.to_le_bytes());
            push_bytes(&mut out, &range.start);
            push_bytes(&mut out, range.end.as_deref().unwrap_or_default());
        }
        out
    }

    /// The inverse of [`Self::encode`].
    ///
    /// # Errors
    /// The bytes are cut short, or have too many ranges or too long a key.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut cursor = Cursor::new(bytes);
        let mut all = Vec::new();
        while cursor.left() > 0 {
            let bucket = BucketId(cursor.u32()?);
            let found_at = Hlc(cursor.u64()?).possible();
            let start = &bytes[cursor.range()?];
            let end = &bytes[cursor.range()?];
            // The end of a range may be one byte longer than a key.
            if all.len() == RANGES_MAX || start.len().max(end.len()) > RecordKey::BYTES_MAX + 1 {
                return Err(Malformed);
            }
            let range = Range {
                bucket,
                start: Bytes::copy_from_slice(start),
                end: (!end.is_empty()).then(|| Bytes::copy_from_slice(end)),
            };
            all.push(LostRange { range, found_at });
        }
        Ok(Self(all))
    }
}

impl LostRange {
    fn includes(&self, other: &Self) -> bool {
        self.found_at >= other.found_at && self.range.spanning(&other.range) == self.range
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(start: u16, end: u16) -> Range {
        Range {
            bucket: BucketId(1),
            start: Bytes::copy_from_slice(&start.to_be_bytes()),
            end: Some(Bytes::copy_from_slice(&end.to_be_bytes())),
        }
    }

    #[test]
    fn lost_ranges_have_these_bytes_for_ever() {
        let mut lost = LostRanges::default();
        lost.add(LostRange {
            range: range(2, 3),
            found_at: Hlc(7),
        });
        let bytes = b"\x01\0\0\0\x07\0\0\0\0\0\0\0\x02\0\x02\x02\0\x03";
        assert_eq!(lost.encode(), bytes);
        assert_eq!(LostRanges::decode(bytes), Ok(lost));
        assert!((1..bytes.len()).all(|cut| LostRanges::decode(&bytes[..cut]).is_err()));
        assert_eq!(LostRanges::decode(&bytes.repeat(RANGES_MAX + 1)), Err(Malformed));
    }

    #[test]
    fn only_what_both_lists_lack_is_in_their_intersection() {
        let one = LostRanges::undated([range(1, 5), range(7, 9)]);
        let other = LostRanges::undated([range(3, 7)]);
        assert_eq!(one.intersection(&other), LostRanges::undated([range(3, 5)]));
    }

    #[test]
    fn a_full_list_widens_its_last_range_and_forgets_none() {
        let count = RANGES_MAX as u16 + 2;
        let lost = LostRanges::undated((0..count).map(|at| range(2 * at, 2 * at + 1)));
        assert_eq!(lost.0.len(), RANGES_MAX);
        assert_eq!(lost.0[RANGES_MAX - 1].range, range(2 * count - 6, 2 * count - 1));
    }
}
