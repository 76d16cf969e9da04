//! Files of items in DynamoDB's JSON, one `{"Item":…}` on each line, plain or in gzip. Lines have nothing else, so that
//! AWS can import them; their count and check are in the schema file.

use std::fs::File;
use std::io::{BufRead, ErrorKind, Read};
use std::path::Path;

use serde_json::Value;

use super::line::{self, Flaw};
use crate::export_import::lines::misshapen;
use crate::export_import::proof::{self, Sum};
use crate::failure::Failure;
use crate::input::json::Bounds;
use crate::input::text::Text;
use crate::input::{gzip, unreadable};

/// More than the longest item has: 400 KiB of numbers like 1E125, which are printed with all their zeros.
const LINE_BYTES_MAX: usize = 32 << 20;
/// In an item whose JSON is longer, numbers are sent with exponents instead of zeros, or it might not fit a request.
const PLAIN_BYTES_MAX: usize = 4 << 20;
/// An item has 400 KiB, and each object in it counts for a byte at least.
const LINE_BOUNDS: Bounds = Bounds {
    bytes: LINE_BYTES_MAX,
    values: 1 << 20,
    objects: 410_000,
    string_bytes: LINE_BYTES_MAX,
};

pub(crate) struct Item {
    pub line: u64,
    /// Its attributes.
    pub json: String,
}

/// An item's JSON, the same however a program has formatted it. The item is added to the sum.
pub(crate) fn canonical(item: &mut Value, sum: &mut Sum) -> String {
    item.sort_all_objects();
    let json = item.to_string();
    sum.add(proof::digest("", "", &json));
    json
}

pub(crate) struct Reader<'a> {
    text: Text<Box<dyn Read + 'a>>,
    origin: &'a str,
    line: u64,
    pub sum: Sum,
    /// Where the file ends too early, if it does.
    pub cut: Option<String>,
}

impl<'a> Reader<'a> {
    /// `content` must be decompressed already. `origin` names the file in errors.
    pub(crate) fn new(content: Box<dyn Read + 'a>, origin: &'a str) -> Self {
        Self {
            text: Text::new(content, None),
            origin,
            line: 0,
            sum: Sum::default(),
            cut: None,
        }
    }

    pub(crate) fn next(&mut self) -> Result<Option<Item>, Failure> {
        let mut bytes = Vec::new();
        loop {
            bytes.clear();
            self.line += 1;
            match (self.text.by_ref().take(LINE_BYTES_MAX as u64)).read_until(b'\n', &mut bytes) {
                Ok(0) => return Ok(None),
                Ok(LINE_BYTES_MAX) => return Err(self.bad(&format!("it is longer than {LINE_BYTES_MAX} bytes"))),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                    self.cut = Some(format!("{}: {error}", self.origin));
                    return Ok(None);
                }
                Err(error) if error.kind() == ErrorKind::InvalidData => return Err(self.bad(&error.to_string())),
                Err(error) => return Err(unreadable(self.origin, &error)),
            }
            if let Err(why) = LINE_BOUNDS.check(&bytes) {
                let advice = misshapen(bytes.trim_ascii()).unwrap_or("a line holds one item, of at most 400 KiB");
                return Err(self.bad(&format!("{why}; {advice}")));
            }
            return match line::parse(&bytes) {
                Ok(None) => continue,
                Ok(Some(item)) => Ok(Some(self.item(item))),
                Err(Flaw::Cut) => {
                    self.cut = Some(at_line(self.line, self.origin, "the file is cut short in this line"));
                    Ok(None)
                }
                Err(Flaw::NoJson(text, error)) => {
                    Err(self.bad(misshapen(text).unwrap_or(&format!("it is not JSON ({error})"))))
                }
                Err(Flaw::NoItem(why)) => Err(self.bad(&why)),
            };
        }
    }

    fn item(&mut self, mut item: Value) -> Item {
        let mut json = canonical(&mut item, &mut self.sum);
        if json.len() > PLAIN_BYTES_MAX {
            line::shorten(&mut item);
            json = item.to_string();
        }
        Item { line: self.line, json }
    }

    pub(crate) fn bad(&self, why: &str) -> Failure {
        Failure::local("bad_line", at_line(self.line, self.origin, why))
    }
}

pub(crate) fn at_line(line: u64, origin: &str, why: &str) -> String {
    format!("line {line} of {origin}: {why}")
}

/// Reads the text of a schema file or a manifest, plain or in gzip, in UTF-8 or UTF-16.
pub(crate) fn whole_text(path: &Path, bounds: &Bounds) -> Result<String, Failure> {
    let text = File::open(path).and_then(|file| bounds.read(Text::new(gzip::unpacked(file), None)));
    text.map_err(|error| unreadable(&path.display().to_string(), &error))
}
