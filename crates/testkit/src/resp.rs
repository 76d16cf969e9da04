//! A blocking RESP2 client.

use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Result, Write};

use crate::wire::Wire;

/// A reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    Simple(String),
    Error(String),
    Integer(i64),
    Bulk(Vec<u8>),
    /// The nil string or the nil array.
    Nil,
    Array(Vec<Reply>),
}

impl Reply {
    pub fn ok() -> Self {
        Self::Simple("OK".into())
    }

    pub fn bulk(bytes: impl AsRef<[u8]>) -> Self {
        Self::Bulk(bytes.as_ref().to_vec())
    }

    /// All its strings and numbers, with a space between them.
    pub fn text(&self) -> String {
        match self {
            Self::Simple(text) | Self::Error(text) => text.clone(),
            Self::Integer(number) => number.to_string(),
            Self::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            Self::Nil => "nil".into(),
            Self::Array(items) => items.iter().map(Self::text).collect::<Vec<_>>().join(" "),
        }
    }
}

/// A connection. An error reply is a [`Reply`]; after an `Err`, a command may or may not have run.
pub struct Client {
    stream: BufReader<Wire>,
}

impl Client {
    pub fn over(wire: Wire) -> Self {
        let stream = BufReader::new(wire);
        Self { stream }
    }

    /// One command and its reply.
    pub fn ask(&mut self, words: &[impl AsRef<[u8]>]) -> Result<Reply> {
        let mut bytes = Vec::new();
        encode(words, &mut bytes);
        self.send_raw(&bytes)?;
        self.reply()
    }

    /// Sends all commands at once, and reads no reply.
    pub fn send_all(&mut self, commands: &[Vec<impl AsRef<[u8]>>]) -> Result<()> {
        let mut bytes = Vec::new();
        for words in commands {
            encode(words, &mut bytes);
        }
        self.send_raw(&bytes)
    }

    /// Bytes as they are.
    pub fn send_raw(&mut self, bytes: &[u8]) -> Result<()> {
        self.stream.get_mut().write_all(bytes)
    }

    pub fn reply(&mut self) -> Result<Reply> {
        let mut line = String::new();
        self.stream.read_line(&mut line)?;
        // A line that a dying node has cut short must not pass for another number or another error.
        if !line.ends_with("\r\n") {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let line = line.trim_end();
        let (kind, rest) = line.split_at_checked(1).unwrap_or_default();
        let number = || {
            rest.parse::<i64>()
                .map_err(|_| Error::new(ErrorKind::InvalidData, format!("no length: {line}")))
        };
        match kind {
            "+" => Ok(Reply::Simple(rest.to_owned())),
            "-" => Ok(Reply::Error(rest.to_owned())),
            ":" => Ok(Reply::Integer(number()?)),
            "$" => match usize::try_from(number()?) {
                Ok(length) => {
                    let mut bytes = vec![0; length + 2];
                    self.stream.read_exact(&mut bytes)?;
                    bytes.truncate(length);
                    Ok(Reply::Bulk(bytes))
                }
                Err(_) => Ok(Reply::Nil),
            },
            "*" => match usize::try_from(number()?) {
                Ok(count) => (0..count)
                    .map(|_| self.reply())
                    .collect::<Result<_>>()
                    .map(Reply::Array),
                Err(_) => Ok(Reply::Nil),
            },
            _ => Err(Error::new(ErrorKind::InvalidData, format!("no reply: {line}"))),
        }
    }
}

/// Appends a command as clients send it.
pub fn encode(words: &[impl AsRef<[u8]>], bytes: &mut Vec<u8>) {
    bytes.extend_from_slice(format!("*{}\r\n", words.len()).as_bytes());
    for word in words {
        let word = word.as_ref();
        bytes.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        bytes.extend_from_slice(word);
        bytes.extend_from_slice(b"\r\n");
    }
}
