//! The tokens of a statement.

use crate::partiql::messages;
use crate::partiql::position::Position;
use crate::protocol::error::Result;

/// The symbols of two characters come first, so that the longest one matches.
const SYMBOLS: [&str; 26] = [
    "<<", ">>", "<=", ">=", "<>", "!=", "||", "<", ">", "=", "+", "-", "*", "/", "%", "(", ")", "[", "]", "{", "}",
    ",", ".", ":", ";", "?",
];

/// The keywords that are names only in double quotes. PartiQL reserves more, which no statement here can mistake.
const KEYWORDS: [&str; 51] = [
    "all",
    "and",
    "as",
    "asc",
    "at",
    "between",
    "by",
    "case",
    "cast",
    "cross",
    "delete",
    "desc",
    "distinct",
    "else",
    "end",
    "except",
    "exists",
    "false",
    "from",
    "full",
    "group",
    "having",
    "in",
    "inner",
    "insert",
    "intersect",
    "into",
    "is",
    "join",
    "left",
    "like",
    "limit",
    "missing",
    "not",
    "null",
    "on",
    "or",
    "order",
    "outer",
    "remove",
    "returning",
    "right",
    "select",
    "set",
    "table",
    "then",
    "true",
    "union",
    "update",
    "value",
    "where",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A keyword, normalized to lower case.
    Keyword(&'static str),
    Word(&'a str),
    /// An identifier in double quotes.
    Name(String),
    /// A string in single quotes.
    Text(String),
    /// A number without its sign.
    Number(&'a str),
    Symbol(&'static str),
    End,
}

/// Splits a statement into tokens, of which the last is `End`.
pub(super) fn tokenize(statement: &str) -> Result<Vec<(Token<'_>, Position)>> {
    let mut rest = statement;
    let mut line = 1;
    let mut column = 1;
    let mut tokens = Vec::new();
    while !rest.is_empty() {
        let (token, bytes) = first(rest).ok_or_else(|| messages::malformed(""))?;
        let (text, after) = rest.split_at(bytes);
        let length = text.chars().count();
        tokens.extend(token.map(|token| (token, Position { line, column, length })));
        for character in text.chars() {
            (line, column) = if character == '\n' {
                (line + 1, 1)
            } else {
                (line, column + 1)
            };
        }
        rest = after;
    }
    tokens.push((
        Token::End,
        Position {
            line,
            column,
            length: 0,
        },
    ));
    Ok(tokens)
}

/// The token with which the text begins, and its length in bytes. Whitespace and comments have a length but no token.
/// `None` if the text is malformed.
fn first(text: &str) -> Option<(Option<Token<'_>>, usize)> {
    let is_in_word = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$');
    let (token, bytes) = match text.as_bytes() {
        [b'-', b'-', ..] => return Some((None, text.find('\n').unwrap_or(text.len()))),
        [b'/', b'*', ..] => return Some((None, text[2..].find("*/")? + 4)),
        [byte, ..] if byte.is_ascii_whitespace() => return Some((None, 1)),
        [b'\'', ..] => quoted(text, '\'').map(|(text, bytes)| (Token::Text(text), bytes))?,
        [b'"', ..] => quoted(text, '"').map(|(name, bytes)| (Token::Name(name), bytes))?,
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => number(text).map(|text| (Token::Number(text), text.len()))?,
        [byte, ..] if is_in_word(byte) => {
            let word = &text[..text.bytes().take_while(is_in_word).count()];
            let keyword = KEYWORDS.into_iter().find(|keyword| keyword.eq_ignore_ascii_case(word));
            (keyword.map_or(Token::Word(word), Token::Keyword), word.len())
        }
        _ => {
            let symbol = SYMBOLS.into_iter().find(|symbol| text.starts_with(symbol))?;
            (Token::Symbol(symbol), symbol.len())
        }
    };
    Some((Some(token), bytes))
}

/// Reads a quoted text, in which a doubled quote stands for one. Returns its content and the bytes that it takes up.
fn quoted(text: &str, quote: char) -> Option<(String, usize)> {
    let mut content = String::new();
    let mut rest = text;
    loop {
        let (part, after) = rest[1..].split_once(quote)?;
        content.push_str(part);
        if !after.starts_with(quote) {
            return Some((content, text.len() - after.len()));
        }
        content.push(quote);
        rest = after;
    }
}

/// The number with which the text begins; `None` if its exponent, or that of its last digit, does not fit 32 bits.
fn number(text: &str) -> Option<&str> {
    let digits = |from: usize| text[from..].bytes().take_while(u8::is_ascii_digit).count();
    let mut end = digits(0);
    let mut places = 0;
    if text[end..].starts_with('.') {
        places = digits(end + 1);
        end += 1 + places;
    }
    if text[end..].starts_with(['e', 'E']) {
        let start = end + 1;
        let sign = usize::from(text[end + 1..].starts_with(['+', '-']));
        end = start + sign + digits(start + sign);
        i32::try_from(places)
            .ok()?
            .checked_sub(text[start..end].parse().ok()?)?;
    }
    Some(&text[..end])
}
