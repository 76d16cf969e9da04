//! The node's runner of [programs](crate::model::keyspace::program), which its driver provides.

use std::rc::Rc;
use std::sync::Arc;

use crate::model::command::UpdateKey;
use crate::model::keyspace::Update;
use crate::model::keyspace::program::{ProgramCall, Programs};
use crate::site::Site;

impl Site {
    /// What runs the programs of a commit that begins with this update. `None` for any other update, or without a
    /// runner.
    #[inline]
    pub(crate) fn programs_of(&self, command: &UpdateKey) -> Option<Programs> {
        let (Update::Program(_), Some(runner)) = (&command.update, &self.program_runner) else {
            return None;
        };
        let call = ProgramCall {
            catalog: Arc::clone(&self.catalog),
            target: command.target.clone(),
            now: self.agreed_wall(),
        };
        Some(Programs::new(Rc::clone(runner), call))
    }
}
