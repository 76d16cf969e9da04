//! The unit of exports and imports. An export gives each key as one or more pieces, and an import builds it from them.
//!
//! A piece holds elements, not records, so it does not depend on how keys are stored, and a forged one damages nothing.
//!
//! ```text
//! version | kind | flags | number | stamp | expiry | words, each after its length | checksum (8)
//! ```

use bytes::Bytes;
use torc_txn::Kind;
use torc_txn::codec::{Reader, put_bytes, put_number};
use twox_hash::XxHash3_64;

use crate::backup::element::Element;
use crate::protocol::type_name::type_name;

/// The first byte of a piece says whether its words are [`Element`]s in their plain form or in their extended one.
const PLAIN: u8 = 1;
const EXTENDED: u8 = 2;
/// The byte that stands for the kind in the piece of a library of functions.
pub(crate) const LIBRARY: u8 = 0xff;
const IS_LAST: u8 = 1;
const HAS_CHANGED: u8 = 2;
/// The most words that a piece is decoded with. An export puts fewer into one.
const WORDS_MAX: usize = 1 << 15;
/// A piece that is cut from a file ends after this many elements or bytes. Elements come in any order, so importing
/// each may rewrite a few records.
const CUT_ELEMENTS_MAX: usize = 1_000;
const CUT_BYTES_MAX: usize = 1 << 20;

/// A key, a part of a large one, or a library of functions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Piece {
    /// The type of the key; `None` for a library.
    pub(crate) kind: Option<Kind>,
    /// Counts the pieces of a key from 0.
    pub number: u64,
    /// The key has no further piece.
    pub is_last: bool,
    /// The key was written after its first piece was read.
    pub has_changed: bool,
    /// The key's revision at its first piece. It tells the pieces of different exports apart.
    pub stamp: u64,
    /// When the key expires, in milliseconds since 1970; 0 for never.
    pub expires_ms: u64,
    /// The words are in the extended form, which can also hold expiring fields and the history and groups of a stream.
    pub(crate) is_extended: bool,
    /// The elements of a key, or the text of a library.
    pub(crate) words: Vec<Bytes>,
}

impl Piece {
    /// The first piece of a key that does not expire.
    pub(crate) fn of(kind: Kind, elements: &[Element], is_last: bool) -> Self {
        let plain = Element::to_plain(kind, elements, is_last);
        Self {
            kind: Some(kind),
            is_last,
            is_extended: plain.is_none(),
            words: plain.unwrap_or_else(|| elements.iter().map(Element::to_word).collect()),
            ..Self::default()
        }
    }

    /// A string that does not expire.
    pub fn of_string(content_type: Bytes, value: Bytes) -> Self {
        Self::of(Kind::String, &[Element::String { content_type, value }], true)
    }

    /// The first piece of a hash, from each field's name, value and expiry.
    pub fn of_fields(fields: impl Iterator<Item = (Bytes, Bytes, Option<u64>)>, is_last: bool) -> Self {
        let fields = fields.map(|(name, value, expires_ms)| Element::Field {
            name,
            value,
            expires_ms,
        });
        Self::of(Kind::Hash, &Vec::from_iter(fields), is_last)
    }

    /// The first piece of a set.
    pub fn of_members(members: impl Iterator<Item = Bytes>, is_last: bool) -> Self {
        Self::of(Kind::Set, &Vec::from_iter(members.map(Element::Item)), is_last)
    }

    /// True if a piece with so many elements and bytes is to end before an element of `next_bytes`.
    pub fn ends_before(elements: usize, bytes: usize, next_bytes: usize) -> bool {
        elements >= CUT_ELEMENTS_MAX || (elements > 0 && bytes + next_bytes > CUT_BYTES_MAX)
    }

    pub(crate) fn of_library(text: Bytes) -> Self {
        Self {
            is_last: true,
            words: vec![text],
            ..Self::default()
        }
    }

    /// This piece with another number, stamp and expiry.
    #[must_use]
    pub fn placed(self, number: u64, stamp: u64, expires_ms: Option<u64>) -> Self {
        let expires_ms = expires_ms.map_or(0, |ms| ms.clamp(1, i64::MAX as u64));
        Self {
            number,
            stamp,
            expires_ms,
            ..self
        }
    }

    pub(crate) fn elements(&self) -> Option<Vec<Element>> {
        if self.is_extended {
            self.words.iter().map(Element::from_word).collect()
        } else {
            Element::from_plain(self.kind?, &self.words, self.is_last)
        }
    }

    /// What TYPE answers for the key, or `library`.
    pub fn type_name(&self) -> &'static str {
        self.kind.map_or("library", type_name)
    }

    /// The value, if the key is a string.
    pub fn value(&self) -> Option<&Bytes> {
        if self.kind == Some(Kind::String) {
            self.words.get(1)
        } else {
            None
        }
    }

    /// The source text, if this is a library of functions.
    pub fn library_text(&self) -> Option<&Bytes> {
        if self.kind.is_none() { self.words.first() } else { None }
    }

    /// Encodes the piece as `TORC.IMPORT` takes it.
    pub fn encode(&self) -> Bytes {
        let flags = u8::from(self.is_last) * IS_LAST + u8::from(self.has_changed) * HAS_CHANGED;
        let version = if self.is_extended { EXTENDED } else { PLAIN };
        let mut out = vec![version, self.kind.map_or(LIBRARY, |kind| kind as u8), flags];
        for number in [self.number, self.stamp, self.expires_ms] {
            put_number(&mut out, number);
        }
        self.words.iter().for_each(|word| put_bytes(&mut out, word));
        out.extend(XxHash3_64::oneshot(&out).to_be_bytes());
        out.into()
    }

    /// `None` if the bytes are damaged, or of another version.
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let (body @ [version @ (PLAIN | EXTENDED), kind, flags, rest @ ..], checksum) = bytes.split_last_chunk()?
        else {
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
            is_extended: *version == EXTENDED,
            words: Vec::new(),
        };
        while !reader.is_empty() && piece.words.len() < WORDS_MAX {
            piece.words.push(reader.bytes()?);
        }
        reader.is_empty().then_some(piece)
    }
}
