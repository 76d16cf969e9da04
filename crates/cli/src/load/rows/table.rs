//! CSV and TSV rows (RFC 4180, with any delimiter and line ending).
//!
//! The `csv` crate accepts any text: an unclosed quote swallows the rest of the file. So each record is checked against
//! the text that it was read from, which also gives its line number.

use std::io::{self, Read};

use csv::{Reader, ReaderBuilder, StringRecord};

use super::header::Header;
use super::spaces::{ScanState, Unspaced};
use super::{Cell, ColumnIndexes, Flaw, Layout, ROW_BYTES_MAX, Row, bare, is_named, line_breaks, quoted, repeated};

/// The size of the CSV reader's buffer, and so the most that it reads ahead of a record.
const BUFFER_BYTES: usize = 8 << 10;
/// More than any spreadsheet has.
const COLUMNS_MAX: usize = 1 << 15;

/// A table, after its header.
pub(crate) struct Table<R> {
    records: Records<R>,
    names: Vec<String>,
    places: ColumnIndexes,
    /// Columns whose name has spaces around it.
    padded: Vec<usize>,
    has_header: bool,
    trims: Option<bool>,
}

struct Records<R> {
    reader: Reader<Recorder<R>>,
    /// The record that was read last.
    record: StringRecord,
    /// Whether each cell of `record` was in quotes.
    is_quoted: Vec<bool>,
    has_quotes: bool,
    /// The line number of the first byte that the recorder keeps.
    line: u64,
}

/// Keeps what was read, from the end of the last record on.
struct Recorder<R> {
    text: Unspaced<R>,
    kept: Vec<u8>,
    /// Where `kept` begins in the text.
    offset: u64,
    /// The bytes of `kept` that belong to earlier records.
    done: usize,
    cells: CellCounter,
}

/// Counts the cells of a record while it is read, since the CSV reader takes eight bytes for each, without a bound.
struct CellCounter {
    delimiter: u8,
    has_quotes: bool,
    place: ScanState,
    bytes: usize,
    count: usize,
}

impl CellCounter {
    fn new(delimiter: u8, has_quotes: bool) -> Self {
        Self {
            delimiter,
            has_quotes,
            place: ScanState::LineStart,
            bytes: 0,
            count: 1,
        }
    }

    /// Counts on in a record that has grown since the last call.
    fn advance(&mut self, record: &[u8]) {
        for byte in &record[self.bytes..] {
            self.place = self.place.after(*byte, Some(self.delimiter), self.has_quotes);
            self.count += usize::from(self.place == ScanState::AfterDelimiter);
        }
        self.bytes = record.len();
    }
}

/// A CSV reader that treats the header as a record, and allows records of any length.
pub(crate) fn reader<R: Read>(text: R, delimiter: u8, layout: &Layout) -> Reader<R> {
    let mut builder = ReaderBuilder::new();
    builder.has_headers(false).flexible(true).buffer_capacity(BUFFER_BYTES);
    builder
        .delimiter(delimiter)
        .quoting(!layout.has_no_quotes)
        .from_reader(text)
}

impl<R: Read> Table<R> {
    /// `text` begins where `header` says.
    pub(crate) fn new(text: R, header: &Header, layout: &Layout) -> Result<Self, Flaw> {
        let mut records = Records::new(text, header, layout);
        let has_header = layout.columns.is_empty();
        let mut written = layout.columns.clone();
        if has_header && records.next()?.is_some() {
            written = records.record.iter().map(str::to_owned).collect();
        }
        let flaw = |why| Flaw::new(header.line, why);
        let names = Vec::from_iter(written.iter().map(|name| bare(name)));
        let places = ColumnIndexes::find(&names, layout, true).map_err(flaw)?;
        let named = Vec::from_iter(names.iter().copied().filter(|name| !name.is_empty()));
        if let Some(name) = repeated(&named)
            && places.value.is_none()
        {
            return Err(flaw(format!("two columns are named {}; rename one", quoted(name))));
        }
        let is_padded =
            |&at: &usize| has_header && has_padding(&written[at]) && (places.has(at) || places.value.is_none());
        Ok(Self {
            records,
            padded: (0..names.len()).filter(is_padded).collect(),
            names: names.into_iter().map(str::to_owned).collect(),
            places,
            has_header,
            trims: layout.trims,
        })
    }

