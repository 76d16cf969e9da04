//! The syntax tree of a script, with all names resolved. It never changes, so scripts can share it.
//!
//! Nodes name each other by index. So dropping a tree needs no stack, however deep the tree is.

use crate::metering::meter::Held;
use crate::vm::value::{Text, Value};

/// The index of an expression.
pub(crate) type ExpressionId = usize;
/// The index of a block.
pub(crate) type BlockId = usize;

pub(crate) struct Chunk {
    /// The chunk's name as Lua keeps it, such as `@user_script`.
    pub source: Text,
    /// All expressions, each with its line.
    pub expressions: Vec<(Expression, u32)>,
    pub blocks: Vec<Box<[Statement]>>,
    /// The bodies of all functions. The last one is the main function.
    pub bodies: Vec<Body>,
    pub held: Held,
}

/// The code of a function.
#[derive(Default)]
pub(crate) struct Body {
    pub parameters: usize,
    pub is_variadic: bool,
    /// The function is variadic but never uses `...`, so it gets the table `arg` of Lua 5.0.
    pub needs_arg: bool,
    pub slots: usize,
    /// Where the enclosing function has each upvalue.
    pub captures: Vec<Variable>,
    pub block: BlockId,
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
    Index(ExpressionId, ExpressionId),
    Call(ExpressionId, Box<[ExpressionId]>),
    Method(ExpressionId, Text, Box<[ExpressionId]>),
    /// The call of its iterator that a `for … in` makes in each round.
    IteratorCall,
    Function(usize),
    /// Values, with their keys if they have any.
    Table(Box<[(Option<ExpressionId>, ExpressionId)]>),
    /// Parentheses, which keep only the first value.
    First(ExpressionId),
    Not(ExpressionId),
    Negate(ExpressionId),
    Length(ExpressionId),
    And(ExpressionId, ExpressionId),
    Or(ExpressionId, ExpressionId),
    Concat(ExpressionId, ExpressionId),
    Arithmetic(Arithmetic, ExpressionId, ExpressionId),
    Compare(Comparison, ExpressionId, ExpressionId),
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
    Call(ExpressionId),
    Local {
        slot: usize,
        count: usize,
        values: Box<[ExpressionId]>,
    },
    LocalFunction {
        slot: usize,
        function: ExpressionId,
    },
    Assign {
        targets: Box<[ExpressionId]>,
        values: Box<[ExpressionId]>,
    },
    Do(BlockId),
    If {
        branches: Box<[(ExpressionId, BlockId)]>,
        otherwise: Option<BlockId>,
    },
    While(ExpressionId, BlockId),
    Repeat(BlockId, ExpressionId),
    /// `range` is the start, the limit and the step.
    For {
        slot: usize,
        range: [ExpressionId; 3],
        block: BlockId,
    },
    ForIn {
        slot: usize,
        count: usize,
        values: Box<[ExpressionId]>,
        round: ExpressionId,
        block: BlockId,
    },
    Return(Box<[ExpressionId]>),
    Break,
}

/// What an error message calls a value, as in `attempt to call global 'f'`.
pub(crate) struct Description {
    /// `local`, `upvalue`, `global`, `field` or `method`.
    pub kind: &'static str,
    pub name: Text,
}

impl Description {
    fn new(kind: &'static str, name: Text) -> Description {
        Description { kind, name }
    }
}

impl Chunk {
    pub(crate) fn expression(&self, id: ExpressionId) -> &Expression {
        &self.expressions[id].0
    }

    pub(crate) fn line(&self, id: ExpressionId) -> u32 {
        self.expressions[id].1
    }

    /// What an error message calls the value of this expression, if it has a name.
    pub(crate) fn describe(&self, id: ExpressionId) -> Option<Description> {
        match self.expression(id) {
            Expression::Variable(Variable::Local(_), name) => Some(Description::new("local", name.clone())),
            Expression::Variable(Variable::Upvalue(_), name) => Some(Description::new("upvalue", name.clone())),
            Expression::Global(name) => Some(Description::new("global", name.to_text()?)),
            Expression::Index(_, key) => match self.expression(*key) {
                Expression::Constant(Value::Text(name)) => Some(Description::new("field", name.clone())),
                _ => Some(Description::new("field", Text::new("?"))),
            },
            _ => None,
        }
    }

    /// What an error message calls the function that this expression calls.
    pub(crate) fn describe_callee(&self, id: ExpressionId) -> Option<Description> {
        match self.expression(id) {
            Expression::Call(callee, _) => self.describe(*callee),
            Expression::Method(_, name, _) => Some(Description::new("method", name.clone())),
            _ => None,
        }
    }
}

/// The prefix of an error message that names its line, such as `user_script:1: `.
pub(crate) fn position(source: &[u8], line: u32) -> String {
    let start = String::from_utf8_lossy(&source[..source.len().min(43)]);
    if let Some(name) = start.strip_prefix(['@', '=']) {
        return format!("{name}:{line}: ");
    }
    let first = start.lines().next().unwrap_or_default();
    let more = if first.len() < source.len() { "..." } else { "" };
    format!("[string \"{first}{more}\"]:{line}: ")
}
