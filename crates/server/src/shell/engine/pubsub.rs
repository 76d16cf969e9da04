//! The pub/sub delivery queue: messages from scripts, transactions and other nodes, on their way to this node's
//! subscribers. Pattern matching may be slow and must not block the core's thread, so one turn (a run between two
//! yields) does a bounded number of steps, and the rest waits here, in order. A message that has waited through too
//! much matching skips it, so subscribers of its channel don't wait for patterns indefinitely. Subscribers that
//! may miss a message are disconnected.
//!
//! Messages also wait here while subscribers catch up. But their sources feel no backpressure, so a queue that is half
//! full skips that wait: subscribers that can't keep up are closed, and the others lose nothing.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::Notify;
use torc_core::base::time::Wall;
use torc_core::model::bucket::Catalog;
use torc_core::protocol::consistent::Publication;
use torc_frontends::resp::bucket_shown_by;

use crate::shell::clients::{Clients, LEAD_BYTES_MAX};

/// The most steps (units of work in matching a channel against patterns) in one turn.
const TURN_STEPS_MAX: usize = 1 << 20;
/// The most steps of matching, its own and those of earlier messages, that may delay a message: about a second. The
/// patterns that it has not been matched against by then are skipped.
const WAITED_STEPS_MAX: usize = 1 << 28;
/// The steps that a message counts for itself, and for each subscriber who gets it.
const DELIVERY_STEPS: usize = 64;
/// The bytes that a queued message counts beyond its own.
const OVERHEAD: usize = 64;
/// The most bytes that may wait, which is enough for all that one script or transaction may publish. Further messages
/// are dropped, as they are when the send queue to a peer is full.
const WAITING_BYTES_MAX: usize = 64 << 20;

pub struct DeliveryQueue {
    clients: Arc<Clients>,
    /// The steps that this turn has taken so far.
    steps: Cell<usize>,
    /// Bytes delivered to lagging subscribers since the queue last waited for them.
    lead_bytes: Cell<usize>,
    /// All steps of matching so far.
    matched: Cell<u64>,
    /// How many messages were not matched against all patterns.
    unmatched: Cell<u64>,
    /// Messages dropped because the queue was full.
    dropped: Cell<u64>,
    waiting: RefCell<VecDeque<Waiting>>,
    waiting_bytes: Cell<usize>,
    wake: Notify,
    /// Notified while the queue is more than half full, which ends a wait for subscribers.
    crowded: Notify,
}

struct Waiting {
    channel: Box<[u8]>,
    message: Box<[u8]>,
    /// The bucket whose keys the message shows.
    bucket: Option<Arc<str>>,
    /// The value of `matched` when the message was queued.
    since: u64,
}

impl DeliveryQueue {
    pub fn new(clients: Arc<Clients>) -> Self {
        Self {
            clients,
            steps: Cell::new(0),
            lead_bytes: Cell::new(0),
            matched: Cell::new(0),
            unmatched: Cell::new(0),
            dropped: Cell::new(0),
            waiting: RefCell::default(),
            waiting_bytes: Cell::new(0),
            wake: Notify::new(),
            crowded: Notify::new(),
        }
    }

    /// Bytes that wait in this queue, or that subscribers have not read.
    pub fn bytes(&self) -> usize {
        self.waiting_bytes.get() + self.clients.channels.unread_bytes()
    }

    /// Resets the budget of matching steps, at the start of each turn of the node's thread.
    pub fn begin_turn(&self) {
        self.steps.set(0);
    }

    /// Takes a message of a job or of another node.
    pub fn on_published(&self, publication: &Publication, catalog: &Catalog, now: Wall) {
        let Publication {
            channel,
            message,
            bucket,
        } = publication;
        if *channel == torc_redis::CLIENTS_CHANNEL {
            self.clients.resp.mailboxes.on_message(message);
            self.clients.resp.redirects.on_message(message, now);
        } else {
            self.put(channel, message, bucket_shown_by(channel, *bucket, catalog));
        }
    }

    /// Disconnects the subscribers, because the node may have missed a message.
    pub fn on_missed(&self) {
        let subscribers = self.clients.channels.miss_any();
        if subscribers > 0 {
            tracing::warn!(
                subscribers,
                "subscribers are closed, because a message may be lost: a node or its link has failed, or a leader has \
                 changed"
            );
        }
    }

