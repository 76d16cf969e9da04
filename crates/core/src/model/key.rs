//! Record keys ("names"), in the one encoding used in memory, on the wire and on disk. The bytes sort in the order in
//! which listings, Merkle exchange and scrub walk the data:
//!
//! ```text
//! | bucket u32 BE | placement hash u64 BE | partition key, escaped | 00 01 | sort key |
//! ```
//!
//! In the partition key `00` is escaped as `00 FF`, which preserves byte order. The hash determines the partition.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use bytes::Bytes;
use memchr::memchr;

use crate::base::id::BucketId;
use crate::base::limits::{PARTITION_KEY_BYTES_MAX, SORT_KEY_BYTES_MAX};

/// The bytes of the bucket id and the placement hash.
const FIXED_BYTES: usize = 12;
/// Ends the partition key.
const END: [u8; 2] = [0x00, 0x01];

/// The first byte of the sort key under which a field of a Redis hash lives.
pub const FIELD_PREFIX: u8 = 0x01;

/// How long a sort key like this one may be. The prefix of a field does not count, so that exports and backups can name
/// the longest field.
#[must_use]
pub fn sort_key_bytes_max(sort: &[u8]) -> usize {
    SORT_KEY_BYTES_MAX + usize::from(sort.first() == Some(&FIELD_PREFIX))
}

/// Names up to this length are stored inline: they are cloned, hashed and compared without following a pointer.
const IN_PLACE_BYTES: usize = 45;

/// A record's name: bucket, placement hash, partition key and sort key.
#[derive(Clone)]
pub struct RecordKey(Name);

/// The bytes of a name, and the offset of its sort key.
#[derive(Clone)]
enum Name {
    InPlace {
        length: u8,
        group_end: u8,
        bytes: [u8; IN_PLACE_BYTES],
    },
    Boxed {
        group_end: usize,
        bytes: Box<[u8]>,
    },
}

impl RecordKey {
    /// Builds the name; `hash` is the placement hash.
    #[must_use]
    #[inline]
    pub fn new(bucket: BucketId, hash: u64, partition_key: &[u8], sort_key: &[u8]) -> Self {
        // The records of consistent buckets have a partition key of one byte.
        let has_zeros = match partition_key {
            [only] => *only == 0,
            _ => memchr(0, partition_key).is_some(),
        };
        let escaped = if has_zeros {
            Cow::Owned(escaped(partition_key))
        } else {
            Cow::Borrowed(partition_key)
        };
        let group_end = FIXED_BYTES + escaped.len() + END.len();
        Self::joined([&first_name(bucket, hash), &escaped, &END, sort_key], group_end)
    }

    #[inline(always)]
    fn joined<const N: usize>(parts: [&[u8]; N], group_end: usize) -> Self {
        if parts.iter().map(|part| part.len()).sum::<usize>() > IN_PLACE_BYTES {
            let bytes = parts.concat().into();
            return Self(Name::Boxed { group_end, bytes });
        }
        let mut bytes = [0; IN_PLACE_BYTES];
        let mut length = 0;
        for part in parts {
            if !part.is_empty() {
                bytes[length..][..part.len()].copy_from_slice(part);
                length += part.len();
            }
        }
        Self(Name::InPlace {
            length: length as u8,
            group_end: group_end as u8,
            bytes,
        })
    }

