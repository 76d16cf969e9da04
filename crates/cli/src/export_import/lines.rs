//! The export format: writes and reads its JSON lines. `record` is what an import sends. The other fields show it to
//! people and programs, and a line in which they disagree with it is refused.
//!
//! A large key of a consistent bucket takes several lines, its *pieces*. `line`, `check` and `end` form a hash chain,
//! the *proof* that no line is lost or changed (`proof.rs`).

use std::borrow::Cow;
use std::io::{BufRead, ErrorKind, Read};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use torc_core::base::limits::IMPORT_BYTES_MAX;
use torc_core::base::time::Hlc;
use torc_core::model::causality::{LwwRecord, Payload, Record, codec};
use torc_core::model::key::FIELD_PREFIX;
use torc_frontends::http::percent_decode;
use torc_redis::Piece;

use super::proof::{self, Verifier};
use crate::failure::Failure;
use crate::input::json::Bounds;
use crate::input::text::Text;

/// The longest line: room for the largest record in base64, and for its values once more.
const LINE_BYTES_MAX: usize = 3 * IMPORT_BYTES_MAX;
/// The most values of a line, and items in a list of its record: many times the siblings that a key may have.
const ITEMS_MAX: usize = 1 << 18;
/// The longest string is a record in base64, in which a program may have escaped the slashes.
const LINE_BOUNDS: Bounds = Bounds {
    bytes: LINE_BYTES_MAX,
    values: ITEMS_MAX,
    objects: ITEMS_MAX,
    string_bytes: IMPORT_BYTES_MAX.div_ceil(2) * 3,
};
/// More than any key or sort key has, with all its bytes percent-encoded.
const NAME_BYTES_MAX: usize = 16 << 10;

/// One line. Key and sort key are percent-encoded; the record's stored form and the values are in base64.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Line<'a> {
    key: Option<Cow<'a, str>>,
    sort: Option<Cow<'a, str>>,
    /// The Redis type, in a consistent bucket.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    kind: Option<Cow<'a, str>>,
    /// Counts the lines of a key that has several. An import sends these in order.
    #[serde(skip_serializing_if = "Option::is_none")]
    piece: Option<u64>,
    values: Option<Vec<String>>,
    record: Option<Cow<'a, str>>,
    #[serde(skip_serializing)]
    line: Option<u64>,
    #[serde(skip_serializing)]
    check: Option<String>,
    #[serde(skip_serializing, default)]
    end: bool,
}

/// A record, decoded from its stored form.
pub(crate) enum Content {
    /// A record of an available bucket.
    Record(Record),
    /// A key of a consistent bucket, or a piece of a large one.
    Piece(Piece),
}

impl Content {
    /// `None` if it is damaged, or of a later release.
    pub(crate) fn decode(stored: &Bytes, is_consistent: bool) -> Option<Self> {
        if is_consistent {
            Piece::decode(stored).map(Self::Piece)
        } else {
            codec::decode_bounded(stored, ITEMS_MAX).ok().map(Self::Record)
        }
    }

    fn bucket_kind(&self) -> &'static str {
        match self {
            Self::Record(Record::Siblings(_)) => "siblings",
            Self::Record(Record::Lww(record)) if record.needs_merging() => "merge",
            Self::Record(Record::Lww(_)) => "lww",
            Self::Piece(_) => "consistent",
        }
    }
}

/// True if a bucket of this kind takes the export of one of the kind `exported`.
pub(crate) fn takes(kind: &str, exported: &str) -> bool {
    kind == exported || matches!((kind, exported), ("merge", "lww") | ("consistent", "lww" | "merge"))
}

impl<'a> Line<'a> {
    /// The line of a record, without its proof.
    pub(crate) fn new(key: &'a str, sort: &'a str, record: &'a str, content: &Content) -> Self {
        let value = |payload: &Payload| match payload {
            Payload::Value(value) => Some(STANDARD.encode(&value.data)),
            Payload::Tombstone | Payload::HashHead | Payload::SetHead | Payload::Member => None,
        };
        let mut line = Self::default();
        line.values = Some(match content {
            Content::Record(Record::Siblings(record)) => {
                Vec::from_iter(record.siblings.iter().filter_map(|sibling| value(&sibling.1.payload)))
            }
            Content::Record(Record::Lww(record)) => Vec::from_iter(value(&record.totalled(Hlc::ZERO).payload)),
            Content::Piece(piece) => {
                line.kind = Some(piece.type_name().into());
                line.piece = (piece.number > 0 || !piece.is_last).then_some(piece.number);
                Vec::from_iter(piece.value().map(|value| STANDARD.encode(value)))
            }
        });
        line.key = Some(key.into());
        line.sort = Some(sort.into());
        line.record = Some(record.into());
        line
    }

