//! The checks that AWS makes on an operator's operands before it reads an item.

use crate::expression::condition::{Operand, Term, Test};
use crate::expression::messages;
use crate::limits::IN_OPERANDS_MAX;
use crate::protocol::error::Result;
use crate::value::Value;
use crate::value::messages::Wording;

const TYPES: [&str; 10] = ["S", "SS", "N", "NS", "B", "BS", "BOOL", "NULL", "L", "M"];

impl Term {
    /// Builds a test after checking its operands. The caller has checked that their number suits the test.
    pub(crate) fn checked(test: Test, operands: Vec<Operand>, constants: &[Value], wording: Wording) -> Result<Self> {
        let name = test.name();
        let others = operands.get(1..).unwrap_or_default();
        let value = |position: usize| operands.get(position)?.constant(constants);
        if others.len() > IN_OPERANDS_MAX {
            return Err(messages::too_many_in_operands(others.len()));
        }
        match operands.first() {
            Some(first @ Operand::Path(path)) if others.contains(first) => {
                return Err(messages::same_operand(name, path));
            }
            Some(Operand::Path(_)) => {}
            _ if matches!(test, Test::Exists | Test::NotExists) => return Err(messages::path_required(name)),
            _ => {}
        }
        match test {
            Test::Lt | Test::Le | Test::Gt | Test::Ge => check_types(name, &operands, constants, &["S", "N", "B"])?,
            Test::Between => {
                check_types(name, &operands, constants, &["S", "N", "B"])?;
                if let (Some(low), Some(high)) = (value(1), value(2)) {
                    check_bounds(low, high)?;
                }
            }
            Test::BeginsWith => check_types(name, &operands, constants, &["S", "B"])?,
            Test::HasType => {
                check_types(name, others, constants, &["S"])?;
                match value(1) {
                    Some(Value::S(wanted)) if TYPES.contains(&wanted.as_str()) => {}
                    Some(Value::S(wanted)) => return Err(messages::unknown_type(wanted, wording)),
                    _ => return Err(messages::operand_type(name, messages::ANY_TYPE)),
                }
            }
            Test::In => return Ok(Self::Test(test, distinct_candidates(operands))),
            _ => {}
        }
        Ok(Self::Test(test, operands))
    }
}

/// Checks the types of constants and sizes. A path always passes, since its type depends on the item.
pub(super) fn check_types(operator: &str, operands: &[Operand], constants: &[Value], allowed: &[&str]) -> Result<()> {
    let mut types = operands.iter().filter_map(|operand| match operand {
        Operand::Size(_) => Some("N"),
        _ => operand.constant(constants).map(Value::type_name),
    });
    match types.find(|name| !allowed.contains(name)) {
        Some(name) => Err(messages::operand_type(operator, name)),
        None => Ok(()),
    }
}

fn check_bounds(low: &Value, high: &Value) -> Result<()> {
    match low.compare(high) {
        None => Err(messages::bounds_of_two_types(low, high)),
        Some(order) if order.is_gt() => Err(messages::reversed_bounds(low, high)),
        Some(_) => Ok(()),
    }
}

/// Removes duplicate candidates. Otherwise one `IN` could compare the same two large values a hundred times.
fn distinct_candidates(operands: Vec<Operand>) -> Vec<Operand> {
    let mut kept = Vec::with_capacity(operands.len());
    for operand in operands {
        if !kept.iter().skip(1).any(|candidate| *candidate == operand) {
            kept.push(operand);
        }
    }
    kept
}
