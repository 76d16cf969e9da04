//! Cuts a script into tokens.

use crate::metering::meter;
use crate::number;
use crate::vm::syntax_tree::position;
use crate::vm::value::Text;
use crate::vm::{Fault, Result, Vm};

const KEYWORDS: &[&str] = &[
    "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil", "not", "or",
    "repeat", "return", "then", "true", "until", "while",
];

/// The symbols, longer ones first, so that the first match is the longest.
const SYMBOLS: &[&str] = &[
    "...", "..", "==", "~=", "<=", ">=", "(", ")", ",", "=", ".", "[", "]", "{", "}", "+", "-", "*", "/", "%", "^",
    "#", "<", ">", ";", ":",
];

pub(crate) const END: &str = "<eof>";

#[derive(Clone)]
pub(crate) enum Token {
    /// A keyword, a symbol, or `END`.
    Fixed(&'static str),
    Name(Text),
    Text(Text),
    Number(f64),
    Stray(u8),
}

#[derive(Clone)]
pub(crate) struct Lexer<'a> {
    vm: &'a Vm<'a>,
    source: &'a [u8],
    text: &'a [u8],
    /// The token lies from `start` to `at`.
    start: usize,
    at: usize,
    pub token: Token,
    pub line: u32,
    /// The line of the token before.
    pub last_line: u32,
}

