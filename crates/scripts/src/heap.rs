//! Frees what reference counts alone can't: cycles, and chains that are too long for the stack.
//!
//! A cycle needs an object that was changed after it was made. The script notes such objects, and empties them when it
//! ends. So there is no collector, and nothing of a script outlives it.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

/// Objects that are dropped within one another. Deeper ones wait until the outermost is done.
const DEPTH_MAX: usize = 8;

thread_local! {
    static DEPTH: Cell<usize> = const { Cell::new(0) };
    static WAITING: RefCell<Vec<Box<dyn Any>>> = const { RefCell::new(Vec::new()) };
    static LAST_ID: Cell<u64> = const { Cell::new(0) };
}

/// Names an object in place of its address, which scripts should not learn.
pub fn new_id() -> u64 {
    LAST_ID.set(LAST_ID.get() + 1);
    LAST_ID.get()
}

/// Runs `action` with ids that follow `last_id`. Each script counts its own, so it learns nothing about other scripts.
pub fn numbering<T>(last_id: &mut u64, action: impl FnOnce() -> T) -> T {
    let outer = LAST_ID.replace(*last_id);
    let result = action();
    *last_id = LAST_ID.replace(outer);
    result
}

/// Drops the contents of an object with a bounded amount of stack.
pub fn free(contents: impl Any) {
    let depth = DEPTH.get();
    if depth == DEPTH_MAX {
        return WAITING.with_borrow_mut(|waiting| waiting.push(Box::new(contents)));
    }
    DEPTH.set(depth + 1);
    drop(contents);
    while depth == 0 && WAITING.with_borrow_mut(Vec::pop).is_some() {}
    DEPTH.set(depth);
}

/// An object that can close a cycle.
pub trait Holder {
    /// Drops all that it refers to.
    fn empty(&self);
}

/// The objects of one script that may lie on a cycle.
#[derive(Default)]
pub struct Suspects(RefCell<Vec<Weak<dyn Holder>>>);

impl Suspects {
    pub fn add<T: Holder + 'static>(&self, holder: &Rc<T>) {
        let mut list = self.0.borrow_mut();
        if list.len() == list.capacity() {
            list.retain(|holder| holder.strong_count() > 0);
            let spare = list.len() / 4 + 32;
            let capacity = list.len() + spare;
            list.shrink_to(capacity);
            list.reserve_exact(spare);
        }
        list.push(Rc::<T>::downgrade(holder));
    }

    pub fn empty_all(&self) {
        for holder in self.0.take().iter().filter_map(Weak::upgrade) {
            holder.empty();
        }
    }
}
