//! A running script: it starts, runs slice by slice, and may be dropped between any two slices. A *slice* is a bounded
//! amount of work, after which the script returns control to the job (the request) that runs it.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use corosensei::stack::DefaultStack;
use torc_redis::Reply;
use torc_redis::interpreter::{End, Interpreter, Script, Slice, Stop, Task};

use crate::cache::Cache;
use crate::limits::{MEMORY_BYTES_MAX, STACK_BYTES, STEPS_PER_US};
use crate::metering::{heap, meter};
use crate::vm::context::{Context, Libraries};
use crate::vm::{Fault, Fiber, Resume, Suspension};
use crate::{library, task};

thread_local! {
    static IS_GUARDED: Cell<bool> = const { Cell::new(false) };
}

/// True while a panic on this thread would be caught and only end a script. If such a panic ended the node, the next
/// leader would run the same script and crash too.
pub fn is_guarded() -> bool {
    IS_GUARDED.get()
}

/// The interpreter of a node. It can run several scripts by turns.
#[derive(Clone)]
pub struct Lua {
    libraries: Rc<Libraries>,
    /// The last object id that the libraries have used. Each script numbers its own objects from there.
    last_id: u64,
    cache: Rc<Cache>,
    /// The stack of a script that has ended, kept for the next one.
    spare_stack: Rc<Cell<Option<DefaultStack>>>,
}

impl Default for Lua {
    fn default() -> Self {
        let mut last_id = 0;
        Self {
            libraries: heap::with_ids_after(&mut last_id, || Rc::new(library::build())),
            last_id,
            cache: Rc::default(),
            spare_stack: Rc::default(),
        }
    }
}

struct Running {
    lua: Lua,
    context: Rc<Context>,
    fiber: Fiber<End>,
    /// The bytes of memory that the script may still take.
    room: isize,
    last_id: u64,
    /// Dropped values that the last slice had no time to free.
    garbage: heap::Garbage,
    /// Why the fiber has stopped. It is reported to the job only once the garbage is freed.
    stop: Option<Stop>,
}

impl Interpreter for Lua {
    fn start(&self, task: Task) -> Option<Box<dyn Script>> {
        Some(Box::new(self.running(task)?))
    }
}

impl Lua {
    fn running(&self, task: Task) -> Option<Running> {
        let stack = self
            .spare_stack
            .take()
            .or_else(|| DefaultStack::new(STACK_BYTES).ok())?;
        let mut last_id = self.last_id;
        let cache = self.cache.clone();
        let context = heap::with_ids_after(&mut last_id, || {
            Rc::new(Context::new(self.libraries.clone(), task.seed, task.caller.clone()))
        });
        let fiber = Fiber::new(context.clone(), stack, STACK_BYTES, move |vm, _| {
            task::perform(vm, &cache, &task)
        });
        Some(Running {
            lua: self.clone(),
            context,
            fiber,
            room: MEMORY_BYTES_MAX.cast_signed(),
            last_id,
            garbage: Vec::new(),
            stop: None,
        })
    }
}

impl Running {
    fn resume(&mut self, reply: Option<Reply>) -> Stop {
        let resume = AssertUnwindSafe(
            || match self.fiber.resume(reply.map_or(Resume::Nothing, Resume::Reply)) {
                ControlFlow::Continue(Suspension::Pause) => Stop::Pause,
                ControlFlow::Continue(Suspension::Command(words)) => Stop::Command(words),
                ControlFlow::Break(Ok(end)) => Stop::End(end),
                ControlFlow::Break(Err(Fault::Memory)) => Stop::End(End::Failed(format!(
                    "ERR a script may use {MEMORY_BYTES_MAX} bytes of memory, so nothing was written; do the work in \
                     smaller parts"
                ))),
                ControlFlow::Continue(Suspension::Yield(_))
                | ControlFlow::Break(Err(Fault::Raised(_) | Fault::Stopped)) => {
                    unreachable!("only coroutines yield, a task words its errors, and only a drop stops it")
                }
            },
        );
        IS_GUARDED.set(true);
        let stop = heap::with_ids_after(&mut self.last_id, || catch_unwind(resume));
        IS_GUARDED.set(false);
        let stop = stop.unwrap_or_else(|panic| {
            let text = panic
                .downcast_ref()
                .map(String::as_str)
                .or(panic.downcast_ref().copied())
                .unwrap_or_default();
            tracing::error!(text, "a script met a bug in the interpreter");
            Stop::End(End::Failed(format!(
                "ERR the script met a bug in Torc ({text}), so nothing was written; please report it"
            )))
        });
        if matches!(stop, Stop::End(_)) {
            self.context.cycle_candidates.empty_all();
        }
        stop
    }
}

