//! Warnings about requests that are valid, but often not what the client meant, such as a query with `+` for a space.
//! They are carried out as written, and the reply carries the warning.

use http::header::{CONTENT_LENGTH, HeaderValue};

use crate::http::reply::{HttpReply, names};

/// This text goes into JSON unescaped, so it must have no quotation mark or backslash.
const RAW_PLUS: &str = "'+' in a query is a plus sign, not a space; write a space as %20, and a plus sign as %2B";

/// The answer to this request, with `Torc-Warning` if there is something to warn of. A raw `+` makes a client miss
/// keys, so the node's own JSON documents also name it in the field `warning`.
#[must_use]
pub fn with_warning(mut reply: HttpReply, target: &str) -> HttpReply {
    if !target.split_once('?').is_some_and(|(_, query)| query.contains('+')) {
        return reply;
    }
    let header = (names::TORC_WARNING.clone(), HeaderValue::from_static(RAW_PLUS));
    reply.headers.push(header);
    if !reply.is_stored() {
        // Drop the `Content-Length` of a reply to HEAD: it was computed without the field `warning`.
        reply.headers.retain(|(name, _)| name != CONTENT_LENGTH);
        if let [fields @ .., b'}'] = &reply.body[..]
            && fields.starts_with(b"{\"")
        {
            reply.body = [fields, b",\"warning\":\"", RAW_PLUS.as_bytes(), b"\"}"]
                .concat()
                .into();
        }
    }
    reply
}
