//! Request bodies with `Content-Encoding: gzip`. Their last four bytes say how long they are once unpacked, so memory
//! can be reserved first, and no more than that is ever unpacked.

use std::io::Read;

use flate2::bufread::GzDecoder;
use http::HeaderMap;
use http::header::CONTENT_ENCODING;
use torc_dynamodb::limits::REQUEST_BYTES_MAX;
use torc_dynamodb::{Error, ErrorKind, Result};

use crate::dynamodb::Refused;

/// The unpacked length that a gzip body declares; `None` if the body is not compressed.
///
/// # Errors
/// The body has another encoding than gzip, is malformed, or is too long.
pub fn unpacked_bytes(headers: &HeaderMap, body: &[u8]) -> Result<Option<usize>> {
    let codings = headers.get_all(CONTENT_ENCODING).iter().map(|value| value.as_bytes());
    let mut codings = codings.filter(|coding| !coding.is_empty() && !coding.eq_ignore_ascii_case(b"identity"));
    match (codings.next(), codings.next()) {
        (None, _) => return Ok(None),
        (Some(coding), None) if coding.eq_ignore_ascii_case(b"gzip") => {}
        (Some(_), _) => return Err(Error::validation("Content-Encoding can be gzip, and nothing else")),
    }
    let is_gzip = body.starts_with(&[0x1f, 0x8b]);
    if !is_gzip {
        return Err(malformed());
    }
    let length = body.last_chunk().ok_or_else(malformed)?;
    match u32::from_le_bytes(*length) as usize {
        bytes @ ..=REQUEST_BYTES_MAX => Ok(Some(bytes)),
        _ => Err(Refused::TooLarge.into()),
    }
}

/// Unpacks a gzip body. Don't call this on a thread that others wait for: a stream of empty blocks takes long and
/// yields nothing.
///
/// # Errors
/// The body is not exactly one gzip member of the declared length.
pub fn unpack(body: &[u8], unpacked_bytes: usize) -> Result<Vec<u8>> {
    let mut decoder = GzDecoder::new(body);
    let mut unpacked = vec![0; unpacked_bytes];
    decoder.read_exact(&mut unpacked).map_err(|_| malformed())?;
    // The read that finds the end also checks the checksum.
    let is_whole = matches!(decoder.read(&mut [0]), Ok(0)) && decoder.get_ref().is_empty();
    is_whole.then_some(unpacked).ok_or_else(malformed)
}

fn malformed() -> Error {
    let text = "The body has Content-Encoding: gzip, but is not one whole gzip member";
    Error::new(ErrorKind::Serialization, text)
}
