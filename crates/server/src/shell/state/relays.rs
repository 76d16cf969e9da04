//! Relayed requests that await their answers. With `?node=NAME`, an HTTP client asks this node about another, such as
//! for its status, and this node passes the request on.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use tokio::sync::oneshot;
use torc_core::base::id::NodeId;
use torc_frontends::http::HttpReply;

/// The requests that this node has relayed. Each belongs to a client's connection, so the connection limit bounds their
/// number.
#[derive(Debug, Default)]
pub struct Relays {
    /// The id of the last request.
    pub last: Cell<u64>,
    /// Where each answer goes, by the node that was asked and the request's id.
    pub waiting: RefCell<BTreeMap<(NodeId, u64), oneshot::Sender<HttpReply>>>,
}

impl Relays {
    /// Request ids count up from `first`. It is random, so that a late answer to a request from before a restart
    /// matches no new request.
    pub fn new(first: u64) -> Self {
        let relays = Self::default();
        relays.last.set(first);
        relays
    }
}
