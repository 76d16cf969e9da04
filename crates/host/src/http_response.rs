//! Conversion of the HTTP frontend's replies into responses that hyper can send.

use bytes::Bytes;
use http::Response;
use http_body_util::Full;
use torc_frontends::http::HttpReply;

/// A reply as hyper sends it.
pub fn respond(reply: HttpReply) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(reply.body));
    *response.status_mut() = reply.status;
    for (name, value) in reply.headers {
        response.headers_mut().append(name, value);
    }
    response
}
