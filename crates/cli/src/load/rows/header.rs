//! Header detection: a table's header is the first line in which some delimiter separates the requested columns.

use super::spaces::Unspaced;
use super::{Flaw, Layout, Shape, is_named, line_breaks, list, no_column, quoted};

/// The delimiters that are tried: those that spreadsheets and databases write.
const DELIMITERS: [u8; 4] = *b",;\t|";
/// How many lines are searched for the header. A title above it is short, and a line further down that looks like the
/// header is a row of a table that has none.
const TITLE_LINES_MAX: usize = 50;

/// Where a table begins.
pub(crate) struct Header {
    /// The byte offset of the header in the text, or of the first row if the user has named the columns.
    pub offset: usize,
    /// The line number at `offset`, from 1.
    pub line: u64,
    pub delimiter: u8,
    /// Spaces after a delimiter belong to it.
    pub drops_spaces: bool,
    /// A note about the lines above the header, which are left out.
    pub title: Option<String>,
}

/// Finds the header and the delimiter in `sample`, the beginning of a file.
pub(crate) fn find(sample: &[u8], layout: &Layout) -> Result<Header, Flaw> {
    let (start, declared) = declared_delimiter(sample).map_or((0, None), |(length, byte)| (length, Some(byte)));
    let delimiters = layout
        .delimiter
        .or(declared)
        .map_or(DELIMITERS.to_vec(), |only| vec![only]);
    let line_at = |offset| 1 + line_breaks(&sample[..offset]);
    let drops_spaces = |offset: usize, delimiter| {
        let names = first_record(&sample[offset..], delimiter, false, layout);
        let is_spaced = names.len() > 1 && names[1..].iter().all(|name| name.starts_with(' '));
        layout.trims.unwrap_or(is_spaced && layout.columns.is_empty())
    };
    let cells =
        |offset: usize, delimiter| first_record(&sample[offset..], delimiter, drops_spaces(offset, delimiter), layout);
    let filled = |cells: &[String]| cells.iter().filter(|cell| !cell.trim().is_empty()).count();
    let is_start = |&at: &usize| at == start || b"\r\n".contains(&sample[at - 1]);
    let has_text = |&at: &usize| {
        let mut line = sample[at..].iter().take_while(|byte| !b"\r\n".contains(byte));
        line.any(|byte| !delimiters.contains(byte) && !b" \t\"".contains(byte))
    };
    let starts = Vec::from_iter(
        (start..sample.len())
            .filter(is_start)
            .filter(has_text)
            .take(TITLE_LINES_MAX),
    );
    let first = starts.first().copied().unwrap_or(start);
    let header = |offset, delimiter, title| Header {
        offset,
        line: line_at(offset),
        delimiter,
        drops_spaces: drops_spaces(offset, delimiter),
        title,
    };
    if !layout.columns.is_empty() {
        let fits = |delimiter: &u8| cells(first, *delimiter).len() == layout.columns.len();
        return match Vec::from_iter(delimiters.iter().copied().filter(fits))[..] {
            [] => Ok(header(start, delimiters[0], None)),
            [delimiter] => Ok(header(start, delimiter, None)),
            _ => Err(Flaw::new(
                line_at(first),
                "several delimiters fit; name one with --delimiter",
            )),
        };
    }
    let found_in = |names: &[String]| {
        wanted(layout)
            .filter(|wanted| names.iter().any(|name| is_named(name, wanted)))
            .count()
    };
    let is_header = |names: &[String]| found_in(names) == wanted(layout).count() && filled(names) > 1;
    // What is most like a header, for the error: it has the most of the wanted columns, and then the most cells.
    let mut nearest = ((0, 0), first, Vec::new());
    for (offset, delimiter) in starts
        .iter()
        .flat_map(|&at| delimiters.iter().map(move |&byte| (at, byte)))
    {
        let names = cells(offset, delimiter);
        let found = found_in(&names);
        if is_header(&names) {
            // A title may name the key, as in `Sorted by,id`. An empty line sets it off from the header.
            if let Some(&next) = starts.iter().find(|&&at| line_at(at) > line_at(offset))
                && line_at(next) > line_at(offset) + 1
                && is_header(&cells(next, delimiter))
            {
                let why = format!(
                    "this line or line {} could be the header; delete the title, or the empty lines",
                    line_at(next)
                );
                return Err(Flaw::new(line_at(offset), why));
            }
            let title = (offset > first)
                .then(|| format!("what stands above the header in line {} is left out", line_at(offset)));
            return Ok(header(offset, delimiter, title));
        }
        if (found, filled(&names).min(2)) > nearest.0 {
            nearest = ((found, filled(&names).min(2)), offset, names);
        }
    }
    Err(Flaw::new(line_at(nearest.1), no_header(&nearest.2, layout)))
}

fn wanted(layout: &Layout) -> impl Iterator<Item = &String> {
    let value = match &layout.shape {
        Shape::Column(name) => Some(name),
        Shape::Json | Shape::Hash => None,
    };
    [&layout.key].into_iter().chain(value)
}

fn no_header(names: &[String], layout: &Layout) -> String {
    let names = Vec::from_iter(names.iter().map(String::as_str));
    let missing = wanted(layout).find(|wanted| !names.iter().any(|name| is_named(name, wanted)));
    match missing {
        Some(missing) if names.len() > 1 => {
            format!(
                "{}, and --columns those of a table without a header",
                no_column(missing, &names)
            )
        }
        _ => format!(
            "no header with {} and another column is found, only {}; if no comma, semicolon, tab or | stands between \
             the columns, give --delimiter",
            quoted(&layout.key),
            list(names.into_iter())
        ),
    }
}

/// Excel's first line `sep=;`: its length, and the delimiter.
fn declared_delimiter(sample: &[u8]) -> Option<(usize, u8)> {
    let length = sample.iter().position(|byte| b"\r\n".contains(byte))?;
    let line = &sample[..length];
    let (word, rest) = line.strip_prefix(b"\"").unwrap_or(line).split_at_checked(4)?;
    let delimiter = *rest.first().filter(|byte| byte.is_ascii() && **byte != b'"')?;
    let is_all = rest.iter().all(|byte| [delimiter, b'"'].contains(byte));
    (word.eq_ignore_ascii_case(b"sep=") && is_all).then_some((length, delimiter))
}

fn first_record(text: &[u8], delimiter: u8, drops_spaces: bool, layout: &Layout) -> Vec<String> {
    let text = Unspaced::new(text, drops_spaces.then_some(delimiter), !layout.has_no_quotes);
    let mut record = csv::ByteRecord::new();
    // Bytes in memory can't fail to be read, and records may have any length.
    let _ = super::table::reader(text, delimiter, layout).read_byte_record(&mut record);
    record
        .iter()
        .map(|cell| String::from_utf8_lossy(cell).into_owned())
        .collect()
}
