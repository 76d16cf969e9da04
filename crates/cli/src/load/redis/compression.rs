//! The RDB files that Valkey 9.2 compresses as a whole (`rdbcompression lz4` or `zstd`).
//!
//! ```text
//! "VCS" | version 1 | codec | 0 | 1 for RDB | a frame of LZ4 or Zstandard
//! ```

use std::io::{self, Cursor, ErrorKind, Read};

const MAGIC: &[u8] = b"VCS";
const HEADER_BYTES: u64 = 7;
const LZ4: u8 = 1;
const ZSTD: u8 = 2;

/// True for the first bytes of such a file. No text has a version's byte after the magic number.
pub(crate) fn is_start(start: &[u8]) -> bool {
    matches!(start.strip_prefix(MAGIC), Some([..b'\t', ..]))
}

/// The content of a file, which need not be compressed. A header of a later release fails with
/// [`ErrorKind::Unsupported`].
pub(crate) fn unpacked<'a>(mut source: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut header = Vec::new();
    source.by_ref().take(HEADER_BYTES).read_to_end(&mut header)?;
    if !is_start(&header) {
        return Ok(Box::new(Cursor::new(header).chain(source)));
    }
    match header[MAGIC.len()..] {
        [1, LZ4, 0, 1] => Ok(Box::new(lz4_flex::frame::FrameDecoder::new(source))),
        [1, ZSTD, 0, 1] => Ok(Box::new(zstd::Decoder::new(source)?.single_frame())),
        [_, _, _, _] => Err(io::Error::new(
            ErrorKind::Unsupported,
            "this release of Torc does not know its compression; upgrade Torc, or save it with `rdbcompression lz4`",
        )),
        _ => Err(ErrorKind::UnexpectedEof.into()),
    }
}
