//! A call of a library function: its arguments, counted from 1, and the errors about them.

use std::fmt::Display;
use std::rc::Rc;

use crate::limits::RESULTS_MAX;
use crate::vm::syntax_tree::Description;
use crate::vm::table::Table;
use crate::vm::value::{Text, Value};
use crate::vm::{Fault, Result, Vm};

pub(crate) type Results = Result<Vec<Value>>;
/// A library function written in Rust.
pub(crate) type Native = fn(&Call) -> Results;

pub(crate) struct Call<'a> {
    pub vm: &'a Vm<'a>,
    pub arguments: &'a [Value],
    /// The value that was bound to the function when it was made, such as an iterator's state.
    pub bound: &'a Value,
}

impl Call<'_> {
    pub(crate) fn count(&self) -> usize {
        self.arguments.len()
    }

    /// The argument with this index, or nil if it is missing.
    pub(crate) fn value(&self, index: usize) -> &Value {
        self.arguments.get(index - 1).unwrap_or(&Value::Nil)
    }

    pub(crate) fn any(&self, index: usize) -> Result<&Value> {
        self.arguments
            .get(index - 1)
            .ok_or_else(|| self.bad(index, "value expected"))
    }

    pub(crate) fn number(&self, index: usize) -> Result<f64> {
        self.vm.tick()?;
        self.value(index)
            .to_number()
            .ok_or_else(|| self.expected(index, "number"))
    }

    /// The argument as an integer, clamped to ±2⁵³ so that sums of a few can't overflow.
    pub(crate) fn integer(&self, index: usize) -> Result<i64> {
        Ok((self.number(index)? as i64).clamp(-1 << 53, 1 << 53))
    }

    pub(crate) fn integer_or(&self, index: usize, default: i64) -> Result<i64> {
        Ok(self.optional(index, Self::integer)?.unwrap_or(default))
    }

    pub(crate) fn text(&self, index: usize) -> Result<Text> {
        self.vm.tick()?;
        self.value(index)
            .to_text()
            .ok_or_else(|| self.expected(index, "string"))
    }

    pub(crate) fn table(&self, index: usize) -> Result<&Rc<Table>> {
        match self.value(index) {
            Value::Table(table) => Ok(table),
            _ => Err(self.expected(index, "table")),
        }
    }

    pub(crate) fn function(&self, index: usize) -> Result<Value> {
        match self.value(index) {
            function @ Value::Function(_) => Ok(function.clone()),
            _ => Err(self.expected(index, "function")),
        }
    }

    pub(crate) fn optional<T>(&self, index: usize, read: fn(&Self, usize) -> Result<T>) -> Result<Option<T>> {
        (!self.value(index).is_nil()).then(|| read(self, index)).transpose()
    }

    pub(crate) fn check(&self, is_good: bool, index: usize, what: impl Display) -> Result<()> {
        if is_good { Ok(()) } else { Err(self.bad(index, what)) }
    }

    /// Fails with `what` if the function may not return so many values.
    pub(crate) fn check_results(&self, count: usize, what: &str) -> Result<()> {
        if count + self.count() <= RESULTS_MAX {
            Ok(())
        } else {
            Err(self.error(what))
        }
    }

    /// An error at the position of the caller.
    pub(crate) fn error(&self, what: impl Display) -> Fault {
        self.vm.raise(format!("{}{what}", self.vm.position(1)))
    }

    /// Like [`Call::error`], for a string of the script, whose bytes are kept even if they are not UTF-8.
    pub(crate) fn error_of(&self, text: &[u8]) -> Fault {
        self.vm.raise([self.vm.position(1).as_bytes(), text].concat())
    }

    pub(crate) fn bad(&self, index: usize, what: impl Display) -> Fault {
        self.error(match self.vm.callee(1) {
            Some(Description { kind: "method", name }) if index == 1 => {
                format!("calling '{name}' on bad self ({what})")
            }
            Some(Description { kind: "method", name }) => format!("bad argument #{} to '{name}' ({what})", index - 1),
            Some(Description { name, .. }) => format!("bad argument #{index} to '{name}' ({what})"),
            None => format!("bad argument #{index} to '?' ({what})"),
        })
    }

    fn expected(&self, index: usize, kind: &str) -> Fault {
        let given = self.arguments.get(index - 1).map_or("no value", Value::kind);
        self.bad(index, format!("{kind} expected, got {given}"))
    }
}
