//! Replies. The leader writes their JSON but for the items, which it passes on as they are stored: the client's thread
//! turns those into JSON. So no operation needs a type for its reply, and a stored reply can be sent again as it is.
//!
//! ```text
//! a job's replies:  HTTP status (LEB128) | a JSON object, with `01 | length | stored item` for each item
//! ```

use bytes::Bytes;
use serde::Serialize;
use torc_txn::Replies;
use torc_txn::codec::{Reader, put_bytes, put_number};

use crate::protocol::error::{Error, Result};
use crate::protocol::job_errors::unreadable_reply;
use crate::value::{Item, StoredItem, write_item};

/// JSON has no raw control characters.
const ITEM_FOLLOWS: u8 = 1;

/// The members of a JSON object. Their names are the API's, which need no escapes, or tables'.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reply(Vec<u8>);

/// What a member of a reply can be.
pub(crate) trait Member {
    fn write(&self, out: &mut Vec<u8>);
}

/// Makes a member of anything that serde can write.
pub(crate) struct Plain<T>(pub T);

impl Reply {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// Its members as they are stored.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn from_bytes(members: &[u8]) -> Self {
        Self(members.into())
    }

    /// Appends it as the outcome of a job.
    pub(crate) fn write_outcome(&self, status: u16, out: &mut Vec<u8>) {
        out.reserve(4 + self.0.len());
        put_number(out, status.into());
        self.write(out);
    }

    pub(crate) fn with(mut self, name: &str, value: impl Member) -> Self {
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

    /// With the members of the other too.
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

impl Member for StoredItem {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(ITEM_FOLLOWS);
        put_bytes(out, &self.0);
    }
}

impl Member for Item {
    fn write(&self, out: &mut Vec<u8>) {
        StoredItem::new(self).write(out);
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

plain_members!(str, String, bool, u64, usize, f64, serde_json::Value);

/// How an operation has ended, as it travels and is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outcome(pub Bytes);

impl From<&Result<Reply>> for Outcome {
    fn from(result: &Result<Reply>) -> Self {
        let mut out = Vec::new();
        match result {
            Ok(reply) => reply.write_outcome(200, &mut out),
            Err(error) => error.body().write_outcome(error.kind.status(), &mut out),
        }
        Self(out.into())
    }
}

/// What the client gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub body: Vec<u8>,
}

impl Response {
    /// Of what a job has replied.
    pub fn of(replies: &Replies) -> Self {
        Self::read(&replies.0).unwrap_or_else(|| unreadable_reply().into())
    }

    pub(crate) fn of_result(result: &Result<Reply>) -> Self {
        Self::of(&Replies(Outcome::from(result).0))
    }

    fn read(outcome: &Bytes) -> Option<Self> {
        let mut from = Reader::new(outcome);
        let status = from.number().filter(|status| (200..600).contains(status))? as u16;
        let (mut rest, mut body) = (from.rest(), Vec::with_capacity(2 * outcome.len()));
        while let Some(at) = rest.iter().position(|byte| *byte == ITEM_FOLLOWS) {
            let mut from = Reader::new(&rest);
            body.extend_from_slice(&from.take(at + 1)?[..at]);
            write_item(&StoredItem(from.bytes()?), &mut body)?;
            rest = from.rest();
        }
        body.extend_from_slice(&rest);
        Some(Self { status, body })
    }
}

impl From<Error> for Response {
    fn from(error: Error) -> Self {
        Self::of_result(&Err(error))
    }
}

#[cfg(test)]
mod tests {
    use torc_txn::Replies;

    use super::{Outcome, Reply, Response};
    use crate::protocol::error::{Error, ErrorKind};
    use crate::value::{Item, Value};

    fn item() -> Item {
        Item::from([("a".into(), Value::S("\u{1}".into()))])
    }

    fn text(response: Response) -> (u16, String) {
        (response.status, String::from_utf8(response.body).unwrap())
    }

    #[test]
    fn a_reply_keeps_its_bytes_and_its_items_become_json() {
        let reply = Ok(Reply::new()
            .with("Items", vec![item()])
            .and(&Reply::new().with("Text", "\u{1}")));
        let bytes = b"\xc8\x01{\"Items\":[\x01\x07\x02\x01\x01aS\x01\x01],\"Text\":\"\\u0001\"}";
        assert_eq!(Outcome::from(&reply).0, &bytes[..]);
        let json = r#"{"Items":[{"a":{"S":"\u0001"}}],"Text":"\u0001"}"#;
        assert_eq!(text(Response::of_result(&reply)), (200, json.into()));
    }

    #[test]
    fn a_malformed_reply_leaves_the_outcome_unknown() {
        for bytes in [&b""[..], b"\x07{}", b"\xc8\x01{\x01\x09", b"\xc8\x01{\x01\x02\x00\x01}"] {
            assert_eq!(Response::of(&Replies(bytes.into())).status, 500);
        }
    }

    #[test]
    fn errors_have_their_namespace_status_and_member_for_the_text() {
        let body = |kind, message: &str| text(Error::new(kind, message).into());
        for (kind, status, name, member) in [
            (
                ErrorKind::Validation,
                400,
                "amazon.coral.validate#ValidationException",
                "message",
            ),
            (
                ErrorKind::Serialization,
                400,
                "amazon.coral.service#SerializationException",
                "Message",
            ),
            (
                ErrorKind::Throttling,
                400,
                "amazon.coral.availability#ThrottlingException",
                "message",
            ),
            (
                ErrorKind::TransactionCanceled,
                400,
                "amazonaws.dynamodb.v20120810#TransactionCanceledException",
                "Message",
            ),
            (
                ErrorKind::InternalServerError,
                500,
                "amazonaws.dynamodb.v20120810#InternalServerError",
                "message",
            ),
        ] {
            assert_eq!(
                body(kind, "x"),
                (status, format!(r#"{{"__type":"com.{name}","{member}":"x"}}"#))
            );
        }
        let unknown = r#"{"__type":"com.amazon.coral.service#UnknownOperationException"}"#;
        assert_eq!(body(ErrorKind::UnknownOperation, "").1, unknown);
        assert!(body(ErrorKind::Validation, &"€".repeat(1 << 20)).1.len() < 66_000);
        let failed = Error::new(ErrorKind::ConditionalCheckFailed, "x").with(Reply::new().with("Item", item()));
        assert!(
            text(failed.into())
                .1
                .ends_with(r#""message":"x","Item":{"a":{"S":"\u0001"}}}"#)
        );
    }
}
