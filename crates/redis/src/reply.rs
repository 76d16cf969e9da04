//! What commands answer, for both versions of the protocol. Encoded, a reply is a tag and then a number, or bytes, or a
//! count and that many replies or pairs.

use bytes::Bytes;

use crate::codec::{Reader, put_bytes, put_number};
use crate::error::Error;
use crate::limits::{JobLimits, REPLY_DEPTH_MAX, REPLY_ITEMS_MAX};

/// The reply to one command.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// No string.
    Nil,
    /// No array. RESP3 does not tell it from `Nil`.
    NilArray,
    /// A line such as `OK`.
    Status(Bytes),
    /// A line that begins with a code such as `ERR`.
    Error(Bytes),
    /// A whole number.
    Integer(i64),
    /// A string in RESP2.
    Double(f64),
    /// Any bytes.
    Bulk(Bytes),
    /// Replies in order.
    Array(Vec<Reply>),
    /// An array in RESP2.
    Set(Vec<Reply>),
    /// A flat array in RESP2.
    Map(Vec<(Reply, Reply)>),
    /// A flat array in RESP2, an array of pairs in RESP3.
    Pairs(Vec<(Reply, Reply)>),
    /// An array of pairs in RESP2, a map in RESP3.
    Keyed(Vec<(Reply, Reply)>),
    /// 1 or 0 in RESP2.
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

    /// A revision or a time as an integer.
    pub fn unsigned(number: u64) -> Self {
        Self::Integer(i64::try_from(number).unwrap_or(i64::MAX))
    }

    /// The integer 1 or 0.
    pub fn flag(is_set: bool) -> Self {
        Self::Integer(is_set.into())
    }
}

/// Encoded replies, one for each command that was run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replies(pub Bytes);

impl Replies {
    /// Encodes replies. An error takes the place of one that is too large.
    pub fn of(replies: &[Reply]) -> Self {
        let mut encoder = Encoder::default();
        for reply in replies {
            let before = encoder.bytes();
            if encoder.push(reply, 0, JobLimits::SMALL.replies_bytes).is_err() {
                encoder.fail_at(before, too_large(JobLimits::SMALL));
            }
        }
        encoder.finish()
    }

    /// `None` if the bytes are no replies, or exceed the limits of replies.
    pub fn decode(&self) -> Option<Vec<Reply>> {
        // One more than the limit: an error may follow the last reply that fitted.
        let mut decoder = Decoder {
            reader: Reader::new(&self.0),
            items_left: REPLY_ITEMS_MAX + 1,
        };
        let mut replies = Vec::new();
        while !decoder.reader.is_empty() {
            replies.push(decoder.reply(0)?);
        }
        Some(replies)
    }
}

/// Encodes no more than `Replies::decode` accepts.
#[derive(Default)]
pub(crate) struct Encoder {
    out: Vec<u8>,
    items: usize,
}

impl Encoder {
    pub fn bytes(&self) -> usize {
        self.out.len()
    }

    /// The next `count` replies are an array.
    pub fn begin_array(&mut self, count: usize) {
        self.items += 1;
        self.number(b'*', count as u64);
    }

    /// After an error the caller must call `fail_at`.
    pub fn push(&mut self, reply: &Reply, depth: usize, bytes_max: usize) -> Result<(), TooLarge> {
        self.items += 1;
        if depth > REPLY_DEPTH_MAX || self.items > REPLY_ITEMS_MAX {
            return Err(TooLarge);
        }
        match reply {
            Reply::Nil => self.out.push(b'_'),
            Reply::NilArray => self.out.push(b'.'),
            Reply::Bool(value) => self.number(b'#', u64::from(*value)),
            Reply::Integer(value) => self.number(b':', ((value << 1) ^ (value >> 63)) as u64),
            Reply::Double(value) => self.number(b',', value.to_bits().swap_bytes()),
            Reply::Status(text) => self.text(b'+', text),
            Reply::Error(text) => self.text(b'-', text),
            Reply::Bulk(text) => self.text(b'$', text),
            Reply::BigNumber(text) => self.text(b'(', text),
            Reply::Verbatim(text) => self.text(b'=', text),
            Reply::Array(items) => self.items(b'*', items, depth + 1, bytes_max)?,
            Reply::Set(items) => self.items(b'~', items, depth + 1, bytes_max)?,
            Reply::Map(pairs) => self.pairs(b'%', pairs, depth + 1, bytes_max)?,
            Reply::Pairs(pairs) => self.pairs(b'p', pairs, depth + 1, bytes_max)?,
            Reply::Keyed(pairs) => self.pairs(b'k', pairs, depth + 1, bytes_max)?,
        }
        if self.out.len() > bytes_max {
            Err(TooLarge)
        } else {
            Ok(())
        }
    }

    /// Puts the error in the place of all that follows the first `bytes`.
    pub fn fail_at(&mut self, bytes: usize, error: Error) {
        self.out.truncate(bytes);
        self.out.shrink_to_fit();
        if error == Error::OVER_REPLY_LIMIT {
            return;
        }
        if let Reply::Error(text) = error.into() {
            self.text(b'-', &text);
        }
    }

    pub fn finish(self) -> Replies {
        Replies(self.out.into())
    }

    fn number(&mut self, tag: u8, number: u64) {
        self.out.push(tag);
        put_number(&mut self.out, number);
    }

    fn text(&mut self, tag: u8, text: &[u8]) {
        self.out.reserve(text.len() + 6);
        self.out.push(tag);
        put_bytes(&mut self.out, text);
    }

    fn items(&mut self, tag: u8, items: &[Reply], depth: usize, bytes_max: usize) -> Result<(), TooLarge> {
        self.number(tag, items.len() as u64);
        items.iter().try_for_each(|item| self.push(item, depth, bytes_max))
    }

    fn pairs(&mut self, tag: u8, pairs: &[(Reply, Reply)], depth: usize, bytes_max: usize) -> Result<(), TooLarge> {
        self.number(tag, pairs.len() as u64);
        for (first, second) in pairs {
            self.push(first, depth, bytes_max)?;
            self.push(second, depth, bytes_max)?;
        }
        Ok(())
    }
}

/// A reply has more bytes, elements or levels than it may.
pub(crate) struct TooLarge;

pub(crate) fn too_large(limits: JobLimits) -> Error {
    Error::new(format!(
        "ERR the reply is too large, so nothing was written: the limits are {} bytes, {} with the writes, \
         {REPLY_ITEMS_MAX} elements and {REPLY_DEPTH_MAX} levels; ask for less at a time",
        limits.replies_bytes, limits.done_bytes
    ))
}

struct Decoder<'a> {
    reader: Reader<'a>,
    items_left: usize,
}

impl Decoder<'_> {
    fn reply(&mut self, depth: usize) -> Option<Reply> {
        self.items_left = self.items_left.checked_sub(1).filter(|_| depth <= REPLY_DEPTH_MAX)?;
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
        (0..self.reader.number()?).map(|_| self.reply(depth)).collect()
    }

    fn pairs(&mut self, depth: usize) -> Option<Vec<(Reply, Reply)>> {
        (0..self.reader.number()?)
            .map(|_| Some((self.reply(depth)?, self.reply(depth)?)))
            .collect()
    }
}
