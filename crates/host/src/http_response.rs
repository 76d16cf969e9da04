//! Conversion of the HTTP frontend's replies into responses that hyper can send.

use bytes::Bytes;
use http::{HeaderMap, Response};
use http_body_util::Full;
use torc_frontends::http::HttpReply;

/// A reply as hyper sends it.
pub fn respond(reply: HttpReply) -> Response<Full<Bytes>> {
    respond_in(HeaderMap::new(), reply)
}

/// Like [`respond`], but reuses the memory of a map, whose headers it drops. hyper reads a connection's next request
/// into the map of its last response, so the request's own map serves the whole connection.
pub fn respond_in(mut headers: HeaderMap, reply: HttpReply) -> Response<Full<Bytes>> {
    headers.clear();
    for (name, value) in reply.headers {
        headers.append(name, value);
    }
    let mut response = Response::new(Full::new(reply.body));
    *response.status_mut() = reply.status;
    *response.headers_mut() = headers;
    response
}
