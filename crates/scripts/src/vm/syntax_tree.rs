//! The syntax tree of a script, with all names resolved. It never changes, so scripts can share it.
//!
//! Nodes name each other by index. So dropping a tree needs no stack, however deep the tree is.

use crate::metering::meter::Held;
use crate::vm::value::{Text, Value};

/// The index of an expression.
pub(crate) type Id = usize;
/// The index of a block.
pub(crate) type Block = usize;

pub(crate) struct Chunk {
    /// Its name as Lua keeps it: `@user_script`.
    pub source: Text,
    /// Each with its line.
    pub expressions: Vec<(Expression, u32)>,
    pub blocks: Vec<Box<[Statement]>>,
    /// The last one is the main function.
    pub bodies: Vec<Body>,
    pub held: Held,
}

/// The code of a function.
#[derive(Default)]
pub(crate) struct Body {
    pub parameters: usize,
    pub is_variadic: bool,
    /// It is variadic but never says `...`, so it gets the table `arg` of Lua 5.0.
    pub needs_arg: bool,
    pub slots: usize,
    /// Where the enclosing function has each upvalue.
    pub captures: Vec<Variable>,
    pub block: Block,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Variable {
    Local(usize),
    Upvalue(usize),
}

pub(crate) enum Expression {
    Constant(Value),
    Rest,
    Variable(Variable, Text),
    Global(Value),
    Index(Id, Id),
    Call(Id, Box<[Id]>),
    Method(Id, Text, Box<[Id]>),
    /// The call that a `for … in` makes in each round.
    Round,
    Function(usize),
    /// Values, with their keys if they have any.
    Table(Box<[(Option<Id>, Id)]>),
    /// Parentheses, which keep only the first value.
    First(Id),
    Not(Id),
    Negate(Id),
    Length(Id),
    And(Id, Id),
    Or(Id, Id),
    Concat(Id, Id),
    Arithmetic(Arithmetic, Id, Id),
    Compare(Comparison, Id, Id),
}

#[derive(Clone, Copy)]
pub(crate) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Power,
}

#[derive(Clone, Copy)]
pub(crate) enum Comparison {
    Equal,
    Unequal,
    Less,
    AtMost,
    Greater,
    AtLeast,
}

pub(crate) enum Statement {
    Call(Id),
    Local {
        slot: usize,
        count: usize,
        values: Box<[Id]>,
    },
    LocalFunction {
        slot: usize,
        function: Id,
    },
    Assign {
        targets: Box<[Id]>,
        values: Box<[Id]>,
    },
    Do(Block),
    If {
        branches: Box<[(Id, Block)]>,
        otherwise: Option<Block>,
    },
    While(Id, Block),
    Repeat(Block, Id),
    /// `range` is the start, the limit and the step.
    For {
        slot: usize,
        range: [Id; 3],
        block: Block,
    },
    ForIn {
        slot: usize,
        count: usize,
        values: Box<[Id]>,
        round: Id,
        block: Block,
    },
    Return(Box<[Id]>),
    Break,
}

impl Chunk {
    pub(crate) fn expression(&self, id: Id) -> &Expression {
        &self.expressions[id].0
    }

    /// What an error calls the expression: its kind and its name.
    pub(crate) fn describe(&self, id: Id) -> Option<(&'static str, Text)> {
        match self.expression(id) {
            Expression::Variable(Variable::Local(_), name) => Some(("local", name.clone())),
            Expression::Variable(Variable::Upvalue(_), name) => Some(("upvalue", name.clone())),
            Expression::Global(name) => Some(("global", name.to_text()?)),
            Expression::Index(_, key) => match self.expression(*key) {
                Expression::Constant(Value::Text(name)) => Some(("field", name.clone())),
                _ => Some(("field", Text::new("?"))),
            },
            _ => None,
        }
    }

    /// The same for the function that the expression calls.
    pub(crate) fn describe_callee(&self, id: Id) -> Option<(&'static str, Text)> {
        match self.expression(id) {
            Expression::Call(callee, _) => self.describe(*callee),
            Expression::Method(_, name, _) => Some(("method", name.clone())),
            _ => None,
        }
    }
}

/// How an error begins: `user_script:1: `.
pub(crate) fn position(source: &[u8], line: u32) -> String {
    let start = String::from_utf8_lossy(&source[..source.len().min(43)]);
    if let Some(name) = start.strip_prefix(['@', '=']) {
        return format!("{name}:{line}: ");
    }
    let first = start.lines().next().unwrap_or_default();
    let more = if first.len() < source.len() { "..." } else { "" };
    format!("[string \"{first}{more}\"]:{line}: ")
}
