//! Turns a job's reply into the HTTP response, on the client's thread. The stored items in the reply become JSON here.

use bytes::Bytes;
use torc_txn::Replies;
use torc_txn::codec::Reader;

use crate::protocol::caller::TableNames;
use crate::protocol::error::{Error, Result};
use crate::protocol::job_errors::unreadable_reply;
use crate::protocol::reply::{BackupReply, ITEM_FOLLOWS, Reply};
use crate::validation::arn;
use crate::value::{StoredItem, write_item};

/// The reply to a request, or the body of its error, with the HTTP status.
pub(super) struct StatusReply {
    pub status: u16,
    pub body: Reply,
}

/// An HTTP status and a reply, encoded as a job returns them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EncodedReply(pub Bytes);

impl From<&Result<Reply>> for EncodedReply {
    fn from(result: &Result<Reply>) -> Self {
        let mut out = Vec::new();
        match result {
            Ok(reply) => reply.write_outcome(200, &mut out),
            Err(error) => error.body().write_outcome(error.kind.status(), &mut out),
        }
        Self(out.into())
    }
}

/// The HTTP status and the JSON body that the client gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub body: Vec<u8>,
}

impl Response {
    /// Decodes a job's reply. An unreadable one becomes an `InternalServerError`.
    pub fn of(replies: &Replies) -> Self {
        Self::read(&replies.0).unwrap_or_else(|| unreadable_reply().into())
    }

    pub(crate) fn of_result(result: &Result<Reply>) -> Self {
        Self::of(&Replies(EncodedReply::from(result).0))
    }

    /// Removes the source from the `RestoreSummary` in a table's description, unless that source is visible too.
    pub fn hide_restore_source(&mut self, visible: &[TableNames]) -> Option<()> {
        memchr::memmem::find(&self.body, b"\"RestoreSummary\"")?;
        let mut body: serde_json::Value = serde_json::from_slice(&self.body).ok()?;
        let description = body.as_object_mut()?.values_mut().next()?;
        let summary = description.get_mut("RestoreSummary")?.as_object_mut()?;
        let source = arn::table_of(summary.get("SourceTableArn")?.as_str()?).ok()?;
        if !TableNames::include(Some(visible), source) {
            summary.retain(|member, _| !member.starts_with("Source"));
            self.body = body.to_string().into_bytes();
        }
        Some(())
    }

    fn read(outcome: &Bytes) -> Option<Self> {
        let mut from = Reader::new(outcome);
        let status = from.number().filter(|status| (200..600).contains(status))? as u16;
        let mut body = Vec::with_capacity(2 * outcome.len());
        while let Some(at) = memchr::memchr(ITEM_FOLLOWS, from.left()) {
            body.extend_from_slice(&from.left()[..at]);
            from = Reader::after(outcome, outcome.len() - from.left().len() + at + 1);
            write_item(&StoredItem(from.bytes()?), &mut body)?;
        }
        body.extend_from_slice(from.left());
        Some(Self { status, body })
    }
}

impl From<Error> for Response {
    fn from(error: Error) -> Self {
        Self::of_result(&Err(error))
    }
}

impl From<Result<BackupReply>> for Response {
    fn from(result: Result<BackupReply>) -> Self {
        Self::of_result(&result.map(|reply| reply.0))
    }
}

#[cfg(test)]
mod tests {
    use torc_txn::Replies;

    use super::{EncodedReply, Reply, Response};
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
        assert_eq!(EncodedReply::from(&reply).0, &bytes[..]);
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
