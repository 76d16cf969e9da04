//! Finds the slots of a job that has no keys. They follow from records that all groups have, such as a DynamoDB table's
//! schema, and a node caches those. A stale copy costs a redirect, and is then fetched again.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use crate::database::languages::DynLanguage;
use crate::model::access_plan::AccessPlan;
use crate::model::job::Job;
use crate::model::limits::ITEM_BYTES;
use crate::model::names::Name;
use crate::model::step::{Given, Step};
use crate::tx::Tx;

/// The cache is emptied when it exceeds this size.
const BYTES_MAX: usize = 16 << 20;
/// Planning blocks the node. After this many pauses, about a millisecond apart, the job goes without a plan.
const PAUSES_MAX: usize = 50;

/// A node's cache of the shared records that plans need.
pub(crate) struct Directory {
    tx: Rc<Tx>,
    copies: RefCell<Copies>,
}

#[derive(Default)]
struct Copies {
    records: BTreeMap<Name, Option<Bytes>>,
    bytes: usize,
}

impl Directory {
    pub(crate) fn new() -> Self {
        Self {
            tx: Tx::new(Vec::new()),
            copies: RefCell::default(),
        }
    }

    /// Runs the language's planner on the cached records. The error is the name of a record that is not cached.
    pub(crate) fn plan(&self, language: &Rc<dyn DynLanguage>, job: &Job) -> Result<AccessPlan, Name> {
        self.tx.state().write_set = Default::default();
        let mut planning = language.clone().plan(self.tx.clone(), job.clone());
        let mut used = Vec::new();
        let mut pauses = 0;
        loop {
            if let Poll::Ready(mut plan) = planning.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                plan.names.append(&mut used);
                return Ok(plan);
            }
            match self.tx.wanted.take() {
                Some(Ok(Step::Get(name))) => {
                    let record = self.copies.borrow().records.get(&name).cloned();
                    self.tx.given.set(Given::Record(record.ok_or_else(|| name.clone())?));
                    used.extend((!used.contains(&name)).then_some(name));
                }
                Some(Ok(Step::Pause)) if pauses < PAUSES_MAX => pauses += 1,
                _ => return Ok(AccessPlan::default()),
            }
        }
    }

    pub(crate) fn insert(&self, name: Name, record: Option<Bytes>) {
        let copies = &mut *self.copies.borrow_mut();
        if copies.bytes > BYTES_MAX {
            *copies = Copies::default();
        }
        copies.bytes += ITEM_BYTES + name.len() + record.as_ref().map_or(0, Bytes::len);
        copies.records.insert(name, record);
    }

    /// Drops the cached records that this plan was made from.
    pub(crate) fn forget(&self, plan: &AccessPlan) {
        let copies = &mut *self.copies.borrow_mut();
        plan.names.iter().for_each(|name| drop(copies.records.remove(name)));
    }
}

impl fmt::Debug for Directory {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Directory").finish_non_exhaustive()
    }
}