    /// The first field that disagrees with the record. Omitted fields are ignored.
    fn edited_field(&self, stored: &[u8], content: &Content) -> Option<&'static str> {
        let told = Line::new("", "", "", content);
        // A library of Redis functions takes its name from its source text, so a key that is not in that text was
        // edited.
        let is_renamed_library = told.kind.as_deref() == Some("library")
            && self
                .key
                .as_ref()
                .is_some_and(|key| memchr::memmem::find(stored, key.as_bytes()).is_none());
        let fields = [
            ("values", self.values.is_some() && self.values != told.values),
            ("type", self.kind.is_some() && self.kind != told.kind),
            ("piece", self.piece.is_some() && self.piece != told.piece),
            ("sort", told.kind.is_some() && self.sort != told.sort),
            ("key", is_renamed_library),
        ];
        fields.into_iter().find(|field| field.1).map(|field| field.0)
    }
}

/// A line that may be imported.
pub(crate) struct Entry {
    /// Its line number, from 1.
    pub number: u64,
    /// The key, percent-encoded.
    pub key: String,
    /// The sort key, percent-encoded.
    pub sort: String,
    /// The record in its stored form.
    pub record: Bytes,
    /// The decoded piece, if the key spans several lines.
    pub piece: Option<Piece>,
    /// The decoded record, if it is of an available bucket and goes into a consistent one (`conversion.rs`).
    pub to_convert: Option<Box<LwwRecord>>,
}

impl Entry {
    /// About the memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        self.key.len() + self.sort.len() + self.record.len()
    }
}

/// Reads an export, and checks each line before it gives it out.
pub(crate) struct Reader<R> {
    text: Text<R>,
    /// The file and its bucket, for errors.
    origin: String,
    /// The kind of the bucket that is imported into: `siblings`, `lww`, `merge` or `consistent`.
    bucket_kind: String,
    /// `--partial`: an incomplete export is noted in `gap`, and is no error.
    allows_part: bool,
    number: u64,
    /// Checks the hash chain of the lines read so far.
    pub verifier: Verifier,
    /// The first sign that the export is incomplete, if a partial one is allowed.
    pub gap: Option<String>,
    /// How many records of a partial import have a sort key that the bucket can't hold.
    pub left_out: u64,
    /// The highest revision of a consistent bucket that the lines so far have told.
    pub revision: Option<u64>,
}

impl<R: Read> Reader<R> {
    pub(crate) fn new(source: R, origin: &str, bucket_kind: &str, allows_part: bool) -> Self {
        Self {
            text: Text::new(source, None),
            origin: origin.to_owned(),
            bucket_kind: bucket_kind.to_owned(),
            allows_part,
            number: 0,
            verifier: Verifier::default(),
            gap: None,
            left_out: 0,
            revision: None,
        }
    }

