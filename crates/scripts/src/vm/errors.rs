//! Errors, with the positions and names that Lua puts into them.

use std::fmt::Display;
use std::rc::Rc;

use crate::vm::Vm;
use crate::vm::syntax_tree::{Chunk, Id, position};
use crate::vm::value::{Code, Text, Value};

pub(crate) type Result<T> = std::result::Result<T, Fault>;

pub(crate) enum Fault {
    /// A Lua error. `pcall` catches only this.
    Raised(Box<Raised>),
    /// The script holds too much memory.
    Memory,
    /// Nobody waits for the script any more.
    Stopped,
}

pub(crate) struct Raised {
    pub value: Value,
    /// The source and the line.
    pub place: Option<(Text, u32)>,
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
        let place = self.place(0).or_else(|| self.place(1));
        Fault::Raised(Box::new(Raised {
            value: value.into(),
            place,
        }))
    }

    /// An error at the position of the function that runs.
    #[cold]
    pub(crate) fn error(&self, what: impl Display) -> Fault {
        self.raise(format!("{}{what}", self.position(0)))
    }

    /// `user_script:1: ` for the function so many levels up, or nothing if it is not written in Lua.
    pub(crate) fn position(&self, level: usize) -> String {
        self.place(level)
            .map(|(source, line)| position(&source, line))
            .unwrap_or_default()
    }

    /// The kind and name of what the function so many levels up is calling.
    pub(crate) fn callee(&self, level: usize) -> Option<(&'static str, Text)> {
        self.site(level).and_then(|(chunk, at)| chunk.describe_callee(at))
    }

    /// `origin` is the expression that gave the value.
    #[cold]
    pub(super) fn wrong_type(&self, action: &str, value: &Value, origin: Option<Id>) -> Fault {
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

    fn attempt(&self, action: &str, value: &Value, name: Option<(&str, Text)>) -> Fault {
        self.error(match name {
            Some((kind, name)) => format!("attempt to {action} {kind} '{name}' (a {} value)", value.kind()),
            None => format!("attempt to {action} a {} value", value.kind()),
        })
    }

    fn place(&self, level: usize) -> Option<(Text, u32)> {
        self.site(level)
            .map(|(chunk, at)| (chunk.source.clone(), chunk.expressions[at].1))
    }

    fn site(&self, level: usize) -> Option<(Rc<Chunk>, Id)> {
        let levels = self.levels.borrow();
        let index = levels.len().checked_sub(level + 1)?;
        let at = levels.get(index + 1).map_or(self.at.get(), |inner| inner.from);
        match &levels[index].function.code {
            // A function whose stack overflows at once is still at an expression of its caller, maybe of another chunk.
            Code::Lua(chunk, _) if at < chunk.expressions.len() => Some((chunk.clone(), at)),
            _ => None,
        }
    }
}
