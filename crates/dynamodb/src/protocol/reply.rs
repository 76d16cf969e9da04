//! Builds replies. The leader writes a reply as JSON, except for items, which it embeds in their stored form; the
//! client's thread converts those to JSON. So no operation needs a type for its reply, and a stored reply can be sent
//! again as it is.
//!
//! ```text
//! a job's replies:  HTTP status (LEB128) | a JSON object, with `01 | length | stored item` for each item
//! ```

use serde::Serialize;
use torc_txn::codec::put_number;

/// Marks an embedded item. JSON has no raw control characters, so this byte is unambiguous.
pub(crate) const ITEM_FOLLOWS: u8 = 1;

/// The members of a JSON object, without its braces. Their names come from the API or are table names, so they need no
/// escapes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reply(Vec<u8>);

/// The reply to a request about backups, which no job makes. It converts into a [`Response`](crate::Response).
#[derive(Clone, Debug)]
pub struct BackupReply(pub(crate) Reply);

/// A value that can be written as a member of a reply.
pub(crate) trait Member {
    fn write(&self, out: &mut Vec<u8>);

    /// How many bytes to reserve for the value.
    fn bytes_hint(&self) -> usize {
        16
    }
}

/// Makes a member of anything that serde can write.
pub(crate) struct Plain<T>(pub T);

impl Reply {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// The members in the form in which a reply is stored.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn from_bytes(members: &[u8]) -> Self {
        Self(members.into())
    }

    /// Appends the HTTP status and this object, which together are what a job replies.
    pub(crate) fn write_outcome(&self, status: u16, out: &mut Vec<u8>) {
        out.reserve(4 + self.0.len());
        put_number(out, status.into());
        self.write(out);
    }

    pub(crate) fn with(mut self, name: &str, value: impl Member) -> Self {
        self.0.reserve(name.len() + 4 + value.bytes_hint());
        self.0.extend((!self.0.is_empty()).then_some(b','));
        name.write(&mut self.0);
        self.0.push(b':');
        value.write(&mut self.0);
        self
    }

    /// Leaves the member out if there is no value.
    pub(crate) fn with_some(self, name: &str, value: Option<impl Member>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    /// Appends the members of another reply.
    pub(crate) fn and(mut self, other: &Self) -> Self {
        self.0
            .extend((!self.0.is_empty() && !other.0.is_empty()).then_some(b','));
        self.0.extend_from_slice(&other.0);
        self
    }
}

impl Member for Reply {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(b'{');
        out.extend_from_slice(&self.0);
        out.push(b'}');
    }
}

impl<T: Member> Member for Vec<T> {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(b'[');
        for (index, element) in self.iter().enumerate() {
            out.extend((index > 0).then_some(b','));
            element.write(out);
        }
        out.push(b']');
    }
}

impl<T: Member + ?Sized> Member for &T {
    fn write(&self, out: &mut Vec<u8>) {
        T::write(self, out);
    }

    fn bytes_hint(&self) -> usize {
        T::bytes_hint(self)
    }
}

impl Member for str {
    fn write(&self, out: &mut Vec<u8>) {
        write_text(self.as_bytes(), out).expect("a string is UTF-8");
    }
}

/// Appends a JSON string; `None` if the text is not UTF-8.
pub(crate) fn write_text(text: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let is_plain = |byte: u8| (b' '..0x80).contains(&byte) & (byte != b'"') & (byte != b'\\');
    // Without a branch for each byte, the compiler checks many at once.
    if !text.iter().fold(true, |all, byte| all & is_plain(*byte)) {
        return serde_json::to_writer(out, str::from_utf8(text).ok()?).ok();
    }
    out.push(b'"');
    out.extend_from_slice(text);
    out.push(b'"');
    Some(())
}

impl<T: Serialize> Member for Plain<T> {
    fn write(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(out, &self.0).expect("the keys of its maps are text");
    }
}

macro_rules! plain_members {
    ($($plain:ty),*) => {$(
        impl Member for $plain {
            fn write(&self, out: &mut Vec<u8>) {
                Plain(self).write(out);
            }
        }
    )*};
}

plain_members!(String, bool, u64, usize, f64, serde_json::Value);

/// Converts milliseconds since 1970 to the API's timestamp, which is in seconds.
pub(crate) fn date(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}

#[cfg(test)]
mod tests {
    use super::write_text;

    #[test]
    fn a_text_is_written_as_serde_writes_it_unless_it_is_not_utf8() {
        let singles = (0..=u8::MAX).map(|byte| vec![byte]);
        for middle in singles.chain(["", "€", "é\n"].map(Vec::from)) {
            for padding in [&b""[..], &[b'a'; 40]] {
                let text = [padding, &middle, padding].concat();
                let mut out = Vec::new();
                let expected = str::from_utf8(&text).ok().map(|text| serde_json::to_vec(text).unwrap());
                assert_eq!(write_text(&text, &mut out).map(|()| out), expected, "{text:?}");
            }
        }
    }
}