    /// The next record; `None` at the end of the input. If the input ends before the export's last line, that is a
    /// *gap*, a sign of an incomplete export: an error unless `allows_part` is set.
    pub(crate) fn next(&mut self) -> Result<Option<Entry>, Failure> {
        let mut bytes = Vec::new();
        loop {
            bytes.clear();
            self.number += 1;
            match self
                .text
                .by_ref()
                .take(LINE_BYTES_MAX as u64)
                .read_until(b'\n', &mut bytes)
            {
                Ok(0) => break,
                Ok(LINE_BYTES_MAX) => return Err(self.bad(&format!("it is longer than {LINE_BYTES_MAX} bytes"))),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                    self.found_gap("incomplete", format!("{}: {error}", self.origin))?;
                    return Ok(None);
                }
                Err(error) if error.kind() == ErrorKind::InvalidData => return Err(self.bad(&error.to_string())),
                Err(error) => {
                    return Err(Failure::local(
                        "unreadable",
                        format!("cannot read {}: {error}", self.origin),
                    ));
                }
            }
            // Concatenated files have byte order marks in the middle.
            let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).trim_ascii();
            if text.is_empty() {
                continue;
            }
            check_size(text).map_err(|why| self.bad(&why))?;
            match serde_json::from_slice(text) {
                Ok(line) => {
                    if let Some(entry) = self.entry(line)? {
                        return Ok(Some(entry));
                    }
                }
                Err(error) if error.is_eof() && !bytes.ends_with(b"\n") => {
                    self.found_gap("bad_line", self.at_line("the file is cut short in this line"))?;
                }
                Err(error) => return Err(self.bad(&foreign(text, &error))),
            }
        }
        if let Err(why) = self.verifier.finish() {
            self.found_gap("incomplete", format!("{}: {why}", self.origin))?;
        }
        Ok(None)
    }

    fn entry(&mut self, line: Line<'_>) -> Result<Option<Entry>, Failure> {
        // The export of an empty bucket is one line without a record, and so is a bucket's revision.
        if line.line == Some(0) && line.key.is_none() && line.record.is_none() {
            if let Some(check) = &line.check {
                let revision = self.verifier.see_revision(check);
                let revision = revision.ok_or_else(|| self.bad("its `check` does not fit: the line was changed"))?;
                self.revision = self.revision.max(Some(revision));
            }
            return self.verify(&line, None).map(|()| None);
        }
        let key = self.name("key", line.key.as_deref())?;
        let sort = self.name("sort", line.sort.as_deref())?;
        let encoded = line.record.as_deref().unwrap_or_default();
        let record = STANDARD.decode(encoded).ok().filter(|record| !record.is_empty());
        let record = Bytes::from(record.ok_or_else(|| self.bad("it has no `record` in base64"))?);
        let content = self.content(&record)?;
        if let Some(field) = line.edited_field(&record, &content) {
            return Err(self.bad(&format!(
                "`{field}` says something else than `record`, which is what an import stores; undo the edit, and \
                 change the key after the import with `torc put` or `torc load`"
            )));
        }
        self.verify(&line, Some(proof::digest(&key, &sort, encoded)))?;
        if let Content::Piece(piece) = &content {
            self.revision = self.revision.max(Some(piece.stamp));
        }
        let mut entry = Entry {
            number: self.number,
            key,
            sort,
            record,
            piece: None,
            to_convert: None,
        };
        match content {
            Content::Piece(piece) if piece.number > 0 || !piece.is_last => entry.piece = Some(piece),
            Content::Record(Record::Lww(record)) if self.bucket_kind == "consistent" => {
                if percent_decode(&entry.sort).is_ok_and(|sort| sort.first().is_some_and(|it| *it != FIELD_PREFIX)) {
                    return self.leave_out_sort_key().map(|()| None);
                }
                entry.to_convert = Some(Box::new(record));
            }
            Content::Piece(_) | Content::Record(_) => {}
        }
        Ok(Some(entry))
    }

    /// Fails, unless `--partial` is given.
    fn leave_out_sort_key(&mut self) -> Result<(), Failure> {
        if !self.allows_part {
            let why = "the record has a sort key, and a consistent bucket has none; import it into an available one \
                       (`--all` creates that once you drop this one), or give --partial to leave such records out";
            return Err(Failure::local("bad_request", self.at_line(why)));
        }
        self.left_out += 1;
        Ok(())
    }

    /// Checks that a name is percent-encoded, since it goes into a URL path. The node checks exact lengths, which
    /// depend on the kind of bucket: a consistent one may hold the empty key.
    fn name(&self, field: &str, text: Option<&str>) -> Result<String, Failure> {
        if text.is_some_and(|text| text.len() > NAME_BYTES_MAX) {
            return Err(self.bad(&format!("its `{field}` has more than {NAME_BYTES_MAX} bytes")));
        }
        let is_encoded = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~%".contains(&byte);
        let name = text.filter(|text| text.bytes().all(is_encoded) && percent_decode(text).is_ok());
        let bad = || self.bad(&format!("it has no percent-encoded `{field}`"));
        name.map(str::to_owned).ok_or_else(bad)
    }

    fn content(&self, record: &Bytes) -> Result<Content, Failure> {
        let wanted = &self.bucket_kind;
        let is_consistent = self.bucket_kind == "consistent";
        let why = match Content::decode(record, is_consistent).or_else(|| Content::decode(record, !is_consistent)) {
            Some(content) if takes(wanted, content.bucket_kind()) => return Ok(content),
            Some(content) if content.bucket_kind() == "merge" => format!(
                "the record is of a counter or a set that merges, and this bucket is {wanted}; import it into one that \
                 is created with `--conflict merge`"
            ),
            Some(content) => format!(
                "the record is of a {} bucket, and this one is {wanted}; import it into one of its own kind",
                content.bucket_kind()
            ),
            None => "`record` is damaged, or of a later release".to_owned(),
        };
        Err(Failure::local("bad_request", self.at_line(&why)))
    }

    fn verify(&mut self, line: &Line<'_>, digest: Option<u64>) -> Result<(), Failure> {
        match self.verifier.see(line.line, line.check.as_deref(), line.end, digest) {
            Err(why) if self.gap.is_none() => self.found_gap("incomplete", self.at_line(&why)),
            Err(_) | Ok(()) => Ok(()),
        }
    }

    fn found_gap(&mut self, error: &str, why: String) -> Result<(), Failure> {
        if !self.allows_part {
            return Err(not_whole(error, &why));
        }
        self.gap.get_or_insert(why);
        Ok(())
    }

    fn at_line(&self, why: &str) -> String {
        format!("line {} of {}: {why}", self.number, self.origin)
    }

    fn bad(&self, why: &str) -> Failure {
        Failure::local("bad_line", self.at_line(why))
    }
}

