//! A connection that prepares a server for a run, over the Redis protocol. An error reply is an error.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, bail, ensure};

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

    /// Sends a command. The reply has to be a status, a number, or a string of one line.
    pub fn ask(&mut self, words: &[impl AsRef<str>]) -> anyhow::Result<String> {
        self.0.get_mut().write_all(encode(words).as_bytes())?;
        let line = self.line()?;
        match line.split_at_checked(1) {
            Some(("+" | ":", rest)) => Ok(rest.to_owned()),
            Some(("$", length)) if length != "-1" => self.line(),
            _ => bail!("{} was answered with `{line}`", words[0].as_ref()),
        }
    }

    /// Sends a pipeline of commands whose replies are a status or a number. Returns how many of them failed.
    pub fn ask_all(&mut self, commands: &[Vec<&str>]) -> anyhow::Result<u64> {
        let pipeline: String = commands.iter().map(|words| encode(words)).collect();
        self.0.get_mut().write_all(pipeline.as_bytes())?;
        let mut failed = 0;
        for _ in commands {
            let line = self.line()?;
            ensure!(!line.is_empty(), "the server has closed the connection");
            failed += u64::from(line.starts_with('-'));
        }
        Ok(failed)
    }

    /// Sends a command whose reply has to be an array of numbers.
    pub fn ask_numbers(&mut self, words: &[&str]) -> anyhow::Result<Vec<u64>> {
        self.0.get_mut().write_all(encode(words).as_bytes())?;
        let line = self.line()?;
        let Some(count) = line.strip_prefix('*') else {
            bail!("{} was answered with `{line}`", words[0]);
        };
        let mut numbers = Vec::new();
        for _ in 0..count.parse::<usize>()? {
            numbers.push(self.line()?.trim_start_matches(':').parse()?);
        }
        Ok(numbers)
    }

    fn line(&mut self) -> anyhow::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line).context("the server does not answer")?;
        Ok(line.trim_end().to_owned())
    }
}

fn encode(words: &[impl AsRef<str>]) -> String {
    let mut command = format!("*{}\r\n", words.len());
    for word in words.iter().map(AsRef::as_ref) {
        let _ = write!(command, "${}\r\n{word}\r\n", word.len());
    }
    command
}
