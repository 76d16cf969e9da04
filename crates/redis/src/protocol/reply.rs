//! Command replies, for both RESP2 and RESP3. Encoded, a reply is a tag and then a number, or bytes, or a
//! count and that many replies or pairs.

use bytes::Bytes;
use torc_txn::codec::{Reader, put_bytes, put_number};
use torc_txn::{JobLimits, Replies};

use crate::limits::{REPLY_DEPTH_MAX, REPLY_ITEMS_MAX};
use crate::protocol::error::Error;

/// About how many replies a pipeline has.
const USUAL_REPLIES: usize = 16;
/// A decoder reserves room for at most so many items of an array, since a peer's count may be false.
const RESERVED_ITEMS_MAX: u64 = 1_024;

/// The reply to one command.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// The null reply in place of a string.
    Nil,
    /// The null reply in place of an array. RESP3 does not tell it from `Nil`.
    NilArray,
    /// A line such as `OK`.
    Status(Bytes),
    /// A line that begins with a code such as `ERR`.
    Error(Bytes),
    /// An integer.
    Integer(i64),
    /// A double in RESP3, a string in RESP2.
    Double(f64),
    /// Any bytes.
    Bulk(Bytes),
    /// Replies in order.
    Array(Vec<Reply>),
    /// A set in RESP3, an array in RESP2.
    Set(Vec<Reply>),
    /// A map in RESP3, a flat array in RESP2.
    Map(Vec<(Reply, Reply)>),
    /// A flat array in RESP2, an array of pairs in RESP3.
    Pairs(Vec<(Reply, Reply)>),
    /// An array of pairs in RESP2, a map in RESP3.
    Keyed(Vec<(Reply, Reply)>),
    /// A boolean in RESP3, the integer 1 or 0 in RESP2.
    Bool(bool),
    /// Digits; a string in RESP2.
    BigNumber(Bytes),
    /// Three letters for the format, a colon, and text. RESP2 has only the text.
    Verbatim(Bytes),
}

impl Reply {
    /// `+OK`.
    pub const OK: Self = Self::status("OK");

    /// A status line.
    pub const fn status(text: &'static str) -> Self {
        Self::Status(Bytes::from_static(text.as_bytes()))
    }

    /// An error; the text begins with its code.
    pub fn error(text: impl Into<String>) -> Self {
        Self::Error(text.into().into())
    }

    /// A string.
    pub fn bulk(bytes: impl Into<Bytes>) -> Self {
        Self::Bulk(bytes.into())
    }

    /// A string or nil.
    pub fn optional(bytes: Option<Bytes>) -> Self {
        bytes.map_or(Self::Nil, Self::Bulk)
    }

    /// A count as an integer.
    pub fn count(count: usize) -> Self {
        Self::unsigned(count as u64)
    }

    /// An unsigned number, such as a length, a revision or a time. It is capped at `i64::MAX`.
    pub fn unsigned(number: u64) -> Self {
        Self::Integer(i64::try_from(number).unwrap_or(i64::MAX))
    }

    /// A map of named fields.
    pub fn fields(fields: impl IntoIterator<Item = (&'static str, Reply)>) -> Self {
        Self::Map(
            fields
                .into_iter()
                .map(|(name, value)| (Self::bulk(name), value))
                .collect(),
        )
    }

    /// The integer 1 or 0.
    pub fn flag(is_set: bool) -> Self {
        Self::Integer(is_set.into())
    }
}

/// The replies of a job, one for each command that was run.
pub trait RedisReplies {
    /// Encodes replies. An error takes the place of one that is too large.
    fn of(replies: &[Reply]) -> Self;
    /// `None` if the bytes are no replies, or exceed the limits of replies.
    fn decode(&self) -> Option<Vec<Reply>>;
}

impl RedisReplies for Replies {
    fn of(replies: &[Reply]) -> Self {
        let mut encoder = Encoder::default();
        let mut out = Vec::new();
        for reply in replies {
            let before = out.len();
            if encoder
                .push(&mut out, reply, 0, JobLimits::SMALL.replies_bytes)
                .is_err()
            {
                out.truncate(before);
                Encoder::push_error(&mut out, JobLimits::SMALL.replies_too_large().into());
            }
        }
        Self(out.into())
    }

    fn decode(&self) -> Option<Vec<Reply>> {
        // One more than the limit: an error may follow the last reply that fitted.
        let mut decoder = Decoder {
            reader: Reader::new(&self.0),
            items_left: REPLY_ITEMS_MAX + 1,
        };
        let mut replies = Vec::with_capacity(self.0.len().min(USUAL_REPLIES));
        while !decoder.reader.is_empty() {
            replies.push(decoder.reply(0)?);
        }
        Some(replies)
    }
}

/// Encodes the replies of one job, and refuses more items or deeper nesting than `Replies::decode` accepts.
#[derive(Default)]
pub(crate) struct Encoder {
    items: usize,
}

impl Encoder {
    /// Begins an array that consists of the next `count` replies.
    pub(crate) fn begin_array(&mut self, out: &mut Vec<u8>, count: usize) {
        self.items += 1;
        push_number(out, b'*', count as u64);
    }

