//! The `?node=NAME` requests that this node has sent to other nodes, and whose answers it awaits.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use tokio::sync::oneshot;
use torc_core::base::id::NodeId;
use torc_frontends::http::HttpReply;

/// The requests that this node has relayed. Each belongs to a client's connection, which bounds them.
#[derive(Debug, Default)]
pub struct Relays {
    /// The id of the last request.
    pub last: Cell<u64>,
    pub waiting: RefCell<BTreeMap<(NodeId, u64), oneshot::Sender<HttpReply>>>,
}

impl Relays {
    /// `first` is drawn at random, so that the answer to an earlier run's request fits none of this one.
    pub fn new(first: u64) -> Self {
        let relays = Self::default();
        relays.last.set(first);
        relays
    }
}
