//! Request bodies: reading one within the limits on length, time and memory, or refusing it unread.

use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Response, header};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use torc_frontends::gzip;
use torc_frontends::http::HttpReply;
use torc_host::http_response::respond;

use crate::shell::clients::{Client, Ending, MEMORY_RETRIES_MAX, MEMORY_RETRY_AFTER, Unverified};
use crate::shell::shards::Shard;

/// The most time that a client may go on sending a body that is refused.
const LINGER_TIME_MAX: Duration = Duration::from_secs(5);

/// A body that is not read to its end.
pub(super) struct Unread {
    pub why: Why,
    pub rest: Incoming,
    /// Some of it was read, so even a client that sent `Expect: 100-continue` is sending.
    pub is_begun: bool,
}

/// Why a body was not read to its end.
pub(super) enum Why {
    TooLarge,
    NoMemory,
    /// The client took too long to send the body.
    Late,
    /// Reading failed, with this error.
    Lost(String),
}

/// Answers a request without what is left of its body, and ends the connection.
pub(super) fn refuse(head: &Parts, reply: HttpReply, rest: Incoming, is_begun: bool) -> Response<Full<Bytes>> {
    let mut response = respond(reply);
    response
        .headers_mut()
        .insert(header::CONNECTION, HeaderValue::from_static("close"));
    // A client that waits for `100 Continue` sends nothing more. Any other is still sending, so its body is drained:
    // closing a connection with unread bytes resets it, which can lose the answer.
    if !rest.is_end_stream() && (is_begun || !head.headers.contains_key(header::EXPECT)) {
        tokio::task::spawn_local(tokio::time::timeout(LINGER_TIME_MAX, discard(rest)));
    }
    response
}

/// Reads a body to its end and keeps none of it. While somebody reads, hyper does not close the connection.
async fn discard(mut body: Incoming) {
    while let Some(Ok(_)) = body.frame().await {}
}

/// Reads the whole body, unless it is longer than `limit`, takes too long or exceeds the memory budget. `unverified` is
/// given if the request's signature can only be checked afterwards: such bodies share a smaller budget.
pub(super) async fn read(
    client: &Client,
    mut body: Incoming,
    limit: usize,
    unverified: Option<&Unverified<'_>>,
) -> Result<Bytes, Unread> {
    if body.is_end_stream() {
        return Ok(Bytes::new());
    }
    // Most bodies come in one piece, which is kept as it is.
    let mut first = Bytes::new();
    let mut whole = BytesMut::new();
    let mut is_begun = false;
    let why = loop {
        let read = first.len().max(whole.len());
        if read as u64 + body.size_hint().lower() > limit as u64 {
            break Why::TooLarge;
        }
        let next = std::future::poll_fn(|context| match client.ending() {
            Ending::Late => Poll::Ready(Err(Why::Late)),
            Ending::Never | Ending::Answered => Pin::new(&mut body).poll_frame(context).map(Ok),
        });
        let data = match next.await {
            Ok(None) => return Ok(if whole.is_empty() { first } else { whole.freeze() }),
            Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
            Ok(Some(Err(error))) => break Why::Lost(error.to_string()),
            Err(why) => break why,
        };
        is_begun = true;
        if read + data.len() > limit {
            break Why::TooLarge;
        }
        // So far the piece is only in hyper's buffer, which every connection has. It is kept, and more is read, only if
        // the budget allows.
        if !fits_budget(client, read + data.len(), unverified).await {
            break Why::NoMemory;
        }
        client.holds(read + data.len());
        if first.is_empty() {
            first = data;
            continue;
        }
        if whole.is_empty() {
            whole.extend_from_slice(&first);
        }
        whole.extend_from_slice(&data);
    };
    Err(Unread {
        why,
        rest: body,
        is_begun,
    })
}

/// Undoes the `Content-Encoding` of a body, if it has one. It may then have `limit` bytes.
pub(super) async fn unpack(
    shard: &Shard,
    client: &Client,
    headers: &HeaderMap,
    body: Bytes,
    limit: usize,
) -> Result<Bytes, gzip::Error> {
    let Some(bytes) = gzip::unpacked_bytes(headers, &body, limit)? else {
        return Ok(body);
    };
    if !fits_budget(client, body.len() + bytes, None).await {
        shard.shared.clients.memory_budget.refuse();
        return Err(gzip::Error::NoMemory);
    }
    client.holds(body.len() + bytes);
    let unpacked = tokio::task::spawn_blocking(move || gzip::unpack(&body, bytes)).await;
    unpacked.unwrap_or(Err(gzip::Error::Malformed)).map(Bytes::from)
}

/// True if the budget allows this many bytes. Waits a moment for others to free some.
async fn fits_budget(client: &Client, bytes: usize, unverified: Option<&Unverified<'_>>) -> bool {
    for _ in 0..MEMORY_RETRIES_MAX {
        if bytes <= client.may_hold() && unverified.is_none_or(|body| body.grow_to(bytes)) {
            return true;
        }
        tokio::time::sleep(MEMORY_RETRY_AFTER).await;
    }
    false
}
