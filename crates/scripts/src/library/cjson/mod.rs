//! The library `cjson` (Lua CJSON 2.1.0). Its settings last as long as the script, so no other script sees them.

mod decode;
mod encode;

use std::rc::Rc;

use crate::library::native::{Functions, bound_library, one};
use crate::vm::Result;
use crate::vm::call::{Call, Results};
use crate::vm::table::Table;
use crate::vm::value::Value;

const FUNCTIONS: Functions = &[
    ("encode", encode::encode),
    ("decode", decode::decode),
    ("new", |_| one(library(&Table::new().into()))),
    ("encode_sparse_array", |call| {
        configure(
            call,
            &[Setting::SparseAsObject, Setting::SparseRatio, Setting::SparseSafe],
        )
    }),
    ("encode_max_depth", |call| configure(call, &[Setting::EncodeDepth])),
    ("decode_max_depth", |call| configure(call, &[Setting::DecodeDepth])),
    ("encode_number_precision", |call| configure(call, &[Setting::Precision])),
    ("encode_keep_buffer", |call| configure(call, &[Setting::KeepBuffer])),
    ("encode_invalid_numbers", |call| {
        configure(call, &[Setting::EncodeInvalid])
    }),
    ("decode_invalid_numbers", |call| {
        configure(call, &[Setting::DecodeInvalid])
    }),
];

/// An instance of the library. `settings` is a table of its own settings, or nil if it uses those of the running
/// script.
pub(crate) fn library(settings: &Value) -> Rc<Table> {
    let table = bound_library(FUNCTIONS, settings);
    table.set("null", Value::Null);
    table.set("_NAME", "cjson");
    table.set("_VERSION", "2.1.0");
    table
}

#[derive(Clone, Copy, PartialEq)]
enum Setting {
    SparseAsObject,
    SparseRatio,
    SparseSafe,
    EncodeDepth,
    DecodeDepth,
    Precision,
    KeepBuffer,
    EncodeInvalid,
    DecodeInvalid,
}

impl Setting {
    fn value(self, call: &Call) -> Value {
        match (settings(call).at(self as i32), self) {
            (Value::Nil, Setting::SparseAsObject | Setting::EncodeInvalid) => false.into(),
            (Value::Nil, Setting::KeepBuffer | Setting::DecodeInvalid) => true.into(),
            (Value::Nil, Setting::EncodeDepth | Setting::DecodeDepth) => 1000.into(),
            (Value::Nil, Setting::SparseRatio) => 2.into(),
            (Value::Nil, Setting::SparseSafe) => 10.into(),
            (Value::Nil, Setting::Precision) => 14.into(),
            (chosen, _) => chosen,
        }
    }

    fn number(self, call: &Call) -> usize {
        self.value(call).to_position().unwrap_or(0)
    }

    /// Reads an argument as a value for this setting, and fails if it is not a valid one.
    fn read(self, call: &Call, index: usize) -> Result<Value> {
        let (low, high) = match (self, call.value(index)) {
            (Setting::SparseRatio | Setting::SparseSafe, _) => (0, i32::MAX.into()),
            (Setting::EncodeDepth | Setting::DecodeDepth, _) => (1, i32::MAX.into()),
            (Setting::Precision, _) => (1, 14),
            (_, Value::Bool(flag)) => return Ok((*flag).into()),
            _ => {
                return match &*call.text(index)? {
                    word @ (b"on" | b"off") => Ok((word == b"on").into()),
                    b"null" if self == Setting::EncodeInvalid => Ok("null".into()),
                    _ => Err(call.bad(index, format!("invalid option '{}'", call.text(index)?))),
                };
            }
        };
        let number = call.integer(index)?;
        call.check(
            (low..=high).contains(&number),
            1,
            format_args!("expected integer between {low} and {high}"),
        )?;
        Ok(number.into())
    }
}

fn settings<'a>(call: &'a Call) -> &'a Table {
    match call.bound {
        Value::Table(own) => own,
        _ => call.vm.context.json_settings.get_or_init(Table::new),
    }
}

/// Changes the settings that have an argument, and answers with all of them.
fn configure(call: &Call, which: &[Setting]) -> Results {
    call.check(call.count() <= which.len(), which.len() + 1, "found too many arguments")?;
    for (index, &setting) in (1..).zip(which).filter(|(index, _)| !call.value(*index).is_nil()) {
        settings(call).set(setting as i32, setting.read(call, index)?);
    }
    Ok(which.iter().map(|setting| setting.value(call)).collect())
}
