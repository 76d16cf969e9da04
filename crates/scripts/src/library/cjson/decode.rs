//! `cjson.decode`.

use crate::library::buffer::Buffer;
use crate::library::cjson::Setting;
use crate::library::native::one;
use crate::number;
use crate::vm::call::{Call, Results};
use crate::vm::table::Table;
use crate::vm::value::Value;
use crate::vm::{Fault, Result};

pub(crate) fn decode(call: &Call) -> Results {
    call.check(call.count() == 1, 1, "expected 1 argument")?;
    let text = call.text(1)?;
    if text.get(..2).is_some_and(|start| start.contains(&0)) {
        return Err(call.error("JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut reader = Reader {
        call,
        text: &text,
        start: 0,
        at: 0,
    };
    let value = reader.token().and_then(|token| reader.value(token, 1))?;
    reader.expect(END, "the end")?;
    one(value)
}

const END: u8 = 0;

enum Token {
    /// One of `{}[]:,` or `END`.
    Mark(u8),
    Value(Value),
    Invalid(&'static str),
}

struct Reader<'a> {
    call: &'a Call<'a>,
    text: &'a [u8],
    /// Where the last token begins, or where it is invalid.
    start: usize,
    at: usize,
}

impl Reader<'_> {
    fn value(&mut self, token: Token, depth: usize) -> Result<Value> {
        self.call.vm.descend()?;
        match token {
            Token::Value(value) => Ok(value),
            Token::Mark(b'{' | b'[') if depth > Setting::DecodeDepth.number(self.call) => {
                Err(self.call.error(format!(
                    "Found too many nested data structures ({depth}) at character {}",
                    self.at
                )))
            }
            Token::Mark(b'{') => self.table(b'}', "comma or object end", depth + 1),
            Token::Mark(b'[') => self.table(b']', "comma or array end", depth + 1),
            other => Err(self.unexpected(&other, "value")),
        }
    }

    fn table(&mut self, closer: u8, expected: &str, depth: usize) -> Result<Value> {
        let table = Table::new();
        for position in 1usize.. {
            let (key, token) = match self.token()? {
                Token::Mark(mark) if mark == closer && position == 1 => break,
                token if closer == b']' => (position.into(), token),
                Token::Value(key @ Value::Text(_)) => (key, self.expect(b':', "colon").and_then(|()| self.token())?),
                other => return Err(self.unexpected(&other, "object key string")),
            };
            table.set_in(self.call.vm, key, self.value(token, depth)?)?;
            match self.token()? {
                Token::Mark(b',') => {}
                Token::Mark(mark) if mark == closer => break,
                other => return Err(self.unexpected(&other, expected)),
            }
        }
        Ok(table.into())
    }

    fn expect(&mut self, wanted: u8, expected: &str) -> Result<()> {
        match self.token()? {
            Token::Mark(mark) if mark == wanted => Ok(()),
            other => Err(self.unexpected(&other, expected)),
        }
    }

    fn token(&mut self) -> Result<Token> {
        self.skip(|byte| b" \t\r\n".contains(&byte))?;
        self.start = self.at;
        let rest = &self.text[self.at..];
        let (token, length) = match rest.first().copied().unwrap_or(END) {
            END => (Token::Mark(END), 0),
            mark @ (b'{' | b'}' | b'[' | b']' | b':' | b',') => (Token::Mark(mark), 1),
            b'"' => return self.string(),
            _ if rest.starts_with(b"true") => (Token::Value(true.into()), 4),
            _ if rest.starts_with(b"false") => (Token::Value(false.into()), 5),
            _ if rest.starts_with(b"null") => (Token::Value(Value::Null), 4),
            _ => return self.number(),
        };
        self.at += length;
        Ok(token)
    }

    fn skip(&mut self, is_wanted: impl Fn(u8) -> bool) -> Result<&[u8]> {
        let start = self.at;
        while self.text.get(self.at).is_some_and(|&byte| is_wanted(byte)) {
            self.call.vm.tick()?;
            self.at += 1;
        }
        Ok(&self.text[start..self.at])
    }

    /// Reads a number. Unless the script turns `decode_invalid_numbers` off, it may be any that C reads: `+1`, `0x10`,
    /// `inf`.
    fn number(&mut self) -> Result<Token> {
        let is_lenient = Setting::DecodeInvalid.value(self.call).is_true();
        let word = self.skip(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))?;
        let digits = word.strip_prefix(b"-").unwrap_or(word);
        let is_json = matches!(digits, [b'1'..=b'9', ..] | [b'0'] | [b'0', b'.' | b'e' | b'E', ..]);
        Ok(match (number::parse(word), word) {
            (Some(number), _) if is_json || (is_lenient && word[0] != b'.') => Token::Value(number.into()),
            (_, [b'-' | b'0'..=b'9', ..]) => Token::Invalid("invalid number"),
            _ => Token::Invalid("invalid token"),
        })
    }

    fn string(&mut self) -> Result<Token> {
        let mut out = Buffer::new(self.call.vm);
        self.at += 1;
        let flaw = loop {
            out.push(self.skip(|byte| !matches!(byte, b'"' | b'\\' | END))?)?;
            let (letter, length) = match self.text[self.at..] {
                [b'"', ..] => {
                    self.at += 1;
                    return Ok(Token::Value(out.into()));
                }
                [b'\\', b'u', ..] => match unicode(&self.text[self.at..]) {
                    Some(letter) => (letter, 6 * letter.len_utf16()),
                    None => break "invalid unicode escape code",
                },
                [b'\\', ref rest @ ..] => match rest.first().and_then(|byte| memchr::memchr(*byte, b"\"\\/btnfr")) {
                    Some(index) => (b"\"\\/\x08\t\n\x0c\r"[index].into(), 2),
                    None => break "invalid escape code",
                },
                _ => break "unexpected end of string",
            };
            out.push(letter.encode_utf8(&mut [0; 4]))?;
            self.at += length;
        };
        self.start = self.at;
        Ok(Token::Invalid(flaw))
    }

    fn unexpected(&self, token: &Token, expected: &str) -> Fault {
        let found = match token {
            Token::Mark(b'{') => "T_OBJ_BEGIN",
            Token::Mark(b'}') => "T_OBJ_END",
            Token::Mark(b'[') => "T_ARR_BEGIN",
            Token::Mark(b']') => "T_ARR_END",
            Token::Mark(b':') => "T_COLON",
            Token::Mark(b',') => "T_COMMA",
            Token::Mark(_) => "T_END",
            Token::Value(Value::Text(_)) => "T_STRING",
            Token::Value(Value::Number(_)) => "T_NUMBER",
            Token::Value(Value::Bool(_)) => "T_BOOLEAN",
            Token::Value(_) => "T_NULL",
            Token::Invalid(flaw) => flaw,
        };
        self.call.error(format!(
            "Expected {expected} but found {found} at character {}",
            self.start + 1
        ))
    }
}

/// Decodes the `\u` escape at the start of the text, or two of them if they form a surrogate pair.
fn unicode(text: &[u8]) -> Option<char> {
    let (escapes, _) = text.as_chunks::<6>();
    let units = escapes.iter().map_while(|escape| {
        let digits = escape.strip_prefix(b"\\u")?.iter().map(|&digit| char::from(digit));
        Some(number::in_base(digits, 16)? as u16)
    });
    char::decode_utf16(units).next()?.ok()
}
