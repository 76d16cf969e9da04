//! Runs syntax trees, on a stack that can be suspended.
//!
//! Two rules keep a script from stalling or crashing the node. Every loop that a script can make long calls `tick`.
//! Every recursion that a script can make deep calls `descend`. They hold for the parser and the libraries too.

pub(crate) mod call;
pub(crate) mod context;
mod errors;
mod evaluate;
mod execute;
mod fiber;
mod operators;
pub(crate) mod syntax_tree;
pub(crate) mod table;
pub(crate) mod thread;
pub(crate) mod value;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use corosensei::Yielder;

pub(crate) use errors::Result;
pub(crate) use errors::{Fault, Location, Raised};
pub(crate) use fiber::{Fiber, Resume, Suspension};

use crate::limits::{CALLS_MAX, SLICE_STEPS};
use crate::metering::meter::{self, Held};
use crate::vm::call::Call;
use crate::vm::context::Context;
use crate::vm::syntax_tree::ExpressionId;
use crate::vm::value::{Code, Function, Value};
use execute::{Flow, Frame};

/// The state of one thread of execution: a script's main thread, or one of its coroutines.
pub(crate) struct Vm<'a> {
    pub context: Rc<Context>,
    yielder: &'a Yielder<Resume, Suspension>,
    /// The stack may grow down to this address.
    stack_floor: usize,
    call_stack: RefCell<Vec<CallRecord>>,
    /// The expression that the innermost Lua function is at. It is set before anything that can fail.
    at: Cell<ExpressionId>,
}

/// A call that is under way.
struct CallRecord {
    function: Rc<Function>,
    /// The expression in the caller that made the call.
    from: ExpressionId,
}

impl Vm<'_> {
    /// Counts a step, pauses if that is due, and ends a script that holds too much memory.
    #[inline]
    pub(crate) fn tick(&self) -> Result<()> {
        meter::work(1);
        if meter::steps() >= SLICE_STEPS {
            self.suspend(Suspension::Pause)?;
        }
        self.reserve(0)
    }

    /// Ends the script unless its memory budget allows this many more bytes.
    #[inline]
    pub(crate) fn reserve(&self, bytes: usize) -> Result<()> {
        match usize::try_from(meter::room()) {
            Ok(room) if room >= bytes => Ok(()),
            _ => Err(Fault::Memory),
        }
    }

    /// Like [`Vm::tick`], and also fails if the stack is nearly full.
    #[inline]
    pub(crate) fn descend(&self) -> Result<()> {
        if fiber::stack_address() < self.stack_floor {
            return Err(self.error("stack overflow"));
        }
        self.tick()
    }

    #[cold]
    pub(crate) fn suspend(&self, suspension: Suspension) -> Result<Resume> {
        match self.yielder.suspend(suspension) {
            Resume::Stop => Err(Fault::Stopped),
            resume => Ok(resume),
        }
    }

    pub(crate) fn call(&self, mut callee: Value, mut arguments: Vec<Value>) -> Result<Vec<Value>> {
        let from = self.at.get();
        loop {
            self.descend()?;
            if self.call_stack.borrow().len() == CALLS_MAX {
                return Err(self.error("stack overflow"));
            }
            let function = self.callable(callee, &mut arguments)?;
            let _held = Held::list::<Value>(arguments.len() + 4);
            self.call_stack.borrow_mut().push(CallRecord {
                function: function.clone(),
                from,
            });
            let flow = match &function.code {
                Code::Native(native, bound) => native(&Call {
                    vm: self,
                    arguments: &arguments,
                    bound,
                })
                .map(Flow::Return),
                Code::Lua(chunk, body) => Frame::run(self, chunk, *body, &function.upvalues, arguments),
            };
            self.call_stack.borrow_mut().pop();
            self.at.set(from);
            // Functions such as `pcall` also do work after their callee returns, so returning needs a tick too.
            self.tick()?;
            match flow? {
                Flow::Return(values) => return Ok(values),
                Flow::TailCall(next, values) => {
                    callee = Value::Function(next);
                    arguments = values;
                }
                Flow::Next | Flow::Break => return Ok(Vec::new()),
            }
        }
    }

    /// A call of which only the first result counts.
    pub(crate) fn apply(&self, callee: &Value, arguments: &[&Value]) -> Result<Value> {
        self.call(callee.clone(), arguments.iter().copied().cloned().collect())
            .map(first)
    }

    fn callable(&self, callee: Value, arguments: &mut Vec<Value>) -> Result<Rc<Function>> {
        if let Value::Function(function) = callee {
            return Ok(function);
        }
        let Some(Value::Function(handler)) = self.handler(&callee, "__call") else {
            return Err(self.not_callable(&callee));
        };
        arguments.insert(0, callee);
        Ok(handler)
    }
}

pub(crate) fn first(values: Vec<Value>) -> Value {
    values.into_iter().next().unwrap_or_default()
}
