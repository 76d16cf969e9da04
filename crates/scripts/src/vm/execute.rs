//! Runs the statements of one call. Large cases are not inlined, so that a call takes little stack.

use std::rc::Rc;

use crate::metering::meter::{self, Held};
use crate::vm::syntax_tree::{BlockId, Chunk, Expression, ExpressionId, Statement, Variable};
use crate::vm::table::Table;
use crate::vm::value::{Code, Function, Upvalue, Value};
use crate::vm::{Result, Vm};

/// A call of a Lua function.
pub(crate) struct Frame<'a> {
    pub vm: &'a Vm<'a>,
    pub chunk: &'a Rc<Chunk>,
    pub upvalues: &'a [Rc<Upvalue>],
    pub slots: Vec<Slot>,
    /// What `...` stands for.
    pub rest: Vec<Value>,
}

/// A local variable. It becomes shared when an inner function captures it. A declaration begins a new one.
#[derive(Clone)]
pub(crate) enum Slot {
    Own(Value),
    Shared(Rc<Upvalue>),
}

/// How a statement ends.
pub(crate) enum Flow {
    Next,
    Break,
    Return(Vec<Value>),
    TailCall(Rc<Function>, Vec<Value>),
}

/// The left side of an assignment.
enum Target {
    Variable(Variable),
    Field {
        object: Value,
        key: Value,
        origin: Option<ExpressionId>,
    },
}

