//! Text decoding: reads a file as UTF-8 however it was saved, with or without a byte order mark, in UTF-16, or in an
//! encoding that the user names. Nothing is replaced: an invalid byte is an error, after all the text before it.

use std::io::{self, BufRead, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};

/// Bytes that are decoded at a time.
const CHUNK_BYTES: u64 = 64 << 10;

/// How many bytes of a file's start `other_form` needs: the length of a tar header.
pub(crate) const MAGIC_BYTES: u64 = 512;

/// The magic bytes of files that are not text, or not in a form that can be read here.
const OTHER_FORMS: [(&[u8], &str); 13] = [
    (
        b"PK\x03\x04",
        "this is a zip archive or a workbook (.xlsx, .ods); unpack it, or save the sheet as CSV",
    ),
    (b"\xd0\xcf\x11\xe0", "this is a workbook (.xls); save the sheet as CSV"),
    (b"\x1f\x8b", "this is compressed with gzip; pipe it through `gzip -dc`"),
    (
        b"\x28\xb5\x2f\xfd",
        "this is compressed with zstd; pipe it through `zstd -dc`",
    ),
    (b"\xfd7zXZ\0", "this is compressed with xz; pipe it through `xz -dc`"),
    (
        b"\x50\x2a\x4d\x18",
        "this is compressed with pzstd; pipe it through `zstd -dc`",
    ),
    (
        b"\x04\x22\x4d\x18",
        "this is compressed with lz4; pipe it through `lz4 -dc`",
    ),
    (
        b"\x5d\0\0\x80\0",
        "this is compressed with lzma; pipe it through `xz -dc`",
    ),
    (
        b"\x1f\x9d",
        "this is compressed with compress; pipe it through `gzip -dc`",
    ),
    (b"7z\xbc\xaf\x27\x1c", "this is a 7z archive; unpack it"),
    (b"PAR1\x15", "this is Parquet; save it as CSV or JSON lines"),
    (b"\xff\xfe\0\0", "this is UTF-32; save it as UTF-8"),
    (b"\0\0\xfe\xff", "this is UTF-32; save it as UTF-8"),
];

/// What a file with this start is and what to do with it, if it is known to be no text.
pub(crate) fn other_form(start: &[u8]) -> Option<&'static str> {
    let has = |offset: usize, magic: &[u8]| start.get(offset..).is_some_and(|rest| rest.starts_with(magic));
    // The fourth byte is the level of compression.
    if has(0, b"BZh") && has(4, b"1AY&SY") {
        return Some("this is compressed with bzip2; pipe it through `bzip2 -dc`");
    }
    if has(257, b"ustar\0") || has(257, b"ustar  \0") {
        return Some("this is a tar archive; unpack it with `tar xf`");
    }
    let known = OTHER_FORMS.iter().find(|(magic, _)| has(0, magic));
    known.map(|(_, form)| *form)
}

/// The text of `R`. What is no text fails with [`io::ErrorKind::InvalidData`]. Any error comes after the text before
/// it, and again at each later read.
pub(crate) struct Text<R> {
    source: R,
    named: Option<&'static Encoding>,
    /// Chosen by the first chunk.
    decoder: Option<Decoder>,
    decoded: Vec<u8>,
    consumed: usize,
    has_ended: bool,
    flaw: Option<io::Error>,
}

impl<R: Read> Text<R> {
    /// Decodes `source`. A byte order mark overrides the encoding `named`.
    pub(crate) fn new(source: R, named: Option<&'static Encoding>) -> Self {
        Self {
            source,
            named,
            decoder: None,
            decoded: Vec::new(),
            consumed: 0,
            has_ended: false,
            flaw: None,
        }
    }

    fn decode_chunk(&mut self) {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES as usize);
        self.flaw = self.source.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk).err();
        self.has_ended = self.flaw.is_none() && (chunk.len() as u64) < CHUNK_BYTES;
        if self.decoder.is_none()
            && let Some(form) = other_form(&chunk)
        {
            self.flaw = Some(io::Error::new(io::ErrorKind::InvalidData, form));
            return;
        }
        let encoding = || self.named.unwrap_or_else(|| unmarked(&chunk)).new_decoder();
        let decoder = self.decoder.get_or_insert_with(encoding);
        let room = decoder.max_utf8_buffer_length_without_replacement(chunk.len());
        self.decoded.resize(room.expect("a chunk is short"), 0);
        let (result, _, length) = decoder.decode_to_utf8_without_replacement(&chunk, &mut self.decoded, self.has_ended);
        self.decoded.truncate(length);
        self.consumed = 0;
        if result != DecoderResult::InputEmpty && self.flaw.is_none() {
            let why = format!("the text is not in the encoding {}", decoder.encoding().name());
            self.flaw = Some(io::Error::new(io::ErrorKind::InvalidData, why));
        }
    }
}

impl<R: Read> BufRead for Text<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.decoded.len() {
            if let Some(flaw) = &self.flaw {
                return Err(io::Error::new(flaw.kind(), flaw.to_string()));
            }
            if self.has_ended {
                break;
            }
            self.decode_chunk();
        }
        Ok(&self.decoded[self.consumed..])
    }

    fn consume(&mut self, amount: usize) {
        self.consumed += amount;
    }
}

impl<R: Read> Read for Text<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

/// Guesses the encoding of text without a byte order mark. UTF-8 text has at most a stray zero byte. In UTF-16 every
/// delimiter, digit and line break has one, always on the same side.
fn unmarked(start: &[u8]) -> &'static Encoding {
    let zeros = |side| start.iter().skip(side).step_by(2).filter(|byte| **byte == 0).count();
    let is_high = |side: usize| zeros(side) > 4 * zeros(1 - side) && zeros(side) >= (start.len() / 32).max(4);
    match (is_high(0), is_high(1)) {
        (true, _) => UTF_16BE,
        (_, true) => UTF_16LE,
        _ => UTF_8,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8], named: Option<&'static Encoding>) -> (String, Option<String>) {
        let mut text = Vec::new();
        let flaw = Text::new(bytes, named).read_to_end(&mut text).err();
        (
            String::from_utf8(text).expect("UTF-8"),
            flaw.map(|flaw| flaw.to_string()),
        )
    }

    #[test]
    fn marks_and_utf_16_give_the_same_text_across_chunks() {
        for text in ["k,é\n".to_owned(), "key,Zoë 😀\n".repeat(20_000)] {
            for saved in [text.clone(), format!("\u{feff}{text}")] {
                let little = Vec::from_iter(saved.encode_utf16().flat_map(u16::to_le_bytes));
                let big = Vec::from_iter(saved.encode_utf16().flat_map(u16::to_be_bytes));
                for bytes in [saved.as_bytes(), &little, &big] {
                    assert!(read(bytes, None) == (text.clone(), None), "{:?}", &bytes[..4]);
                }
            }
        }
    }

    #[test]
    fn a_stray_zero_makes_no_utf_16() {
        assert_eq!(read(b"k,v\na,1\0\n", None), ("k,v\na,1\0\n".into(), None));
    }

    #[test]
    fn a_legacy_encoding_is_read_only_if_it_is_named() {
        let (before, flaw) = read(b"a\nZo\xeb\n", None);
        assert!(before == "a\nZo" && flaw.is_some_and(|flaw| flaw.contains("UTF-8")));
        assert_eq!(read(b"Zo\xeb", Some(encoding_rs::WINDOWS_1252)), ("Zoë".into(), None));
        assert!(read(b"PK\x03\x04", None).1.is_some_and(|flaw| flaw.contains("xlsx")));
    }
}
