//! The rights of the client that sent a script. A script runs at the leader, far from the connection, so the job (the
//! request to the leader) carries those rights in the word that normally holds the command's name. No command has such
//! a name: a client can't send one, and a leader that does not know this form runs nothing.
//!
//! ```text
//! 0x00 | name | space | mode | [database] | (space | channel, or a prefix and `*`)...
//! ```

use bytes::Bytes;

use crate::protocol::error::{Error, Result};
use crate::protocol::word::Word;

const SIGNED: u8 = 0;

/// The rights of a client, as far as a script needs them. Reading the bucket is always among them.
///
/// Their first letter is the *mode*: `w` if the client may write, `r` if not, and `o` at an unsecured node. The decimal
/// number of the connection's database may follow it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller(Bytes);

impl Caller {
    /// Each of `channels` is a name without spaces, or a prefix and `*`.
    pub fn new(may_write: bool, channels: impl IntoIterator<Item: AsRef<str>>) -> Self {
        let mut text = String::from(if may_write { "w" } else { "r" });
        for channel in channels {
            text.extend([" ", channel.as_ref()]);
        }
        Self(text.into())
    }

    /// A client of an unsecured node, whose script may do everything.
    pub const OPEN: Self = Self(Bytes::from_static(b"o"));

    /// This caller, on a connection that has selected this database.
    #[must_use]
    pub fn in_database(&self, number: u64) -> Self {
        let (mode, channels) = self.0.split_at(1);
        Self([mode, number.to_string().as_bytes(), channels].concat().into())
    }

    pub(crate) fn is_open(&self) -> bool {
        self.0.starts_with(b"o")
    }

    /// The database that the caller's connection has selected, if the job says so.
    pub(crate) fn database(&self) -> Option<i64> {
        let first = self.0.split(|byte| *byte == b' ').next()?;
        first.get(1..)?.integer().ok()
    }

    /// The word that replaces a command's name in a job: the name, followed by these rights.
    pub(crate) fn sign(&self, name: &[u8]) -> Vec<u8> {
        [&[SIGNED], name, b" ", &self.0].concat()
    }

    /// The command's name in the first word of a job's command, whether or not that word carries rights.
    pub(crate) fn name_in(word: &[u8]) -> &[u8] {
        match word {
            [SIGNED, signed @ ..] => signed.split(|byte| *byte == b' ').next().unwrap_or(signed),
            name => name,
        }
    }

    /// Takes the rights out of a command's first word, if it has any, and leaves the plain name there.
    pub(crate) fn take_from(words: &mut [Bytes]) -> Option<Self> {
        let first = words.first_mut().filter(|first| first.first() == Some(&SIGNED))?;
        let space = first.iter().position(|byte| *byte == b' ')?;
        let caller = Self(first.slice(space + 1..));
        *first = first.slice(1..space);
        Some(caller)
    }

    /// The most bytes that these rights add to a command in a job.
    pub fn bytes(&self) -> usize {
        self.0.len() + 4
    }

    pub fn may_write(&self) -> bool {
        self.0.starts_with(b"w")
    }

    pub fn may_publish(&self, channel: &[u8]) -> bool {
        let mut granted = self.0.split(|byte| *byte == b' ').skip(1);
        !is_reserved(channel)
            && granted.any(|names| match names.strip_suffix(b"*") {
                Some(prefix) => channel.starts_with(prefix),
                None => channel == names,
            })
    }

    pub(crate) fn check_channel(&self, channel: &[u8]) -> Result<()> {
        const REFUSAL: &str = "NOPERM No permissions to access a channel";
        if self.may_publish(channel) {
            return Ok(());
        }
        Err(Error::new(if is_reserved(channel) {
            format!("{REFUSAL}: no client may publish to Sentinel's channels")
        } else {
            let shown = channel.shown();
            format!("{REFUSAL}: this needs the grant 'channels:{shown}'; `torc user grant` gives it")
        }))
    }
}

/// A secured node reserves every channel whose name looks like one of Sentinel's events. `torc_core::access` has the
/// same rule for connections, and a test of the Redis port compares the two.
fn is_reserved(channel: &[u8]) -> bool {
    match channel {
        [b'+' | b'-', event @ ..] => !event.is_empty() && event.iter().all(|byte| matches!(byte, b'a'..=b'z' | b'-')),
        _ => channel.starts_with(b"__sentinel__:"),
    }
}
