//! The library `coroutine` (Lua 5.1 Reference Manual, section 5.2). Each coroutine is a fiber: an interpreter with a
//! native stack of its own, which can be suspended.

use std::rc::Rc;

use crate::library::base::protected;
use crate::library::native::{Functions, one};
use crate::vm::call::{Call, Results};
use crate::vm::thread::Thread;
use crate::vm::value::{Code, Function, Value};
use crate::vm::{Result, Resume, Suspension};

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

fn create(call: &Call) -> Result<Value> {
    let main = call.value(1).clone();
    let is_lua = matches!(&main, Value::Function(function) if matches!(function.code, Code::Lua(..)));
    call.check(is_lua, 1, "Lua function expected")?;
    Thread::new(call.vm, main).map(Value::Thread)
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
    call.vm
        .suspend(Suspension::Yield(call.arguments.to_vec()))
        .map(Resume::into_values)
}
