//! The arguments of COPY, FLUSHDB, MEMORY and OBJECT.

use crate::options::words::{Words, subcommand};
use crate::protocol::error::{Error, Result};
use crate::protocol::word::Word;

/// An option of COPY.
#[derive(Clone, Copy, Debug)]
pub enum CopyOption {
    /// REPLACE.
    Replace,
    /// DB, with the index of its number.
    Database(usize),
}

/// The options of COPY, one by one: a transaction refuses DB without looking at the words behind it.
pub fn copy_options(words: &(impl Words + ?Sized)) -> impl Iterator<Item = Result<CopyOption>> {
    let mut indexes = 3..words.word_count();
    std::iter::from_fn(move || {
        Some(match words.word(indexes.next()?) {
            word if word.is("replace") => Ok(CopyOption::Replace),
            word if word.is("db") => indexes.next().map(CopyOption::Database).ok_or(Error::SYNTAX),
            _ => Err(Error::SYNTAX),
        })
    })
}

/// Checks the option of FLUSHDB or FLUSHALL, which changes nothing.
///
/// # Errors
/// Anything but one SYNC or ASYNC.
pub fn check_flush(words: &(impl Words + ?Sized)) -> Result<()> {
    match words.word_count() {
        1 => Ok(()),
        2 if words.word(1).is("sync") || words.word(1).is("async") => Ok(()),
        _ => Err(Error::SYNTAX),
    }
}

/// A subcommand of MEMORY.
#[derive(Clone, Copy, Debug)]
pub enum MemoryCommand {
    /// `MEMORY HELP`
    Help,
    /// `MEMORY USAGE key [SAMPLES count]`
    Usage {
        /// The count, which may be negative: only a bucket that samples refuses that.
        samples: Option<i64>,
    },
}

impl MemoryCommand {
    /// The lines of the reply to `MEMORY HELP`.
    pub const HELP: &[&str] = &["MEMORY USAGE key [SAMPLES count]: the bytes of a key; 0 samples measure all elements"];

    /// Parses a MEMORY command.
    ///
    /// # Errors
    /// An unknown subcommand, or arguments that it does not take.
    pub fn parse(words: &(impl Words + ?Sized)) -> Result<Self> {
        subcommand(words, &[("usage", -3), ("help", 2)])?;
        let samples = match words.word_count() {
            2 => return Ok(Self::Help),
            3 => None,
            5 if words.word(3).is("samples") => Some(words.word(4).integer()?),
            _ => return Err(Error::SYNTAX),
        };
        Ok(Self::Usage { samples })
    }
}

/// A subcommand of OBJECT. All but `Help` have a key in word 2.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ObjectCommand {
    /// `OBJECT ENCODING key`
    Encoding,
    /// `OBJECT REFCOUNT key`
    RefCount,
    /// `OBJECT IDLETIME key`
    IdleTime,
    /// `OBJECT FREQ key`
    Frequency,
    /// `OBJECT HELP`
    Help,
}

impl ObjectCommand {
    /// Parses an OBJECT command.
    ///
    /// # Errors
    /// An unknown subcommand, or the wrong number of arguments.
    pub fn parse(words: &(impl Words + ?Sized)) -> Result<Self> {
        let known = [
            ("encoding", 3),
            ("refcount", 3),
            ("idletime", 3),
            ("freq", 3),
            ("help", 2),
        ];
        Ok(match subcommand(words, &known)? {
            "encoding" => Self::Encoding,
            "refcount" => Self::RefCount,
            "idletime" => Self::IdleTime,
            "freq" => Self::Frequency,
            _ => Self::Help,
        })
    }
}
