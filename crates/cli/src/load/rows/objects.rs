//! JSON rows: a sequence of objects, each on one line or several, or the objects of one array.
//!
//! This finds where each object and each of its members ends, so that numbers stay as they are written. `serde_json`
//! validates them.

use std::borrow::Cow;
use std::io::{BufRead, BufReader, Read};

use serde::de::IgnoredAny;
use serde_json::Deserializer;

use super::{Cell, ColumnIndexes, Flaw, Layout, ROW_BYTES_MAX, Row, line_breaks, quoted, repeated};

/// The most members of a row, without those of the objects within it: twice as many as fit into a hash.
const MEMBERS_MAX: usize = 1 << 18;

/// Whether a file begins as JSON does, rather than with a title in brackets.
pub(crate) fn begin(sample: &[u8]) -> bool {
    let mut marks = sample.iter().filter(|byte| !byte.is_ascii_whitespace());
    matches!(
        (marks.next(), marks.next()),
        (Some(b'{'), Some(b'"' | b'}' | b'\'')) | (Some(b'['), Some(b'{' | b'[' | b']'))
    )
}

pub(crate) struct Objects<R> {
    text: BufReader<R>,
    line: u64,
    last_byte: u8,
    /// The line of a `[` whose `]` has yet to come.
    array: Option<u64>,
    object: Vec<u8>,
}

/// A member's name, its value as written, and that without the quotes and escapes of a string.
type Member<'a> = (Cow<'a, str>, &'a str, Cow<'a, str>);

impl<R: Read> Objects<R> {
    pub(crate) fn new(text: R) -> Self {
        Self {
            text: BufReader::new(text),
            line: 1,
            last_byte: 0,
            array: None,
            object: Vec::new(),
        }
    }

    /// Gives the next object that is not empty to `row`.
    pub(crate) fn next(
        &mut self,
        layout: &Layout,
        row: impl FnOnce(u64, &[Cell<'_>], &ColumnIndexes) -> Result<Row, String>,
    ) -> Result<Option<Row>, Flaw> {
        while self.find_object()? {
            let line = self.line;
            let flaw = |why| Flaw::new(line, why);
            self.read_object()?;
            let members = members(&self.object).map_err(flaw)?;
            if members.is_empty() {
                continue;
            }
            let names = Vec::from_iter(members.iter().map(|member| &*member.0));
            if let Some(name) = repeated(&names) {
                return Err(flaw(format!("the object has {} twice; remove one", quoted(name))));
            }
            // An object may lack its time to live, as a cell may be empty.
            let places = ColumnIndexes::find(&names, layout, false).map_err(flaw)?;
            let cells = members.iter().map(|(name, json, text)| Cell {
                name,
                text,
                json: Some(json),
            });
            return row(line, &Vec::from_iter(cells), &places).map(Some).map_err(flaw);
        }
        Ok(None)
    }

    /// Reads up to and including the next `{`, if there is one.
    fn find_object(&mut self) -> Result<bool, Flaw> {
        loop {
            match (self.byte()?, self.array) {
                (Some(b'{'), _) => return Ok(true),
                (Some(b'['), None) => self.array = Some(self.line),
                (Some(b']'), Some(_)) => self.array = None,
                // Files that were joined have their byte order marks in the middle, and DOS ends a file with Ctrl-Z.
                (Some(b' ' | b'\t' | b'\r' | b'\n' | b',' | 0xef | 0xbb | 0xbf | 0x1a), _) => {}
                (Some(_), _) => {
                    let why = "this is no JSON object; each row is one, such as {\"key\":\"k\",\"value\":\"v\"}, and \
                        JSON has no comments";
                    return Err(Flaw::new(self.line, why));
                }
                (None, Some(line)) => {
                    return Err(Flaw::new(
                        line,
                        "the array that begins here has no `]`: the file is cut short",
                    ));
                }
                (None, None) => return Ok(false),
            }
        }
    }

    /// Reads up to the matching `}`, or until it is clear that there is none.
    fn read_object(&mut self) -> Result<(), Flaw> {
        let line = self.line;
        let mut depth = 1_usize;
        let mut is_in_string = false;
        let mut is_escaped = false;
        self.object.clear();
        self.object.push(b'{');
        while depth > 0
            && self.object.len() <= ROW_BYTES_MAX
            && let Some(byte) = self.byte()?
        {
            self.object.push(byte);
            match (is_in_string, byte) {
                (true, b'\r' | b'\n') => break,
                (true, _) if is_escaped => is_escaped = false,
                (true, b'\\') => is_escaped = true,
                (_, b'"') => is_in_string = !is_in_string,
                (false, b'{') => depth += 1,
                (false, b'}') => depth -= 1,
                _ => {}
            }
        }
        let Err(error) = serde_json::from_slice::<IgnoredAny>(&self.object) else {
            return Ok(());
        };
        let why = if error.is_eof() && self.object.len() > ROW_BYTES_MAX {
            format!("the object has more than {ROW_BYTES_MAX} bytes")
        } else if error.is_eof() {
            "the object is not closed: the file is cut short".to_owned()
        } else {
            let before = self
                .object
                .split_inclusive(|byte| *byte == b'\n')
                .take(error.line().saturating_sub(1));
            let place = line + before.map(line_breaks).sum::<u64>();
            format!(
                "the object that begins here is no JSON: {} in line {place}",
                cause(&error)
            )
        };
        Err(Flaw::new(line, why))
    }

    fn byte(&mut self) -> Result<Option<u8>, Flaw> {
        let buffer = self
            .text
            .fill_buf()
            .map_err(|error| Flaw::of_reading(self.line, &error))?;
        let Some(&byte) = buffer.first() else { return Ok(None) };
        self.text.consume(1);
        self.line += u64::from(byte == b'\r' || byte == b'\n' && self.last_byte != b'\r');
        self.last_byte = byte;
        Ok(Some(byte))
    }
}

/// The members of an object that is known to be valid.
fn members(object: &[u8]) -> Result<Vec<Member<'_>>, String> {
    let mut rest = str::from_utf8(&object[1..]).map_err(|error| error.to_string())?;
    let mut next = || {
        rest = rest.trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
        let mut values = Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let json;
        (json, rest) = rest.split_at(values.byte_offset());
        Some(json)
    };
    let mut members = Vec::new();
    while let Some(name) = next()
        && let Some(json) = next()
    {
        if members.len() == MEMBERS_MAX {
            return Err(format!(
                "the object has more than {MEMBERS_MAX} members; give each key an object of its own"
            ));
        }
        members.push((text_of(name)?, json, text_of(json)?));
    }
    Ok(members)
}

fn text_of(json: &str) -> Result<Cow<'_, str>, String> {
    match json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(text) if text.contains('\\') => serde_json::from_str(json)
            .map(Cow::Owned)
            .map_err(|error| format!("the string {} is no Unicode text: {}", quoted(text), cause(&error))),
        Some(text) => Ok(text.into()),
        None => Ok(json.into()),
    }
}

/// The error without its position, which is relative to the object.
fn cause(error: &serde_json::Error) -> String {
    let told = error.to_string();
    told.rsplit_once(" at line ").map_or(&*told, |parts| parts.0).to_owned()
}
