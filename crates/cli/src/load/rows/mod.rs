//! The row parser: turns a table or JSON objects into keys and values. It reads whatever it is given, and knows no node
//! or file.
//!
//! Values stay as they are typed: nothing is parsed as a number, trimmed or guessed. What could mean two things is a
//! [`Flaw`].

mod header;
mod objects;
mod spaces;
mod table;

use std::io::{self, Chain, Cursor, ErrorKind, Read};

use torc_core::base::limits::{TTL_SECONDS_MAX, VALUE_BYTES_MAX_MAX};

use crate::terminal::quoted;
use objects::Objects;
use table::Table;

/// The longest row in a file: the largest value of any bucket, with room for escapes.
const ROW_BYTES_MAX: usize = 32 << 20;
/// The beginning of a file, which shows its form and its header.
const SAMPLE_BYTES: u64 = 1 << 20;

/// The user's description of the file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layout {
    /// The column of the keys.
    pub key: String,
    /// What becomes of the other columns.
    pub shape: Shape,
    /// The column of the times to live.
    pub ttl: Option<String>,
    /// Without `ttl`, a column named `ttl` holds them if there is one.
    pub finds_ttl: bool,
    /// It is JSON, whatever it begins with.
    pub is_json: bool,
    /// `None` to detect it from the header.
    pub delimiter: Option<u8>,
    /// The names of the columns of a table without a header.
    pub columns: Vec<String>,
    /// Quotes are text like any other.
    pub has_no_quotes: bool,
    /// Whether spaces around cells are dropped; `None` if the user has not said.
    pub trims: Option<bool>,
}

/// Which part of a row becomes its key's value.
#[derive(Clone, Debug, Default)]
pub(crate) enum Shape {
    /// The cell of this column.
    Column(String),
    /// The rest of the row as a JSON object.
    #[default]
    Json,
    /// The rest of the row as a Redis hash.
    Hash,
}

/// One key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Row {
    /// The line on which the row begins, from 1.
    pub line: u64,
    /// Never empty.
    pub key: String,
    /// What the key gets.
    pub value: Value,
    /// The time to live, in seconds.
    pub ttl: Option<u64>,
}

/// What a key gets.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) enum Value {
    /// A cell, or a JSON string.
    Text(String),
    /// Any other JSON.
    Json(String),
    /// Fields and their values; at least one.
    Hash(Vec<(String, String)>),
}

/// Why the file can't be loaded.
#[derive(Debug)]
pub(crate) struct Flaw {
    /// The line number, from 1.
    pub line: u64,
    /// The cause, and what to do.
    pub why: String,
}

impl Flaw {
    fn new(line: u64, why: impl Into<String>) -> Self {
        Self { line, why: why.into() }
    }

    fn of_reading(line: u64, error: &io::Error) -> Self {
        let advice = if error.kind() == ErrorKind::InvalidData && error.to_string().contains("encoding") {
            "; name the right one, such as --encoding windows-1252 for the plain CSV of Excel in Western Europe and \
             the Americas"
        } else {
            ""
        };
        Self::new(line, format!("{error}{advice}"))
    }
}

/// Reads UTF-8 text.
pub(crate) struct Rows<R> {
    form: Form<Chain<Cursor<Vec<u8>>, R>>,
    layout: Layout,
    /// What is left out, or may surprise; each kind once.
    pub notes: Notes,
}

enum Form<R> {
    Table(Table<R>),
    Objects(Objects<R>),
}

/// What is left out of the file, or may surprise the user.
#[derive(Default)]
pub(crate) struct Notes {
    /// Lines above the header.
    pub title: Option<String>,
    /// Columns that are not loaded.
    pub unused: Option<String>,
    /// Spaces that are dropped, or that a key keeps.
    pub padded: Option<String>,
    /// Objects without the member that was named for the time to live.
    pub lasting: Option<String>,
}

/// A cell, or a member of an object.
#[derive(Clone, Copy)]
struct Cell<'a> {
    name: &'a str,
    text: &'a str,
    /// For a member of a JSON object, its value as written, with the quotes of a string. `None` in a table.
    json: Option<&'a str>,
}

/// The indexes of the cells that hold a row's key, value and time to live.
struct ColumnIndexes {
    key: usize,
    value: Option<usize>,
    ttl: Option<usize>,
}

