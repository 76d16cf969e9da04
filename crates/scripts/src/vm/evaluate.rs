//! Evaluates expressions.

use std::rc::Rc;

use crate::metering::meter::Held;
use crate::vm::execute::{Frame, Slot};
use crate::vm::syntax_tree::{Expression, ExpressionId, Variable};
use crate::vm::table::Table;
use crate::vm::value::{Code, Function, Upvalue, Value};
use crate::vm::{Result, first};

impl Frame<'_> {
    /// The first value of an expression.
    #[inline(always)]
    pub(crate) fn value(&mut self, id: ExpressionId) -> Result<Value> {
        match self.chunk.expression(id) {
            Expression::Constant(value) => Ok(value.clone()),
            Expression::Variable(Variable::Upvalue(index), _) => Ok(self.upvalues[*index].value.borrow().clone()),
            Expression::Variable(Variable::Local(slot), _) => Ok(match &self.slots[*slot] {
                Slot::Own(value) => value.clone(),
                Slot::Shared(shared) => shared.value.borrow().clone(),
            }),
            expression => self.compute(id, expression),
        }
    }

    fn compute(&mut self, id: ExpressionId, expression: &Expression) -> Result<Value> {
        let vm = self.vm;
        vm.at.set(id);
        vm.descend()?;
        match *expression {
            Expression::Global(ref name) => vm.index(vm.context.globals.clone().into(), name, None),
            Expression::Rest => Ok(self.rest.first().cloned().unwrap_or_default()),
            Expression::Call(..) | Expression::Method(..) => self.values(id).map(first),
            Expression::Function(body) => Ok(self.closure(body)),
            Expression::Table(ref fields) => self.table(fields),
            Expression::First(inner) => self.value(inner),
            Expression::Not(a) => self.unary(id, a, |value| Ok((!value.is_true()).into())),
            Expression::Negate(a) => self.unary(id, a, |value| vm.negate(&value, a)),
            Expression::Length(a) => self.unary(id, a, |value| vm.length(&value, a)),
            Expression::And(a, b) => self
                .value(a)
                .and_then(|a| if a.is_true() { self.value(b) } else { Ok(a) }),
            Expression::Or(a, b) => self
                .value(a)
                .and_then(|a| if a.is_true() { Ok(a) } else { self.value(b) }),
            Expression::Index(a, b) => self.binary(id, a, b, |object, key| vm.index(object, &key, Some(a))),
            Expression::Concat(a, b) => self.binary(id, a, b, |x, y| vm.concat(&x, &y, [a, b])),
            Expression::Compare(how, a, b) => self.binary(id, a, b, |x, y| vm.compare(how, &x, &y).map(Value::Bool)),
            Expression::Arithmetic(how, a, b) => self.binary(id, a, b, |x, y| match (x, y) {
                (Value::Number(x), Value::Number(y)) => Ok(how.of(x, y).into()),
                (x, y) => vm.arithmetic(how, &x, &y, [a, b]),
            }),
            Expression::Constant(_) | Expression::Variable(..) | Expression::IteratorCall => {
                unreachable!("nothing to compute")
            }
        }
    }

    fn unary(
        &mut self,
        id: ExpressionId,
        operand: ExpressionId,
        operate: impl FnOnce(Value) -> Result<Value>,
    ) -> Result<Value> {
        let operand = self.value(operand)?;
        self.vm.at.set(id);
        // A chain such as `a + b + c` does all its work on the way back up, after all calls of `descend`. A script can
        // pause only in `tick`, so one is needed here too.
        self.vm.tick()?;
        operate(operand)
    }

    fn binary(
        &mut self,
        id: ExpressionId,
        a: ExpressionId,
        b: ExpressionId,
        operate: impl FnOnce(Value, Value) -> Result<Value>,
    ) -> Result<Value> {
        let a = self.value(a)?;
        self.unary(id, b, |b| operate(a, b))
    }

    /// All values of a call or of `...`.
    pub(crate) fn values(&mut self, id: ExpressionId) -> Result<Vec<Value>> {
        match self.prepare_call(id)? {
            Some((callee, arguments)) => self.vm.call(callee, arguments),
            None => Ok(self.rest.clone()),
        }
    }

    /// The function and its arguments, if the expression is a call.
    pub(crate) fn prepare_call(&mut self, id: ExpressionId) -> Result<Option<(Value, Vec<Value>)>> {
        self.vm.descend()?;
        let (callee, object, arguments) = match self.chunk.expression(id) {
            Expression::Call(callee, arguments) => (self.value(*callee)?, None, arguments),
            Expression::Method(origin, name, arguments) => {
                let object = self.value(*origin)?;
                self.vm.at.set(id);
                (
                    self.vm.index(object.clone(), &name.clone().into(), Some(*origin))?,
                    Some(object),
                    arguments,
                )
            }
            _ => return Ok(None),
        };
        let arguments = self.list(object, arguments)?;
        self.vm.at.set(id);
        Ok(Some((callee, arguments)))
    }

    /// `head`, one value of each expression, and all values of the last.
    pub(crate) fn list(&mut self, head: Option<Value>, ids: &[ExpressionId]) -> Result<Vec<Value>> {
        let _held = Held::list::<Value>(ids.len());
        let mut values = Vec::with_capacity(ids.len() + usize::from(head.is_some()));
        values.extend(head);
        if let Some((&last, others)) = ids.split_last() {
            for &id in others {
                values.push(self.value(id)?);
            }
            self.push_all(last, &mut values)?;
        }
        Ok(values)
    }

    fn push_all(&mut self, id: ExpressionId, values: &mut Vec<Value>) -> Result<()> {
        if let Expression::Call(..) | Expression::Method(..) | Expression::Rest = self.chunk.expression(id) {
            values.append(&mut self.values(id)?);
            let _held = Held::list::<Value>(values.len());
            return self.vm.tick();
        }
        self.value(id).map(|value| values.push(value))
    }

    #[inline(never)] // Its variables would enlarge the stack frame of every expression.
    fn table(&mut self, fields: &[(Option<ExpressionId>, ExpressionId)]) -> Result<Value> {
        let _held = Held::list::<(Value, Value)>(fields.len());
        let mut items = Vec::new();
        let mut pairs = Vec::new();
        for (index, &(key, id)) in fields.iter().enumerate() {
            match key {
                None if index + 1 == fields.len() => self.push_all(id, &mut items)?,
                None => items.push(self.value(id)?),
                Some(key) => {
                    let pair = (self.value(key)?, self.value(id)?);
                    self.vm.at.set(id);
                    self.vm.check_key(&pair.0)?;
                    pairs.push(pair);
                }
            }
        }
        pairs.retain(|(key, _)| key.to_position().is_none_or(|position| position > items.len()));
        let table = Table::with_room(items, pairs.len());
        for (key, value) in pairs {
            self.vm.tick()?;
            table.set(key, value);
        }
        Ok(table.into())
    }

    #[inline(never)]
    fn closure(&mut self, body: usize) -> Value {
        let captures = self.chunk.bodies[body].captures.iter();
        let upvalues = captures.map(|variable| self.capture(*variable)).collect();
        Function::value(Code::Lua(self.chunk.clone(), body), upvalues)
    }

    fn capture(&mut self, variable: Variable) -> Rc<Upvalue> {
        let slot = match variable {
            Variable::Upvalue(index) => return self.upvalues[index].clone(),
            Variable::Local(slot) => &mut self.slots[slot],
        };
        match slot {
            Slot::Shared(shared) => shared.clone(),
            Slot::Own(value) => {
                let shared = Upvalue::new(std::mem::take(value));
                self.vm.context.cycle_candidates.add(&shared);
                *slot = Slot::Shared(shared.clone());
                shared
            }
        }
    }
}
