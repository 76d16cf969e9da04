//! Runs a task from its source text to its result, with Redis's error messages.

use bytes::Bytes;
use torc_redis::interpreter::{End, Goal, Task};

use crate::cache::Cache;
use crate::library::plain_text;
use crate::replies;
use crate::vm::context::Registry;
use crate::vm::table::Table;
use crate::vm::value::{Code, Function, Value};
use crate::vm::{Fault, Location, Raised, Result, Vm};

pub(crate) fn perform(vm: &Vm, cache: &Cache, task: &Task) -> Result<End> {
    let (source, kind) = match task.goal {
        Goal::Check | Goal::Eval => ("@user_script", "script (new function)"),
        Goal::Register | Goal::Call => ("@user_function", "function"),
    };
    let main = match cache.compile(vm, source, &task.text) {
        Ok(chunk) => Function::value(Code::Lua(chunk.clone(), chunk.bodies.len() - 1), Vec::new()),
        Err(fault) => {
            return Ok(End::Failed(format!(
                "ERR Error compiling {kind}: {}",
                plain_text(&fault.caught()?)
            )));
        }
    };
    let returned = match task.goal {
        Goal::Check => Ok(Value::Nil),
        Goal::Eval => eval(vm, &main, task),
        Goal::Call => call(vm, &main, task),
        Goal::Register => {
            return Ok(match register(vm, &main) {
                Ok(registry) => End::Registered(registry.functions),
                Err(fault) => End::Failed(format!("ERR Error registering functions: {}", words(&fault.caught()?))),
            });
        }
    };
    match returned.and_then(|value| replies::from_value(vm, &value)) {
        Err(Fault::Raised(raised)) => Ok(End::Failed(report(&raised, &task.name))),
        reply => reply.map(End::Returned),
    }
}

fn eval(vm: &Vm, main: &Value, task: &Task) -> Result<Value> {
    let globals = use_globals(vm, &vm.context.libraries.running);
    globals.set("KEYS", list(vm, &task.keys)?);
    globals.set("ARGV", list(vm, &task.arguments)?);
    vm.apply(main, &[])
}

/// Calls a function of a library. The library is run anew for each call, so a call sees the same state on every node.
fn call(vm: &Vm, main: &Value, task: &Task) -> Result<Value> {
    let callback = register(vm, main)?.callbacks.at(task.name.to_ascii_lowercase());
    use_globals(vm, &vm.context.libraries.running);
    vm.apply(&callback, &[&list(vm, &task.keys)?, &list(vm, &task.arguments)?])
}

fn register(vm: &Vm, main: &Value) -> Result<Registry> {
    use_globals(vm, &vm.context.libraries.loading);
    vm.context.registry.replace(Some(Registry::default()));
    vm.apply(main, &[])?;
    Ok(vm.context.registry.take().unwrap_or_default())
}

fn use_globals<'a>(vm: &'a Vm, model: &Table) -> &'a Table {
    let globals = &vm.context.globals;
    globals.copy_from(model);
    globals.set("_G", globals.clone());
    globals
}

fn list(vm: &Vm, words: &[Bytes]) -> Result<Value> {
    let values = words.iter().map(|word| vm.tick().map(|()| word[..].into()));
    Ok(Table::list(values.collect::<Result<_>>()?).into())
}

fn report(raised: &Raised, name: &[u8]) -> String {
    let words = words(&raised.value);
    match &raised.location {
        Some(Location { source, line }) => {
            format!("{words} script: {}, on {source}:{line}.", String::from_utf8_lossy(name))
        }
        None => words,
    }
}

fn words(error: &Value) -> String {
    match error {
        Value::Table(table) => table
            .field("err")
            .to_text()
            .map_or("ERR unknown error".into(), |text| text.to_string()),
        other => format!("ERR {}", plain_text(other)),
    }
}
