//! A connection that prepares a server for a run, over the Redis protocol. An error reply is an error.

use std::time::Duration;

use anyhow::{Context, bail};
use torc_testkit::resp::{Client, Reply};
use torc_testkit::wire;

/// A server that is being filled may stall its writers for this long.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(120);
const NO_ANSWER: &str = "the server does not answer";

pub struct Connection(Client);

impl Connection {
    pub fn open(address: &str, database: u8) -> anyhow::Result<Self> {
        let stream = wire::socket(address, ANSWER_TIME_MAX).with_context(|| format!("cannot connect to {address}"))?;
        let mut connection = Self(Client::over(Box::new(stream)));
        if database != 0 {
            connection.ask(&["SELECT", &database.to_string()])?;
        }
        Ok(connection)
    }

    /// Sends a command. The reply has to be a status, a number or a string.
    pub fn ask(&mut self, words: &[impl AsRef<[u8]>]) -> anyhow::Result<String> {
        let command = String::from_utf8_lossy(words[0].as_ref());
        match self.0.ask(words).context(NO_ANSWER)? {
            reply @ (Reply::Simple(_) | Reply::Integer(_) | Reply::Bulk(_)) => Ok(reply.text()),
            reply => bail!("{command} was answered with `{}`", reply.text()),
        }
    }

    /// Sends a pipeline of commands. Returns how many of them failed.
    pub fn ask_all(&mut self, commands: &[Vec<&str>]) -> anyhow::Result<u64> {
        self.0.send_all(commands)?;
        let mut failed = 0;
        for _ in commands {
            let reply = self.0.reply().context(NO_ANSWER)?;
            failed += u64::from(matches!(reply, Reply::Error(_)));
        }
        Ok(failed)
    }

    /// Sends a pipeline of commands, none of which may fail. Returns how many numbers and strings the replies have.
    pub fn count_items(&mut self, commands: &[Vec<&str>]) -> anyhow::Result<u64> {
        self.0.send_all(commands)?;
        let replies = commands.iter().map(|_| self.0.reply().context(NO_ANSWER));
        replies.map(|reply| items_in(&reply?)).sum()
    }

    /// Reads strings in one pipeline. Each has to exist.
    pub fn get_all(&mut self, keys: &[String]) -> anyhow::Result<Vec<Vec<u8>>> {
        self.0
            .send_all(&Vec::from_iter(keys.iter().map(|key| vec!["GET", key])))?;
        let replies = keys.iter().map(|_| self.0.reply().context(NO_ANSWER));
        let replies = replies.collect::<anyhow::Result<Vec<_>>>()?;
        let value = |reply| match reply {
            Reply::Bulk(value) => Ok(value),
            reply => bail!("GET was answered with `{}`", reply.text()),
        };
        replies.into_iter().map(value).collect()
    }

    /// Sends a command whose reply has to be an array of numbers.
    pub fn ask_numbers(&mut self, words: &[&str]) -> anyhow::Result<Vec<u64>> {
        match self.0.ask(words).context(NO_ANSWER)? {
            Reply::Array(items) => items.iter().map(|item| Ok(item.text().parse::<u64>()?)).collect(),
            reply => bail!("{} was answered with `{}`", words[0], reply.text()),
        }
    }
}

fn items_in(reply: &Reply) -> anyhow::Result<u64> {
    match reply {
        Reply::Error(text) => bail!("a command was answered with `{text}`"),
        Reply::Array(items) => items.iter().map(items_in).sum(),
        Reply::Nil => Ok(0),
        Reply::Simple(_) | Reply::Integer(_) | Reply::Bulk(_) => Ok(1),
    }
}
