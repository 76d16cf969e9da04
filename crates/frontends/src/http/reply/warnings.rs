//! Warnings about requests that are valid, but often not what the client meant, such as a query with `+` for a space.
//! They are carried out as written, and the reply carries the warning.

use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, HeaderValue};

use crate::http::reply::{HttpReply, names};

/// This text goes into JSON unescaped, so it must have no quotation mark or backslash.
const RAW_PLUS: &str = "'+' in a query is a plus sign, not a space; write a space as %20, and a plus sign as %2B";
const ENCODED_BODY: &str = "Content-Encoding is neither undone nor kept: the body is taken byte for byte";

/// The answer to this request, with `Torc-Warning` if there is something to warn of. A raw `+` makes a client miss
/// keys, so the node's own JSON documents also name it in the field `warning`.
#[must_use]
pub fn with_warning(mut reply: HttpReply, target: &str, headers: &HeaderMap) -> HttpReply {
    let warning = if target.split_once('?').is_some_and(|(_, query)| query.contains('+')) {
        RAW_PLUS
    } else if headers.get(CONTENT_ENCODING).is_some_and(|coding| coding != "identity") {
        ENCODED_BODY
    } else {
        return reply;
    };
    let header = (names::TORC_WARNING.clone(), HeaderValue::from_static(warning));
    reply.headers.push(header);
    if warning == RAW_PLUS && !reply.is_stored() {
        // Drop the `Content-Length` of a reply to HEAD: it was computed without the field `warning`.
        reply.headers.retain(|(name, _)| name != CONTENT_LENGTH);
        if let [fields @ .., b'}'] = &reply.body[..]
            && fields.starts_with(b"{\"")
        {
            reply.body = [fields, b",\"warning\":\"", warning.as_bytes(), b"\"}"].concat().into();
        }
    }
    reply
}
