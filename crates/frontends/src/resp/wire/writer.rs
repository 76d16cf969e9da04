//! The reply encoder: the same calls write RESP2 or RESP3, whichever the connection chose with HELLO.

use bytes::BytesMut;
use torc_redis::{Reply, number};

/// The version of the protocol that a reply is written in.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Protocol {
    /// What every client speaks.
    #[default]
    Resp2,
    /// With maps, nulls and verbatim strings.
    Resp3,
}

/// Writes replies at the end of a buffer.
#[derive(Debug)]
pub(crate) struct Writer<'a> {
    pub out: &'a mut BytesMut,
    pub protocol: Protocol,
}

impl Writer<'_> {
    /// `+text`; the text has no line break.
    pub(crate) fn simple(&mut self, text: &str) {
        self.line(b'+', text.as_bytes());
    }

    /// An array of such lines.
    pub(crate) fn lines(&mut self, lines: &[&str]) {
        self.array(lines.len());
        lines.iter().for_each(|line| self.simple(line));
    }

    /// `+OK`.
    pub(crate) fn ok(&mut self) {
        self.out.extend_from_slice(b"+OK\r\n");
    }

    /// `-text`, on one line whatever the text holds.
    pub(crate) fn error(&mut self, text: &str) {
        self.out.reserve(text.len() + 3);
        self.out.extend_from_slice(b"-");
        for part in text.split(['\r', '\n']).filter(|part| !part.is_empty()) {
            if self.out.last() != Some(&b'-') {
                self.out.extend_from_slice(b" ");
            }
            self.out.extend_from_slice(part.as_bytes());
        }
        self.out.extend_from_slice(b"\r\n");
    }

    /// `:number`.
    pub(crate) fn integer(&mut self, number: i64) {
        match number {
            0 => self.out.extend_from_slice(b":0\r\n"),
            1 => self.out.extend_from_slice(b":1\r\n"),
            _ => self.header(b':', number),
        }
    }

    /// A string of any bytes.
    pub(crate) fn bulk(&mut self, bytes: &[u8]) {
        self.string(b'$', bytes);
    }

    fn string(&mut self, kind: u8, bytes: &[u8]) {
        self.out.reserve(bytes.len() + 24);
        self.header(kind, bytes.len() as i64);
        self.out.extend_from_slice(bytes);
        self.out.extend_from_slice(b"\r\n");
    }

    /// A string, or nil.
    pub(crate) fn bulk_or_nil(&mut self, bytes: Option<&[u8]>) {
        match bytes {
            Some(bytes) => self.bulk(bytes),
            None => self.nil(),
        }
    }

    /// Text for people: a verbatim string in RESP3.
    pub(crate) fn verbatim(&mut self, text: &str) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(text.as_bytes()),
            Protocol::Resp3 => {
                self.header(b'=', text.len() as i64 + 4);
                self.out.extend_from_slice(b"txt:");
                self.out.extend_from_slice(text.as_bytes());
                self.out.extend_from_slice(b"\r\n");
            }
        }
    }

    /// The null bulk string.
    pub(crate) fn nil(&mut self) {
        self.out.extend_from_slice(match self.protocol {
            Protocol::Resp2 => b"$-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// The null array.
    pub(crate) fn nil_array(&mut self) {
        self.out.extend_from_slice(match self.protocol {
            Protocol::Resp2 => b"*-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// An array of this many replies, which follow.
    pub(crate) fn array(&mut self, items: usize) {
        self.header(b'*', items as i64);
    }

    /// A map of this many pairs, which follow; in RESP2 an array of twice as many.
    pub(crate) fn map(&mut self, pairs: usize) {
        match self.protocol {
            Protocol::Resp2 => self.header(b'*', pairs as i64 * 2),
            Protocol::Resp3 => self.header(b'%', pairs as i64),
        }
    }

    /// A set of this many replies, which follow; in RESP2 an array.
    pub(crate) fn set(&mut self, items: usize) {
        match self.protocol {
            Protocol::Resp2 => self.header(b'*', items as i64),
            Protocol::Resp3 => self.header(b'~', items as i64),
        }
    }

    /// A push message of this many replies, which follow; in RESP2 an array.
    pub(crate) fn push(&mut self, items: usize) {
        match self.protocol {
            Protocol::Resp2 => self.header(b'*', items as i64),
            Protocol::Resp3 => self.header(b'>', items as i64),
        }
    }

    /// A reply of a consistent bucket. Decoding has bounded its depth.
    pub(crate) fn reply(&mut self, reply: &Reply) {
        use Protocol::{Resp2, Resp3};
        match (reply, self.protocol) {
            (Reply::Nil, _) => self.nil(),
            (Reply::NilArray, _) => self.nil_array(),
            (Reply::Status(text), _) => self.any_line(b'+', text),
            (Reply::Error(text), _) => self.any_line(b'-', text),
            (Reply::Integer(number), _) => self.integer(*number),
            (Reply::Bool(is), Resp2) => self.integer(i64::from(*is)),
            (Reply::Bool(is), Resp3) => self.line(b'#', if *is { b"t" } else { b"f" }),
            (Reply::Double(number), Resp2) => self.bulk(number::double_text(*number).as_ref()),
            (Reply::Double(number), Resp3) => self.line(b',', number::double_text(*number).as_ref()),
            (Reply::Bulk(bytes), _) | (Reply::BigNumber(bytes), Resp2) => self.bulk(bytes),
            (Reply::BigNumber(digits), Resp3) => self.any_line(b'(', digits),
            (Reply::Verbatim(text), Resp2) => self.bulk(text.get("txt:".len()..).unwrap_or_default()),
            (Reply::Verbatim(text), Resp3) => self.string(b'=', text),
            (Reply::Array(items), _) | (Reply::Set(items), Resp2) => self.items(b'*', items),
            (Reply::Set(items), Resp3) => self.items(b'~', items),
            (Reply::Map(pairs), _) | (Reply::Pairs(pairs), Resp2) | (Reply::Keyed(pairs), Resp3) => {
                self.map(pairs.len());
                self.pairs(b"", pairs);
            }
            (Reply::Pairs(pairs), Resp3) | (Reply::Keyed(pairs), Resp2) => {
                self.array(pairs.len());
                self.pairs(b"*2\r\n", pairs);
            }
        }
    }

    fn items(&mut self, kind: u8, items: &[Reply]) {
        self.header(kind, items.len() as i64);
        for item in items {
            self.reply(item);
        }
    }

    fn pairs(&mut self, before_each: &[u8], pairs: &[(Reply, Reply)]) {
        for (first, second) in pairs {
            self.out.extend_from_slice(before_each);
            self.reply(first);
            self.reply(second);
        }
    }

    /// Writes one line. Line breaks that a script has put into the text become spaces.
    fn any_line(&mut self, kind: u8, text: &[u8]) {
        let start = self.out.len() + 1;
        self.line(kind, text);
        for byte in &mut self.out[start..start + text.len()] {
            if matches!(byte, b'\r' | b'\n') {
                *byte = b' ';
            }
        }
    }

    fn header(&mut self, kind: u8, number: i64) {
        let mut digits = itoa::Buffer::new();
        self.line(kind, digits.format(number).as_bytes());
    }

    fn line(&mut self, kind: u8, text: &[u8]) {
        self.out.reserve(text.len() + 3);
        self.out.extend_from_slice(&[kind]);
        self.out.extend_from_slice(text);
        self.out.extend_from_slice(b"\r\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(protocol: Protocol, write: impl FnOnce(&mut Writer<'_>)) -> String {
        let mut out = BytesMut::new();
        write(&mut Writer {
            out: &mut out,
            protocol,
        });
        String::from_utf8_lossy(&out).into_owned()
    }

    #[test]
    fn each_version_has_its_own_maps_and_nils() {
        let both = |write: fn(&mut Writer<'_>)| [Protocol::Resp2, Protocol::Resp3].map(|p| written(p, write));
        assert_eq!(both(|w| w.nil()), ["$-1\r\n", "_\r\n"]);
        assert_eq!(both(|w| w.nil_array()), ["*-1\r\n", "_\r\n"]);
        assert_eq!(both(|w| w.map(2)), ["*4\r\n", "%2\r\n"]);
        assert_eq!(both(|w| w.set(2)), ["*2\r\n", "~2\r\n"]);
        assert_eq!(both(|w| w.verbatim("a")), ["$1\r\na\r\n", "=5\r\ntxt:a\r\n"]);
        assert_eq!(both(|w| w.bulk(b"")), ["$0\r\n\r\n", "$0\r\n\r\n"]);
        assert_eq!(both(|w| w.integer(-7)), [":-7\r\n", ":-7\r\n"]);
    }

    #[test]
    fn an_error_stays_on_one_line() {
        assert_eq!(
            written(Protocol::Resp2, |w| w.error("ERR a\r\n+OK\n")),
            "-ERR a +OK\r\n"
        );
    }
}
