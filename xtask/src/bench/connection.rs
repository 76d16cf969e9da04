//! A connection that prepares a server for a run, over the Redis protocol. An error reply is an error.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, bail};

/// A server that is being filled may stall its writers for this long.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(120);

pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub fn open(address: &str, database: u8) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).with_context(|| format!("cannot connect to {address}"))?;
        stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
        stream.set_nodelay(true)?;
        let mut connection = Self(BufReader::new(stream));
        if database != 0 {
            connection.ask(&["SELECT", &database.to_string()])?;
        }
        Ok(connection)
    }

    /// The reply has to be a status, a number, or a string of one line.
    pub fn ask(&mut self, words: &[impl AsRef<str>]) -> anyhow::Result<String> {
        let mut command = format!("*{}\r\n", words.len());
        for word in words.iter().map(AsRef::as_ref) {
            write!(command, "${}\r\n{word}\r\n", word.len())?;
        }
        self.0.get_mut().write_all(command.as_bytes())?;
        let line = self.line()?;
        match line.split_at_checked(1) {
            Some(("+" | ":", rest)) => Ok(rest.to_owned()),
            Some(("$", length)) if length != "-1" => self.line(),
            _ => bail!("{} was answered with `{line}`", words[0].as_ref()),
        }
    }

    fn line(&mut self) -> anyhow::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line).context("the server does not answer")?;
        Ok(line.trim_end().to_owned())
    }
}