    /// Checks bytes that came from a disk or another node.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        if bytes.len() < FIXED_BYTES + END.len() || bytes.len() > Self::BYTES_MAX {
            return None;
        }
        Some(Self::joined([bytes], end_of_partition_key(bytes)?))
    }

    /// The longest legal name, in bytes: every byte of the partition key escaped.
    pub const BYTES_MAX: usize = FIXED_BYTES + 2 * PARTITION_KEY_BYTES_MAX + 2 + SORT_KEY_BYTES_MAX + 1;

    /// The whole name.
    #[must_use]
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Name::InPlace { length, bytes, .. } => &bytes[..usize::from(*length)],
            Name::Boxed { bytes, .. } => bytes,
        }
    }

    /// The whole name, copied.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        Bytes::copy_from_slice(self.as_bytes())
    }

    /// The start and the end of the range that has only this record.
    #[must_use]
    pub(crate) fn bounds(&self) -> (Bytes, Bytes) {
        (self.to_bytes(), [self.as_bytes(), &[0]].concat().into())
    }

    #[must_use]
    #[inline]
    pub fn bucket(&self) -> BucketId {
        BucketId(u32::from_be_bytes(*self.as_bytes().first_chunk().expect("four bytes")))
    }

    /// The placement hash.
    #[must_use]
    #[inline]
    pub fn hash64(&self) -> u64 {
        u64::from_be_bytes(self.as_bytes()[4..12].try_into().expect("eight bytes"))
    }

    /// The partition key as the client wrote it.
    #[must_use]
    pub fn partition_key(&self) -> Cow<'_, [u8]> {
        let escaped = &self.as_bytes()[FIXED_BYTES..self.group_end() - END.len()];
        if !escaped.contains(&0) {
            return Cow::Borrowed(escaped);
        }
        let mut plain = Vec::with_capacity(escaped.len());
        let mut after_zero = false;
        for &byte in escaped {
            if !after_zero {
                plain.push(byte);
            }
            after_zero = byte == 0 && !after_zero;
        }
        Cow::Owned(plain)
    }

    /// The sort key; empty for the key itself.
    #[must_use]
    #[inline]
    pub fn sort_key(&self) -> &[u8] {
        &self.as_bytes()[self.group_end()..]
    }

    /// The sort key, copied.
    #[must_use]
    pub(crate) fn sort_key_bytes(&self) -> Bytes {
        Bytes::copy_from_slice(self.sort_key())
    }

    /// The part that all sort keys of one partition key share.
    #[must_use]
    #[inline]
    pub fn group(&self) -> &[u8] {
        &self.as_bytes()[..self.group_end()]
    }

    /// The name of another sort key under the same partition key.
    #[must_use]
    pub fn with_sort_key(&self, sort_key: &[u8]) -> Self {
        let group = self.group();
        Self::joined([group, sort_key], group.len())
    }

    /// True for a partition's *head* in its bucket: the record that says up to which clock FLUSHDB has cleared the
    /// partition. Its partition key is empty, which no client's can be.
    #[must_use]
    #[inline]
    pub fn is_partition_head(&self) -> bool {
        self.as_bytes()[FIXED_BYTES..] == END
    }

    /// True for a field of a Redis hash.
    #[must_use]
    pub fn is_field(&self) -> bool {
        self.sort_key().first() == Some(&FIELD_PREFIX)
    }

    /// The first name of a bucket's records whose placement hash is `hash` or more.
    #[must_use]
    pub fn range_start(bucket: BucketId, hash: u64) -> Bytes {
        Bytes::copy_from_slice(&first_name(bucket, hash))
    }

    /// The lowest placement hash that a record of the bucket may have from `name` on, which may be any bytes; `None` if
    /// they are behind all of the bucket's.
    #[must_use]
    pub fn hash_from(bucket: BucketId, name: &[u8]) -> Option<u64> {
        let mut first = [0; FIXED_BYTES];
        let given = name.len().min(FIXED_BYTES);
        first[..given].copy_from_slice(&name[..given]);
        let (of_bucket, hash) = first.split_first_chunk::<4>()?;
        match of_bucket.cmp(&bucket.0.to_be_bytes()) {
            Ordering::Less => Some(0),
            Ordering::Equal => hash.try_into().ok().map(u64::from_be_bytes),
            Ordering::Greater => None,
        }
    }

    #[inline]
    fn group_end(&self) -> usize {
        match self.0 {
            Name::InPlace { group_end, .. } => group_end.into(),
            Name::Boxed { group_end, .. } => group_end,
        }
    }
}

fn escaped(partition_key: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(2 * partition_key.len());
    for &byte in partition_key {
        bytes.push(byte);
        if byte == 0 {
            bytes.push(0xff);
        }
    }
    bytes
}

fn first_name(bucket: BucketId, hash: u64) -> [u8; FIXED_BYTES] {
    let mut bytes = [0; FIXED_BYTES];
    bytes[..4].copy_from_slice(&bucket.0.to_be_bytes());
    bytes[4..].copy_from_slice(&hash.to_be_bytes());
    bytes
}

