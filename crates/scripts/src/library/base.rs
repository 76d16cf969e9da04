//! The basic functions (Lua 5.1 Reference Manual, section 5.1), without those that reach files or environments.

use std::rc::Rc;

use crate::library::buffer::Buffer;
use crate::library::native::{self, Functions, none, one};
use crate::limits::MEMORY_BYTES_MAX;
use crate::metering::meter;
use crate::vm::Result;
use crate::vm::call::{Call, Results};
use crate::vm::table::Table;
use crate::vm::value::{Code, Function, Text, Value};
use crate::{number, syntax};

const FUNCTIONS: Functions = &[
    ("assert", assert),
    ("collectgarbage", collect_garbage),
    ("error", error),
    ("gcinfo", |_| one(used_kib().floor())),
    ("getmetatable", get_metatable),
    ("load", |call| {
        call.function(1).and_then(|reader| or_nil(load(call, &reader)))
    }),
    ("loadstring", |call| {
        call.text(1).and_then(|text| or_nil(compile(call, &text, text.clone())))
    }),
    ("next", next),
    ("pcall", pcall),
    ("rawequal", |call| one(call.any(1)? == call.any(2)?)),
    ("rawget", |call| one(call.table(1)?.get(call.any(2)?))),
    ("rawset", raw_set),
    ("select", select),
    ("setmetatable", set_metatable),
    ("tonumber", to_number),
    ("tostring", to_string),
    ("type", |call| one(call.any(1)?.kind())),
    ("unpack", unpack),
    ("xpcall", xpcall),
];

pub(crate) fn library() -> Rc<Table> {
    let table = native::library(FUNCTIONS);
    table.set("_VERSION", "Lua 5.1");
    table.set(
        "pairs",
        Function::native(|call| iterate(call, Value::Nil), table.field("next")),
    );
    table.set(
        "ipairs",
        Function::native(|call| iterate(call, 0.into()), Function::native(next_item, Value::Nil)),
    );
    table
}

/// `tostring` without metamethods.
pub(crate) fn plain_text(value: &Value) -> Text {
    value.to_text().unwrap_or_else(|| match (value, value.id()) {
        (_, Some(id)) => Text::new(format!("{}: {id:#014x}", value.kind())),
        (Value::Bool(flag), _) => Text::new(flag.to_string()),
        (Value::Null, _) => Text::new("userdata: (nil)"),
        _ => Text::new("nil"),
    })
}

/// The results of a protected call: true and the call's results, or false and what `handle` makes of the error.
pub(crate) fn protected(results: Results, handle: impl FnOnce(Value) -> Result<Value>) -> Results {
    match results {
        Ok(values) => {
            meter::work(values.len());
            Ok([true.into()].into_iter().chain(values).collect())
        }
        Err(fault) => Ok(vec![false.into(), handle(fault.caught()?)?]),
    }
}

/// As in Redis, `pcall` returns the error of a command as a string, not as a table.
fn pcall(call: &Call) -> Results {
    protected(
        call.vm.call(call.any(1)?.clone(), call.arguments[1..].to_vec()),
        |error| match &error {
            Value::Table(table) if table.field("err").to_text().is_some() => Ok(table.field("err")),
            _ => Ok(error),
        },
    )
}

fn xpcall(call: &Call) -> Results {
    let handler = call.any(2)?;
    protected(call.vm.call(call.value(1).clone(), Vec::new()), |error| {
        call.vm
            .apply(handler, &[&error])
            .or_else(|fault| fault.caught().map(|_| "error in error handling".into()))
    })
}

fn assert(call: &Call) -> Results {
    if call.any(1)?.is_true() {
        return Ok(call.arguments.to_vec());
    }
    Err(call.error_of(
        &call
            .optional(2, Call::text)?
            .unwrap_or_else(|| Text::new("assertion failed!")),
    ))
}

fn error(call: &Call) -> Results {
    Err(call.vm.raise(match (call.value(1).to_text(), call.integer_or(2, 1)?) {
        (Some(text), level @ 1..) => [call.vm.position(level as usize).as_bytes(), &text].concat().into(),
        _ => call.value(1).clone(),
    }))
}

fn collect_garbage(call: &Call) -> Results {
    match call.optional(1, Call::text)?.as_deref() {
        Some(b"count") => one(used_kib()),
        Some(b"step") => one(true),
        Some(b"setpause" | b"setstepmul") => one(200),
        None | Some(b"collect" | b"stop" | b"restart") => one(0),
        Some(_) => Err(call.bad(1, format!("invalid option '{}'", call.text(1)?))),
    }
}

