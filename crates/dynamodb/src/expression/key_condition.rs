//! Key conditions: the few conditions that a Query can answer by the order of keys.

use serde::{Deserialize, Serialize};

use super::condition::{Condition, Operand, Term, Test};
use crate::error::Result;
use crate::limits::KEY_CONDITIONS_MAX;
use crate::messages::expressions as messages;
use crate::value::Value;

/// One test for each attribute, in the order of the request. Whether they are keys is for the schema to say.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeyCondition(pub Vec<(String, KeyTest)>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum KeyTest {
    Eq(Value),
    Lt(Value),
    Le(Value),
    Gt(Value),
    Ge(Value),
    Between(Value, Value),
    BeginsWith(Value),
}

impl KeyTest {
    /// `None` if the order of keys can't answer it.
    pub(crate) fn new(test: Test, values: &[&Value]) -> Option<Self> {
        let value = |position: usize| values.get(position).map(|value| Value::clone(value));
        Some(match test {
            Test::Eq => Self::Eq(value(0)?),
            Test::Lt => Self::Lt(value(0)?),
            Test::Le => Self::Le(value(0)?),
            Test::Gt => Self::Gt(value(0)?),
            Test::Ge => Self::Ge(value(0)?),
            Test::Between => Self::Between(value(0)?, value(1)?),
            Test::BeginsWith => Self::BeginsWith(value(0)?),
            _ => return None,
        })
    }
}

impl KeyCondition {
    pub(super) fn of(condition: &Condition) -> Result<Self> {
        if condition.terms.iter().any(|term| matches!(term, Term::Or | Term::Not)) {
            return Err(messages::not_a_key_operator());
        }
        let mut clauses: Vec<(&str, Test, &[Operand])> = Vec::new();
        for term in &condition.terms {
            let Term::Test(test, operands) = term else { continue };
            let name = attribute_of(operands)?;
            if clauses.iter().any(|(known, ..)| *known == name) {
                return Err(messages::two_conditions_on_a_key());
            }
            clauses.push((name, *test, operands));
        }
        if clauses.len() > KEY_CONDITIONS_MAX {
            return Err(messages::too_many_key_conditions());
        }
        let tests = clauses.into_iter().map(|(name, test, operands)| {
            key_test(test, operands, &condition.constants).map(|test| (name.to_owned(), test))
        });
        tests.collect::<Result<_>>().map(Self)
    }
}

/// The one attribute among the operands of a test.
fn attribute_of(operands: &[Operand]) -> Result<&str> {
    let mut name = None;
    for operand in operands {
        match operand {
            Operand::Size(_) => return Err(messages::nested_key_operation()),
            Operand::Path(_) if name.is_some() => return Err(messages::two_keys_in_a_condition()),
            Operand::Path(path) if !path.steps.is_empty() => return Err(messages::nested_key()),
            Operand::Path(path) => name = Some(path.attribute.as_str()),
            Operand::Constant(_) => {}
        }
    }
    name.ok_or_else(messages::no_key_in_a_condition)
}

fn key_test(test: Test, operands: &[Operand], constants: &[Value]) -> Result<KeyTest> {
    let test = match test {
        _ if matches!(operands, [Operand::Path(_), ..]) => test,
        Test::Lt => Test::Gt,
        Test::Le => Test::Ge,
        Test::Gt => Test::Lt,
        Test::Ge => Test::Le,
        Test::Between | Test::BeginsWith => return Err(messages::key_is_not_first(test.name())),
        _ => test,
    };
    let values: Vec<_> = operands
        .iter()
        .filter_map(|operand| operand.constant(constants))
        .collect();
    KeyTest::new(test, &values).ok_or_else(messages::not_a_key_operator)
}
