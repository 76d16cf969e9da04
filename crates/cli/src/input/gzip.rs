//! Unpacks input that is compressed with gzip. The first bytes decide, not the name, so this works on a pipe too.

use std::io::{self, BufReader, Cursor, ErrorKind, Read};
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;

/// The first bytes of every member: RFC 1952, section 2.3.1.
pub(super) const MAGIC: [u8; 2] = [0x1f, 0x8b];

/// The content of `source`: all its members, one after the other, or itself if it is not compressed. A stream that is
/// cut short fails with [`ErrorKind::UnexpectedEof`], and a damaged one with [`ErrorKind::InvalidData`].
pub(crate) fn unpacked<'a>(mut source: impl Read + 'a) -> Box<dyn Read + 'a> {
    let mut start = Vec::new();
    // An error comes again when the content is read, and is reported there.
    let read = source.by_ref().take(MAGIC.len() as u64).read_to_end(&mut start);
    let is_packed = start == MAGIC;
    let has_ended = read.is_ok_and(|length| length < MAGIC.len());
    // After the end of input nothing more is read, because a terminal would wait for more.
    let rest = source.take(if has_ended { 0 } else { u64::MAX });
    let whole = Cursor::new(start).chain(rest);
    match is_packed {
        true => Box::new(Members(MultiGzDecoder::new(BufReader::new(whole)))),
        false => Box::new(whole),
    }
}

/// Returns `path`, or `path` with `.gz` appended if only that file exists.
pub(crate) fn found(path: PathBuf) -> PathBuf {
    let packed = path.with_added_extension("gz");
    if !path.exists() && packed.exists() {
        packed
    } else {
        path
    }
}

/// True if the name ends in `.gz`.
pub(crate) fn has_ending(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("gz"))
}

/// The path as it was before `gzip`.
pub(crate) fn without_ending(path: &Path) -> PathBuf {
    match has_ending(path) {
        true => path.with_extension(""),
        false => path.to_owned(),
    }
}

struct Members<R>(MultiGzDecoder<BufReader<R>>);

impl<R: Read> Read for Members<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => io::Error::new(ErrorKind::UnexpectedEof, "its gzip stream is cut short"),
            ErrorKind::InvalidInput | ErrorKind::InvalidData => {
                io::Error::new(ErrorKind::InvalidData, format!("its gzip stream is damaged ({error})"))
            }
            _ => error,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn member(text: &str) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(text.as_bytes()).expect("a vector grows");
        encoder.finish().expect("a vector grows")
    }

    fn read(bytes: &[u8]) -> Result<String, ErrorKind> {
        io::read_to_string(unpacked(bytes)).map_err(|error| error.kind())
    }

    #[test]
    fn all_members_are_read_and_a_cut_within_one_is_an_error() {
        let first = member("key,value\na,1\n");
        let second = member("b,2\n");
        let mut both = [&first[..], &second].concat();
        assert_eq!(read(&both).as_deref(), Ok("key,value\na,1\nb,2\n"));
        for length in (MAGIC.len()..both.len()).filter(|length| *length != first.len()) {
            assert_eq!(read(&both[..length]), Err(ErrorKind::UnexpectedEof), "{length}");
        }
        both[first.len() - 6] ^= 1;
        assert_eq!(read(&both), Err(ErrorKind::InvalidData));
        assert_eq!(read(b"k").as_deref(), Ok("k"));
    }
}
