//! Bounds on JSON, which are checked before it is parsed. Its length alone bounds too little: parsed, an object of
//! seven bytes takes hundreds.

use std::io::{self, Read};

/// What a JSON text may hold.
pub(crate) struct Bounds {
    pub bytes: usize,
    /// Members of objects and elements of arrays. An empty object or array counts as having one.
    pub values: usize,
    pub objects: usize,
    /// The parser's errors repeat a string, with escapes.
    pub string_bytes: usize,
}

impl Bounds {
    /// Reads a whole text that is within these bounds.
    pub(crate) fn read(&self, source: impl Read) -> io::Result<String> {
        let mut text = Vec::new();
        source.take(self.bytes as u64 + 1).read_to_end(&mut text)?;
        self.check(&text).map_err(io::Error::other)?;
        String::from_utf8(text).map_err(io::Error::other)
    }

    /// The error names the bound that the text exceeds. Whether it is JSON is left to the parser.
    pub(crate) fn check(&self, mut text: &[u8]) -> Result<(), String> {
        if text.len() > self.bytes {
            return Err(format!("it is longer than {} bytes", self.bytes));
        }
        let mut values = 0;
        let mut objects = 0;
        while let Some(&byte) = text.split_off_first() {
            values += usize::from(matches!(byte, b',' | b'[' | b'{'));
            objects += usize::from(byte == b'{');
            if values > self.values {
                return Err(format!("it has more than {} JSON values", self.values));
            }
            if objects > self.objects {
                return Err(format!("it has more than {} JSON objects", self.objects));
            }
            if byte == b'"' {
                let length = string_length(text);
                if length > self.string_bytes {
                    return Err(format!("it has a string of more than {} bytes", self.string_bytes));
                }
                text = text.get(length + 1..).unwrap_or_default();
            }
        }
        Ok(())
    }
}

/// The bytes before the first quote that is not escaped.
fn string_length(text: &[u8]) -> usize {
    let mut escaped = None;
    for at in memchr::memchr2_iter(b'"', b'\\', text) {
        match text[at] {
            _ if escaped == Some(at) => {}
            b'"' => return at,
            _ => escaped = Some(at + 1),
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bound_holds_exactly_and_nothing_within_a_string_counts() {
        let bounds = Bounds {
            bytes: 24,
            values: 3,
            objects: 1,
            string_bytes: 8,
        };
        for text in [r#"{"a":"\"{,[,\\","b":[1]}"#, r#"["cut\"#] {
            assert_eq!(bounds.read(text.as_bytes()).unwrap(), text);
        }
        for (text, why) in [
            (r#"["\\",2,3,4]"#, "3 JSON values"),
            (r#"{"a":{}}"#, "1 JSON objects"),
            (r#""123456789""#, "more than 8 bytes"),
            ("1234567890123456789012345", "longer than 24 bytes"),
        ] {
            assert!(
                bounds.read(text.as_bytes()).unwrap_err().to_string().contains(why),
                "{text}"
            );
        }
    }
}
