//! An HTTP reply as plain values: status, headers and body. The server adds what belongs to the connection (date,
//! length, framing).

pub(crate) mod problem;
pub(crate) mod warnings;

use bytes::Bytes;
use http::header::{
    CONTENT_LENGTH, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName, HeaderValue, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{Method, StatusCode};
use serde::Serialize;
use torc_core::model::causality::{ClientContext, token};
use torc_core::model::outcome::Answered;
use torc_core::model::seal::Seal;

use crate::http::encoding::json::OCTET_STREAM;
use crate::http::reply::problem::{Code, Problem};

/// The headers that are Torc's own.
pub(crate) mod names {
    use http::header::HeaderName;

    /// The causal context of a key. Replies carry it, and the client sends it back with its next write.
    pub(crate) static TORC_CONTEXT: HeaderName = HeaderName::from_static("torc-context");
    /// How many of the key's replicas answered, such as `2/3`.
    pub(crate) static TORC_ANSWERED: HeaderName = HeaderName::from_static("torc-answered");
    /// `true` if fallback nodes counted towards the quorum.
    pub(crate) static TORC_SLOPPY: HeaderName = HeaderName::from_static("torc-sloppy");
    /// An import did not use the record.
    pub(crate) static TORC_SKIPPED: HeaderName = HeaderName::from_static("torc-skipped");
    /// When the value expires, RFC 3339.
    pub(crate) static TORC_EXPIRES: HeaderName = HeaderName::from_static("torc-expires");
    /// The client's id for a put or delete, echoed in the reply.
    pub(crate) static TORC_REQUEST_ID: HeaderName = HeaderName::from_static("torc-request-id");
    /// The revision of a consistent bucket at a read.
    pub(crate) static TORC_REVISION: HeaderName = HeaderName::from_static("torc-revision");
    /// The request may not mean what its sender meant.
    pub(crate) static TORC_WARNING: HeaderName = HeaderName::from_static("torc-warning");
}

/// The content security policy of stored values. A browser shows a stored page, but in an origin of its own, and
/// without scripts, forms or requests.
const VALUE_SANDBOX: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:";

/// `0/0`, `0/1` … `9/9`, three characters each: an answer's header costs no allocation.
const FRACTIONS: [u8; 300] = {
    let mut text = [b'/'; 300];
    let mut index = 0;
    while index < 100 {
        text[index * 3] = b'0' + (index / 10) as u8;
        text[index * 3 + 2] = b'0' + (index % 10) as u8;
        index += 1;
    }
    text
};
static FRACTIONS_TEXT: &[u8; 300] = &FRACTIONS;

/// A complete HTTP response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HttpReply {
    pub status: StatusCode,
    /// The headers, without `Content-Length` (except where [`HttpReply::for_method`] set it for a HEAD).
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// The body; empty for 204.
    pub body: Bytes,
}

impl HttpReply {
    /// An answer without a body.
    #[must_use]
    pub fn empty(status: StatusCode) -> Self {
        Self {
            status,
            headers: Vec::with_capacity(4),
            body: Bytes::new(),
        }
    }

    /// An answer of JSON text.
    #[must_use]
    pub fn json(status: StatusCode, body: String) -> Self {
        Self::of(status, HeaderValue::from_static("application/json"), Bytes::from(body))
    }

    /// 200 with a document.
    ///
    /// # Panics
    /// If `document` can't be JSON, which the views of this module always can.
    #[must_use]
    pub fn document(document: &impl Serialize) -> Self {
        let body = serde_json::to_string(document).expect("views are JSON");
        Self::json(StatusCode::OK, body)
    }

    /// 200 with text of this type, for `/metrics`.
    #[must_use]
    pub fn text(content_type: &'static str, body: impl Into<Bytes>) -> Self {
        Self::of(StatusCode::OK, HeaderValue::from_static(content_type), body.into())
    }

    /// `/healthz`: the process answers.
    #[must_use]
    pub fn healthy() -> Self {
        Self::json(StatusCode::OK, "{\"status\":\"ok\"}".to_owned())
    }

    /// `/readyz`: 200 if this node's data can be relied on, else 503 with what it waits for.
    #[must_use]
    pub fn readiness(readiness: Result<(), String>) -> Self {
        match readiness {
            Ok(()) => Self::json(StatusCode::OK, "{\"status\":\"ready\"}".to_owned()),
            Err(reason) => Problem::new(Code::Unavailable, reason).reply(),
        }
    }

    /// Adapts the reply to the request's method. For HEAD the body is dropped, and its length is kept as a header.
    #[must_use]
    pub fn for_method(mut self, method: &Method) -> Self {
        if method == Method::HEAD && !self.body.is_empty() {
            self.headers.push((CONTENT_LENGTH, HeaderValue::from(self.body.len())));
            self.body = Bytes::new();
        }
        self
    }

    /// The value of a header, if it is there.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&HeaderValue> {
        self.headers
            .iter()
            .find(|header| header.0 == name)
            .map(|header| &header.1)
    }

    pub(crate) fn of(status: StatusCode, content_type: HeaderValue, body: Bytes) -> Self {
        let mut headers = Vec::with_capacity(8);
        headers.push((CONTENT_TYPE, content_type));
        Self { status, headers, body }.sandboxed()
    }

    /// Keeps a browser from running scripts in the body, which is served from the same origin as the web console.
    #[must_use]
    pub fn sandboxed(self) -> Self {
        self.with_policy("sandbox")
    }

    /// True if the body is a client's value, not a document of the node.
    pub(crate) fn is_stored(&self) -> bool {
        self.header(CONTENT_SECURITY_POLICY.as_str())
            .is_some_and(|policy| policy == VALUE_SANDBOX)
    }

    fn with_policy(mut self, policy: &'static str) -> Self {
        self.headers.extend([
            (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
            (CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy)),
        ]);
        self
    }

    /// 200 with a client's value and its type. A type that no header may hold (it came by another protocol) is not
    /// repeated.
    pub(crate) fn stored(content_type: &Bytes, data: Bytes) -> Self {
        let given = HeaderValue::from_maybe_shared(content_type.clone()).ok();
        let given = given.filter(|given| !given.is_empty());
        let mut headers = Vec::with_capacity(8);
        headers.push((CONTENT_TYPE, given.unwrap_or(HeaderValue::from_static(OCTET_STREAM))));
        let status = StatusCode::OK;
        let body = data;
        Self { status, headers, body }.with_policy(VALUE_SANDBOX)
    }

    /// A value has a raw form and a JSON form, and a cache must not give one for the other.
    pub(crate) fn push_vary(&mut self) {
        self.headers.push((VARY, HeaderValue::from_static("Accept")));
    }

    pub(crate) fn push_answered(&mut self, answered: Answered) {
        self.headers.push((names::TORC_ANSWERED.clone(), fraction(answered)));
        if answered.sloppy {
            let sloppy = (names::TORC_SLOPPY.clone(), HeaderValue::from_static("true"));
            self.headers.push(sloppy);
        }
    }

    pub(crate) fn push_context(&mut self, context: &ClientContext, seal: &Seal) {
        let token = HeaderValue::try_from(token::encode(context, seal)).expect("base64url is a legal header value");
        self.headers.push((names::TORC_CONTEXT.clone(), token));
    }
}

/// `a/n`. There are at most nine replicas.
fn fraction(answered: Answered) -> HeaderValue {
    let at = usize::from(answered.answered.min(9)) * 10 + usize::from(answered.n.min(9));
    let text = std::str::from_utf8(&FRACTIONS_TEXT[at * 3..at * 3 + 3]).expect("digits and a slash");
    HeaderValue::from_static(text)
}
