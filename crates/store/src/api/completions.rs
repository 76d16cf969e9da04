//! The callbacks through which the store's threads answer.

use torc_core::base::id::Token;
use torc_core::model::storage::{StoreHealth, StoreReply};

/// Receives the store's answers and health reports. It is called from the store's threads.
pub trait Completions: Send + Sync + 'static {
    /// Answers to operations for which [`crate::Store::submit`] returned `None`, a whole batch at once, each under the
    /// token that its operation was submitted with. Whatever is left in `batch` is dropped. The store's internal
    /// notifications come this way too, so [`crate::Store::answered`] must see them all, in order.
    fn stored(&self, batch: &mut Vec<(Token, StoreReply)>);
    /// The store's health has changed.
    fn health(&self, health: StoreHealth);
}
