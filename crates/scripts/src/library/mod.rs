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

use crate::library::native::{Functions, library, one};
use crate::limits::STEPS_PER_US;
use crate::metering::meter;
use crate::vm::context::Libraries;
use crate::vm::table::Table;
use crate::vm::value::Value;

/// This crate reads no clock, so `os.clock` answers the seconds that the script's steps are estimated to have taken.
const OS: Functions = &[("clock", |call| {
    let steps = call.vm.context.earlier_steps.get() + meter::steps();
    one(steps as f64 / STEPS_PER_US as f64 / 1e6)
})];

/// Builds the libraries, once for all scripts of a node.
pub(crate) fn build() -> Libraries {
    let running = base::library();
    let string = library(string::FUNCTIONS);
    // Valkey calls this library `server`.
    let redis = redis::library(redis::FUNCTIONS);
    for (name, library) in [
        ("string", string.clone()),
        ("table", library(table::FUNCTIONS)),
        ("coroutine", library(coroutine::FUNCTIONS)),
        ("math", math::library()),
        ("bit", library(bit::FUNCTIONS)),
        ("struct", library(structs::FUNCTIONS)),
        ("cmsgpack", library(cmsgpack::FUNCTIONS)),
        ("cjson", cjson::library(&Value::Nil)),
        ("os", library(OS)),
        ("redis", redis.clone()),
        ("server", redis),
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
    let registering = strict(redis::library(register_function::FUNCTIONS));
    let loading = Table::of("redis", registering.clone());
    loading.set("server", registering);
    Libraries {
        running: strict(running),
        loading: strict(loading),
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
