//! Scripts and functions (`docs/guide/scripts.md`). Their texts are records that FLUSHDB spares, so every leader has
//! them.

mod eval;
mod functions;
pub(crate) mod libraries;
mod run;
mod texts;

use bytes::Bytes;

use crate::commands::subcommands::help;
use crate::execution::flags::{MAY_WRITE, NO_SCRIPT, READ, SCRIPT};
use crate::execution::spec::{NONE, Need, Spec, spec};
use crate::limits::{SCRIPT_BYTES_MAX, SHEBANG_BYTES_MAX};
use crate::protocol::error::{Error, Result};
use crate::protocol::word::Word;

const WRITES: u8 = MAY_WRITE | NO_SCRIPT;
const READS: u8 = READ | NO_SCRIPT;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("eval", -3, WRITES | SCRIPT, NONE, "scripting", eval::eval, "Runs a Lua script as one step"),
    // It stores its text for EVALSHA_RO, if its caller may write.
    spec!("eval_ro", -3, WRITES | SCRIPT, NONE, "scripting", eval::eval, "Runs a Lua script that only reads")
        .needing(Need::Read),
    spec!("evalsha", -3, WRITES | SCRIPT, NONE, "scripting", eval::eval_sha, "Runs the script with this SHA-1"),
    spec!("evalsha_ro", -3, READS | SCRIPT, NONE, "scripting", eval::eval_sha,
        "EVALSHA for a script that only reads"),
    spec!("script", -2, WRITES, NONE, "scripting", eval::script, "Loads, looks for and forgets scripts"),
    spec!("fcall", -3, WRITES | SCRIPT, NONE, "scripting", functions::call,
        "Calls a function of a library as one step"),
    spec!("fcall_ro", -3, READS | SCRIPT, NONE, "scripting", functions::call, "Calls a function that only reads"),
    spec!("function", -2, WRITES, NONE, "scripting", functions::function, "Loads, lists and deletes libraries"),
];

/// Jobs run one at a time, so no script runs while KILL does.
const NOT_BUSY: Error = Error::fixed("NOTBUSY No scripts in execution right now.");

/// A first line such as `#!lua name=x`.
struct Shebang<'a> {
    engine: &'a [u8],
    options: Vec<&'a [u8]>,
}

/// The shebang of a text, and the Lua behind it.
fn split_shebang(text: &Bytes) -> Result<(Option<Shebang<'_>>, Bytes)> {
    if text.len() > SCRIPT_BYTES_MAX {
        return Err(Error::new(format!(
            "ERR the script has {} bytes, and the limit is {SCRIPT_BYTES_MAX}; pass data as arguments",
            text.len()
        )));
    }
    if !text.starts_with(b"#!") {
        return Ok((None, text.clone()));
    }
    let Some(end) = text.iter().take(SHEBANG_BYTES_MAX).position(|&byte| byte == b'\n') else {
        return Err(Error::new(format!(
            "ERR Invalid script shebang: its line must end within {SHEBANG_BYTES_MAX} bytes"
        )));
    };
    let mut words = text[2..end].split(u8::is_ascii_whitespace);
    let engine = words.next().unwrap_or_default();
    let options = words.filter(|word| !word.is_empty()).collect();
    Ok((Some(Shebang { engine, options }), text.slice(end..)))
}

/// The value of `name=value` or `name="value"`.
fn value_of<'a>(option: &'a [u8], name: &str) -> Option<&'a [u8]> {
    match option
        .split_at_checked(name.len())
        .filter(|(start, _)| start.is(name))?
        .1
    {
        [b'=', b'"', value @ .., b'"'] | [b'=', b'\'', value @ .., b'\''] | [b'=', value @ ..] => Some(value),
        _ => None,
    }
}

fn is_flush_mode(words: &[Bytes]) -> bool {
    words.len() < 2 && words.iter().all(|mode| mode.is("sync") || mode.is("async"))
}

fn unknown_subcommand(words: &[Bytes]) -> Error {
    let (command, subcommand) = (words[0].shown().to_uppercase(), words[1].shown());
    Error::new(format!(
        "ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {command} HELP."
    ))
}
