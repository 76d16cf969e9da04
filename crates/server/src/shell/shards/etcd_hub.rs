//! What the watch streams of one etcd bucket share on one thread (a shard). `shell/etcd/watch.rs` drives it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::task::Waker;

use tokio::sync::Notify;
use torc_etcd::Error;
use torc_etcd::client::{Hub, StreamId};

use crate::shell::clients::MemoryShare;

pub struct EtcdHub {
    hub: RefCell<Hub>,
    /// Counts the events against the clients' memory.
    share: MemoryShare,
    pub streams: RefCell<BTreeMap<StreamId, Rc<Signals>>>,
}

/// How the hub reaches the two tasks of a stream: the one that serves its requests, and the one that sends its
/// responses.
#[derive(Default)]
pub struct Signals {
    /// The client wants the stream to end when the bucket has no leader.
    pub requires_leader: bool,
    /// The stream has new responses, room for some, or watches that are behind.
    pub change: Notify,
    pub sender: Cell<Option<Waker>>,
    /// How often the client has been ready for a response.
    pub reads: Cell<u64>,
    /// Why the stream ends.
    pub ending: RefCell<Option<Error>>,
}

impl EtcdHub {
    pub fn after(revision: i64, share: MemoryShare) -> Self {
        Self {
            share,
            hub: Hub::after(revision).into(),
            streams: RefCell::default(),
        }
    }

    /// Uses the hub, and then wakes the streams for which it has news.
    pub fn with<T>(&self, action: impl FnOnce(&mut Hub) -> T) -> T {
        let mut hub = self.hub.borrow_mut();
        let result = action(&mut hub);
        self.share.holds(hub.shared_bytes());
        let streams = self.streams.borrow();
        (hub.take_news().iter().filter_map(|id| streams.get(id))).for_each(|signals| signals.wake());
        result
    }
}

impl Signals {
    pub fn end(&self, error: Error) {
        self.ending.borrow_mut().get_or_insert(error);
        self.wake();
    }

    fn wake(&self) {
        self.change.notify_waiters();
        if let Some(sender) = self.sender.take() {
            sender.wake();
        }
    }
}
