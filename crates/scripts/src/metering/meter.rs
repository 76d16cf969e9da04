//! Metering: counts the work and the memory of the script that runs on this thread.
//!
//! Values count themselves when they are made and dropped, so the counts are thread-local. A script installs its
//! remaining memory budget when it resumes, and takes it out when it pauses. Only `Vm::tick` acts on the counts.
//!
//! The time limit is not enforced here. Every `SLICE_STEPS` steps `Vm::tick` pauses the script, and at a pause the
//! bucket's leader aborts a job (the request that runs the script) that has run for `JOB_MS_MAX`: see
//! `core/src/consistent/leader/service.rs`, and `limits.rs` in this crate for the other cases.

use std::cell::Cell;

/// Copying or comparing this many bytes counts as one step.
const BYTES_PER_STEP: usize = 16;

thread_local! {
    static STEPS: Cell<usize> = const { Cell::new(0) };
    static ROOM: Cell<isize> = const { Cell::new(0) };
}

/// Counts steps. A step is the work of one node of the syntax tree.
pub(crate) fn work(steps: usize) {
    STEPS.set(STEPS.get().saturating_add(steps));
}

/// Counts the steps of copying or comparing this many bytes.
pub(crate) fn work_on(bytes: usize) {
    work(1 + bytes / BYTES_PER_STEP);
}

/// The steps that the script has taken in its current slice, that is, since it last resumed.
pub(crate) fn steps() -> usize {
    STEPS.get()
}

/// Bytes that the script may still take. It is negative if the script has taken too many.
pub(crate) fn room() -> isize {
    ROOM.get()
}

/// Runs `action`, charges its memory to the budget `room`, and returns how many steps it took.
pub(crate) fn measure<T>(room: &mut isize, action: impl FnOnce() -> T) -> (T, usize) {
    let outer = (ROOM.replace(*room), STEPS.replace(0));
    let result = action();
    *room = ROOM.replace(outer.0);
    (result, STEPS.replace(outer.1))
}

/// A guard that counts bytes against the script's memory budget until it is dropped.
#[derive(Debug, Default)]
pub(crate) struct Held(usize);

impl Held {
    pub(crate) fn new(bytes: usize) -> Held {
        let mut held = Held(0);
        held.add(bytes);
        held
    }

    /// Counts memory without counting work, for an allocation that is not filled yet. Whoever fills it counts the work.
    pub(crate) fn untouched(bytes: usize) -> Held {
        ROOM.set(ROOM.get().wrapping_sub_unsigned(bytes));
        Held(bytes)
    }

    /// For a list of `count` items.
    pub(crate) fn list<T>(count: usize) -> Held {
        Held::new(count * size_of::<T>())
    }

    /// For an `Rc<T>` that owns `more` bytes.
    pub(crate) fn shared<T>(more: usize) -> Held {
        Held::new(size_of::<T>() + 3 * size_of::<usize>() + more)
    }

    pub(crate) fn add(&mut self, bytes: usize) {
        self.0 += bytes;
        ROOM.set(ROOM.get().wrapping_sub_unsigned(bytes));
        work_on(bytes);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        ROOM.set(ROOM.get().wrapping_add_unsigned(self.0));
    }
}
