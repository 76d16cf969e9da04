//! What the commands that have subcommands share.

use bytes::Bytes;

use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// Finds the subcommand that `words[1]` names, and checks its arity, which counts words as a command's arity does.
pub(crate) fn subcommand(words: &[Bytes], known: &[(&'static str, i8)]) -> Result<&'static str> {
    let command = words[0].shown();
    let Some(&(name, arity)) = known.iter().find(|(name, _)| words[1].is(name)) else {
        let (word, command) = (words[1].shown(), command.to_uppercase());
        return Err(Error::new(format!(
            "ERR unknown subcommand '{word}'. Try {command} HELP."
        )));
    };
    let least = usize::from(arity.unsigned_abs());
    if words.len() < least || (arity > 0 && words.len() > least) {
        return Err(Error::arity(&format!("{}|{name}", command.to_lowercase())));
    }
    Ok(name)
}

pub(crate) fn help(lines: &[&'static str]) -> Reply {
    Reply::Array(lines.iter().copied().map(Reply::status).collect())
}
