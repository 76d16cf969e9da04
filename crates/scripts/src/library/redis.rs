//! The library `redis`.

use std::rc::Rc;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use sha1::{Digest, Sha1};
use torc_redis::interpreter::NODE_COMMANDS;
use torc_redis::{Need, Reply};

use crate::library::buffer::PIECE_BYTES;
use crate::library::native::{self, Functions, none, one};
use crate::limits::{ERROR_BYTES_MAX, LOG_LINE_BYTES_MAX, LOG_LINES_MAX};
use crate::metering::meter::{self, Held};
use crate::vm::call::{Call, Results};
use crate::vm::table::Table;
use crate::vm::value::{Function, Value};
use crate::vm::{Fault, Result, Resume, Suspension};
use crate::{number, replies};

pub(crate) const FUNCTIONS: Functions = &[
    ("call", |call| match command(call)? {
        error @ Reply::Error(_) => Err(call.vm.raise(replies::to_value(call.vm, error)?)),
        reply => one(replies::to_value(call.vm, reply)?),
    }),
    ("pcall", |call| one(replies::to_value(call.vm, command(call)?)?)),
    ("error_reply", |call| reply_of(call, error_reply)),
    ("status_reply", |call| reply_of(call, |text| Table::of("ok", text))),
    ("sha1hex", sha1_hex),
    ("setresp", set_protocol),
    ("set_repl", set_replication),
    ("replicate_commands", |_| one(true)),
    ("acl_check_cmd", is_allowed),
    // What Redis answers outside its debugger.
    ("breakpoint", |_| one(false)),
    ("debug", |_| none()),
];

const CONSTANTS: &[(&str, i32)] = &[
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
    ("REDIS_VERSION_NUM", 0x07_04_00),
];

/// A table `redis` with these functions, and with `log` and the constants, which are available both to scripts and to a
/// library during FUNCTION LOAD.
pub(crate) fn library(functions: Functions) -> Rc<Table> {
    let table = native::library(functions);
    table.set("log", Function::native(log, Value::Nil));
    table.set("REDIS_VERSION", "7.4.0");
    CONSTANTS.iter().for_each(|&(name, number)| table.set(name, number));
    table
}

/// An error of the library `redis`. As in Redis, it is a table with the field `err`, and names no position.
pub(crate) fn refuse(call: &Call, why: &str) -> Fault {
    call.vm.raise(Table::of("err", format!("ERR {why}")))
}

fn command(call: &Call) -> Result<Reply> {
    if call.count() == 0 {
        return Ok(Reply::error(
            "ERR Please specify at least one argument for this redis lib call",
        ));
    }
    let mut words = Vec::with_capacity(call.count());
    let mut held = Held::list::<Bytes>(call.count());
    for argument in call.arguments {
        words.push(match argument {
            Value::Number(number) => number::argument(*number).into(),
            Value::Text(text) => {
                held.add(text.len());
                call.vm.reserve(0)?;
                Bytes::copy_from_slice(text)
            }
            _ => {
                return Ok(Reply::error(
                    "ERR Lua redis lib command arguments must be strings or integers",
                ));
            }
        });
        call.vm.tick()?;
    }
    match call.vm.suspend(Suspension::Command(words))? {
        Resume::Reply(reply) => Ok(reply),
        Resume::Nothing | Resume::Values(_) | Resume::Stop => unreachable!("a job answers a command with a reply"),
    }
}

fn reply_of(call: &Call, make: fn(&[u8]) -> Rc<Table>) -> Results {
    match call.arguments {
        [Value::Text(text)] => one(make(text)),
        _ => one(Table::of("err", "ERR wrong number or type of arguments")),
    }
}

/// The table that `redis.error_reply` returns. The text's first word is the error's code; a single word gets `ERR`.
fn error_reply(text: &[u8]) -> Rc<Table> {
    let text = &text[..text.len().min(ERROR_BYTES_MAX)];
    meter::work_on(text.len());
    let mut text = text.strip_prefix(b"-").unwrap_or(text);
    while let [rest @ .., b'\r' | b'\n'] = text {
        text = rest;
    }
    let code = if text.contains(&b' ') { "" } else { "ERR " };
    Table::of("err", [code.as_bytes(), text].concat())
}

fn sha1_hex(call: &Call) -> Results {
    let [value] = call.arguments else {
        return Err(refuse(call, "wrong number of arguments"));
    };
    let mut hash = Sha1::new();
    for piece in value.to_text().as_deref().unwrap_or_default().chunks(PIECE_BYTES) {
        meter::work(piece.len() / 4);
        call.vm.tick()?;
        hash.update(piece);
    }
    one(HEXLOWER.encode(&hash.finalize()))
}

fn set_protocol(call: &Call) -> Results {
    match call.value(1).to_number() {
        _ if call.count() != 1 => return Err(refuse(call, "redis.setresp() requires one argument.")),
        Some(version @ (2.0 | 3.0)) => call.vm.context.is_resp3.set(version == 3.0),
        _ => return Err(refuse(call, "RESP version must be 2 or 3.")),
    }
    none()
}

/// `redis.set_repl` only checks its argument: all replicas of a bucket get every write.
fn set_replication(call: &Call) -> Results {
    match call.value(1).to_number().unwrap_or(0.0) {
        _ if call.count() != 1 => Err(refuse(call, "redis.set_repl() requires two arguments.")),
        0.0..4.0 => none(),
        _ => Err(refuse(
            call,
            "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
        )),
    }
}

/// `redis.acl_check_cmd`: whether the caller's grants cover a command. The caller may read the bucket, or the script
/// would not run.
fn is_allowed(call: &Call) -> Results {
    let name = call.text(1)?;
    if NODE_COMMANDS
        .iter()
        .any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
    {
        return one(true);
    }
    let Some(spec) = torc_redis::find(&name) else {
        return Err(refuse(call, "Invalid command passed to redis.acl_check_cmd()"));
    };
    let Some(caller) = &call.vm.context.caller else {
        return one(true);
    };
    one(match spec.need {
        Need::Key | Need::Read => true,
        Need::Write => caller.may_write(),
        // No script can call such a command.
        Need::Manage => false,
        Need::Channel => caller.may_publish(&call.text(2)?),
    })
}

fn log(call: &Call) -> Results {
    let level = match call.value(1).to_number() {
        _ if call.count() < 2 => return Err(refuse(call, "redis.log() requires two arguments or more.")),
        Some(level @ 0.0..4.0) => level as u8,
        Some(_) => return Err(refuse(call, "Invalid debug level.")),
        None => return Err(refuse(call, "First argument must be a number (log level).")),
    };
    let lines = &call.vm.context.log_lines;
    if lines.replace(lines.get() + 1) >= LOG_LINES_MAX {
        return none();
    }
    let mut line = Vec::new();
    for word in call.arguments[1..]
        .iter()
        .take(LOG_LINE_BYTES_MAX)
        .filter_map(Value::to_text)
    {
        line.extend(word.iter().chain(b" ").take(LOG_LINE_BYTES_MAX - line.len()));
    }
    let text = String::from_utf8_lossy(line.trim_ascii_end());
    match level {
        3 => tracing::warn!(?text, "a script says"),
        2 => tracing::info!(?text, "a script says"),
        _ => tracing::debug!(?text, "a script says"),
    }
    none()
}