    /// Appends a reply. After an error the caller must cut off the part that was appended.
    pub(crate) fn push(
        &mut self,
        out: &mut Vec<u8>,
        reply: &Reply,
        depth: usize,
        bytes_max: usize,
    ) -> Result<(), TooLarge> {
        self.items += 1;
        if depth > REPLY_DEPTH_MAX || self.items > REPLY_ITEMS_MAX {
            return Err(TooLarge);
        }
        let mut nested = |out: &mut Vec<u8>, item| self.push(out, item, depth + 1, bytes_max);
        match reply {
            Reply::Nil => out.push(b'_'),
            Reply::NilArray => out.push(b'.'),
            Reply::Bool(value) => push_number(out, b'#', u64::from(*value)),
            Reply::Integer(value) => push_number(out, b':', ((value << 1) ^ (value >> 63)) as u64),
            Reply::Double(value) => push_number(out, b',', value.to_bits().swap_bytes()),
            Reply::Status(text) => push_text(out, b'+', text),
            Reply::Error(text) => push_text(out, b'-', text),
            Reply::Bulk(text) => push_text(out, b'$', text),
            Reply::BigNumber(text) => push_text(out, b'(', text),
            Reply::Verbatim(text) => push_text(out, b'=', text),
            Reply::Array(items) | Reply::Set(items) => {
                let tag = if matches!(reply, Reply::Set(_)) { b'~' } else { b'*' };
                push_number(out, tag, items.len() as u64);
                items.iter().try_for_each(|item| nested(out, item))?;
            }
            Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Keyed(pairs) => {
                let tag = match reply {
                    Reply::Map(_) => b'%',
                    Reply::Pairs(_) => b'p',
                    _ => b'k',
                };
                push_number(out, tag, pairs.len() as u64);
                for (first, second) in pairs {
                    nested(out, first)?;
                    nested(out, second)?;
                }
            }
        }
        if out.len() > bytes_max { Err(TooLarge) } else { Ok(()) }
    }

    /// Appends an error reply, even if the limits are exhausted.
    pub(crate) fn push_error(out: &mut Vec<u8>, error: Error) {
        if let Reply::Error(text) = error.into() {
            push_text(out, b'-', &text);
        }
    }
}

fn push_number(out: &mut Vec<u8>, tag: u8, number: u64) {
    out.push(tag);
    put_number(out, number);
}

fn push_text(out: &mut Vec<u8>, tag: u8, text: &[u8]) {
    out.reserve(text.len() + 6);
    out.push(tag);
    put_bytes(out, text);
}

/// A reply has more bytes, elements or levels than it may.
pub(crate) struct TooLarge;

struct Decoder<'a> {
    reader: Reader<'a>,
    items_left: usize,
}

impl Decoder<'_> {
    fn reply(&mut self, depth: usize) -> Option<Reply> {
        if depth > REPLY_DEPTH_MAX {
            return None;
        }
        self.items_left = self.items_left.checked_sub(1)?;
        let reader = &mut self.reader;
        Some(match reader.byte()? {
            b'_' => Reply::Nil,
            b'.' => Reply::NilArray,
            b'#' => Reply::Bool(reader.number()? != 0),
            b':' => Reply::Integer(reader.number().map(|bits| (bits >> 1) as i64 ^ -((bits & 1) as i64))?),
            b',' => Reply::Double(f64::from_bits(reader.number()?.swap_bytes())),
            b'+' => Reply::Status(reader.bytes()?),
            b'-' => Reply::Error(reader.bytes()?),
            b'$' => Reply::Bulk(reader.bytes()?),
            b'(' => Reply::BigNumber(reader.bytes()?),
            b'=' => Reply::Verbatim(reader.bytes()?),
            b'*' => Reply::Array(self.items(depth + 1)?),
            b'~' => Reply::Set(self.items(depth + 1)?),
            b'%' => Reply::Map(self.pairs(depth + 1)?),
            b'p' => Reply::Pairs(self.pairs(depth + 1)?),
            b'k' => Reply::Keyed(self.pairs(depth + 1)?),
            _ => return None,
        })
    }

    fn items(&mut self, depth: usize) -> Option<Vec<Reply>> {
        self.several(|decoder| decoder.reply(depth))
    }

    fn pairs(&mut self, depth: usize) -> Option<Vec<(Reply, Reply)>> {
        self.several(|decoder| Some((decoder.reply(depth)?, decoder.reply(depth)?)))
    }

    /// Reads a count, and that many elements.
    fn several<T>(&mut self, mut element: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let count = self.reader.number()?;
        let mut elements = Vec::with_capacity(count.min(RESERVED_ITEMS_MAX) as usize);
        for _ in 0..count {
            elements.push(element(self)?);
        }
        Some(elements)
    }
}
