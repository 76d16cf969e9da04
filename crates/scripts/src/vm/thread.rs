//! A Lua coroutine, which Lua's type system calls a thread. Each runs on a fiber of its own.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;

use corosensei::stack::DefaultStack;

use crate::limits::COROUTINE_STACK_BYTES;
use crate::metering::heap::{self, Holder};
use crate::metering::meter::Held;
use crate::vm::call::Results;
use crate::vm::value::Value;
use crate::vm::{Fault, Fiber, Result, Resume, Suspension, Vm};

pub(crate) struct Thread {
    pub id: u64,
    /// The fiber while the coroutine is suspended, with the guard that counts its stack as memory.
    fiber: RefCell<Option<(Fiber<Vec<Value>>, Held)>>,
    is_dead: Cell<bool>,
    _held: Held,
}

impl Thread {
    /// A suspended coroutine that calls `main` when it is first resumed.
    pub(crate) fn new(vm: &Vm, main: Value) -> Result<Rc<Thread>> {
        let stack = DefaultStack::new(COROUTINE_STACK_BYTES).map_err(|_| Fault::Memory)?;
        let fiber = Fiber::new(vm.context.clone(), stack, COROUTINE_STACK_BYTES, |vm, resume| {
            vm.call(main, resume.into_values())
        });
        let fiber = RefCell::new(Some((fiber, Held::new(COROUTINE_STACK_BYTES))));
        let thread = Rc::new(Thread {
            id: heap::new_id(),
            fiber,
            is_dead: Cell::new(false),
            _held: Held::shared::<Thread>(0),
        });
        vm.context.cycle_candidates.add(&thread);
        Ok(thread)
    }

    pub(crate) fn status(&self, vm: &Vm) -> &'static str {
        match *self.fiber.borrow() {
            Some(_) => "suspended",
            None if self.is_dead.get() => "dead",
            None if vm.context.thread.borrow().id() == Some(self.id) => "running",
            None => "normal",
        }
    }

    pub(crate) fn resume(self: &Rc<Self>, vm: &Vm, arguments: &[Value]) -> Results {
        let Some((mut fiber, held)) = self.fiber.take() else {
            return Err(vm.raise(format!("cannot resume {} coroutine", self.status(vm))));
        };
        let outer = vm.context.thread.replace(Value::Thread(self.clone()));
        let mut resume = Resume::Values(arguments.to_vec());
        let results = loop {
            match fiber.resume(resume) {
                ControlFlow::Continue(Suspension::Yield(values)) => {
                    self.fiber.replace(Some((fiber, held)));
                    break Ok(values);
                }
                ControlFlow::Continue(suspension) => resume = vm.suspend(suspension).unwrap_or(Resume::Stop),
                ControlFlow::Break(results) => {
                    self.is_dead.set(true);
                    break results;
                }
            }
        };
        vm.context.thread.replace(outer);
        results
    }
}

impl Holder for Thread {
    fn empty(&self) {
        heap::free(self.fiber.take());
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.empty();
    }
}
