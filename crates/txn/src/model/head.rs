//! A key's head: the main record that every key has. Flags in the first byte say which of the parts in brackets are
//! present.
//!
//! ```text
//! flags and kind | revision | [renewal] | [expiry: group's time, wall clock] | [content type] | [id] | body
//! ```

use bytes::Bytes;

use crate::model::codec::{Reader, put_bytes, put_number};
use crate::model::names;

const KIND: u8 = 0x0f;
const HAS_RENEWAL: u8 = 0x10;
const HAS_EXPIRY: u8 = 0x20;
const HAS_CONTENT_TYPE: u8 = 0x40;
const HAS_ID: u8 = 0x80;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// Says how to read the body.
    pub kind: Kind,
    /// The revision of the last operation that changed the key. For a lock, this is the fencing token.
    pub revision: u64,
    /// The revision of a later [`Tx::renew`](crate::Tx::renew). That keeps the token, but counts as a change.
    pub renewal: Option<u64>,
    /// `None` for a key without a ttl.
    pub expiry: Option<Expiry>,
    /// Empty unless a typed put gave one.
    pub content_type: Bytes,
    /// The key's further records, such as a collection's elements, are stored under this id.
    pub id: Option<u64>,
    /// The string, its length if it [lies in chunks](Self::is_chunked), or what a collection keeps in its head.
    pub body: Bytes,
}

/// The type of a value. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    String = 0,
    Hash = 1,
    List = 2,
    Set = 3,
    SortedSet = 4,
    Stream = 5,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The last millisecond of the group's time in which the key exists.
    pub at_ms: u64,
    /// The same instant by the wall clock of the leader that set it.
    pub wall_ms: u64,
}

impl Head {
    /// The ttl began somewhere within a millisecond, so all of the last one must pass.
    pub fn is_expired(&self, time_ms: u64) -> bool {
        self.expiry.is_some_and(|expiry| expiry.at_ms < time_ms)
    }

    /// The revision of the last change, even of the ttl alone.
    pub(crate) fn last_write(&self) -> u64 {
        self.renewal.unwrap_or(self.revision)
    }

    /// True for a string that lies under the id, and not in the body. [`Tx::string`](crate::Tx::string) reads either.
    #[inline]
    pub fn is_chunked(&self) -> bool {
        self.id.is_some() && self.kind == Kind::String
    }

    /// The length of the string, or else of the body.
    pub fn value_bytes(&self) -> usize {
        match self.is_chunked() {
            true => Reader::new(&self.body).number().unwrap_or(0) as usize,
            false => self.body.len(),
        }
    }

    /// Checks a stored head without decoding it.
    pub(crate) fn has_expiry(record: &[u8]) -> bool {
        record.first().is_some_and(|flags| flags & HAS_EXPIRY != 0)
    }

    /// The record, in an allocation of its own.
    pub(crate) fn encode(&self, revision: u64, renewal: Option<u64>) -> Bytes {
        let mut record = Vec::new();
        self.encode_front(revision, renewal, &mut record);
        record.extend_from_slice(&self.body);
        record.into()
    }

    /// Writes all that precedes the body into `out`, which must be empty.
    #[inline]
    pub(crate) fn encode_front(&self, revision: u64, renewal: Option<u64>, out: &mut Vec<u8>) {
        out.push(self.kind as u8);
        put_number(out, revision);
        if let Some(renewal) = renewal {
            out[0] |= HAS_RENEWAL;
            put_number(out, renewal);
        }
        if let Some(expiry) = self.expiry {
            out[0] |= HAS_EXPIRY;
            put_number(out, expiry.at_ms);
            put_number(out, expiry.wall_ms);
        }
        if !self.content_type.is_empty() {
            out[0] |= HAS_CONTENT_TYPE;
            put_bytes(out, &self.content_type);
        }
        if let Some(id) = self.id {
            out[0] |= HAS_ID;
            put_number(out, id);
        }
    }

    /// `None` if the record is damaged, or of a later version.
    #[inline]
    pub fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        let first = reader.byte()?;
        let has = |flag: u8| first & flag != 0;
        Some(Self {
            kind: *Kind::ALL.get(usize::from(first & KIND))?,
            revision: reader.counter()?,
            renewal: if has(HAS_RENEWAL) {
                Some(reader.counter()?)
            } else {
                None
            },
            expiry: if has(HAS_EXPIRY) {
                Some(Expiry {
                    at_ms: reader.number()?,
                    wall_ms: reader.number()?,
                })
            } else {
                None
            },
            content_type: if has(HAS_CONTENT_TYPE) {
                reader.bytes()?
            } else {
                Bytes::new()
            },
            id: if has(HAS_ID) { Some(reader.number()?) } else { None },
            body: reader.rest(),
        })
    }
}

impl Kind {
    /// All kinds, indexed by their discriminants.
    pub const ALL: [Self; 6] = [
        Self::String,
        Self::Hash,
        Self::List,
        Self::Set,
        Self::SortedSet,
        Self::Stream,
    ];

    /// True if waiters compete for what this signal announces: once one finds nothing, the others need not run. That is
    /// not so for the readers of a stream or of the changed keys, which each wait for other entries.
    pub fn is_taken_once(signal: &[u8]) -> bool {
        signal.first() < Some(&(Self::Stream as u8))
    }

    /// The signal that a key of this kind has got elements.
    pub(crate) fn signal(self, key: &[u8]) -> Bytes {
        [&[self as u8], key].concat().into()
    }
}

/// If the record is a head with an expiry, replaces that expiry's group time with the result of `change`.
pub(crate) fn retimed(name: &[u8], record: Bytes, change: impl FnOnce(&Expiry) -> u64) -> Bytes {
    let Some(mut head) = names::is_head(name).then(|| Head::decode(&record)).flatten() else {
        return record;
    };
    let Some(expiry) = &mut head.expiry else { return record };
    expiry.at_ms = change(expiry);
    head.encode(head.revision, head.renewal)
}
