//! An array reply that is built in parts. It is buffered until the last item, because its length comes first.

use std::borrow::Cow;

use bytes::{Buf, BytesMut};
use torc_core::base::limits::GATHER_BYTES_MAX;
use torc_core::model::outcome::{Cause, Failure};

use crate::resp::wire::refused::of_failure;
use crate::resp::wire::writer::{Protocol, Writer};

/// The longest array header: a type marker, ten digits and a line ending.
const HEAD_BYTES: usize = 16;

#[derive(Debug)]
pub(crate) struct Items {
    /// Room for the array's header, then the encoded items.
    bytes: BytesMut,
    count: usize,
}

impl Default for Items {
    fn default() -> Self {
        let bytes = BytesMut::from(&[0; HEAD_BYTES][..]);
        Self { bytes, count: 0 }
    }
}

impl Items {
    /// Adds what `write` writes as one item.
    ///
    /// # Errors
    /// TOOLARGE, if the items together exceed the longest reply.
    pub(crate) fn add(
        &mut self,
        protocol: Protocol,
        write: impl FnOnce(&mut Writer<'_>),
    ) -> Result<(), Cow<'static, str>> {
        let out = &mut self.bytes;
        write(&mut Writer { out, protocol });
        self.count += 1;
        fits(self.bytes.len())
    }

    /// The memory of the items.
    pub(crate) fn held_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Writes the array, or the map if each item was a pair.
    pub(crate) fn write(self, are_pairs: bool, reply: &mut Writer<'_>) {
        if are_pairs {
            self.write_behind(|writer, count| writer.map(count), reply);
        } else {
            self.write_behind(|writer, count| writer.array(count), reply);
        }
    }

    /// Writes the items as a set, which in RESP2 is an array.
    pub(crate) fn write_set(self, reply: &mut Writer<'_>) {
        self.write_behind(|writer, count| writer.set(count), reply);
    }

    /// The buffer is moved into an empty output, not copied.
    fn write_behind(mut self, write_head: fn(&mut Writer<'_>, usize), reply: &mut Writer<'_>) {
        let mut head = BytesMut::with_capacity(HEAD_BYTES);
        let out = &mut head;
        let protocol = reply.protocol;
        write_head(&mut Writer { out, protocol }, self.count);
        let start = HEAD_BYTES - head.len();
        self.bytes[start..HEAD_BYTES].copy_from_slice(&head);
        self.bytes.advance(start);
        reply.out.unsplit(self.bytes);
    }
}

/// Refuses an answer that is too long.
///
/// # Errors
/// TOOLARGE.
pub(crate) fn fits(bytes: usize) -> Result<(), Cow<'static, str>> {
    if bytes > GATHER_BYTES_MAX {
        let limit = GATHER_BYTES_MAX as u64;
        return Err(of_failure(&Failure::refused(Cause::ResultTooLarge { limit })));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_head_stands_before_items_that_came_before_it() {
        for (are_pairs, protocol, expected) in [
            (false, Protocol::Resp2, "*2\r\n+a\r\n+b\r\n"),
            (true, Protocol::Resp2, "*4\r\n+a\r\n+b\r\n"),
            (true, Protocol::Resp3, "%2\r\n+a\r\n+b\r\n"),
        ] {
            for before in ["", "+before\r\n"] {
                let mut items = Items::default();
                for text in ["a", "b"] {
                    items.add(protocol, |writer| writer.simple(text)).expect("it is short");
                }
                let mut out = BytesMut::from(before);
                let mut reply = Writer {
                    out: &mut out,
                    protocol,
                };
                items.write(are_pairs, &mut reply);
                assert_eq!(out, format!("{before}{expected}"));
            }
        }
    }
}
