//! The slots and records that a job without keys is expected to use.

use crate::model::names::{self, Name, Owner};

/// What a job will touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessPlan {
    pub(crate) slots: Vec<u16>,
    pub(crate) names: Vec<Name>,
}

impl AccessPlan {
    pub fn touch(&mut self, slot: u16) {
        self.slots.push(slot);
    }

    /// The job will get this record.
    pub fn read(&mut self, name: Name) {
        if let Owner::Slot(slot) = names::owner_of(&name) {
            self.touch(slot);
        }
        self.names.extend(names::is_name(&name).then_some(name));
    }
}
