//! Errors, with the positions and names that Lua puts into them.

use std::fmt::Display;
use std::rc::Rc;

use crate::vm::Vm;
use crate::vm::syntax_tree::{Chunk, Description, ExpressionId, position};
use crate::vm::value::{Code, Text, Value};

pub(crate) type Result<T> = std::result::Result<T, Fault>;

pub(crate) enum Fault {
    /// A Lua error. `pcall` catches only this.
    Raised(Box<Raised>),
    /// The script holds too much memory.
    Memory,
    /// The script or coroutine is being dropped, for example at the time limit, and must return from all its calls.
    Stopped,
}

pub(crate) struct Raised {
    pub value: Value,
    pub location: Option<Location>,
}

/// A line of a script.
pub(crate) struct Location {
    /// The name of the chunk, such as `@user_script`.
    pub source: Text,
    pub line: u32,
}

impl Fault {
    /// The value of an error that a script may catch.
    pub(crate) fn caught(self) -> Result<Value> {
        match self {
            Fault::Raised(raised) => Ok(raised.value),
            Fault::Memory | Fault::Stopped => Err(self),
        }
    }
}

impl Vm<'_> {
    /// An error with just this value.
    #[cold]
    pub(crate) fn raise(&self, value: impl Into<Value>) -> Fault {
        let location = self.location(0).or_else(|| self.location(1));
        Fault::Raised(Box::new(Raised {
            value: value.into(),
            location,
        }))
    }

    /// An error at the position of the function that runs.
    #[cold]
    pub(crate) fn error(&self, what: impl Display) -> Fault {
        self.raise(format!("{}{what}", self.position(0)))
    }

    /// The prefix such as `user_script:1: ` for the function `level` calls up the stack. It is empty for a Rust
    /// function.
    pub(crate) fn position(&self, level: usize) -> String {
        self.location(level)
            .map(|Location { source, line }| position(&source, line))
            .unwrap_or_default()
    }

    /// Describes the function that is being called by the one `level` calls up the stack.
    pub(crate) fn callee(&self, level: usize) -> Option<Description> {
        self.site(level).and_then(|(chunk, at)| chunk.describe_callee(at))
    }

    /// The error for an operation on a value of the wrong type. `origin` is the expression that gave the value.
    #[cold]
    pub(super) fn wrong_type(&self, action: &str, value: &Value, origin: Option<ExpressionId>) -> Fault {
        self.attempt(
            action,
            value,
            self.site(0).and_then(|(chunk, _)| chunk.describe(origin?)),
        )
    }

    #[cold]
    pub(super) fn not_callable(&self, value: &Value) -> Fault {
        self.attempt("call", value, self.callee(0))
    }

    fn attempt(&self, action: &str, value: &Value, name: Option<Description>) -> Fault {
        self.error(match name {
            Some(Description { kind, name }) => {
                format!("attempt to {action} {kind} '{name}' (a {} value)", value.kind())
            }
            None => format!("attempt to {action} a {} value", value.kind()),
        })
    }

    fn location(&self, level: usize) -> Option<Location> {
        self.site(level).map(|(chunk, at)| Location {
            source: chunk.source.clone(),
            line: chunk.line(at),
        })
    }

    fn site(&self, level: usize) -> Option<(Rc<Chunk>, ExpressionId)> {
        let call_stack = self.call_stack.borrow();
        let index = call_stack.len().checked_sub(level + 1)?;
        let at = call_stack.get(index + 1).map_or(self.at.get(), |inner| inner.from);
        match &call_stack[index].function.code {
            // A function whose stack overflows at once is still at an expression of its caller, maybe of another chunk.
            Code::Lua(chunk, _) if at < chunk.expressions.len() => Some((chunk.clone(), at)),
            _ => None,
        }
    }
}
