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
    pub(super) fn new(test: Test, values: &[&Value]) -> Option<Self> {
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
        let mut tests: Vec<(String, KeyTest)> = Vec::new();
        for term in &condition.terms {
            let Term::Test(test, operands) = term else { continue };
            let (name, test) = key_test(*test, operands, &condition.constants)?;
            if tests.iter().any(|(known, _)| known == name) {
                return Err(messages::two_conditions_on_a_key());
            }
            if tests.len() == KEY_CONDITIONS_MAX {
                return Err(messages::too_many_key_conditions());
            }
            tests.push((name.into(), test));
        }
        Ok(Self(tests))
    }
}

fn key_test<'a>(test: Test, operands: &'a [Operand], constants: &[Value]) -> Result<(&'a str, KeyTest)> {
    let is_key_first = matches!(operands.first(), Some(Operand::Path(_)));
    let test = match (test, is_key_first) {
        (Test::Eq, _) | (Test::Lt | Test::Le | Test::Gt | Test::Ge | Test::Between | Test::BeginsWith, true) => test,
        (Test::Lt, false) => Test::Gt,
        (Test::Le, false) => Test::Ge,
        (Test::Gt, false) => Test::Lt,
        (Test::Ge, false) => Test::Le,
        (Test::Between | Test::BeginsWith, false) => return Err(messages::key_is_not_first(test.name())),
        _ => return Err(messages::not_a_key_operator()),
    };
    let (mut name, mut values) = (None, Vec::new());
    for operand in operands {
        match operand {
            Operand::Size(_) => return Err(messages::nested_key_operation()),
            Operand::Path(_) if name.is_some() => return Err(messages::two_keys_in_a_condition()),
            Operand::Path(path) if !path.steps.is_empty() => return Err(messages::nested_key()),
            Operand::Path(path) => name = Some(path.attribute.as_str()),
            Operand::Constant(position) => values.extend(constants.get(*position)),
        }
    }
    let name = name.ok_or_else(messages::no_key_in_a_condition)?;
    Ok((
        name,
        KeyTest::new(test, &values).ok_or_else(messages::not_a_key_operator)?,
    ))
}
