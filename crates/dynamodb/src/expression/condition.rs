//! Conditions and filters in postfix form, and whether they hold for an item.

use std::borrow::Cow;
use std::cmp::Ordering;

use memchr::memmem;
use serde::{Deserialize, Deserializer, Serialize};

use crate::expression::messages;
use crate::expression::path::Path;
use crate::limits::CONDITION_OPERANDS_MAX;
use crate::protocol::error::Result;
use crate::storage::bucket::Bucket;
use crate::storage::work::VISIT_NS;
use crate::value::{Item, Value};

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Condition {
    pub terms: Vec<Term>,
    /// The values that operands refer to by position. A value is stored once, however often it is used.
    pub constants: Vec<Value>,
}

/// One step of a condition in postfix form. A test pushes its outcome onto a stack; the operators replace the top one
/// or two.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Term {
    Test(Test, Vec<Operand>),
    And,
    Or,
    Not,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Operand {
    Path(Path),
    /// A position in the condition's constants.
    Constant(usize),
    Size(Path),
}

/// A comparator or a boolean function. Its operands are in the order in which an expression writes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Test {
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
    Between,
    In,
    Exists,
    NotExists,
    HasType,
    BeginsWith,
    Contains,
}

impl Operand {
    pub(crate) fn constant<'a>(&self, constants: &'a [Value]) -> Option<&'a Value> {
        match self {
            Self::Constant(position) => constants.get(*position),
            Self::Path(_) | Self::Size(_) => None,
        }
    }
}

impl Test {
    /// The tests that are written as functions, and how many operands each takes.
    pub(crate) const FUNCTIONS: [(Self, usize); 5] = [
        (Self::Exists, 1),
        (Self::NotExists, 1),
        (Self::HasType, 2),
        (Self::BeginsWith, 2),
        (Self::Contains, 2),
    ];

    /// The name as an expression spells it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Eq => "=",
            Self::Ne => "<>",
            Self::Lt => "<",
            Self::Le => "<=",
            Self::Gt => ">",
            Self::Ge => ">=",
            Self::Between => "BETWEEN",
            Self::In => "IN",
            Self::Exists => "attribute_exists",
            Self::NotExists => "attribute_not_exists",
            Self::HasType => "attribute_type",
            Self::BeginsWith => "begins_with",
            Self::Contains => "contains",
        }
    }
}

impl Condition {
    /// Fails if the condition is too long. Malformed terms are accepted, and make a condition that never holds.
    pub(crate) fn new(terms: Vec<Term>, constants: Vec<Value>) -> Result<Self> {
        let condition = Self { terms, constants };
        if condition.operands().count().max(condition.terms.len()) > CONDITION_OPERANDS_MAX {
            return Err(messages::condition_too_long());
        }
        Ok(condition)
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.operands().filter_map(|operand| match operand {
            Operand::Path(path) | Operand::Size(path) => Some(path),
            Operand::Constant(_) => None,
        })
    }

    /// Evaluates the condition; an absent item is passed as an empty one. Each test may read the whole item, so the job
    /// may pause between tests, and fails once it has used up its budget of estimated CPU time.
    pub(crate) async fn holds(&self, bucket: &Bucket, item: &Item) -> Result<bool> {
        let mut stack = Vec::new();
        for term in &self.terms {
            bucket.spend(self.work_ns(term, item)).await;
            bucket.check_work()?;
            if self.evaluate(term, item, &mut stack).is_none() {
                return Ok(false);
            }
        }
        Ok(stack == [true])
    }

    fn operands(&self) -> impl Iterator<Item = &Operand> {
        self.terms.iter().flat_map(|term| match term {
            Term::Test(_, operands) => operands.as_slice(),
            _ => &[],
        })
    }

    /// Estimates the work of one term. No test takes longer than reading its operands once.
    fn work_ns(&self, term: &Term, item: &Item) -> usize {
        let Term::Test(test, operands) = term else {
            return VISIT_NS;
        };
        let reads_values = !matches!(test, Test::Exists | Test::NotExists | Test::HasType);
        let work_ns = |operand: &Operand| {
            let (value, path_ns) = match operand {
                Operand::Path(path) | Operand::Size(path) => (path.get(item), path.work_ns()),
                Operand::Constant(position) => (self.constants.get(*position), VISIT_NS),
            };
            match value {
                Some(value) if reads_values => path_ns + value.weight(VISIT_NS),
                _ => path_ns,
            }
        };
        VISIT_NS + operands.iter().map(work_ns).sum::<usize>()
    }

