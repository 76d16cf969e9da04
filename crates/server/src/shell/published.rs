//! Messages from jobs and other nodes, on their way to this node's subscribers. Matching them against patterns may take long,
//! and the node's thread must go on. So what exceeds a turn's work waits here, in order.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::Notify;
use torc_frontends::resp::Channels;

/// Steps of matching in one turn.
const TURN_STEPS_MAX: usize = 1 << 20;
/// A message that waits counts as so many bytes more.
const OVERHEAD: usize = 64;
/// All that one job may publish fits. Further messages are dropped, as on a full link.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// See the module.
pub struct Published {
    channels: Arc<Channels>,
    steps: Cell<usize>,
    waiting: RefCell<VecDeque<[Box<[u8]>; 2]>>,
    waiting_bytes: Cell<usize>,
    wake: Notify,
}

impl Published {
    /// Nothing waits.
    pub fn new(channels: Arc<Channels>) -> Self {
        Self {
            channels,
            steps: Cell::new(0),
            waiting: RefCell::default(),
            waiting_bytes: Cell::new(0),
            wake: Notify::new(),
        }
    }

    /// The node's thread begins a turn.
    pub fn begin_turn(&self) {
        self.steps.set(0);
    }

    /// Delivers a message now or later.
    pub fn put(&self, channel: &Bytes, message: &Bytes) {
        if self.waiting_bytes.get() == 0 && self.steps.get() < TURN_STEPS_MAX {
            self.deliver(channel, message);
        } else if self.waiting_bytes.get() < WAITING_BYTES_MAX {
            self.waiting_bytes
                .update(|bytes| bytes + OVERHEAD + channel.len() + message.len());
            self.waiting
                .borrow_mut()
                .push_back([channel[..].into(), message[..].into()]);
            self.wake.notify_one();
        }
    }

    /// Delivers what waits, for ever.
    pub async fn go_on(self: Rc<Self>) {
        loop {
            self.wake.notified().await;
            while self.waiting_bytes.get() > 0 {
                tokio::task::yield_now().await;
                self.turn();
            }
        }
    }

    fn turn(&self) {
        self.begin_turn();
        while self.steps.get() < TURN_STEPS_MAX
            && let Some([channel, message]) = self.waiting.borrow_mut().pop_front()
        {
            self.waiting_bytes
                .update(|bytes| bytes - OVERHEAD - channel.len() - message.len());
            self.deliver(&channel, &message);
        }
    }

    fn deliver(&self, channel: &[u8], message: &[u8]) {
        let steps = self.channels.delivery_steps(self.channels.deliver(channel, message));
        self.steps.update(|before| before + steps);
    }
}