impl Frame<'_> {
    pub(crate) fn run(
        vm: &Vm,
        chunk: &Rc<Chunk>,
        body: usize,
        upvalues: &[Rc<Upvalue>],
        mut arguments: Vec<Value>,
    ) -> Result<Flow> {
        let body = &chunk.bodies[body];
        let _held = Held::list::<Slot>(body.slots);
        let mut slots = Vec::with_capacity(body.slots);
        slots.extend(arguments.drain(..body.parameters.min(arguments.len())).map(Slot::Own));
        slots.resize(body.slots, Slot::Own(Value::Nil));
        if body.needs_arg {
            let arg = Table::with_room(arguments.clone(), 1);
            arg.set("n", arguments.len());
            slots[body.parameters] = Slot::Own(arg.into());
        }
        Frame {
            vm,
            chunk,
            upvalues,
            slots,
            rest: arguments,
        }
        .block(body.block)
    }

    fn block(&mut self, block: BlockId) -> Result<Flow> {
        self.vm.descend()?;
        for statement in &self.chunk.blocks[block] {
            match self.statement(statement)? {
                Flow::Next => self.vm.tick()?,
                flow => return Ok(flow),
            }
        }
        Ok(Flow::Next)
    }

    fn statement(&mut self, statement: &Statement) -> Result<Flow> {
        let done = match statement {
            Statement::Call(call) => self.values(*call).map(drop),
            Statement::Local { slot, count, values } => self.local(*slot, *count, values),
            Statement::LocalFunction { slot, function } => {
                self.slots[*slot] = Slot::Own(Value::Nil);
                self.value(*function)
                    .map(|function| self.set(Variable::Local(*slot), function))
            }
            Statement::Assign { targets, values } => self.assign(targets, values),
            Statement::Do(block) => return self.block(*block),
            Statement::If { branches, otherwise } => return self.branch(branches, *otherwise),
            Statement::While(condition, block) => return self.repeat(*block, |frame| frame.test(*condition)),
            Statement::Repeat(block, condition) => {
                let mut is_first = true;
                return self.repeat(*block, |frame| {
                    Ok(std::mem::take(&mut is_first) || !frame.test(*condition)?)
                });
            }
            Statement::For { slot, range, block } => return self.count(*slot, *range, *block),
            Statement::ForIn {
                slot,
                count,
                values,
                round,
                block,
            } => return self.iterate(*slot, *count, values, *round, *block),
            Statement::Return(values) => return self.leave(values),
            Statement::Break => return Ok(Flow::Break),
        };
        done.map(|()| Flow::Next)
    }

    fn test(&mut self, condition: ExpressionId) -> Result<bool> {
        self.vm.tick()?;
        Ok(self.value(condition)?.is_true())
    }

    fn branch(&mut self, branches: &[(ExpressionId, BlockId)], otherwise: Option<BlockId>) -> Result<Flow> {
        for &(condition, block) in branches {
            if self.test(condition)? {
                return self.block(block);
            }
        }
        otherwise.map_or(Ok(Flow::Next), |block| self.block(block))
    }

    /// Runs a loop of any kind. `begin` prepares the next round, or returns false if there is none.
    fn repeat(&mut self, block: BlockId, mut begin: impl FnMut(&mut Self) -> Result<bool>) -> Result<Flow> {
        while begin(self)? {
            match self.block(block)? {
                Flow::Next => {}
                Flow::Break => break,
                flow => return Ok(flow),
            }
        }
        Ok(Flow::Next)
    }

    #[inline(never)]
    fn count(&mut self, slot: usize, range: [ExpressionId; 3], block: BlockId) -> Result<Flow> {
        let start = self.value(range[0])?;
        let limit = self.value(range[1])?;
        let step = self.value(range[2])?;
        self.vm.at.set(range[2]);
        let number = |value: Value, what| {
            value
                .to_number()
                .ok_or_else(|| self.vm.error(format!("'for' {what} must be a number")))
        };
        let start = number(start, "initial value")?;
        let limit = number(limit, "limit")?;
        let step = number(step, "step")?;
        let mut counter = start - step;
        self.repeat(block, |frame| {
            counter += step;
            frame.slots[slot] = Slot::Own(counter.into());
            Ok(if step > 0.0 { counter <= limit } else { counter >= limit })
        })
    }

    #[inline(never)]
    fn iterate(
        &mut self,
        slot: usize,
        count: usize,
        values: &[ExpressionId],
        round: ExpressionId,
        block: BlockId,
    ) -> Result<Flow> {
        let [iterator, state, mut control] = {
            let mut values = self.list(None, values)?.into_iter();
            std::array::from_fn(|_| values.next().unwrap_or_default())
        };
        self.repeat(block, |frame| {
            frame.vm.at.set(round);
            let values = frame.vm.call(iterator.clone(), vec![state.clone(), control.clone()])?;
            control = values.first().cloned().unwrap_or_default();
            frame.declare(slot, count, values);
            Ok(!control.is_nil())
        })
    }

    fn leave(&mut self, values: &[ExpressionId]) -> Result<Flow> {
        if let [only] = *values
            && let Some((callee, mut arguments)) = self.prepare_call(only)?
        {
            let function = self.vm.callable(callee, &mut arguments)?;
            return match function.code {
                Code::Lua(..) => Ok(Flow::TailCall(function, arguments)),
                Code::Native(..) => self.vm.call(Value::Function(function), arguments).map(Flow::Return),
            };
        }
        self.list(None, values).map(Flow::Return)
    }

    fn local(&mut self, slot: usize, count: usize, values: &[ExpressionId]) -> Result<()> {
        if let (1, &[only]) = (count, values) {
            self.slots[slot] = Slot::Own(self.value(only)?);
            return Ok(());
        }
        self.list(None, values).map(|values| self.declare(slot, count, values))
    }

    fn declare(&mut self, slot: usize, count: usize, values: Vec<Value>) {
        meter::work(count);
        let mut values = values.into_iter();
        self.slots[slot..slot + count].fill_with(|| Slot::Own(values.next().unwrap_or_default()));
    }

    fn assign(&mut self, ids: &[ExpressionId], values: &[ExpressionId]) -> Result<()> {
        if let (&[id], &[value]) = (ids, values) {
            let target = self.target(id)?;
            let value = self.value(value)?;
            return self.store(id, target, value);
        }
        self.assign_many(ids, values)
    }

    #[inline(never)]
    fn assign_many(&mut self, ids: &[ExpressionId], values: &[ExpressionId]) -> Result<()> {
        let _held = Held::list::<(Target, Value)>(ids.len());
        let targets = ids.iter().map(|&id| self.target(id)).collect::<Result<Vec<_>>>()?;
        let mut values = self.list(None, values)?;
        values.resize(ids.len(), Value::Nil);
        // The memory of surplus values is not counted, so it must be freed before `__newindex` runs.
        values.shrink_to_fit();
        for ((&id, target), value) in ids.iter().zip(targets).zip(values).rev() {
            self.store(id, target, value)?;
        }
        Ok(())
    }

    fn target(&mut self, id: ExpressionId) -> Result<Target> {
        Ok(match self.chunk.expression(id) {
            Expression::Variable(variable, _) => Target::Variable(*variable),
            Expression::Global(name) => Target::Field {
                object: self.vm.context.globals.clone().into(),
                key: name.clone(),
                origin: None,
            },
            Expression::Index(object, key) => Target::Field {
                object: self.value(*object)?,
                key: self.value(*key)?,
                origin: Some(*object),
            },
            _ => unreachable!("the parser accepts no other target"),
        })
    }

    fn store(&mut self, id: ExpressionId, target: Target, value: Value) -> Result<()> {
        self.vm.at.set(id);
        match target {
            Target::Variable(variable) => self.set(variable, value),
            Target::Field { object, key, origin } => self.vm.assign(object, key, value, origin)?,
        }
        Ok(())
    }

    fn set(&mut self, variable: Variable, value: Value) {
        match variable {
            Variable::Upvalue(index) => drop(self.upvalues[index].value.replace(value)),
            Variable::Local(slot) => match &mut self.slots[slot] {
                Slot::Own(own) => *own = value,
                Slot::Shared(shared) => drop(shared.value.replace(value)),
            },
        }
    }
}
