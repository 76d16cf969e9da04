//! The root record, which holds a bucket's counters: the version of the layout, then the fields of `Root` as numbers.

use bytes::Bytes;
use smallvec::SmallVec;
use twox_hash::XxHash3_64;

use crate::codec::{Reader, put_number};
use crate::names;

const VERSION: u8 = 1;
/// Generations are used in turn. The expiry sweep empties one before it is used again.
pub(crate) const GENERATIONS: u64 = 0xfe00;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Root {
    /// Seeds the hash of keys, so that no list of keys collides in every bucket.
    pub salt: u64,
    /// The last revision that was given out.
    pub revision: u64,
    /// How many heads the current generation has.
    pub keys: u64,
    /// The last id that was given out.
    pub id: u64,
    pub flushes: u64,
    pub flushes_swept: u64,
    /// The notes from `notes_swept` up to this number wait for the expiry sweep.
    pub notes: u64,
    pub notes_swept: u64,
    /// No key expires before this time of the group. It is stored only if it is not 0, or something follows.
    pub expiry_held_until_ms: u64,
    /// The size of a bucket that has a limit, once it is counted.
    pub bytes: Option<u64>,
}

impl Root {
    pub(crate) fn generation(&self) -> u16 {
        (self.flushes % GENERATIONS) as u16 + 1
    }

    pub(crate) fn hash(&self, key: &[u8]) -> u64 {
        XxHash3_64::oneshot_with_seed(self.salt, key)
    }

    pub(crate) fn head_name(&self, key: &[u8]) -> SmallVec<[u8; 64]> {
        names::head(self.generation(), self.hash(key), key)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(48);
        out.push(VERSION);
        for number in [
            self.salt,
            self.revision,
            self.keys,
            self.id,
            self.flushes,
            self.flushes_swept,
            self.notes,
            self.notes_swept,
        ] {
            put_number(&mut out, number);
        }
        if self.expiry_held_until_ms > 0 || self.bytes.is_some() {
            put_number(&mut out, self.expiry_held_until_ms);
        }
        if let Some(bytes) = self.bytes {
            put_number(&mut out, bytes);
        }
        out.into()
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        reader.byte().filter(|&version| version == VERSION)?;
        Some(Self {
            salt: reader.number()?,
            revision: reader.counter()?,
            keys: reader.counter()?,
            id: reader.counter()?,
            flushes: reader.counter()?,
            flushes_swept: reader.counter()?,
            notes: reader.counter()?,
            notes_swept: reader.counter()?,
            expiry_held_until_ms: if reader.is_empty() { 0 } else { reader.number()? },
            bytes: if reader.is_empty() {
                None
            } else {
                Some(reader.counter()?)
            },
        })
    }
}
