//! The slots and records that a job without keys is expected to use.

use crate::model::names::{self, Home, Name};

/// What a job will touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    pub(crate) slots: Vec<u16>,
    pub(crate) names: Vec<Name>,
}

impl Plan {
    pub fn touch(&mut self, slot: u16) {
        self.slots.push(slot);
    }

    /// The job will get this record.
    pub fn read(&mut self, name: Name) {
        if let Home::Slot(slot) = names::home_of(&name) {
            self.touch(slot);
        }
        self.names.extend(names::is_name(&name).then_some(name));
    }
}