impl<R: Read> Rows<R> {
    /// Finds the form, and the header of a table.
    pub(crate) fn new(mut text: R, layout: &Layout) -> Result<Self, Flaw> {
        let mut sample = Vec::new();
        let mut notes = Notes::default();
        let read = text.by_ref().take(SAMPLE_BYTES).read_to_end(&mut sample);
        read.map_err(|error| Flaw::of_reading(1 + line_breaks(&sample), &error))?;
        if sample.trim_ascii().is_empty() && (sample.len() as u64) < SAMPLE_BYTES {
            return Err(Flaw::new(1, "the file is empty"));
        }
        let is_table = layout.delimiter.is_some() || !layout.columns.is_empty();
        let form = if !is_table && (layout.is_json || objects::begin(&sample)) {
            Form::Objects(Objects::new(Cursor::new(sample).chain(text)))
        } else {
            let header = header::find(&sample, layout)?;
            notes.title = header.title.clone();
            if header.drops_spaces && layout.trims.is_none() {
                notes.padded = Some(
                    "spaces after a delimiter are dropped, as the header has them too; --spaces keep keeps them".into(),
                );
            }
            let rest = Cursor::new(sample.split_off(header.offset)).chain(text);
            Form::Table(Table::new(rest, &header, layout)?)
        };
        let layout = layout.clone();
        Ok(Self { form, layout, notes })
    }

    /// The next row that is not empty.
    pub(crate) fn next(&mut self) -> Result<Option<Row>, Flaw> {
        let Self { form, layout, notes } = self;
        let row = |line, cells: &[Cell<'_>], places: &ColumnIndexes| row(line, cells, places, layout, notes);
        match form {
            Form::Table(table) => table.next(row),
            Form::Objects(objects) => objects.next(layout, row),
        }
    }
}

impl ColumnIndexes {
    /// Finds the layout's columns among `names`. An exact match beats one that differs in case.
    fn find(names: &[&str], layout: &Layout, needs_ttl: bool) -> Result<Self, String> {
        let place = |wanted: &str| {
            let places =
                |is_same: &dyn Fn(&str) -> bool| Vec::from_iter((0..names.len()).filter(|&at| is_same(names[at])));
            let exact = places(&|name| name == wanted);
            match if exact.is_empty() {
                places(&|name| is_named(name, wanted))
            } else {
                exact
            }[..]
            {
                [] => Ok(None),
                [at] => Ok(Some(at)),
                _ => Err(format!("two columns are named {}; rename one", quoted(wanted))),
            }
        };
        let needed = |wanted: &str| place(wanted)?.ok_or_else(|| no_column(wanted, names));
        Ok(Self {
            key: needed(&layout.key)?,
            value: match &layout.shape {
                Shape::Column(name) => Some(needed(name)?),
                Shape::Json | Shape::Hash => None,
            },
            ttl: match &layout.ttl {
                Some(name) if needs_ttl => Some(needed(name)?),
                Some(name) => place(name)?,
                None if layout.finds_ttl => place("ttl")?,
                None => None,
            },
        })
    }

