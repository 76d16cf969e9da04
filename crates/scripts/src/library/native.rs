//! Helpers for library functions written in Rust: making a Lua table of them, and returning their results.

use std::rc::Rc;

use crate::vm::call::{Native, Results};
use crate::vm::table::Table;
use crate::vm::value::{Function, Value};

pub(super) type Functions = &'static [(&'static str, Native)];

pub(super) fn library(functions: Functions) -> Rc<Table> {
    bound_library(functions, &Value::Nil)
}

pub(super) fn bound_library(functions: Functions, bound: &Value) -> Rc<Table> {
    let table = Table::new();
    for &(name, native) in functions {
        table.set(name, Function::native(native, bound.clone()));
    }
    table
}

pub(super) fn one(value: impl Into<Value>) -> Results {
    Ok(vec![value.into()])
}

pub(super) fn none() -> Results {
    Ok(Vec::new())
}
