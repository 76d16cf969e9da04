//! A blocking RESP2 client that shares no code with the server.

use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Result, Write};
use std::time::Duration;

use super::eventually;
use super::wire::{self, Wire};

/// A reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    Simple(String),
    Error(String),
    Integer(i64),
    Bulk(Vec<u8>),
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

/// A connection.
pub struct Resp {
    stream: BufReader<Wire>,
}

impl Resp {
    pub fn connect(address: &str) -> Result<Self> {
        wire::tcp(address).map(Self::over)
    }

    pub fn over(wire: Wire) -> Self {
        let stream = BufReader::new(wire);
        Self { stream }
    }

    /// One command and its reply.
    pub fn try_call(&mut self, words: &[&[u8]]) -> Result<Reply> {
        self.send_raw(&command(words))?;
        self.reply()
    }

    #[track_caller]
    pub fn call(&mut self, line: &str) -> Reply {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        self.try_call(&words).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    /// For an update that may run twice: repeats it while it ends in doubt or finds no majority, as it does when the
    /// replica of its key is starved or an election is slow.
    pub fn insist(&mut self, words: &[&[u8]]) {
        eventually("the update is done", Duration::from_secs(30), || {
            let Reply::Error(told) = self.try_call(words).expect("a reply") else {
                return true;
            };
            assert!(told.starts_with("UNKNOWN") || told.starts_with("NOREPLICAS"), "{told}");
            false
        });
    }

    /// Bytes as they are.
    pub fn send_raw(&mut self, bytes: &[u8]) -> Result<()> {
        self.stream.get_mut().write_all(bytes)
    }

    pub fn reply(&mut self) -> Result<Reply> {
        let mut line = String::new();
        if self.stream.read_line(&mut line)? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let line = line.trim_end();
        let (kind, rest) = line.split_at(1.min(line.len()));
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

/// A command as clients send it.
pub fn command(words: &[&[u8]]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
    for word in words {
        bytes.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        bytes.extend_from_slice(word);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}