/// Refuses a line that would take far more memory to parse than it has bytes.
fn check_size(line: &[u8]) -> Result<(), String> {
    if line.len() <= ITEMS_MAX {
        return Ok(());
    }
    let why = match LINE_BOUNDS.check(line) {
        Err(why) => why,
        // An error of the parser would repeat each such byte as an escape.
        Ok(()) if !line.is_ascii() || line.contains(&0x7f) => "it is not printable ASCII".into(),
        Ok(()) => return Ok(()),
    };
    let advice = misshapen(line).unwrap_or("it is no line of an export, and `torc load` takes your own CSV and JSON");
    Err(format!("{why}; {advice}"))
}

/// The failure for an incomplete export, which `--partial` would accept.
pub(crate) fn not_whole(error: &str, why: &str) -> Failure {
    Failure::local(error, format!("{why}; --partial imports what is there, as it reads"))
}

/// What is wrong with a file that has JSON, but not a record on each line.
pub(crate) fn misshapen(line: &[u8]) -> Option<&'static str> {
    if line.starts_with(b"[") {
        Some("it begins a JSON array, and an export has a record on each line; `jq -c '.[]'` makes those")
    } else if line == b"{" {
        Some("the record is spread over several lines; `jq -c .` puts each on one")
    } else if line.contains(&b'\r') {
        Some("the lines end in CR alone; save the file with LF or CRLF")
    } else {
        None
    }
}

