//! A command's words, as the parsers read them.

use bytes::Bytes;

use crate::protocol::error::{Error, Result};
use crate::protocol::word::Word;

/// The words of one command, its name first, however they are stored.
pub trait Words {
    /// How many there are, the name included.
    fn word_count(&self) -> usize;
    /// The word at an index below [`word_count`](Self::word_count).
    fn word(&self, index: usize) -> &[u8];
}

impl Words for [Bytes] {
    fn word_count(&self) -> usize {
        self.len()
    }

    fn word(&self, index: usize) -> &[u8] {
        &self[index]
    }
}

/// Parses an integer whose sign gives a direction. `i64::MIN` is refused, since it can't be negated.
pub(crate) fn signed(word: &[u8]) -> Result<i64> {
    match word.integer()? {
        i64::MIN => Err(Error::new(format!(
            "ERR value is out of range, value must between -{0} and {0}",
            i64::MAX
        ))),
        number => Ok(number),
    }
}

/// Finds the subcommand that word 1 names, and checks its arity, which counts words as a command's arity does.
pub(crate) fn subcommand(words: &(impl Words + ?Sized), known: &[(&'static str, i8)]) -> Result<&'static str> {
    let command = words.word(0);
    let Some(&(name, arity)) = known.iter().find(|(name, _)| words.word(1).is(name)) else {
        let word = words.word(1).shown();
        let command = command.shown().to_uppercase();
        return Err(Error::new(format!(
            "ERR unknown subcommand '{word}'. Try {command} HELP."
        )));
    };
    let least = usize::from(arity.unsigned_abs());
    if words.word_count() < least || (arity > 0 && words.word_count() > least) {
        return Err(Error::arity(&format!("{}|{name}", command.shown().to_lowercase())));
    }
    Ok(name)
}
