//! A subscriber: one connection's pub/sub subscriptions, and its *inbox*, the queue of messages that it has yet to
//! write. A connection that has sent MONITOR is a subscriber too, whose messages are the lines of commands.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use bytes::Bytes;
use torc_core::access::{Rights, allows};

use crate::resp::pubsub::channels::{Channels, MESSAGE_BYTES, SubscriptionKind, UNREAD_BYTES_MAX, held_by};
use crate::resp::pubsub::grants::{allows_all_traffic, may_hear, need_of_channel, need_of_pattern};
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::Writer;

/// A published message, shared by all inboxes. Its bytes count in `sum`, the node's total of unread bytes, until the
/// last subscriber has taken it.
#[derive(Debug)]
pub(super) struct Content {
    channel: Box<[u8]>,
    text: Box<[u8]>,
    /// The bucket whose keys the message shows, if it is a keyspace notification.
    bucket: Option<Arc<str>>,
    /// How many bytes of messages the node had delivered before this one, which tells its age.
    position: u64,
    /// Its memory, including its entries in all inboxes.
    bytes: usize,
    sum: Arc<AtomicUsize>,
}

impl Content {
    pub(crate) fn new(
        channel: &[u8],
        text: &[u8],
        bucket: Option<&Arc<str>>,
        position: u64,
        bytes: usize,
        sum: &Arc<AtomicUsize>,
    ) -> Self {
        sum.fetch_add(bytes, Ordering::Relaxed);
        Self {
            channel: channel.into(),
            text: text.into(),
            bucket: bucket.cloned(),
            position,
            bytes,
            sum: Arc::clone(sum),
        }
    }
}

