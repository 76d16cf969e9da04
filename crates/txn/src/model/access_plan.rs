//! The slots and records that a job without keys is expected to use.

use crate::model::names::{self, Name, Owner};

/// The slots that a job will touch, and the records that it will read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessPlan {
    pub(crate) slots: Vec<u16>,
    pub(crate) names: Vec<Name>,
}

impl AccessPlan {
    pub fn touch(&mut self, slot: u16) {
        self.slots.push(slot);
    }

    /// Declares that the job will read this record.
    pub fn read(&mut self, name: Name) {
        if let Owner::Slot(slot) = names::owner_of(&name) {
            self.touch(slot);
        }
        self.names.extend(names::is_name(&name).then_some(name));
    }
}
