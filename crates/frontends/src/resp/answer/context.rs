//! What a command's state machine (an `Answer`) may use while it turns one outcome of the core into a reply: the reply
//! buffer, the connection's session, the node (`host`) and the memory budget.

use std::borrow::Cow;

use torc_core::model::outcome::{Cause, Failure};

use crate::resp::answer::items;
use crate::resp::host::Host;
use crate::resp::session::Session;
use crate::resp::wire::refused::of_failure;
use crate::resp::wire::writer::Writer;

/// The context in which an answer handles one outcome.
pub(crate) struct AnswerContext<'a> {
    pub reply: Writer<'a>,
    pub session: &'a mut Session,
    pub host: &'a mut dyn Host,
    /// The longest reply that the memory budget allows.
    pub room: usize,
    /// Counts the replies refused for lack of memory.
    pub over_budget: &'a mut u64,
}

impl AnswerContext<'_> {
    /// Called before writing a reply that may repeat a value, and so be far longer than what was read.
    ///
    /// # Errors
    /// TOOLARGE, BUSY.
    pub(super) fn check_length(&mut self, bytes: usize) -> Result<(), Cow<'static, str>> {
        items::fits(bytes)?;
        if bytes > self.room {
            *self.over_budget += 1;
            return Err(of_failure(&Failure::refused(Cause::NoMemory)));
        }
        Ok(())
    }
}