    /// Gives the next record that is not empty to `row`.
    pub(crate) fn next(
        &mut self,
        row: impl FnOnce(u64, &[Cell<'_>], &ColumnIndexes) -> Result<Row, String>,
    ) -> Result<Option<Row>, Flaw> {
        // DOS ends a file with Ctrl-Z.
        let is_empty = |cell: &str| bare(cell).is_empty() || cell == "\x1a";
        while let Some(line) = self.records.next()? {
            if !self.records.record.iter().all(is_empty) {
                let row = self.cells().and_then(|cells| row(line, &cells, &self.places));
                return row.map(Some).map_err(|why| Flaw::new(line, why));
            }
        }
        Ok(None)
    }

    fn cells(&self) -> Result<Vec<Cell<'_>>, String> {
        let Records {
            record,
            is_quoted,
            has_quotes,
            ..
        } = &self.records;
        let name = |at: usize| self.names.get(at).map_or("", String::as_str);
        let is_bare = |at: usize| !is_quoted.get(at).is_some_and(|is_quoted| *is_quoted);
        let padded = self
            .padded
            .iter()
            .find(|&&at| is_bare(at) && record.get(at).is_some_and(has_padding));
        if let Some(&at) = padded
            && self.trims.is_none()
        {
            return Err(format!(
                "spaces stand around {}, as around the name of its column; say with --spaces keep or --spaces trim \
                 whether they belong to it",
                quoted(&record[at])
            ));
        }
        let columns = self
            .names
            .iter()
            .rposition(|name| !name.is_empty())
            .map_or(0, |last| last + 1);
        if record.len() < columns {
            return Err(format!(
                "the row has {} of {columns} cells; add what is missing, or put a value with a line break in quotes",
                record.len()
            ));
        }
        let mut cells = Vec::with_capacity(record.len());
        for (at, mut text) in record.iter().enumerate() {
            if self.trims == Some(true) && is_bare(at) {
                text = text.trim();
                if *has_quotes && text.starts_with('"') {
                    return Err(format!(
                        "a space stands before the quote of {}; remove it, or give --no-quotes",
                        quoted(text)
                    ));
                }
            }
            // Programs for statistics number the rows in a first column without a name.
            if at > 0 && name(at).is_empty() && !text.trim().is_empty() {
                return Err(format!(
                    "cell {} holds {}, and its column has no name; name it, or put a value with the delimiter in \
                     quotes",
                    at + 1,
                    quoted(text)
                ));
            }
            cells.push(Cell {
                name: name(at),
                text,
                json: None,
            });
        }
        if cells.len() < self.names.len() {
            cells.resize(
                self.names.len(),
                Cell {
                    name: "",
                    text: "",
                    json: None,
                },
            );
        }
        if self.has_header && cells.iter().all(|cell| is_named(cell.text, cell.name)) {
            return Err("the header stands here again, as in files that were joined; delete this line".into());
        }
        if record.get(0).is_some_and(|first| first.starts_with('\u{feff}')) {
            return Err(
                "the row begins with a byte order mark, as in files that were joined; delete it, or load them \
                one by one"
                    .into(),
            );
        }
        Ok(cells)
    }
}

fn has_padding(text: &str) -> bool {
    text.trim() != text
}

impl<R: Read> Records<R> {
    fn new(text: R, header: &Header, layout: &Layout) -> Self {
        let recorder = Recorder {
            text: Unspaced::new(
                text,
                header.drops_spaces.then_some(header.delimiter),
                !layout.has_no_quotes,
            ),
            kept: Vec::new(),
            offset: 0,
            done: 0,
            cells: CellCounter::new(header.delimiter, !layout.has_no_quotes),
        };
        Self {
            reader: reader(recorder, header.delimiter, layout),
            record: StringRecord::new(),
            is_quoted: Vec::new(),
            has_quotes: !layout.has_no_quotes,
            line: header.line - 1,
        }
    }

