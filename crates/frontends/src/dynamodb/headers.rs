//! The HTTP side of the DynamoDB port: classifies a request by its method and path, and builds the response's headers,
//! including those for CORS.

use crc_fast::{CrcAlgorithm, checksum};
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS, CONTENT_TYPE, ORIGIN, VARY,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use torc_dynamodb::Response;

type Headers = Vec<(HeaderName, HeaderValue)>;

// A name given as text would be parsed at each use.
static TARGET: HeaderName = HeaderName::from_static("x-amz-target");
static REQUEST_ID: HeaderName = HeaderName::from_static("x-amzn-requestid");
static CRC32: HeaderName = HeaderName::from_static("x-amz-crc32");
static JSON: HeaderValue = HeaderValue::from_static("application/x-amz-json-1.0");

const ID_DIGITS: &[u8; 32] = b"0123456789ABCDEFGHIJKLMNOPQRSTUV";
/// The length of a request id, the same as at AWS.
const ID_BYTES: usize = 52;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Asked {
    Operation,
    Health,
    /// A browser asks whether a page may send an operation.
    Preflight,
    /// The port serves no such method and path.
    Nothing,
}

#[must_use]
pub fn asked(method: &Method, path: &str, headers: &HeaderMap) -> Asked {
    match (method, path) {
        (&Method::POST, "/") => Asked::Operation,
        (&Method::GET | &Method::HEAD, "/") => Asked::Health,
        (&Method::OPTIONS, "/") if headers.contains_key(ORIGIN) => Asked::Preflight,
        _ => Asked::Nothing,
    }
}

/// The header that names the operation; empty if there is none.
#[must_use]
pub fn target(headers: &HeaderMap) -> &str {
    (headers.get(&TARGET)).map_or("", |value| value.to_str().unwrap_or_default())
}

/// The headers that every response has.
pub fn response_headers(body: &[u8], mut random: impl FnMut() -> u64) -> Headers {
    let mut id = [0; ID_BYTES];
    for digits in id.chunks_mut(12) {
        let bits = random();
        for (at, digit) in digits.iter_mut().enumerate() {
            *digit = ID_DIGITS[(bits >> (5 * at)) as usize % ID_DIGITS.len()];
        }
    }
    let id = HeaderValue::from_bytes(&id).expect("letters and digits");
    let crc = checksum(CrcAlgorithm::Crc32IsoHdlc, body);
    let crc = HeaderValue::from_str(itoa::Buffer::new().format(crc)).expect("digits");
    vec![
        (CONTENT_TYPE, JSON.clone()),
        (REQUEST_ID.clone(), id),
        (CRC32.clone(), crc),
    ]
}

/// True if the request comes from a web page of one of these origins.
#[must_use]
pub fn is_named(request: &HeaderMap, origins: &[String]) -> bool {
    let is_sender = |named: &String| {
        let origin = request.get(ORIGIN);
        origin.is_some_and(|origin| named == "*" || named.as_bytes().eq_ignore_ascii_case(origin.as_bytes()))
    };
    origins.iter().any(is_sender)
}

/// Lets the web page that sent the request, if one did, read the response.
pub fn push_cors(request: &HeaderMap, response: &mut Headers) {
    if let Some(origin) = request.get(ORIGIN) {
        // An SDK corrects its clock by the date.
        let exposed = HeaderValue::from_static("x-amzn-RequestId, x-amz-crc32, Date");
        response.push((ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone()));
        response.push((ACCESS_CONTROL_EXPOSE_HEADERS, exposed));
        response.push((VARY, HeaderValue::from_static("Origin")));
    }
}

/// Answers a preflight request: the page may send operations, with whatever headers it has asked for.
pub fn push_preflight(request: &HeaderMap, response: &mut Headers) {
    let wanted = request.get(ACCESS_CONTROL_REQUEST_HEADERS);
    response.extend(wanted.map(|wanted| (ACCESS_CONTROL_ALLOW_HEADERS, wanted.clone())));
    response.push((ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST")));
    response.push((ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("7200")));
}

/// The exception that a response names, such as `ValidationException`.
#[must_use]
pub fn error_name(response: &Response) -> Option<&str> {
    let rest = response.body.strip_prefix(br#"{"__type":""#)?;
    if response.status == 200 {
        return None;
    }
    let name = std::str::from_utf8(&rest[..memchr::memchr(b'"', rest)?]).ok()?;
    name.rsplit('#').next()
}
