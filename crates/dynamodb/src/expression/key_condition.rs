//! Key conditions: the few conditions that a Query can answer by the order of keys.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::expression::condition::{Condition, Operand, Term, Test};
use crate::expression::messages;
use crate::limits::KEY_CONDITIONS_MAX;
use crate::protocol::error::Result;
use crate::value::Value;

/// One test for each attribute, in the order of the request. The leader checks against the schema that the attributes
/// are keys.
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
    /// `None` if the test does not select a contiguous range of keys.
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
        let clauses = condition.terms.iter().filter_map(|term| match term {
            Term::Test(test, operands) => Some((*test, operands)),
            _ => None,
        });
        let mut seen = BTreeSet::new();
        let mut names = clauses.clone().filter_map(|(_, operands)| attribute_of(operands).ok());
        if names.any(|name| !seen.insert(name)) {
            return Err(messages::two_conditions_on_a_key());
        }
        if seen.len() > KEY_CONDITIONS_MAX {
            return Err(messages::too_many_key_conditions());
        }
        let tests = clauses.map(|(test, operands)| key_test(test, operands, &condition.constants));
        tests.collect::<Result<_>>().map(Self)
    }
}

/// The attribute among the operands of a test. Fails unless there is exactly one, at the top level.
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

fn key_test(test: Test, operands: &[Operand], constants: &[Value]) -> Result<(String, KeyTest)> {
    let is_value_first = matches!(operands, [Operand::Constant(_), ..]);
    let test = match test {
        Test::Lt if is_value_first => Test::Gt,
        Test::Le if is_value_first => Test::Ge,
        Test::Gt if is_value_first => Test::Lt,
        Test::Ge if is_value_first => Test::Le,
        Test::Between | Test::BeginsWith if is_value_first => return Err(messages::key_is_not_first(test.name())),
        Test::Eq | Test::Lt | Test::Le | Test::Gt | Test::Ge | Test::Between | Test::BeginsWith => test,
        _ => return Err(messages::not_a_key_operator()),
    };
    let name = attribute_of(operands)?;
    let values: Vec<_> = operands
        .iter()
        .filter_map(|operand| operand.constant(constants))
        .collect();
    let test = KeyTest::new(test, &values).ok_or_else(messages::not_a_key_operator)?;
    Ok((name.into(), test))
}
