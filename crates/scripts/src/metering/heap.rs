//! Memory reclamation: frees what reference counts alone can't, namely cycles and chains that are too long for the
//! stack.
//!
//! A cycle needs an object that was changed after it was made. The interpreter lists such objects, and empties them
//! when the script ends. So there is no collector, and nothing of a script outlives it. Freeing counts as work: what
//! does not fit into a slice (the steps between two pauses of the script) waits as [`Garbage`], and the script
//! continues once that is freed.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use crate::limits::SLICE_STEPS;
use crate::metering::meter;

/// Values that wait to be freed. Each call of an iterator's `next` drops one of them.
pub(crate) type Garbage = Vec<Box<dyn Iterator<Item = ()>>>;

/// How deeply drops may nest. Deeper objects wait until the outermost drop is done.
const DEPTH_MAX: usize = 8;

thread_local! {
    static DEPTH: Cell<usize> = const { Cell::new(0) };
    static WAITING: RefCell<Garbage> = const { RefCell::new(Vec::new()) };
    static STEPS_MAX: Cell<usize> = const { Cell::new(usize::MAX) };
    static LAST_ID: Cell<u64> = const { Cell::new(0) };
}

/// A new id for an object. Scripts see it in place of the object's address, which they should not learn.
pub(crate) fn new_id() -> u64 {
    LAST_ID.set(LAST_ID.get() + 1);
    LAST_ID.get()
}

/// Runs `action` with ids that follow `last_id`. Each script counts its own, so it learns nothing about other scripts.
pub(crate) fn with_ids_after<T>(last_id: &mut u64, action: impl FnOnce() -> T) -> T {
    let outer = LAST_ID.replace(*last_id);
    let result = action();
    *last_id = LAST_ID.replace(outer);
    result
}

/// Runs `action`, and returns the garbage that it could not free within a slice of work.
pub(crate) fn in_slice(action: impl FnOnce()) -> Garbage {
    STEPS_MAX.set(SLICE_STEPS);
    action();
    STEPS_MAX.set(usize::MAX);
    WAITING.take()
}

/// Continues to free the garbage that an earlier slice has left.
pub(crate) fn free_garbage(garbage: Garbage) {
    WAITING.set(garbage);
    free(None::<()>);
}

/// Drops the contents of an object with a bounded amount of stack.
pub(crate) fn free(contents: impl IntoIterator + 'static) {
    let depth = DEPTH.get();
    let mut contents = contents.into_iter().map(drop);
    DEPTH.set(depth + 1);
    if depth == DEPTH_MAX || !drain(&mut contents) {
        WAITING.with_borrow_mut(|waiting| waiting.push(Box::new(contents)));
    }
    while depth == 0
        && let Some(mut contents) = WAITING.with_borrow_mut(Vec::pop)
    {
        if !drain(&mut contents) {
            WAITING.with_borrow_mut(|waiting| waiting.push(contents));
            break;
        }
    }
    DEPTH.set(depth);
}

/// Drops all the contents. Returns false if the slice of work ends first.
fn drain(contents: &mut impl Iterator<Item = ()>) -> bool {
    while meter::steps() < STEPS_MAX.get() {
        meter::work(1);
        if contents.next().is_none() {
            return true;
        }
    }
    false
}

/// An object that can close a cycle.
pub(crate) trait Holder {
    /// Drops every value that the object refers to.
    fn empty(&self);
}

/// The objects of one script that may lie on a cycle.
#[derive(Default)]
pub(crate) struct CycleCandidates(RefCell<Vec<Weak<dyn Holder>>>);

impl CycleCandidates {
    pub(crate) fn add<T: Holder + 'static>(&self, holder: &Rc<T>) {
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

    pub(crate) fn empty_all(&self) {
        let holders = self.0.take().into_iter();
        free(holders.map(|holder| holder.upgrade().inspect(|holder| holder.empty())));
    }
}
