//! Request bodies with `Content-Encoding: gzip`. Their last four bytes say how long they are once unpacked, so memory
//! can be reserved first, and no more than that is ever unpacked.

use std::io::Read;

use flate2::bufread::GzDecoder;
use http::HeaderMap;
use http::header::CONTENT_ENCODING;

/// Why a body is not unpacked. Its request has done nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Error {
    OtherCoding,
    /// The body is not exactly one gzip member of the length that it declares.
    Malformed,
    /// The body declares this length, which is above the limit.
    TooLarge(u64),
    /// The clients' memory budget has no room for the unpacked body.
    NoMemory,
}

pub const OTHER_CODING: &str = "Content-Encoding can be gzip, and nothing else";
pub const MALFORMED: &str = "Content-Encoding is gzip, but the body is not one whole gzip member";

/// The unpacked length that a gzip body declares; `None` if the body is not compressed.
///
/// # Errors
/// The body has another encoding than gzip, is malformed, or is longer than `bytes_max` once unpacked.
pub fn unpacked_bytes(headers: &HeaderMap, body: &[u8], bytes_max: usize) -> Result<Option<usize>, Error> {
    let lines = headers.get_all(CONTENT_ENCODING).iter();
    let codings = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b',').map(<[u8]>::trim_ascii));
    let mut codings = codings.filter(|coding| !coding.is_empty() && !coding.eq_ignore_ascii_case(b"identity"));
    let is_gzip = |coding: &[u8]| coding.eq_ignore_ascii_case(b"gzip") || coding.eq_ignore_ascii_case(b"x-gzip");
    match (codings.next(), codings.next()) {
        (Some(coding), None) if is_gzip(coding) && !body.is_empty() => {}
        (Some(_), _) if !body.is_empty() => return Err(Error::OtherCoding),
        _ => return Ok(None),
    }
    let length = body.strip_prefix(&[0x1f, 0x8b]).and_then(<[u8]>::last_chunk);
    match u32::from_le_bytes(*length.ok_or(Error::Malformed)?) {
        bytes if bytes as usize <= bytes_max => Ok(Some(bytes as usize)),
        bytes => Err(Error::TooLarge(bytes.into())),
    }
}

/// Unpacks a gzip body. Don't call this on a thread that others wait for: a stream of empty blocks takes long and
/// yields nothing.
///
/// # Errors
/// The body is not exactly one gzip member of the declared length.
pub fn unpack(body: &[u8], unpacked_bytes: usize) -> Result<Vec<u8>, Error> {
    let mut decoder = GzDecoder::new(body);
    let mut unpacked = vec![0; unpacked_bytes];
    decoder.read_exact(&mut unpacked).map_err(|_| Error::Malformed)?;
    // The read that finds the end also checks the checksum.
    let is_whole = matches!(decoder.read(&mut [0]), Ok(0)) && decoder.get_ref().is_empty();
    is_whole.then_some(unpacked).ok_or(Error::Malformed)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_packed_body_is_unpacked_no_further_than_it_says() {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&[7; 1_000]).expect("in memory");
        let packed = encoder.finish().expect("in memory");
        let headers = HeaderMap::from_iter([(CONTENT_ENCODING, "gzip".parse().expect("a value"))]);
        let unpacked = |body: &[u8]| unpack(body, unpacked_bytes(&headers, body, 2_000)?.expect("packed"));
        let saying = |bytes: u32| [&packed[..packed.len() - 4], &bytes.to_le_bytes()].concat();
        assert_eq!(unpacked(&packed), Ok(vec![7; 1_000]));
        assert_eq!(unpacked(&saying(2_001)), Err(Error::TooLarge(2_001)));
        for body in [saying(999), saying(2_000), packed.repeat(2), b"{\"a\":1}".to_vec()] {
            assert_eq!(unpacked(&body), Err(Error::Malformed));
        }
    }
}
