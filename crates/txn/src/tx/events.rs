//! Lets a language fetch the key events of its job, for keyspace notifications.

use crate::model::events::KeyEvent;
use crate::tx::Tx;

impl Tx {
    /// True if events are kept for [`Tx::take_events`].
    #[inline]
    pub fn has_events(&self) -> bool {
        self.state().context.events != 0
    }

    /// Takes the events since the last call, in order.
    pub fn take_events(&self) -> Vec<KeyEvent> {
        std::mem::take(&mut self.state().write_set.events)
    }
}
