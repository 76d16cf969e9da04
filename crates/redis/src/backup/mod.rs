//! Backups. An export gives each key as pieces, and an import builds the key from them.
//!
//! A piece holds elements, not records, so it does not depend on how keys are stored, and a forged one damages nothing.
//!
//! ```text
//! version | kind | flags | number | stamp | expiry | words, each after its length | checksum (8)
//! ```

mod export;
mod import;

use bytes::Bytes;
use torc_txn::Kind;
use torc_txn::codec::{Reader, put_bytes, put_number};
use twox_hash::XxHash3_64;

use crate::commands::keys::type_name;
use crate::flags::{GROWS, NO_SCRIPT, READ, WRITE};
use crate::table::{NONE, Need, ONE, Spec, spec};

const VERSION: u8 = 1;
/// Stands in the place of a kind for a library of functions.
const LIBRARY: u8 = 0xff;
const IS_LAST: u8 = 1;
const HAS_CHANGED: u8 = 2;
/// More than an export puts into one piece.
const WORDS_MAX: usize = 1 << 15;
/// A key of several pieces is built under a name that begins so. Exports leave such keys out.
const UNFINISHED: &[u8] = b"\xfftorc-import:";

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("torc.export", -2, READ | NO_SCRIPT, NONE, "torc", export::export, "Serves GET /v1/records"),
    spec!("torc.import", 3, WRITE | GROWS | NO_SCRIPT, ONE, "torc", import::import, "Serves PUT /v1/records")
        .needing(Need::Manage),
];

/// A key, a part of a large one, or a library of functions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Piece {
    /// `None` for a library.
    kind: Option<Kind>,
    /// Counts the pieces of a key from 0.
    pub number: u64,
    /// The key has no further piece.
    pub is_last: bool,
    /// The key was written after its first piece was read.
    pub has_changed: bool,
    /// The key's revision at its first piece. It tells the pieces of different exports apart.
    stamp: u64,
    /// When the key expires, by the calendar; 0 for never.
    expires_ms: u64,
    /// String: content type, value. List, set: elements. Hash: field, value, and so on. Sorted set: member, score.
    /// Stream: its last id; then id, fields. Library: its text.
    words: Vec<Bytes>,
}

impl Piece {
    /// What TYPE answers for the key, or `library`.
    pub fn type_name(&self) -> &'static str {
        self.kind.map_or("library", type_name)
    }

    /// The value, if the key is a string.
    pub fn value(&self) -> Option<&Bytes> {
        self.words.get(1).filter(|_| self.kind == Some(Kind::String))
    }

    fn encode(&self) -> Bytes {
        let flags = u8::from(self.is_last) * IS_LAST + u8::from(self.has_changed) * HAS_CHANGED;
        let mut out = vec![VERSION, self.kind.map_or(LIBRARY, |kind| kind as u8), flags];
        for number in [self.number, self.stamp, self.expires_ms] {
            put_number(&mut out, number);
        }
        self.words.iter().for_each(|word| put_bytes(&mut out, word));
        out.extend(XxHash3_64::oneshot(&out).to_be_bytes());
        out.into()
    }

    /// `None` if the bytes are damaged, or of another version.
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let (body @ [VERSION, kind, flags, rest @ ..], checksum) = bytes.split_last_chunk()? else {
            return None;
        };
        let rest = (XxHash3_64::oneshot(body).to_be_bytes() == *checksum).then(|| bytes.slice_ref(rest))?;
        let mut reader = Reader::new(&rest);
        let mut piece = Self {
            kind: match *kind {
                LIBRARY => None,
                kind => Some(*Kind::ALL.get(usize::from(kind))?),
            },
            is_last: flags & IS_LAST != 0,
            has_changed: flags & HAS_CHANGED != 0,
            number: reader.counter()?,
            stamp: reader.number()?,
            expires_ms: reader.counter()?,
            words: Vec::new(),
        };
        while !reader.is_empty() && piece.words.len() < WORDS_MAX {
            piece.words.push(reader.bytes()?);
        }
        reader.is_empty().then_some(piece)
    }
}

#[cfg(test)]
mod tests;