fn used_kib() -> f64 {
    (MEMORY_BYTES_MAX as f64 - meter::room() as f64) / 1024.0
}

fn get_metatable(call: &Call) -> Results {
    let object = call.any(1)?;
    one(call
        .vm
        .handler(object, "__metatable")
        .or(call.vm.meta(object).map(Value::Table))
        .unwrap_or_default())
}

fn set_metatable(call: &Call) -> Results {
    let table = call.table(1)?;
    let meta = match call.arguments.get(1) {
        Some(Value::Nil) => None,
        Some(Value::Table(meta)) => Some(meta.clone()),
        _ => return Err(call.bad(2, "nil or table expected")),
    };
    if call.vm.handler(call.value(1), "__metatable").is_some() {
        return Err(call.error("cannot change a protected metatable"));
    }
    call.vm.before_change(table, &[call.value(2)])?;
    table.set_meta(meta);
    one(table.clone())
}

fn raw_set(call: &Call) -> Results {
    call.vm
        .raw_set(call.table(1)?, call.any(2)?.clone(), call.any(3)?.clone())?;
    one(call.value(1).clone())
}

fn load(call: &Call, reader: &Value) -> Results {
    let mut text = Buffer::new(call.vm);
    loop {
        let piece = call.vm.apply(reader, &[])?;
        match piece.to_text() {
            Some(piece) if !piece.is_empty() => text.push(&*piece)?,
            None if !piece.is_nil() => return Err(call.error("reader function must return a string")),
            _ => return compile(call, text.bytes(), Text::new("=(load)")),
        }
    }
}

fn compile(call: &Call, text: &[u8], source: Text) -> Results {
    let chunk = syntax::compile(call.vm, &call.optional(2, Call::text)?.unwrap_or(source), text)?;
    one(Function::value(
        Code::Lua(chunk.clone(), chunk.bodies.len() - 1),
        Vec::new(),
    ))
}

fn or_nil(results: Results) -> Results {
    results.or_else(|fault| Ok(vec![Value::Nil, fault.caught()?]))
}

fn iterate(call: &Call, start: Value) -> Results {
    Ok(vec![call.bound.clone(), call.table(1)?.clone().into(), start])
}

fn next(call: &Call) -> Results {
    let mut pairs = call
        .table(1)?
        .pairs_after(call.value(2))
        .ok_or_else(|| call.vm.error("invalid key to 'next'"))?;
    pairs
        .next()
        .map_or_else(|| one(Value::Nil), |(key, value)| Ok(vec![key, value]))
}

fn next_item(call: &Call) -> Results {
    let position = call.integer(2)? + 1;
    match call.table(1)?.at(position) {
        Value::Nil => none(),
        item => Ok(vec![position.into(), item]),
    }
}

fn select(call: &Call) -> Results {
    if matches!(call.value(1), Value::Text(text) if text.starts_with(b"#")) {
        return one(call.count() - 1);
    }
    let index = call.integer(1)?;
    let count = call.count() as i64;
    let index = if index < 0 { count + index } else { index.min(count) };
    call.check(index >= 1, 1, "index out of range")?;
    Ok(call.arguments[index as usize..].to_vec())
}

fn to_number(call: &Call) -> Results {
    let number = match call.integer_or(2, 10)? {
        10 => call.any(1)?.to_number(),
        base @ 2..=36 => number::unsigned(&call.text(1)?).and_then(|(digits, sign)| {
            let digits = if base == 16 {
                number::hexadecimal_digits(digits).unwrap_or(digits)
            } else {
                digits
            };
            // C's `strtoul` stops at the highest number, and wraps negative ones around.
            let number = number::in_base(digits.chars(), base as u32)? as u64;
            Some(if sign < 0.0 { number.wrapping_neg() } else { number } as f64)
        }),
        _ => return Err(call.bad(2, "base out of range")),
    };
    one(number.map_or(Value::Nil, Value::Number))
}

fn to_string(call: &Call) -> Results {
    let value = call.any(1)?;
    match call.vm.handler(value, "__tostring") {
        Some(handler) => one(call.vm.apply(&handler, &[value])?),
        None => one(plain_text(value)),
    }
}

fn unpack(call: &Call) -> Results {
    let table = call.table(1)?;
    let first = call.integer_or(2, 1)?;
    let last = call.integer_or(3, table.border() as i64)?;
    call.check_results((last - first + 1).max(0) as usize, "too many results to unpack")?;
    (first..=last)
        .map(|position| call.vm.tick().map(|()| table.at(position)))
        .collect()
}
