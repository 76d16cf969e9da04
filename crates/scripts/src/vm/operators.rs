//! What operators do, with their metamethods (Lua 5.1 Reference Manual, section 2.8).
//!
//! An `origin` is the expression that gave an operand. Errors name it.

use std::rc::Rc;

use crate::limits::DELEGATIONS_MAX;
use crate::metering::meter;
use crate::vm::syntax_tree::{Arithmetic, Comparison, ExpressionId};
use crate::vm::table::Table;
use crate::vm::value::Value;
use crate::vm::{Result, Vm};

impl Arithmetic {
    pub(crate) fn of(self, a: f64, b: f64) -> f64 {
        match self {
            Arithmetic::Add => a + b,
            Arithmetic::Subtract => a - b,
            Arithmetic::Multiply => a * b,
            Arithmetic::Divide => a / b,
            Arithmetic::Modulo => a - (a / b).floor() * b,
            Arithmetic::Power => a.powf(b),
        }
    }

    fn event(self) -> &'static str {
        ["__add", "__sub", "__mul", "__div", "__mod", "__pow"][self as usize]
    }
}

impl Vm<'_> {
    pub(crate) fn meta(&self, value: &Value) -> Option<Rc<Table>> {
        match value {
            Value::Table(table) => table.meta(),
            Value::Text(_) => Some(self.context.libraries.string_meta.clone()),
            _ => None,
        }
    }

    pub(crate) fn handler(&self, value: &Value, event: &str) -> Option<Value> {
        Some(self.meta(value)?.field(event)).filter(|handler| !handler.is_nil())
    }

    pub(crate) fn index(&self, mut object: Value, key: &Value, mut origin: Option<ExpressionId>) -> Result<Value> {
        for _ in 0..DELEGATIONS_MAX {
            if let Value::Table(table) = &object {
                let value = table.get(key);
                if !value.is_nil() {
                    return Ok(value);
                }
            }
            match self.handler(&object, "__index") {
                Some(handler @ Value::Function(_)) => return self.apply(&handler, &[&object, key]),
                Some(next) => {
                    object = next;
                    origin = None;
                }
                None if matches!(object, Value::Table(_)) => return Ok(Value::Nil),
                None => return Err(self.wrong_type("index", &object, origin)),
            }
            self.tick()?;
        }
        Err(self.error("loop in gettable"))
    }

    pub(crate) fn assign(
        &self,
        mut object: Value,
        key: Value,
        value: Value,
        mut origin: Option<ExpressionId>,
    ) -> Result<()> {
        for _ in 0..DELEGATIONS_MAX {
            match (&object, self.handler(&object, "__newindex")) {
                (Value::Table(table), handler) if handler.is_none() || !table.get(&key).is_nil() => {
                    return self.raw_set(table, key, value);
                }
                (_, Some(handler @ Value::Function(_))) => {
                    return self.apply(&handler, &[&object, &key, &value]).map(drop);
                }
                (_, Some(next)) => {
                    object = next;
                    origin = None;
                }
                (_, None) => return Err(self.wrong_type("index", &object, origin)),
            }
            self.tick()?;
        }
        Err(self.error("loop in settable"))
    }

    pub(crate) fn raw_set(&self, table: &Rc<Table>, key: Value, value: Value) -> Result<()> {
        self.before_change(table, &[&key, &value])?;
        self.check_key(&key)?;
        table.set_in(self, key, value)?;
        self.tick()
    }

    pub(crate) fn check_key(&self, key: &Value) -> Result<()> {
        match key {
            Value::Nil => Err(self.error("table index is nil")),
            Value::Number(number) if number.is_nan() => Err(self.error("table index is NaN")),
            _ => Ok(()),
        }
    }

    /// Call this before every change that a script makes to a table, with the values that it puts in. Refuses a
    /// read-only table, and lists one that may become part of a reference cycle, so that it is freed when the script
    /// ends.
    pub(crate) fn before_change(&self, table: &Rc<Table>, values: &[&Value]) -> Result<()> {
        if table.is_frozen.get() {
            return Err(self.error("Attempt to modify a readonly table"));
        }
        if values.iter().any(|value| value.id().is_some()) && !table.is_cycle_candidate.replace(true) {
            self.context.cycle_candidates.add(table);
        }
        Ok(())
    }

    pub(crate) fn arithmetic(
        &self,
        operator: Arithmetic,
        a: &Value,
        b: &Value,
        origins: [ExpressionId; 2],
    ) -> Result<Value> {
        match (a.to_number(), b.to_number()) {
            (Some(a), Some(b)) => Ok(operator.of(a, b).into()),
            (left, _) => self.delegate(operator.event(), [a, b], origins, usize::from(left.is_some())),
        }
    }

    pub(crate) fn negate(&self, value: &Value, origin: ExpressionId) -> Result<Value> {
        match value.to_number() {
            Some(number) => Ok((-number).into()),
            None => self.delegate("__unm", [value; 2], [origin; 2], 0),
        }
    }

    pub(crate) fn length(&self, value: &Value, origin: ExpressionId) -> Result<Value> {
        match value {
            Value::Text(text) => Ok(text.len().into()),
            Value::Table(table) => Ok(table.border().into()),
            _ => Err(self.wrong_type("get length of", value, Some(origin))),
        }
    }

    pub(crate) fn concat(&self, a: &Value, b: &Value, origins: [ExpressionId; 2]) -> Result<Value> {
        match (a.to_text(), b.to_text()) {
            (Some(a), Some(b)) => {
                self.reserve(a.len() + b.len())?;
                Ok([&*a, &*b].concat().into())
            }
            (left, _) => self.delegate("__concat", [a, b], origins, usize::from(left.is_some())),
        }
    }

    /// Calls the handler of either operand. Without one, the operand with the index `culprit` is blamed.
    fn delegate(
        &self,
        event: &str,
        operands: [&Value; 2],
        origins: [ExpressionId; 2],
        culprit: usize,
    ) -> Result<Value> {
        let action = if event == "__concat" {
            "concatenate"
        } else {
            "perform arithmetic on"
        };
        match operands.iter().find_map(|operand| self.handler(operand, event)) {
            Some(handler) => self.apply(&handler, &operands),
            None => Err(self.wrong_type(action, operands[culprit], Some(origins[culprit]))),
        }
    }

    pub(crate) fn compare(&self, comparison: Comparison, a: &Value, b: &Value) -> Result<bool> {
        let is_strict = matches!(comparison, Comparison::Less | Comparison::Greater);
        let (a, b) = match comparison {
            Comparison::Equal => return self.equal(a, b),
            Comparison::Unequal => return Ok(!self.equal(a, b)?),
            Comparison::Less | Comparison::AtMost => (a, b),
            Comparison::Greater | Comparison::AtLeast => (b, a),
        };
        let answer = match (a, b) {
            (Value::Number(a), Value::Number(b)) => Some(if is_strict { a < b } else { a <= b }),
            (Value::Text(a), Value::Text(b)) => {
                meter::work_on(a.len().min(b.len()));
                Some(if is_strict { **a < **b } else { **a <= **b })
            }
            _ if is_strict => self.ask_both("__lt", a, b)?,
            _ => match self.ask_both("__le", a, b)? {
                None => self.ask_both("__lt", b, a)?.map(|is_greater| !is_greater),
                answer => answer,
            },
        };
        answer.ok_or_else(|| match (a.kind(), b.kind()) {
            (a, b) if a == b => self.error(format!("attempt to compare two {a} values")),
            (a, b) => self.error(format!("attempt to compare {a} with {b}")),
        })
    }

    fn equal(&self, a: &Value, b: &Value) -> Result<bool> {
        Ok(a == b || (matches!(a, Value::Table(_)) && self.ask_both("__eq", a, b)? == Some(true)))
    }

    /// Calls the metamethod for a comparison; `None` unless both values have the same one.
    fn ask_both(&self, event: &str, a: &Value, b: &Value) -> Result<Option<bool>> {
        match (self.handler(a, event), self.handler(b, event)) {
            (Some(handler), Some(other)) if handler == other => Ok(Some(self.apply(&handler, &[a, b])?.is_true())),
            _ => Ok(None),
        }
    }
}
