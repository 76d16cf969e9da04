//! The kit's RESP client, with calls that panic where a test would.

use std::io::Result;
use std::time::Duration;

pub use torc_testkit::resp::Reply;
use torc_testkit::resp::{Client, encode};
use torc_testkit::wire::{self, Wire};

use super::eventually;

/// A connection.
pub struct Resp(Client);

impl Resp {
    pub fn connect(address: &str) -> Result<Self> {
        wire::tcp(address).map(Self::over)
    }

    pub fn over(wire: Wire) -> Self {
        Self(Client::over(wire))
    }

    /// One command and its reply.
    pub fn try_call(&mut self, words: &[&[u8]]) -> Result<Reply> {
        self.0.ask(words)
    }

    #[track_caller]
    pub fn call(&mut self, line: &str) -> Reply {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        self.try_call(&words).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    /// For an update that may run twice: repeats it while it ends in doubt or finds no majority, as it does when the
    /// replica of its key is starved. A group's first command also waits for 10 to 18 syncs in a row, which found it.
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
        self.0.send_raw(bytes)
    }

    pub fn reply(&mut self) -> Result<Reply> {
        self.0.reply()
    }
}

/// A command as clients send it.
pub fn command(words: &[&[u8]]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(words, &mut bytes);
    bytes
}
