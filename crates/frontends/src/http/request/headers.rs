//! Reads the request headers that several routes share.

use bytes::Bytes;
use http::HeaderMap;
use http::header::{ACCEPT, CONTENT_TYPE, HeaderName, HeaderValue};
use torc_core::base::id::ClientRequestId;

use crate::http::encoding::json::OCTET_STREAM;
use crate::http::reply::names;
use crate::http::reply::problem::Problem;

/// The value of a header that may be given only once.
pub(crate) fn only<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a HeaderValue>, Problem> {
    let mut values = headers.get_all(name).iter();
    let first = values.next();
    if values.next().is_some() {
        return Err(Problem::bad_request(format!(
            "the header {name} is given more than once"
        )));
    }
    Ok(first)
}

/// True if `Accept` is `application/json` alone, with or without a character set. A browser's or library's list of
/// every type that it knows does not count as a preference.
pub(crate) fn wants_json(headers: &HeaderMap) -> bool {
    let mut values = headers.get_all(ACCEPT).iter();
    let is_json = |value: &HeaderValue| {
        let mut parts = value.as_bytes().split(|&byte| byte == b';').map(<[u8]>::trim_ascii);
        let is_charset = |part: &[u8]| part.to_ascii_lowercase().starts_with(b"charset=") && !part.contains(&b',');
        parts
            .next()
            .is_some_and(|kind| kind.eq_ignore_ascii_case(b"application/json"))
            && parts.all(is_charset)
    };
    values.next().is_some_and(is_json) && values.next().is_none()
}

/// The client's request id, and the header value to echo.
pub(crate) fn request_id(headers: &HeaderMap) -> Result<(Option<ClientRequestId>, Option<HeaderValue>), Problem> {
    let Some(value) = only(headers, &names::TORC_REQUEST_ID)? else {
        return Ok((None, None));
    };
    match value.to_str().ok().and_then(ClientRequestId::parse) {
        Some(id) => Ok((Some(id), Some(value.clone()))),
        None => Err(Problem::bad_request(
            "Torc-Request-Id can be 1 to 64 of A-Z, a-z, 0-9, '_' and '-'",
        )),
    }
}

pub(crate) fn content_type(headers: &HeaderMap) -> Result<Bytes, Problem> {
    let value = only(headers, &CONTENT_TYPE)?;
    Ok(value.map_or_else(Bytes::new, |value| content_type_of(value.as_bytes())))
}

/// The stored form of a content type. The default type is stored as none.
pub(crate) fn content_type_of(text: &[u8]) -> Bytes {
    match text {
        b"application/json" => Bytes::from_static(b"application/json"),
        b"text/plain" => Bytes::from_static(b"text/plain"),
        _ if text == OCTET_STREAM.as_bytes() => Bytes::new(),
        _ => Bytes::copy_from_slice(text),
    }
}