    /// Delivers a message now or later.
    fn put(&self, channel: &[u8], message: &[u8], bucket: Option<Arc<str>>) {
        if self.waiting_bytes.get() == 0 && self.may_deliver() {
            self.deliver(channel, message, bucket.as_ref(), WAITED_STEPS_MAX);
        } else if self.waiting_bytes.get() < WAITING_BYTES_MAX {
            self.waiting_bytes
                .update(|bytes| bytes + OVERHEAD + channel.len() + message.len());
            self.waiting.borrow_mut().push_back(Waiting {
                channel: channel.into(),
                message: message.into(),
                bucket,
                since: self.matched.get(),
            });
            self.wake.notify_one();
            if self.is_crowded() {
                self.crowded.notify_waiters();
            }
        } else {
            self.clients.channels.miss(channel);
            self.dropped.update(|before| before + 1);
            if self.dropped.get().is_power_of_two() {
                tracing::warn!(
                    so_far = self.dropped.get(),
                    "subscribers are closed, because 64 MiB wait to be delivered; publish less, or use fewer \
                     patterns"
                );
            }
        }
    }

    /// Delivers the queued messages, a turn's worth at a time, until the node stops.
    pub async fn deliver_queued(self: Rc<Self>) {
        loop {
            self.wake.notified().await;
            while self.waiting_bytes.get() > 0 {
                if self.is_ahead() {
                    tokio::select! {
                        () = self.clients.let_subscribers_pass() => self.lead_bytes.set(0),
                        () = self.crowded.notified() => {}
                    }
                } else {
                    tokio::task::yield_now().await;
                }
                self.turn();
            }
        }
    }

    fn may_deliver(&self) -> bool {
        self.steps.get() < TURN_STEPS_MAX && !self.is_ahead()
    }

    /// True if delivery must pause until lagging subscribers have had their turn.
    fn is_ahead(&self) -> bool {
        self.lead_bytes.get() >= LEAD_BYTES_MAX && !self.is_crowded()
    }

    fn is_crowded(&self) -> bool {
        self.waiting_bytes.get() > WAITING_BYTES_MAX / 2
    }

    fn turn(&self) {
        self.begin_turn();
        while self.may_deliver()
            && let Some(Waiting {
                channel,
                message,
                bucket,
                since,
            }) = self.waiting.borrow_mut().pop_front()
        {
            self.waiting_bytes
                .update(|bytes| bytes - OVERHEAD - channel.len() - message.len());
            let waited = (self.matched.get() - since) as usize;
            self.deliver(
                &channel,
                &message,
                bucket.as_ref(),
                WAITED_STEPS_MAX.saturating_sub(waited),
            );
        }
    }

    fn deliver(&self, channel: &[u8], message: &[u8], bucket: Option<&Arc<str>>, steps_max: usize) {
        let mut left = steps_max;
        let delivered = self
            .clients
            .channels
            .deliver_within(channel, message, bucket, &mut left);
        self.lead_bytes.update(|before| before + delivered.lead_bytes);
        let matched = steps_max - left;
        if left == 0 {
            self.clients.channels.miss_patterns(channel);
            self.unmatched.update(|before| before + 1);
        }
        if left == 0 && self.unmatched.get().is_power_of_two() {
            tracing::warn!(
                so_far = self.unmatched.get(),
                "subscribers of patterns are closed, because matching can't keep up; use fewer or simpler patterns"
            );
        }
        self.matched.update(|before| before + matched as u64);
        self.steps
            .update(|before| before + matched + DELIVERY_STEPS * (1 + delivered.visited));
    }
}

#[cfg(test)]
mod tests {
    use tokio::runtime::LocalRuntime;
    use tokio::task::{spawn_local, yield_now};

    use super::*;
    use torc_host::config::LimitsConfig;

    /// Scripts keep publishing while their messages wait for many subscribers. That must not cost other channels their
    /// messages.
    #[test]
    fn no_message_is_dropped_because_subscribers_are_behind() {
        LocalRuntime::new().expect("starts").block_on(async {
            let clients = Arc::new(Clients::new(1, 1, &LimitsConfig::default()));
            for _ in 0..1_000 {
                let clients = Arc::clone(&clients);
                spawn_local(async move { clients.behind[0].turn(usize::MAX).await });
            }
            let published = Rc::new(DeliveryQueue::new(clients));
            published.lead_bytes.set(LEAD_BYTES_MAX);
            spawn_local(Rc::clone(&published).deliver_queued());
            let message = vec![0; 1 << 20];
            for _ in 0..100 {
                published.put(b"channel", &message, None);
                yield_now().await;
            }
            assert_eq!(published.dropped.get(), 0);
        });
    }
}
