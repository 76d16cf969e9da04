//! Scripts and functions (`docs/guide/scripts.md`). Their texts are records that FLUSHDB spares, so every leader has
//! them.

pub(crate) mod eval;
mod functions;
pub(crate) mod libraries;
mod node_commands;
mod run;
mod shebang;
mod texts;

use bytes::Bytes;

use crate::execution::flags::{MAY_WRITE, NO_SCRIPT, READ, SCRIPT};
use crate::execution::spec::{NONE, Need, Spec, spec};
use crate::protocol::error::Error;
use crate::protocol::word::Word;

const WRITES: u8 = MAY_WRITE | NO_SCRIPT;
const READS: u8 = READ | NO_SCRIPT;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("eval", -3, WRITES | SCRIPT, NONE, "scripting", eval::eval, "Runs a Lua script as one step"),
    // EVAL_RO counts as a writer because it stores its text for EVALSHA_RO, if its caller may write.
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

/// A leader runs one command at a time, so no script runs while SCRIPT KILL or FUNCTION KILL does.
const NOT_BUSY: Error = Error::fixed("NOTBUSY No scripts in execution right now.");

fn is_flush_mode(words: &[Bytes]) -> bool {
    words.len() < 2 && words.iter().all(|mode| mode.is("sync") || mode.is("async"))
}

fn unknown_subcommand(words: &[Bytes]) -> Error {
    let command = words[0].shown().to_uppercase();
    let subcommand = words[1].shown();
    Error::new(format!(
        "ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {command} HELP."
    ))
}
