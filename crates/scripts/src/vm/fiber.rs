//! A fiber: a Lua interpreter (`Vm`) on a native stack of its own, so that it can be suspended at any depth. A script
//! runs on one, and so does each of its coroutines.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;

use bytes::Bytes;
use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult};
use torc_redis::Reply;

use crate::limits::STACK_RESERVE_BYTES;
use crate::vm::context::Context;
use crate::vm::value::Value;
use crate::vm::{Fault, Result, Vm};

/// Why a fiber is suspended. A coroutine passes all but `Yield` on to the fiber that resumed it.
pub(crate) enum Suspension {
    /// The script has used up a slice of work, and lets the node do something else.
    Pause,
    /// The script calls this Redis command, and waits for the reply.
    Command(Vec<Bytes>),
    /// A coroutine yields these values.
    Yield(Vec<Value>),
}

/// What a suspended fiber is resumed with.
pub(crate) enum Resume {
    Nothing,
    Reply(Reply),
    Values(Vec<Value>),
    /// The fiber must return from all its calls, and run no more Lua.
    Stop,
}

impl Resume {
    /// The arguments of `coroutine.resume`, or none.
    pub(crate) fn into_values(self) -> Vec<Value> {
        if let Resume::Values(values) = self {
            values
        } else {
            Vec::new()
        }
    }
}

pub(crate) struct Fiber<T>(Option<Coroutine<Resume, Suspension, Result<T>>>);

impl<T: 'static> Fiber<T> {
    /// A fiber that runs `main` when it is first resumed. `stack_bytes` must be the size of `stack`.
    pub(crate) fn new(
        context: Rc<Context>,
        stack: DefaultStack,
        stack_bytes: usize,
        main: impl FnOnce(&Vm, Resume) -> Result<T> + 'static,
    ) -> Fiber<T> {
        Fiber(Some(Coroutine::with_stack(stack, move |yielder, resume| {
            let stack_floor = stack_address() - stack_bytes + STACK_RESERVE_BYTES;
            let vm = Vm {
                context,
                yielder,
                stack_floor,
                call_stack: RefCell::default(),
                at: Cell::new(0),
            };
            match resume {
                Resume::Stop => Err(Fault::Stopped),
                resume => main(&vm, resume),
            }
        })))
    }
}

impl<T> Fiber<T> {
    pub(crate) fn resume(&mut self, resume: Resume) -> ControlFlow<Result<T>, Suspension> {
        match self
            .0
            .as_mut()
            .filter(|coroutine| !coroutine.done())
            .map(|coroutine| coroutine.resume(resume))
        {
            Some(CoroutineResult::Yield(suspension)) => ControlFlow::Continue(suspension),
            Some(CoroutineResult::Return(result)) => ControlFlow::Break(result),
            None => ControlFlow::Break(Err(Fault::Stopped)),
        }
    }

    /// Ends the fiber, and returns its stack. The fiber returns from its calls with an error, which for a deep stack is
    /// much faster than unwinding it.
    pub(crate) fn stop(&mut self) -> Option<DefaultStack> {
        while self.resume(Resume::Stop).is_continue() {}
        self.0.take().map(Coroutine::into_stack)
    }
}

impl<T> Drop for Fiber<T> {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The approximate top of the current stack. Stacks grow downwards on every processor that `corosensei` supports.
#[inline]
pub(crate) fn stack_address() -> usize {
    let marker = 0u8;
    (&raw const marker).addr()
}
