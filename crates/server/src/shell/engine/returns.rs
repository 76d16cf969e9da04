//! The return path of commands' outcomes from the core's thread to a shard, another thread that serves clients. A
//! *slot* is the number under which the shard remembers who waits for an outcome.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use torc_core::model::outcome::Outcome;

use crate::shell::clients::{Clients, MemoryShare, OWN_BYTES, read_bytes};
use crate::shell::system::queues::{BatchQueue, TurnBatch};

/// An outcome for the waiter in one slot of the shard's slab.
#[derive(Debug)]
pub struct SlotOutcome {
    pub slot: u32,
    pub outcome: Outcome,
    /// Charges a long outcome to the clients' memory budget until the shard takes it. Otherwise the core would go on
    /// reading values for a busy shard, and they would pile up uncounted.
    pub share: Option<MemoryShare>,
}

/// Outcomes on their way from the node's thread to a shard.
#[derive(Debug)]
pub struct Returns {
    clients: Arc<Clients>,
    /// The outcomes gathered since the last hand-over.
    turn: TurnBatch<SlotOutcome>,
    /// For each slot whose command blocks, as `BLPOP` does, the number by which the engine (which runs the core) can
    /// cancel it.
    blocked: RefCell<BTreeMap<u32, u32>>,
}

impl Returns {
    pub fn new(clients: Arc<Clients>) -> Self {
        Self {
            clients,
            turn: TurnBatch::default(),
            blocked: RefCell::default(),
        }
    }

    /// Notes that the command of a slot blocks, and has this number in the engine.
    pub fn blocks_as(&self, slot: u32, number: u32) {
        self.blocked.borrow_mut().insert(slot, number);
    }

    /// Queues an outcome for the shard.
    pub fn put(&self, slot: u32, outcome: Outcome) {
        self.blocked.borrow_mut().remove(&slot);
        let bytes = read_bytes(&outcome);
        let share = (bytes > OWN_BYTES).then(|| MemoryShare::new(Arc::clone(&self.clients)));
        if let Some(share) = &share {
            share.holds_more(bytes);
        }
        self.turn.push(SlotOutcome { slot, outcome, share });
    }

    /// Moves the gathered outcomes to the shard's queue in batches, for ever.
    pub async fn hand_over(&self, to: &BatchQueue<SlotOutcome>) {
        self.turn.hand_over(to).await;
    }

    /// Takes the engine's number of the blocking command in this slot, if that is still unanswered.
    pub fn take_blocked(&self, slot: u32) -> Option<u32> {
        self.blocked.borrow_mut().remove(&slot)
    }
}
