//! The global names of a script. Every table here is frozen (read-only), because all scripts of a node share it.

mod base;
mod bit;
mod buffer;
mod cjson;
mod cmsgpack;
mod coroutine;
mod math;
mod native;
mod redis;
mod register_function;
mod string;
mod structs;
mod table;

use std::rc::Rc;

pub(crate) use base::plain_text;

use crate::library::native::{Functions, library};
use crate::vm::context::Libraries;
use crate::vm::table::Table;
use crate::vm::value::Value;

/// Builds the libraries, once for all scripts of a node.
pub(crate) fn build() -> Libraries {
    let running = base::library();
    let string = library(string::FUNCTIONS);
    for (name, library) in [
        ("string", string.clone()),
        ("table", library(table::FUNCTIONS)),
        ("coroutine", library(coroutine::FUNCTIONS)),
        ("math", math::library()),
        ("bit", library(bit::FUNCTIONS)),
        ("struct", library(structs::FUNCTIONS)),
        ("cmsgpack", library(cmsgpack::FUNCTIONS)),
        ("cjson", cjson::library(&Value::Nil)),
        ("redis", redis::library(redis::FUNCTIONS)),
    ] {
        running.set(name, library.frozen());
    }
    // Setting and removing these names leaves entries for them. So each script's copy of the globals has room for them
    // without a resize.
    for name in ["_G", "KEYS", "ARGV"] {
        running.set(name, true);
    }
    for name in ["_G", "KEYS", "ARGV"] {
        running.set(name, Value::Nil);
    }
    Libraries {
        running: strict(running),
        loading: strict(Table::of("redis", strict(redis::library(register_function::FUNCTIONS)))),
        string_meta: Table::of("__index", string).frozen(),
    }
}

/// Freezes a table, and makes it an error to read a name that it lacks.
fn strict(table: Rc<Table>) -> Rc<Table> {
    const META: Functions = &[("__index", |call| {
        Err(call.error(format!(
            "Script attempted to access nonexistent global variable '{}'",
            call.text(2)?
        )))
    })];
    table.set_meta(Some(library(META).frozen()));
    table.frozen()
}
