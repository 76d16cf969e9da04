//! `redis.register_function`.

use bytes::Bytes;
use torc_redis::interpreter::{Flags, Function, check_name};

use crate::library::native::{Functions, none};
use crate::library::redis::refuse;
use crate::vm::Result;
use crate::vm::call::{Call, Results};
use crate::vm::table::Table;
use crate::vm::value::{Text, Value};

pub(crate) const FUNCTIONS: Functions = &[("register_function", register)];

#[derive(Default)]
struct Arguments {
    name: Option<Text>,
    callback: Option<Value>,
    description: Option<Text>,
    flags: Flags,
}

fn register(call: &Call) -> Results {
    let mut registry = call.vm.context.registry.borrow_mut();
    let registry = registry.as_mut().ok_or_else(|| {
        refuse(
            call,
            "redis.register_function can only be called on FUNCTION LOAD command",
        )
    })?;
    let Arguments {
        name,
        callback,
        description,
        flags,
    } = arguments(call)?;
    let name = name.ok_or_else(|| refuse(call, "redis.register_function must get a function name argument"))?;
    let callback = callback.ok_or_else(|| refuse(call, "redis.register_function must get a callback argument"))?;
    check_name(&name).map_err(|why| refuse(call, &why))?;
    let key = Value::from(name.to_ascii_lowercase());
    if !registry.callbacks.get(&key).is_nil() {
        return Err(refuse(call, "Function already exists in the library"));
    }
    registry.callbacks.set(key, callback);
    registry
        .held
        .add(size_of::<Function>() + name.len() + description.as_deref().map_or(0, <[u8]>::len));
    let description = description.as_deref().map(Bytes::copy_from_slice);
    registry.functions.push(Function {
        name: Bytes::copy_from_slice(&name),
        description,
        flags,
    });
    none()
}

fn arguments(call: &Call) -> Result<Arguments> {
    let why = match call.arguments {
        [Value::Table(table)] => return named_arguments(call, table),
        [_] => {
            "calling redis.register_function with a single argument is only applicable to Lua table (representing \
                named arguments)."
        }
        [name, _] if name.to_text().is_none() => "first argument to redis.register_function must be a string",
        [name, callback @ Value::Function(_)] => {
            return Ok(Arguments {
                name: name.to_text(),
                callback: Some(callback.clone()),
                ..Arguments::default()
            });
        }
        [_, _] => "second argument to redis.register_function must be a function",
        _ => "wrong number of arguments to redis.register_function",
    };
    Err(refuse(call, why))
}

fn named_arguments(call: &Call, table: &Table) -> Result<Arguments> {
    let mut arguments = Arguments::default();
    for (key, value) in table.pairs() {
        call.vm.tick()?;
        let key = key.to_text().ok_or_else(|| {
            refuse(
                call,
                "named argument key given to redis.register_function is not a string",
            )
        })?;
        let must_be = |kind| {
            refuse(
                call,
                &format!("{key} argument given to redis.register_function must be a {kind}"),
            )
        };
        match key.to_string().to_ascii_lowercase().as_str() {
            "function_name" => arguments.name = Some(value.to_text().ok_or_else(|| must_be("string"))?),
            "description" => arguments.description = Some(value.to_text().ok_or_else(|| must_be("string"))?),
            "callback" if matches!(value, Value::Function(_)) => arguments.callback = Some(value),
            "callback" => return Err(must_be("function")),
            "flags" => arguments.flags = flags(call, &value)?,
            _ => return Err(refuse(call, "unknown argument given to redis.register_function")),
        }
    }
    Ok(arguments)
}

fn flags(call: &Call, names: &Value) -> Result<Flags> {
    let Value::Table(names) = names else {
        return Err(refuse(
            call,
            "flags argument to redis.register_function must be a table representing function flags",
        ));
    };
    (1..=names.border()).try_fold(Flags::default(), |flags, position| {
        call.vm.tick()?;
        names
            .at(position)
            .to_text()
            .and_then(|name| flags.with(&name))
            .ok_or_else(|| refuse(call, "unknown flag given"))
    })
}
