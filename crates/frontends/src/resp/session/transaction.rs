//! The commands that a connection has queued between MULTI and EXEC.

use std::collections::LinkedList;
use std::sync::Arc;

use torc_core::model::bucket::Catalog;

use crate::resp::session::choice::BucketChoice;
use crate::resp::wire::args::OwnedArgs;

/// Most bytes that MULTI holds in memory. Short commands take three times as much there as they had on the wire.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 128 << 20;

/// What MULTI has queued.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    /// The commands. There may be a million, and a vector that grows would move them all in one turn.
    pub commands: LinkedList<OwnedArgs>,
    /// What they weigh.
    pub bytes: usize,
    /// The bytes of their arguments.
    pub words_bytes: usize,
    /// One was refused: EXEC will be.
    pub is_refused: bool,
    /// Only at a secured node.
    pub checked: Option<Box<Checked>>,
}

/// What the commands of a transaction were checked against.
#[derive(Debug)]
pub(crate) struct Checked {
    /// As it was at MULTI.
    pub catalog: Arc<Catalog>,
    /// What the last SELECT or TORC.USE among them will choose.
    pub choice: Option<BucketChoice>,
}

impl Transaction {
    /// The bucket of its next command, if that is not the connection's.
    pub(crate) fn choice(&self) -> Option<&BucketChoice> {
        self.checked.as_ref()?.choice.as_ref()
    }

    /// Takes the first command.
    pub(crate) fn pop(&mut self) -> Option<OwnedArgs> {
        let command = self.commands.pop_front()?;
        self.bytes -= command.weight();
        Some(command)
    }

    /// Forgets what is queued: EXEC will be refused.
    pub(crate) fn give_up(&mut self) {
        *self = Self {
            is_refused: true,
            ..Self::default()
        };
    }
}
