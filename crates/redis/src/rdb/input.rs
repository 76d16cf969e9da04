//! The lengths and strings of RDB, read from any source. A length is not trusted until its bytes have arrived.
//!
//! ```text
//! length:  00llllll  |  01llllll llllllll  |  80, u32 BE  |  81, u64 BE
//! string:  a length and its bytes  |  c0, c1, c2 and an integer of 1, 2, 4 bytes  |  c3, two lengths, LZF
//! ```

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read};
use std::rc::Rc;

use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};

use crate::collection::stream_id::StreamId;
use crate::rdb::{Damage, HELD_STRING_BYTES_MAX};

/// Up to this size a string is allocated at once. A longer one grows as its bytes arrive.
const TRUSTED_BYTES_MAX: u64 = 64 << 10;
/// Valkey counts its versions from here, and has other types than Redis from 22 on.
const VALKEY_VERSION_MIN: u32 = 80;
/// The versions that Redis 8.12 and Valkey 9.2 write. A later one is read as far as it has nothing new.
const REDIS_VERSION_MAX: u32 = 17;
const VALKEY_VERSION_MAX: u32 = 81;

pub(super) struct Input<R> {
    /// The version of the RDB format that is being read.
    pub version: u32,
    /// The key that is being read, for errors.
    pub key: Option<Bytes>,
    /// How many bytes all further compressed strings may unpack to. LZF can expand one byte to 88.
    pub unpacked_bytes_left: u64,
    /// A longer string is skipped, and read as an empty one. `excess` then says so.
    pub held_bytes_max: u64,
    /// Why some of the current value was skipped, such as for a limit. The caller must not use that value.
    pub excess: Option<String>,
    /// The field names that compact hashes refer to, and the memory that they take.
    pub templates: BTreeMap<u64, Rc<[Bytes]>>,
    pub template_bytes: u64,
    pub string_bytes_max: u64,
    source: R,
    offset: u64,
    digest: Digest,
}

impl Input<&[u8]> {
    pub(super) fn is_at_end(&self) -> bool {
        self.source.is_empty()
    }
}

impl<R: Read> Input<R> {
    pub(super) fn new(source: R, string_bytes_max: u64) -> Self {
        Self {
            version: 0,
            key: None,
            unpacked_bytes_left: u64::MAX,
            held_bytes_max: u64::MAX,
            excess: None,
            templates: BTreeMap::new(),
            template_bytes: 0,
            source,
            offset: 0,
            digest: Digest::new(CrcAlgorithm::Crc64Redis),
            string_bytes_max,
        }
    }

    /// Fails if compressed strings have unpacked to too much, with one of this length.
    pub(super) fn count_unpacked(&mut self, bytes: u64) -> Result<(), Damage> {
        let left = self.unpacked_bytes_left.checked_sub(bytes);
        let limit = self.string_bytes_max;
        self.unpacked_bytes_left =
            left.ok_or_else(|| self.refusal(format!("it unpacks to more than the limit of {limit} bytes")))?;
        Ok(())
    }

    pub(super) fn is_of_valkey(&self) -> bool {
        self.version >= VALKEY_VERSION_MIN
    }

    /// An error for malformed input. In a version that is newer than this reader, it may well be a new form instead.
    pub(super) fn damage(&self, what: impl Into<String>) -> Damage {
        match self.version {
            ..=REDIS_VERSION_MAX | VALKEY_VERSION_MIN..=VALKEY_VERSION_MAX => self.refusal(what),
            _ => self.unknown("this form of data"),
        }
    }

    /// An error for what a later release of Redis may have added.
    pub(super) fn unknown(&self, what: &str) -> Damage {
        let what = format!(
            "this release of Torc does not know {what} in RDB version {}; it reads what Redis 8.12 and Valkey 9.2 \
             write. Upgrade Torc, or delete or convert such keys at their source",
            self.version
        );
        Damage {
            is_too_new: true,
            ..self.refusal(what)
        }
    }

    /// An error at the current offset and key, whatever the version.
    pub(super) fn refusal(&self, what: impl Into<String>) -> Damage {
        Damage {
            offset: self.offset,
            key: self.key.clone(),
            what: what.into(),
            is_too_new: false,
        }
    }