/// Why a line that can't be parsed is no line of an export, with advice for the likely mistakes.
fn foreign(line: &[u8], error: &serde_json::Error) -> String {
    if let Some(why) = misshapen(line) {
        return why.into();
    }
    if line.starts_with(b"{\"Item\"") {
        return "it is an item of a DynamoDB table; import it into ddb.NAME".into();
    }
    let told = error.to_string();
    let why = told
        .split([',', '\n'])
        .next()
        .unwrap_or_default()
        .split(" at line ")
        .next();
    let why: String = why.unwrap_or_default().chars().take(200).collect();
    format!(
        "it is no line of an export ({why}); `torc export` writes those, and `torc load` takes your own CSV and JSON"
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use torc_core::model::causality;

    use super::*;
    use crate::export_import::proof::{NO_RECORDS, Prover};

    fn export(keys: &[&str]) -> String {
        let mut prover = Prover::default();
        let mut out = Vec::new();
        for key in keys {
            let record = Record::Lww(LwwRecord {
                payload: Payload::Value(causality::Value::plain(Bytes::from_static(b"12.5"))),
                ..LwwRecord::default()
            });
            let encoded = STANDARD.encode(codec::encode(&record));
            let line = serde_json::to_vec(&Line::new(key, "", &encoded, &Content::Record(record))).expect("JSON");
            prover.push(&line, proof::digest(key, "", &encoded), &mut out);
        }
        String::from_utf8([out, prover.finish().0].concat()).expect("text")
    }

    fn keys(text: &str, allows_part: bool) -> Result<String, String> {
        let mut reader = Reader::new(text.as_bytes(), "f", "lww", allows_part);
        let mut keys = String::new();
        while let Some(entry) = reader.next().map_err(|failure| failure.message().to_owned())? {
            keys += &entry.key;
        }
        Ok(keys)
    }

    fn edited(text: &str, edit: impl Fn(&mut Value)) -> String {
        let line = |line| {
            let mut line = serde_json::from_str(line).expect("JSON");
            edit(&mut line);
            format!("{line}\n")
        };
        text.lines().map(line).collect()
    }

    #[test]
    fn a_cut_at_any_byte_is_found_and_the_lines_before_it_can_be_had() {
        let whole = export(&["a", "b", "c"]);
        for length in 1..whole.len() - 1 {
            let cut = &whole[..length];
            assert!(keys(cut, false).is_err_and(|told| told.contains("cut short")), "{cut}");
            assert_eq!(keys(cut, true).as_deref(), Ok(&"abc"[..cut.matches('}').count()]));
        }
    }

    #[test]
    fn lines_that_are_lost_moved_or_of_another_export_are_found() {
        let both = export(&["a", "b", "c"]) + &export(&["x", "y", "z"]);
        let lines = Vec::from_iter(both.split_inclusive('\n'));
        for order in [
            &[1, 2][..],
            &[0, 2],
            &[1, 0, 2],
            &[0, 1, 1, 2],
            &[0, 4, 5],
            &[0, 3, 4, 5],
            &[0, 1, 2, 5],
        ] {
            let text = String::from_iter(order.iter().map(|&at| lines[at]));
            assert!(
                keys(&text, false).is_err_and(|told| told.contains("--partial")),
                "{order:?}"
            );
            assert_eq!(keys(&text, true).map(|keys| keys.len()), Ok(order.len()));
        }
        assert_eq!(keys(&(both + NO_RECORDS), false).as_deref(), Ok("abcxyz"));
    }

    #[test]
    fn an_export_may_be_formatted_anew_or_lack_its_proof_altogether() {
        let whole = export(&["a", "b"]);
        let saved = format!("\u{feff}{}\r\n", edited(&whole, |_| {}).replace('\n', "\r\n\r\n"));
        let is_older = |field: &String, _: &mut Value| !["line", "check", "end"].contains(&field.as_str());
        let older = edited(&whole, |line| line.as_object_mut().expect("an object").retain(is_older));
        for text in [saved, older] {
            assert_eq!(keys(&text, false).as_deref(), Ok("ab"));
        }
    }

    #[test]
    fn an_edited_line_is_imported_as_it_reads_or_refused() {
        let with = |field: &str, value: Value| edited(&export(&["a"]), |line| line[field] = value.clone());
        for (field, value) in [
            ("values", json!([STANDARD.encode("99.9")])),
            ("values", json!([])),
            ("type", json!("hash")),
            ("piece", json!(1)),
            ("ttl", json!(60)),
            ("key", json!("a/b")),
        ] {
            assert!(
                keys(&with(field, value), true).is_err_and(|told| told.contains(field)),
                "{field}"
            );
        }
        for field in ["key", "sort"] {
            assert!(keys(&with(field, json!("b")), false).is_err_and(|told| told.contains("changed")));
        }
        assert_eq!(keys(&with("key", json!("b")), true).as_deref(), Ok("b"));
    }

    /// Backups written with these checksums must still verify.
    #[test]
    fn the_checks_stay_as_they_are() {
        let mut prover = Prover::default();
        let mut out = Vec::new();
        prover.push(b"{\"key\":\"a\"}", proof::digest("a", "s", "AAAA"), &mut out);
        prover.push(b"{\"key\":\"b\"}", proof::digest("b", "", "AQID"), &mut out);
        let text = String::from_utf8([out, prover.finish().0].concat()).expect("text");
        let lines = [
            r#"{"key":"a","line":1,"check":"44c653545b8e6b98"}"#,
            r#"{"key":"b","line":2,"check":"5e57aad75d3e5a56","end":true}"#,
        ];
        assert!(text.lines().eq(lines), "{text}");
    }
}