impl<'a> Lexer<'a> {
    /// A lexer that has read no token yet. Call [`Lexer::advance`] for the first.
    pub(crate) fn new(vm: &'a Vm<'a>, source: &'a [u8], text: &'a [u8]) -> Lexer<'a> {
        Lexer {
            vm,
            source,
            text,
            start: 0,
            at: 0,
            token: Token::Fixed(END),
            line: 1,
            last_line: 1,
        }
    }

    /// The token if it is a keyword or a symbol, or else an empty string.
    pub(crate) fn fixed(&self) -> &'static str {
        if let Token::Fixed(fixed) = self.token {
            fixed
        } else {
            ""
        }
    }

    pub(crate) fn advance(&mut self) -> Result<()> {
        meter::work(8);
        self.last_line = self.line;
        self.skip_space()?;
        self.start = self.at;
        self.token = match self.text[self.at..] {
            [] => Token::Fixed(END),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => self.number()?,
            [first, ..] if is_in_name(first) => self.word()?,
            [quote @ (b'"' | b'\''), ..] => self.quoted(quote)?,
            [b'[', b'[' | b'=', ..] => match self.bracketed("string")? {
                Some(text) => Token::Text(text),
                None => return Err(self.error_in_token("invalid long string delimiter")),
            },
            [first, ..] => {
                let symbol = SYMBOLS
                    .iter()
                    .find(|symbol| self.text[self.at..].starts_with(symbol.as_bytes()));
                self.at += symbol.map_or(1, |symbol| symbol.len());
                symbol.map_or(Token::Stray(first), |symbol| Token::Fixed(symbol))
            }
        };
        Ok(())
    }

    pub(crate) fn error(&self, what: &str) -> Fault {
        self.vm.raise(position(self.source, self.line) + what)
    }

    /// An error that shows the current token.
    pub(crate) fn error_near(&self, what: &str) -> Fault {
        match self.token {
            Token::Fixed(fixed) => self.error(&format!("{what} near '{fixed}'")),
            Token::Stray(byte) if byte.is_ascii_control() => self.error(&format!("{what} near 'char({byte})'")),
            _ => self.error_in_token(what),
        }
    }

    fn error_in_token(&self, what: &str) -> Fault {
        self.error(&format!("{what} near '{}'", Text::new(&self.text[self.start..self.at])))
    }

    /// Takes the next byte if it is wanted. Every kind of line break becomes `\n`.
    fn take(&mut self, is_wanted: impl Fn(u8) -> bool) -> Result<Option<u8>> {
        self.vm.tick()?;
        let Some(&byte) = self.text.get(self.at).filter(|&&byte| is_wanted(byte)) else {
            return Ok(None);
        };
        self.at += 1;
        if !is_break(byte) {
            return Ok(Some(byte));
        }
        self.at += usize::from(
            self.text
                .get(self.at)
                .is_some_and(|&next| is_break(next) && next != byte),
        );
        self.line += 1;
        Ok(Some(b'\n'))
    }

    fn take_all(&mut self, is_wanted: impl Fn(u8) -> bool) -> Result<usize> {
        let start = self.at;
        while self.take(&is_wanted)?.is_some() {}
        Ok(self.at - start)
    }

    fn skip_space(&mut self) -> Result<()> {
        loop {
            self.take_all(number::is_space)?;
            if !self.text[self.at..].starts_with(b"--") {
                return Ok(());
            }
            self.at += 2;
            if self.bracketed("comment")?.is_none() {
                self.take_all(|byte| !is_break(byte))?;
            }
        }
    }

    fn word(&mut self) -> Result<Token> {
        self.take_all(is_in_name)?;
        let word = &self.text[self.start..self.at];
        let keyword = KEYWORDS.iter().find(|keyword| keyword.as_bytes() == word);
        Ok(keyword.map_or_else(|| Token::Name(Text::new(word)), |keyword| Token::Fixed(keyword)))
    }

    fn number(&mut self) -> Result<Token> {
        self.take_all(|byte| byte.is_ascii_digit() || byte == b'.')?;
        if self.take(|byte| b"eE".contains(&byte))?.is_some() {
            self.take(|byte| b"+-".contains(&byte))?;
        }
        self.take_all(is_in_name)?;
        let number = number::parse(&self.text[self.start..self.at]);
        number
            .map(Token::Number)
            .ok_or_else(|| self.error_in_token("malformed number"))
    }

    fn quoted(&mut self, quote: u8) -> Result<Token> {
        self.at += 1;
        let mut bytes = Vec::new();
        loop {
            match self.take(|byte| !is_break(byte))? {
                None if self.at == self.text.len() => return Err(self.error("unfinished string near '<eof>'")),
                None => return Err(self.error_in_token("unfinished string")),
                Some(b'\\') => bytes.extend(self.escaped()?),
                Some(byte) if byte == quote => return Ok(Token::Text(Text::new(bytes))),
                Some(byte) => bytes.push(byte),
            }
        }
    }

    fn escaped(&mut self) -> Result<Option<u8>> {
        let digits = self.text[self.at..]
            .iter()
            .take(3)
            .take_while(|byte| byte.is_ascii_digit());
        if let Some(code) = digits
            .clone()
            .map(|digit| u32::from(digit - b'0'))
            .reduce(|sum, digit| sum * 10 + digit)
        {
            self.at += digits.count();
            return u8::try_from(code)
                .map(Some)
                .map_err(|_| self.error_in_token("escape sequence too large"));
        }
        // The letters stand for the codes 7 to 13.
        let code = |byte| memchr::memchr(byte, b"abtnvfr").map_or(byte, |index| index as u8 + 7);
        Ok(self.take(|_| true)?.map(code))
    }

    /// Reads a long string or comment, such as `[==[…]==]`, if its bracket opens here.
    fn bracketed(&mut self, kind: &str) -> Result<Option<Text>> {
        if self.take(|byte| byte == b'[')?.is_none() {
            return Ok(None);
        }
        let level = self.take_all(|byte| byte == b'=')?;
        if self.take(|byte| byte == b'[')?.is_none() {
            return Ok(None);
        }
        self.take(is_break)?;
        let mut bytes = Vec::new();
        while let Some(byte) = self.take(|_| true)? {
            let signs = self.take_all(|next| next == b'=')?;
            if byte == b']' && signs == level && self.take(|next| next == b']')?.is_some() {
                return Ok(Some(Text::new(bytes)));
            }
            bytes.push(byte);
            bytes.resize(bytes.len() + signs, b'=');
        }
        Err(self.error(&format!("unfinished long {kind} near '<eof>'")))
    }
}

fn is_break(byte: u8) -> bool {
    byte == b'\n' || byte == b'\r'
}

fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