    fn has(&self, at: usize) -> bool {
        [Some(self.key), self.value, self.ttl].contains(&Some(at))
    }
}

fn row(
    line: u64,
    cells: &[Cell<'_>],
    places: &ColumnIndexes,
    layout: &Layout,
    notes: &mut Notes,
) -> Result<Row, String> {
    let key = cells[places.key];
    if key.json.is_some_and(|json| json.starts_with(['{', '[', 'n'])) {
        return Err(format!(
            "the key is {}; it must be a string or a number",
            quoted(key.text)
        ));
    }
    if key.text.trim().is_empty() {
        return Err(format!(
            "the key is empty (column {}); give the row one, or delete it",
            quoted(key.name)
        ));
    }
    if key.text.trim() != key.text && notes.padded.is_none() {
        notes.padded = Some(format!(
            "the key {} in line {line} keeps the space around it",
            quoted(key.text)
        ));
    }
    if let (Some(name), None, None) = (&layout.ttl, places.ttl, &notes.lasting) {
        notes.lasting = Some(format!("objects such as that in line {line} have no {}", quoted(name)));
    }
    let mut rest = (0..cells.len()).filter(|&at| !places.has(at)).map(|at| cells[at]);
    // A table's column without a name is empty, or numbers the rows.
    let named = rest.clone().filter(|cell| cell.json.is_some() || !cell.name.is_empty());
    let value = match places.value.map(|at| cells[at]) {
        Some(Cell { json: Some(json), .. }) if !json.starts_with('"') => Value::Json(json.to_owned()),
        Some(cell) => Value::Text(cell.text.to_owned()),
        None if named.clone().next().is_none() => return Err("the row has nothing but its key".into()),
        None if matches!(layout.shape, Shape::Hash) => {
            Value::Hash(named.map(|cell| (cell.name.to_owned(), cell.text.to_owned())).collect())
        }
        None => Value::Json(object(named)?),
    };
    let is_unused = |cell: &Cell<'_>| !cell.text.is_empty() && (places.value.is_some() || cell.name.is_empty());
    if notes.unused.is_none() && rest.clone().any(|cell| is_unused(&cell)) {
        let names = list(rest.by_ref().filter(is_unused).map(|cell| cell.name));
        let advice = places.value.map_or(
            "",
            |_| "; --key without --value loads all columns, and --ttl-column names one with times to live",
        );
        notes.unused = Some(format!("these columns are not loaded: {names}{advice}"));
    }
    Ok(Row {
        line,
        key: key.text.to_owned(),
        value,
        ttl: places.ttl.map_or(Ok(None), |at| ttl(cells[at]))?,
    })
}

/// The cells of a table become strings, so that 007 stays 007.
fn object<'a>(cells: impl Iterator<Item = Cell<'a>>) -> Result<String, String> {
    let mut json = Vec::new();
    let string = |json: &mut Vec<u8>, text: &str| serde_json::to_writer(json, text).expect("a vector grows");
    for cell in cells {
        // Escapes can make a text six times as long, so one that can't fit is not even written.
        if json.len() + cell.name.len() + cell.text.len() > VALUE_BYTES_MAX_MAX as usize {
            return Err(format!(
                "the row has more than {VALUE_BYTES_MAX_MAX} bytes as JSON, which no bucket takes; leave columns out"
            ));
        }
        json.push(if json.is_empty() { b'{' } else { b',' });
        string(&mut json, cell.name);
        json.push(b':');
        match cell.json {
            Some(written) => json.extend(written.as_bytes()),
            None => string(&mut json, cell.text),
        }
    }
    json.push(b'}');
    Ok(String::from_utf8(json).expect("it is made of text"))
}

fn ttl(cell: Cell<'_>) -> Result<Option<u64>, String> {
    match cell.text.trim() {
        text if text.is_empty() || cell.json == Some("null") => Ok(None),
        text => match whole_number(text) {
            Some(seconds @ 1..=TTL_SECONDS_MAX) => Ok(Some(seconds)),
            _ => Err(format!(
                "the time to live is {}; it can be whole seconds, 1 to {TTL_SECONDS_MAX}, or empty",
                quoted(text)
            )),
        },
    }
}

/// A spreadsheet may save 3600 as `3600.0`, `3600,00` or `3.6E+03`. `3.000` is refused, since it may mean 3 or 3000.
fn whole_number(text: &str) -> Option<u64> {
    let text = text.replace(',', ".");
    let is_grouped = |(whole, rest): (&str, &str)| whole.trim_start_matches('+').len() <= 3 && rest == "000";
    let number: f64 = text.parse().ok()?;
    (number.fract() == 0.0 && !text.split_once('.').is_some_and(is_grouped)).then_some(number as u64)
}

fn is_named(name: &str, wanted: &str) -> bool {
    let [name, wanted] = [name, wanted].map(|name| bare(name).chars().flat_map(char::to_lowercase));
    name.eq(wanted)
}

/// A name without the invisible characters around it.
fn bare(name: &str) -> &str {
    name.trim_matches(|character: char| character.is_whitespace() || ['\u{feff}', '\u{200b}'].contains(&character))
}

fn no_column(wanted: &str, names: &[&str]) -> String {
    let advice = if names.contains(&"record") && names.contains(&"values") {
        "this is an export, which `torc import` takes"
    } else if names == ["Item"] {
        "these are items of a DynamoDB table, which `torc import ddb.NAME` takes"
    } else {
        "--key and --value name the columns to load"
    };
    format!(
        "there is no column {}, only {}; {advice}",
        quoted(wanted),
        list(names.iter().copied())
    )
}

/// The first name that occurs twice.
fn repeated<'a>(names: &[&'a str]) -> Option<&'a str> {
    let mut sorted = names.to_vec();
    sorted.sort_unstable();
    sorted.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
}

fn list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    const NAMES_MAX: usize = 12;
    let mut names = names.map(quoted);
    let first = Vec::from_iter(names.by_ref().take(NAMES_MAX)).join(", ");
    if names.next().is_some() { first + ", …" } else { first }
}

/// LF, CRLF and CR count once each.
fn line_breaks(text: &[u8]) -> u64 {
    let is_break = |&at: &usize| text[at] == b'\r' && text.get(at + 1) != Some(&b'\n') || text[at] == b'\n';
    (0..text.len()).filter(is_break).count() as u64
}