/// The offset just after the `00 01` that ends the partition key.
fn end_of_partition_key(bytes: &[u8]) -> Option<usize> {
    let mut at = FIXED_BYTES;
    loop {
        at += memchr(0, bytes.get(at..)?)? + 2;
        match bytes.get(at - 1)? {
            1 => return Some(at),
            0xff => {}
            _ => return None,
        }
    }
}

/// The smallest byte string above every string that starts with `prefix`; `None` if there is none.
#[must_use]
pub fn after_prefix(prefix: &[u8]) -> Option<Bytes> {
    let kept = prefix.iter().rposition(|&byte| byte != 0xff)?;
    let mut bytes = prefix[..=kept].to_vec();
    bytes[kept] += 1;
    Some(Bytes::from(bytes))
}

impl PartialEq for RecordKey {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            // The unused bytes are zeros, and arrays are compared without a call.
            (
                Name::InPlace { length, bytes, .. },
                Name::InPlace {
                    length: other_length,
                    bytes: other_bytes,
                    ..
                },
            ) => length == other_length && bytes == other_bytes,
            _ => self.as_bytes() == other.as_bytes(),
        }
    }
}

impl Eq for RecordKey {}

impl PartialOrd for RecordKey {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for RecordKey {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_bytes().cmp(other.as_bytes())
    }
}

impl Hash for RecordKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(self.as_bytes());
    }
}

impl fmt::Debug for RecordKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The hash's top 16 bits are enough to tell where on the ring the key is.
        let bucket = self.bucket().0;
        let position = self.hash64() >> 48;
        let key = self.partition_key();
        write!(f, "b{bucket}/{position:04x}/{}", key.escape_ascii())?;
        if !self.sort_key().is_empty() {
            write!(f, "/{}", self.sort_key().escape_ascii())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key(partition_key: &[u8], sort_key: &[u8]) -> RecordKey {
        RecordKey::new(BucketId(7), 0x0102_0304_0506_0708, partition_key, sort_key)
    }

    #[test]
    fn a_name_has_these_bytes_for_ever() {
        let name = key(b"a\0b", b"s");
        assert_eq!(
            name.as_bytes(),
            b"\0\0\0\x07\x01\x02\x03\x04\x05\x06\x07\x08a\0\xffb\0\x01s"
        );
    }

    #[test]
    fn a_partition_head_is_told_apart_from_every_client_key() {
        assert!(key(b"", b"").is_partition_head());
        assert!(!key(b"\0", b"").is_partition_head());
        assert!(!key(b"a", b"").is_partition_head());
    }

    proptest! {
        #[test]
        fn a_name_gives_back_its_parts(
            pk in proptest::collection::vec(prop_oneof![Just(0_u8), Just(1), Just(255), any::<u8>()], 1..40),
            sort in proptest::collection::vec(any::<u8>(), 0..20),
        ) {
            let name = RecordKey::from_bytes(key(&pk, &sort).as_bytes()).expect("legal");
            let plain = name.partition_key().into_owned();
            prop_assert_eq!(&plain, &pk);
            prop_assert_eq!(name.sort_key(), &sort[..]);
            prop_assert_eq!(name.bucket(), BucketId(7));
            prop_assert_eq!(name.hash64(), 0x0102_0304_0506_0708);
        }

        #[test]
        fn names_sort_by_partition_key_then_sort_key(
            a in proptest::collection::vec(0_u8..3, 1..5),
            b in proptest::collection::vec(0_u8..3, 1..5),
            s in proptest::collection::vec(any::<u8>(), 0..3),
            t in proptest::collection::vec(any::<u8>(), 0..3),
        ) {
            prop_assert_eq!(key(&a, &s).cmp(&key(&b, &t)), (&a, &s).cmp(&(&b, &t)));
        }

        #[test]
        fn no_bytes_panic(bytes in proptest::collection::vec(prop_oneof![Just(0_u8), Just(1), any::<u8>()], 0..60)) {
            if let Some(name) = RecordKey::from_bytes(&bytes) {
                let _ = (name.partition_key(), name.sort_key(), name.group(), format!("{name:?}"));
            }
        }
    }
}