    /// Applies one term to the stack; `None` if the stack lacks the term's operands.
    pub(super) fn evaluate(&self, term: &Term, item: &Item, stack: &mut Vec<bool>) -> Option<()> {
        let outcome = match term {
            Term::Test(test, operands) => self.test(*test, operands, item) == Some(true),
            Term::And => stack.pop()? & stack.pop()?,
            Term::Or => stack.pop()? | stack.pop()?,
            Term::Not => !stack.pop()?,
        };
        stack.push(outcome);
        Some(())
    }

    /// Evaluates one test. `None` counts as false, and means that an operand is missing or of another type.
    fn test(&self, test: Test, operands: &[Operand], item: &Item) -> Option<bool> {
        let value = |position: usize| match operands.get(position)? {
            Operand::Path(path) => path.get(item).map(Cow::Borrowed),
            Operand::Constant(position) => self.constants.get(*position).map(Cow::Borrowed),
            Operand::Size(path) => size(path.get(item)?).map(Cow::Owned),
        };
        let Some(first) = value(0) else {
            return Some(matches!(test, Test::Ne | Test::NotExists));
        };
        let equals = |position| value(position).is_some_and(|other| other == first);
        let order = |position| -> Option<Ordering> { first.compare(&*value(position)?) };
        Some(match test {
            Test::Eq => equals(1),
            Test::Ne => !equals(1),
            Test::Lt => order(1)?.is_lt(),
            Test::Le => order(1)?.is_le(),
            Test::Gt => order(1)?.is_gt(),
            Test::Ge => order(1)?.is_ge(),
            Test::Between => order(1)?.is_ge() && order(2)?.is_le(),
            Test::In => (1..operands.len()).any(equals),
            Test::Exists => true,
            Test::NotExists => false,
            Test::HasType => matches!(&*value(1)?, Value::S(name) if name == first.type_name()),
            Test::BeginsWith => begins_with(&first, &*value(1)?),
            Test::Contains => contains(&first, &*value(1)?),
        })
    }
}

impl<'a> Deserialize<'a> for Condition {
    fn deserialize<From: Deserializer<'a>>(from: From) -> std::result::Result<Self, From::Error> {
        let (terms, constants) = Deserialize::deserialize(from)?;
        Self::new(terms, constants).map_err(|error| serde::de::Error::custom(error.message))
    }
}

/// The result of the function `size`. AWS counts a string in UTF-16 code units.
pub(super) fn size(value: &Value) -> Option<Value> {
    let size = match value {
        Value::S(text) if text.is_ascii() => text.len(),
        Value::S(text) => text.encode_utf16().count(),
        Value::B(bytes) => bytes.len(),
        Value::L(elements) => elements.len(),
        Value::M(members) => members.len(),
        Value::Ss(members) => members.len(),
        Value::Ns(members) => members.len(),
        Value::Bs(members) => members.len(),
        Value::N(_) | Value::Bool(_) | Value::Null => return None,
    };
    Some(Value::N(size.into()))
}

fn begins_with(whole: &Value, prefix: &Value) -> bool {
    match (whole, prefix) {
        (Value::S(whole), Value::S(prefix)) => whole.starts_with(prefix),
        (Value::B(whole), Value::B(prefix)) => whole.starts_with(prefix),
        _ => false,
    }
}

fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::S(whole), Value::S(part)) => memmem::find(whole.as_bytes(), part.as_bytes()).is_some(),
        (Value::B(whole), Value::B(part)) => memmem::find(whole, part).is_some(),
        (Value::Ss(members), Value::S(member)) => members.contains(member),
        (Value::Ns(members), Value::N(member)) => members.contains(member),
        (Value::Bs(members), Value::B(member)) => members.contains(member),
        (Value::L(elements), element) => elements.contains(element),
        _ => false,
    }
}
