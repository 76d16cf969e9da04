//! The completion queue: carries the store's replies from its threads to the node's thread, where the engine feeds them
//! to the core. A `Token` identifies the store operation that a reply answers.

use std::cell::RefCell;
use std::sync::{Mutex, PoisonError};

use torc_core::base::id::Token;
use torc_core::model::storage::{StoreHealth, StoreReply};
use torc_store::Store;

use crate::shell::engine::Engine;
use crate::shell::engine::bursts::TURN_INPUTS_MAX;
use crate::shell::system::queues::BatchQueue;

/// The queue between the store's threads and the node's.
#[derive(Debug, Default)]
pub struct Completions {
    replies: BatchQueue<(Token, StoreReply)>,
    health: Mutex<Option<StoreHealth>>,
}

impl torc_store::Completions for Completions {
    fn stored(&self, batch: &mut Vec<(Token, StoreReply)>) {
        self.replies.put(batch);
    }

    fn health(&self, health: StoreHealth) {
        *self.health.lock().unwrap_or_else(PoisonError::into_inner) = Some(health);
        self.replies.wake();
    }
}

impl Completions {
    /// Waits for the answer to an operation that was submitted before there is an engine.
    pub async fn answer(&self, store: &mut Store, token: Token) -> StoreReply {
        let mut replies = Vec::new();
        loop {
            self.replies.take(&mut replies).await;
            for (token, reply) in &replies {
                drop(store.answered(*token, reply));
            }
            if let Some((_, reply)) = replies.drain(..).find(|answered| answered.0 == token) {
                // A change of the store's health may have arrived meanwhile, and is for the engine.
                self.replies.wake();
                return reply;
            }
        }
    }

    /// Hands the store's replies and changes of health to the engine, until the node stops.
    pub async fn deliver(&self, engine: &RefCell<Engine>) {
        let mut replies = Vec::new();
        loop {
            self.replies.take(&mut replies).await;
            let health = self.health.lock().unwrap_or_else(PoisonError::into_inner).take();
            engine.borrow_mut().begin_turn();
            if let Some(health) = health {
                engine.borrow_mut().store_health(health);
            }
            for (count, (token, reply)) in replies.drain(..).enumerate() {
                if count % TURN_INPUTS_MAX == TURN_INPUTS_MAX - 1 {
                    tokio::task::yield_now().await;
                    engine.borrow_mut().begin_turn();
                }
                engine.borrow_mut().stored(token, reply);
            }
        }
    }
}