impl Drop for Content {
    fn drop(&mut self) {
        self.sum.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// A message for the subscribers of one name.
#[derive(Debug)]
pub(super) struct Message {
    /// `None` for a line of MONITOR.
    pub kind: Option<SubscriptionKind>,
    /// The channel or pattern that they have subscribed to.
    pub name: Bytes,
    pub content: Arc<Content>,
}

impl Message {
    /// The bytes that the message counts in each inbox.
    pub(crate) fn weight(&self) -> usize {
        MESSAGE_BYTES + self.name.len() + self.content.channel.len() + self.content.text.len()
    }

    fn is_for(&self, rights: &Rights) -> bool {
        match self.kind {
            Some(_) => may_hear(rights, &self.content.channel, self.content.bucket.as_deref()),
            None => allows_all_traffic(rights).is_ok(),
        }
    }
}

/// Where publishers of any thread leave messages for one connection. They stay shared until the client is about to read
/// them.
#[derive(Debug)]
pub(super) struct Inbox(Mutex<Mail>);

#[derive(Debug)]
struct Mail {
    /// Each message is checked against these rights, because Sentinel's clients may subscribe to more than they may
    /// read.
    rights: Rights,
    messages: VecDeque<Arc<Message>>,
    bytes: usize,
    /// True once messages were dropped or missed. The connection must then be closed.
    has_lost: bool,
    waker: Option<Waker>,
}

impl Mail {
    /// Drops all messages and marks the loss. The connection will be closed, so nobody would read them.
    fn lose(&mut self) {
        self.messages = VecDeque::new();
        self.bytes = 0;
        self.has_lost = true;
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Takes the first messages, up to about `bytes`.
    fn take(&mut self, bytes: usize) -> VecDeque<Arc<Message>> {
        let left = self.bytes.saturating_sub(bytes);
        if left == 0 {
            self.bytes = 0;
            return std::mem::take(&mut self.messages);
        }
        let mut taken = VecDeque::new();
        while self.bytes > left
            && let Some(message) = self.messages.pop_front()
        {
            self.bytes -= message.weight();
            taken.push_back(message);
        }
        taken
    }
}

impl Inbox {
    fn new(rights: Rights) -> Self {
        Self(Mutex::new(Mail {
            rights,
            messages: VecDeque::new(),
            bytes: 0,
            has_lost: false,
            waker: None,
        }))
    }

    /// Adds a message, and returns the inbox's unread bytes; `None` if the client lacks the channel's grant.
    pub(crate) fn put(&self, message: &Arc<Message>) -> Option<usize> {
        let mut waiting = self.waiting();
        if !message.is_for(&waiting.rights) {
            return None;
        }
        if waiting.bytes > UNREAD_BYTES_MAX {
            waiting.lose();
        } else if !waiting.has_lost {
            waiting.bytes += message.weight();
            waiting.messages.push_back(Arc::clone(message));
            waiting.wake();
        }
        Some(waiting.bytes)
    }

    /// True if the client's grants cover a channel.
    pub(crate) fn may_hear(&self, channel: &[u8]) -> bool {
        may_hear(&self.waiting().rights, channel, None)
    }

    /// Has the connection closed, because it has missed a message. Returns false if that was known.
    pub(crate) fn lose(&self) -> bool {
        let mut waiting = self.waiting();
        let is_news = !waiting.has_lost;
        waiting.lose();
        is_news
    }

    /// Drops all messages if the oldest was published before this position.
    pub(crate) fn lose_if_before(&self, position: u64) {
        let mut waiting = self.waiting();
        if waiting
            .messages
            .front()
            .is_some_and(|first| first.content.position < position)
        {
            waiting.lose();
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Mail> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One connection's subscriptions. They end when this is dropped.
#[derive(Debug)]
pub(crate) struct Subscriber {
    id: u64,
    channels: Arc<Channels>,
    inbox: Arc<Inbox>,
    /// The subscribed channels and patterns, by kind.
    names: [BTreeSet<Bytes>; 3],
    bytes: usize,
    is_monitor: bool,
}

impl Subscriber {
    /// The subscriber for the client with this id, without subscriptions yet.
    pub(crate) fn new(id: u64, channels: Arc<Channels>, rights: Rights) -> Self {
        Self {
            id,
            channels,
            inbox: Arc::new(Inbox::new(rights)),
            names: Default::default(),
            bytes: 0,
            is_monitor: false,
        }
    }

    /// From now on the inbox gets a line for each command.
    pub(crate) fn monitor(&mut self) {
        self.is_monitor = true;
        self.channels.set_monitor(self.id, Some(&self.inbox));
    }

    /// False if it only monitors.
    pub(crate) fn has_subscriptions(&self) -> bool {
        self.bytes > 0
    }

    /// The subscribed names of one kind.
    pub(crate) fn names(&self, kind: SubscriptionKind) -> &BTreeSet<Bytes> {
        &self.names[kind as usize]
    }

    /// Updates the rights that messages are checked against, since the user may have gained grants.
    pub(crate) fn set_rights(&self, rights: Rights) {
        self.inbox.waiting().rights = rights;
    }

    /// Switches to another user's rights, and drops the messages that they forbid. Returns false if they don't cover
    /// the subscriptions and MONITOR.
    pub(crate) fn pass_to(&self, rights: &Rights) -> bool {
        {
            let waiting = &mut *self.inbox.waiting();
            waiting.rights = rights.clone();
            waiting.messages.retain(|message| message.is_for(rights));
            waiting.bytes = waiting.messages.iter().map(|message| message.weight()).sum();
        }
        let channels = self
            .names(SubscriptionKind::Channel)
            .iter()
            .chain(self.names(SubscriptionKind::Shard));
        let patterns = self.names(SubscriptionKind::Pattern).iter();
        let patterns = patterns.map(|pattern| need_of_pattern(pattern, &self.channels.roster));
        let mut needs = channels.map(|channel| need_of_channel(channel)).chain(patterns);
        needs.all(|need| allows(rights, need).is_ok()) && (!self.is_monitor || allows_all_traffic(rights).is_ok())
    }

    /// What its subscriptions hold in memory.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The bytes in the inbox. Shared messages count in full, because the other subscribers may have read them already.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.inbox.waiting().bytes
    }

    /// True if it does not monitor, and has no subscription left and no loss that must close the connection.
    pub(crate) fn is_over(&self) -> bool {
        self.bytes == 0 && !self.is_monitor && !self.inbox.waiting().has_lost
    }

    /// Subscribes. False if it had the subscription already.
    ///
    /// # Errors
    /// BUSY: the node has too many.
    pub(crate) fn add(&mut self, kind: SubscriptionKind, name: &[u8]) -> Result<bool, Refused> {
        if self.names(kind).contains(name) {
            return Ok(false);
        }
        let name = Bytes::copy_from_slice(name);
        self.channels.add(kind, &name, self.id, &self.inbox)?;
        if !self.has_subscriptions() {
            self.channels.roster.record_subscriber(self.id, true);
        }
        self.bytes += held_by(&name);
        Ok(self.names[kind as usize].insert(name))
    }

    /// Unsubscribes.
    pub(crate) fn remove(&mut self, kind: SubscriptionKind, name: &[u8]) {
        if self.names[kind as usize].remove(name) {
            self.channels.remove(kind, name, self.id);
            self.bytes -= held_by(name);
            if !self.has_subscriptions() {
                self.channels.roster.record_subscriber(self.id, false);
            }
        }
    }

    /// Registers a waker for the next message. Returns false if the client is too far behind, counting the bytes still
    /// in its output.
    pub(crate) fn listen(&self, waker: &Waker, unsent_bytes: usize) -> bool {
        let mut waiting = self.inbox.waiting();
        waiting.waker.get_or_insert_with(|| waker.clone());
        let is_behind = waiting.bytes > 0 && unsent_bytes > 0 && waiting.bytes + unsent_bytes > UNREAD_BYTES_MAX;
        !waiting.has_lost && !is_behind
    }

    /// Writes the messages that have arrived, up to about the given number of bytes. True if some are left.
    pub(crate) fn write_messages(&self, writer: &mut Writer<'_>, bytes: usize) -> bool {
        let (messages, has_more) = {
            let mut waiting = self.inbox.waiting();
            (waiting.take(bytes), waiting.bytes > 0)
        };
        for message in messages {
            let Message { kind, name, content } = &*message;
            let Content { channel, text, .. } = &**content;
            let Some(kind) = kind else {
                writer.simple(&String::from_utf8_lossy(text));
                continue;
            };
            let words: &[&[u8]] = match kind {
                SubscriptionKind::Channel => &[b"message", channel, text],
                SubscriptionKind::Pattern => &[b"pmessage", name, channel, text],
                SubscriptionKind::Shard => &[b"smessage", channel, text],
            };
            writer.push(words.len());
            for word in words {
                writer.bulk(word);
            }
        }
        has_more
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        if self.is_monitor {
            self.channels.set_monitor(self.id, None);
        }
        if self.has_subscriptions() {
            self.channels.roster.record_subscriber(self.id, false);
        }
        for kind in [
            SubscriptionKind::Channel,
            SubscriptionKind::Pattern,
            SubscriptionKind::Shard,
        ] {
            for name in self.names(kind) {
                self.channels.remove(kind, name, self.id);
            }
        }
    }
}
