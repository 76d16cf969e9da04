//! The library `coroutine` (Lua 5.1 Reference Manual, section 5.2). Each coroutine is a fiber.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;

use corosensei::stack::DefaultStack;

use crate::library::base::protected;
use crate::library::{Functions, Results, one};
use crate::limits::COROUTINE_STACK_BYTES;
use crate::metering::heap::{self, Holder};
use crate::metering::meter::Held;
use crate::vm::call::Call;
use crate::vm::value::{Code, Function, Value};
use crate::vm::{Fault, Fiber, Need, Result, Resume, Vm};

pub(crate) const FUNCTIONS: Functions = &[
    ("create", |call| one(create(call)?)),
    ("resume", |call| {
        protected(thread(call, call.value(1))?.resume(call.vm, &call.arguments[1..]), Ok)
    }),
    ("running", |call| one(call.vm.context.thread.borrow().clone())),
    ("status", |call| one(thread(call, call.value(1))?.status(call.vm))),
    ("wrap", |call| one(Function::native(resume_wrapped, create(call)?))),
    ("yield", suspend),
];

pub(crate) struct Thread {
    pub id: u64,
    /// Present while it is suspended, with the memory of its stack.
    fiber: RefCell<Option<(Fiber<Vec<Value>>, Held)>>,
    is_dead: Cell<bool>,
    _held: Held,
}

impl Thread {
    fn status(&self, vm: &Vm) -> &'static str {
        match *self.fiber.borrow() {
            Some(_) => "suspended",
            None if self.is_dead.get() => "dead",
            None if vm.context.thread.borrow().id() == Some(self.id) => "running",
            None => "normal",
        }
    }

    fn resume(self: &Rc<Self>, vm: &Vm, arguments: &[Value]) -> Results {
        let Some((mut fiber, held)) = self.fiber.take() else {
            return Err(vm.raise(format!("cannot resume {} coroutine", self.status(vm))));
        };
        let outer = vm.context.thread.replace(Value::Thread(self.clone()));
        let mut resume = Resume::Values(arguments.to_vec());
        let results = loop {
            match fiber.resume(resume) {
                ControlFlow::Continue(Need::Yield(values)) => {
                    self.fiber.replace(Some((fiber, held)));
                    break Ok(values);
                }
                ControlFlow::Continue(need) => resume = vm.suspend(need).unwrap_or(Resume::Stop),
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

fn create(call: &Call) -> Result<Value> {
    let main = call.value(1).clone();
    let is_lua = matches!(&main, Value::Function(function) if matches!(function.code, Code::Lua(..)));
    call.check(is_lua, 1, "Lua function expected")?;
    let stack = DefaultStack::new(COROUTINE_STACK_BYTES).map_err(|_| Fault::Memory)?;
    let fiber = Fiber::new(call.vm.context.clone(), stack, COROUTINE_STACK_BYTES, |vm, resume| {
        vm.call(main, values(resume))
    });
    let fiber = RefCell::new(Some((fiber, Held::new(COROUTINE_STACK_BYTES))));
    let thread = Rc::new(Thread {
        id: heap::new_id(),
        fiber,
        is_dead: Cell::new(false),
        _held: Held::shared::<Thread>(0),
    });
    call.vm.context.suspects.add(&thread);
    Ok(Value::Thread(thread))
}

fn thread<'a>(call: &Call, value: &'a Value) -> Result<&'a Rc<Thread>> {
    match value {
        Value::Thread(thread) => Ok(thread),
        _ => Err(call.bad(1, "coroutine expected")),
    }
}

fn resume_wrapped(call: &Call) -> Results {
    thread(call, call.bound)?
        .resume(call.vm, call.arguments)
        .or_else(|fault| match fault.caught()? {
            Value::Text(text) => Err(call.error_of(&text)),
            other => Err(call.vm.raise(other)),
        })
}

fn suspend(call: &Call) -> Results {
    if call.vm.context.thread.borrow().is_nil() {
        return Err(call.vm.error("attempt to yield across metamethod/C-call boundary"));
    }
    call.vm.suspend(Need::Yield(call.arguments.to_vec())).map(values)
}

fn values(resume: Resume) -> Vec<Value> {
    if let Resume::Values(values) = resume {
        values
    } else {
        Vec::new()
    }
}
