//! The state of one script that its coroutines and the library functions share.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;

use torc_redis::Caller;
use torc_redis::interpreter::Function;

use crate::metering::heap::CycleCandidates;
use crate::metering::meter::Held;
use crate::vm::table::Table;
use crate::vm::value::Value;

/// What the coroutines of one script share. No other script sees it.
pub(crate) struct Context {
    pub libraries: Rc<Libraries>,
    pub globals: Rc<Table>,
    pub cycle_candidates: CycleCandidates,
    /// The state of `math.random`.
    pub random_state: Cell<u64>,
    pub caller: Option<Caller>,
    pub is_resp3: Cell<bool>,
    pub log_lines: Cell<usize>,
    /// The steps of the slices before the present one.
    pub earlier_steps: Cell<usize>,
    pub json_settings: OnceCell<Rc<Table>>,
    /// Present while a library registers its functions.
    pub registry: RefCell<Option<Registry>>,
    /// The coroutine that runs, or nil.
    pub thread: RefCell<Value>,
}

impl Context {
    pub(crate) fn new(libraries: Rc<Libraries>, seed: u64, caller: Option<Caller>) -> Context {
        let globals = Table::new().frozen();
        let cycle_candidates = CycleCandidates::default();
        cycle_candidates.add(&globals);
        Context {
            libraries,
            caller,
            globals,
            cycle_candidates,
            random_state: Cell::new(seed),
            is_resp3: Cell::new(false),
            log_lines: Cell::new(0),
            earlier_steps: Cell::new(0),
            json_settings: OnceCell::new(),
            registry: RefCell::default(),
            thread: RefCell::default(),
        }
    }
}

/// The frozen tables of the libraries, which all scripts of a node share.
pub(crate) struct Libraries {
    /// The globals of a script or function.
    pub running: Rc<Table>,
    /// The globals of a library while it registers its functions.
    pub loading: Rc<Table>,
    pub string_meta: Rc<Table>,
}

/// The functions that a library has registered.
pub(crate) struct Registry {
    pub functions: Vec<Function>,
    /// The Lua functions, by their names in lower case.
    pub callbacks: Rc<Table>,
    pub held: Held,
}

impl Default for Registry {
    fn default() -> Registry {
        Registry {
            functions: Vec::new(),
            callbacks: Table::new(),
            held: Held::default(),
        }
    }
}