    /// Reads a record, and returns the line that it begins in.
    fn next(&mut self) -> Result<Option<u64>, Flaw> {
        let result = self.reader.read_record(&mut self.record);
        let end = self.reader.position().byte();
        let recorder = self.reader.get_mut();
        let kept = &recorder.kept[recorder.done..];
        let blank = kept.iter().take_while(|byte| b"\r\n".contains(byte)).count();
        let line = self.line + line_breaks(&kept[..blank]);
        if self.record.len().max(recorder.cells.count) > COLUMNS_MAX {
            return Err(Flaw::new(line, format!("the row has more than {COLUMNS_MAX} cells")));
        }
        match result.map_err(csv::Error::into_kind) {
            Ok(true) => {}
            Ok(false) => return Ok(None),
            Err(csv::ErrorKind::Io(error)) if error.kind() == io::ErrorKind::FileTooLarge => {
                return Err(Flaw::new(
                    line,
                    format!("the row has more than {ROW_BYTES_MAX} bytes; is a quote not closed?"),
                ));
            }
            Err(csv::ErrorKind::Io(error)) => return Err(Flaw::of_reading(self.line + line_breaks(kept), &error)),
            Err(_) => return Err(Flaw::new(line, "the text is not UTF-8")),
        }
        let written = &recorder.kept[recorder.done + blank..(end - recorder.offset) as usize];
        self.is_quoted.clear();
        if self.has_quotes && written.contains(&b'"') {
            check_quotes(&self.record, written, &mut self.is_quoted).map_err(|why| Flaw::new(line, why))?;
        }
        // The line ending stays with the next record, so that a CRLF is never counted in two halves.
        let length = written
            .iter()
            .rposition(|byte| !b"\r\n".contains(byte))
            .map_or(0, |last| last + 1);
        self.line = line + line_breaks(&written[..length]);
        recorder.done += blank + length;
        Ok(Some(line))
    }
}

/// Each cell that begins with a quote must be written as RFC 4180 would write it.
fn check_quotes(record: &StringRecord, mut written: &[u8], is_quoted: &mut Vec<bool>) -> Result<(), String> {
    for cell in record {
        let mut length = cell.len();
        is_quoted.push(written.starts_with(b"\""));
        if written.starts_with(b"\"") {
            let proper = format!("\"{}\"", cell.replace('"', "\"\""));
            if !written.starts_with(proper.as_bytes()) {
                return Err(format!(
                    "the quote before {} is not closed at the end of its cell; close it and double the quotes inside, \
                     or give --no-quotes if quotes are plain text in this file",
                    quoted(cell)
                ));
            }
            length = proper.len();
        }
        written = written.get(length + 1..).unwrap_or_default();
    }
    Ok(())
}

impl<R: Read> Read for Recorder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.done > 0 {
            self.cells = CellCounter::new(self.cells.delimiter, self.cells.has_quotes);
        }
        self.kept.drain(..self.done);
        self.offset += std::mem::take(&mut self.done) as u64;
        // The CSV reader asks for more only when it has used all, so `kept` is the start of one record.
        self.cells.advance(&self.kept);
        if self.kept.len() > ROW_BYTES_MAX || self.cells.count > COLUMNS_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        // An empty line is put first. Otherwise the CSV reader would drop a byte order mark, and its text would differ
        // from the recorded one.
        let is_first = self.offset == 0 && self.kept.is_empty();
        let length = if is_first {
            b"\n".as_slice().read(buffer)?
        } else {
            self.text.read(buffer)?
        };
        self.kept.extend(&buffer[..length]);
        Ok(length)
    }
}