impl Script for Running {
    fn advance(&mut self, reply: Option<Reply>) -> Slice {
        let mut room = self.room;
        let garbage = std::mem::take(&mut self.garbage);
        let (garbage, steps) = meter::measure(&mut room, || {
            heap::in_slice(|| match self.stop {
                Some(_) => heap::free_garbage(garbage),
                None => self.stop = Some(self.resume(reply)),
            })
        });
        self.context.earlier_steps.update(|earlier| earlier + steps);
        self.room = room;
        self.garbage = garbage;
        let stop = if self.garbage.is_empty() {
            self.stop.take()
        } else {
            None
        };
        Slice {
            stop: stop.unwrap_or(Stop::Pause),
            work_us: steps.div_ceil(STEPS_PER_US),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        heap::free_garbage(std::mem::take(&mut self.garbage));
        self.lua.spare_stack.set(self.fiber.stop());
        self.context.cycle_candidates.empty_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{CACHE_BYTES_MAX, SLICE_STEPS};
    use torc_redis::interpreter::Goal;

    /// Runs a script until it ends or calls a command, drops it, and says how many bytes it has left behind.
    fn left_by(lua: &Lua, text: &str) -> isize {
        let mut room = -MEMORY_BYTES_MAX.cast_signed();
        let (own_room, _) = meter::measure(&mut room, || {
            let mut running = lua
                .running(Task {
                    goal: Goal::Eval,
                    text: text.to_owned().into(),
                    ..Task::default()
                })
                .unwrap();
            while matches!(running.advance(None).stop, Stop::Pause) {}
            running.room
        });
        -(room + own_room)
    }

    #[test]
    fn only_the_syntax_tree_outlives_a_script() {
        let lua = Lua::default();
        let cycles = "local a, b, c, d = {}, {}, {}, {} a.a = a b[b] = 1 setmetatable(c, c) table.insert(d, {d})
            local function f() return f end
            coroutine.wrap(function() local me = coroutine.running() coroutine.yield() end)()";
        for ending in [
            "",
            "error(a)",
            "string.rep('x', 1e9)",
            "coroutine.wrap(function() redis.call('x') end)()",
        ] {
            let text = format!("{cycles} {ending}");
            assert!(left_by(&lua, &text) > 1000, "{ending}");
            assert_eq!(left_by(&lua, &text), 0, "{ending}");
        }
    }

    /// Resizing a huge table, or freeing all values of a script at once, would hold the thread for over 100 ms.
    #[test]
    fn a_large_table_grows_and_is_freed_in_slices() {
        for body in [
            "t[i] = i",
            "t[-i] = i",
            "t[i] = {'' .. i}",
            "t = {t}",
            "local u = {} u.u = u",
        ] {
            let text = format!("local t = {{}} for i = 1, 4e4 do {body} end").into();
            let task = Task {
                goal: Goal::Eval,
                text,
                ..Task::default()
            };
            let mut running = Lua::default().running(task).unwrap();
            let mut stop = Stop::Pause;
            while matches!(stop, Stop::Pause) {
                let (room, work);
                room = running.room;
                Slice { stop, work_us: work } = running.advance(None);
                assert!(work <= 2 * SLICE_STEPS / STEPS_PER_US, "{body}: {work}");
                assert!(running.room - room < 4 << 20, "{body}: freed at once");
            }
            assert!(matches!(stop, Stop::End(End::Returned(_))), "{stop:?}");
            assert!(
                MEMORY_BYTES_MAX.cast_signed() - running.room < 1 << 16,
                "{body}: left to the drop"
            );
        }
    }

    #[test]
    fn the_cache_drops_trees_that_are_not_used() {
        const TREE_BYTES_MIN: usize = 1 << 20;
        let lua = Lua::default();
        left_by(&lua, "return 'used'");
        left_by(&lua, "return 'unused'");
        for number in 0..CACHE_BYTES_MAX / TREE_BYTES_MIN {
            left_by(
                &lua,
                &format!("{} return {number}", "a.a=a ".repeat(TREE_BYTES_MIN / 400)),
            );
            assert_eq!(left_by(&lua, "return 'used'"), 0);
        }
        assert!(left_by(&lua, "return 'unused'") > 0);
    }
}