    /// The checksum of all bytes read so far.
    pub(super) fn checksum(&self) -> u64 {
        self.digest.finalize()
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Damage> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).map(|()| bytes)
    }

    pub(super) fn byte(&mut self) -> Result<u8, Damage> {
        self.array().map(u8::from_be_bytes)
    }

    /// Milliseconds since 1970; `None` for a negative number.
    pub(super) fn time(&mut self) -> Result<Option<u64>, Damage> {
        Ok(i64::from_le_bytes(self.array()?).try_into().ok())
    }

    pub(super) fn length(&mut self) -> Result<u64, Damage> {
        let first = self.byte()?;
        self.length_after(first)
    }

    /// Reads a stream id, which is encoded as two lengths.
    pub(super) fn id(&mut self) -> Result<StreamId, Damage> {
        Ok(StreamId::new(self.length()?, self.length()?))
    }

    pub(super) fn skip_lengths(&mut self, count: usize) -> Result<(), Damage> {
        (0..count).try_for_each(|_| self.length().map(drop))
    }

    pub(super) fn string(&mut self) -> Result<Bytes, Damage> {
        let number = match self.byte()? {
            0xc0 => i8::from_le_bytes(self.array()?).into(),
            0xc1 => i16::from_le_bytes(self.array()?).into(),
            0xc2 => i32::from_le_bytes(self.array()?),
            0xc3 => {
                let packed_bytes = self.length()?;
                let bytes = self.length()?;
                self.count_unpacked(bytes)?;
                let length = self.checked(bytes)?;
                if bytes.max(packed_bytes) > self.held_bytes_max {
                    return self.skip_string(packed_bytes);
                }
                let packed = self.bytes(packed_bytes)?;
                return unpack_lzf(&packed, length).ok_or_else(|| self.damage("a compressed string is damaged"));
            }
            first => return self.length_after(first).and_then(|length| self.bytes(length)),
        };
        Ok(number.to_string().into())
    }

    pub(super) fn bytes(&mut self, length: u64) -> Result<Bytes, Damage> {
        if length > self.held_bytes_max {
            return self.skip_string(length);
        }
        let length = self.checked(length)?;
        let mut bytes = Vec::new();
        while bytes.len() < length {
            let start = bytes.len();
            bytes.resize(length.min(start + start.max(TRUSTED_BYTES_MAX as usize)), 0);
            self.fill(&mut bytes[start..])?;
        }
        Ok(bytes.into())
    }

    /// Passes over a string that is too long to hold, and takes this many bytes in the source.
    fn skip_string(&mut self, length: u64) -> Result<Bytes, Damage> {
        let mut left = self.checked(length)?;
        let mut buffer = vec![0; left.min(TRUSTED_BYTES_MAX as usize)];
        while left > 0 {
            buffer.truncate(left);
            self.fill(&mut buffer)?;
            left -= buffer.len();
        }
        self.record_long_string();
        Ok(Bytes::new())
    }

    pub(super) fn record_long_string(&mut self) {
        self.excess = Some(format!(
            "it has a string or an element of more than {HELD_STRING_BYTES_MAX} bytes; split it at its source"
        ));
    }

    /// Refuses a string's length if it exceeds `string_bytes_max`.
    fn checked(&self, length: u64) -> Result<usize, Damage> {
        let limit = self.string_bytes_max;
        if length > limit {
            return Err(self.refusal(format!("a string has {length} bytes, and the limit is {limit}")));
        }
        Ok(length as usize)
    }

    /// Reads the rest of a length whose first byte has been read.
    fn length_after(&mut self, first: u8) -> Result<u64, Damage> {
        match first {
            ..0x40 => Ok(first.into()),
            0x40..0x80 => Ok(u16::from_be_bytes([first & 0x3f, self.byte()?]).into()),
            0x80 => Ok(u32::from_be_bytes(self.array()?).into()),
            0x81 => Ok(u64::from_be_bytes(self.array()?)),
            _ => Err(self.damage(format!("no length begins with the byte {first}"))),
        }
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), Damage> {
        self.source.read_exact(bytes).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => self.refusal("it ends too early"),
            _ => self.refusal(error.to_string()),
        })?;
        self.digest.update(bytes);
        self.offset += bytes.len() as u64;
        Ok(())
    }
}

/// LZF: a byte below 32 counts literal bytes; any other begins a copy of earlier ones.
fn unpack_lzf(mut packed: &[u8], length: usize) -> Option<Bytes> {
    let mut out = Vec::with_capacity(length.min(4 * packed.len()));
    let next = |packed: &mut &[u8]| packed.split_off_first().copied().map(usize::from);
    while let Some(code) = next(&mut packed)
        && out.len() <= length
    {
        if code < 32 {
            out.extend_from_slice(packed.split_off(..=code)?);
            continue;
        }
        let count = 2 + (code >> 5) + if code >> 5 == 7 { next(&mut packed)? } else { 0 };
        let start = out.len().checked_sub(1 + ((code & 31) << 8 | next(&mut packed)?))?;
        // The copy may overlap what it writes.
        (start..start + count).for_each(|at| out.push(out[at]));
    }
    (out.len() == length).then(|| out.into())
}
