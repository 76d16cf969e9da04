//! Pub/sub within one node: the subscriptions of all connections, shared by all threads. A publisher puts its message
//! into each subscriber's inbox, and learns whether subscribers are falling behind. Unread messages are bounded per
//! inbox and in total. So is the work of matching patterns, which is counted in *steps*: a step looks at one byte of a
//! pattern.
//!
//! The lines of MONITOR travel as messages too, so the same bounds hold for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
pub(crate) use torc_redis::SubscriptionKind;
use torc_redis::{SHARD_CHANNEL_PREFIX, glob, is_sentinel_channel};

use crate::resp::matcher::MATCH_STEPS_MAX;
use crate::resp::pubsub::registry::SubscriptionRegistry;
use crate::resp::pubsub::subscriber::{Content, Inbox, Message};
use crate::resp::wire::refused::Refused;

/// Longest channel or pattern.
pub(crate) const NAME_BYTES_MAX: usize = torc_redis::CHANNEL_BYTES_MAX;
/// The longest channel of a message. That of a keyspace notification has a prefix and a key.
const DELIVERED_BYTES_MAX: usize = 32 + torc_txn::limits::KEY_BYTES_MAX;
/// The channel on which a client gets the invalidations of CLIENT TRACKING.
const INVALIDATIONS_CHANNEL: &[u8] = b"__redis__:invalidate";
/// Visiting a pattern, a channel or a subscriber counts as this many steps of matching.
pub(crate) const VISIT_STEPS: usize = 64;
/// The steps that trying a pattern takes beside its bytes.
const PATTERN_STEPS: usize = 16;
/// What a subscription holds in memory beside its name: mostly a node of a map.
const SUBSCRIPTION_BYTES: usize = 384;

/// A message's memory beyond its channel and text.
pub(super) const MESSAGE_BYTES: usize = 128;
/// Most bytes of messages that a subscriber may leave unread. Beyond that its connection is closed, so that it knows it
/// has lost messages.
pub(super) const UNREAD_BYTES_MAX: usize = 32 << 20;
/// How far all messages may exceed their bound, so that the inboxes are searched only once per this many bytes.
const UNREAD_BYTES_SLACK: usize = 4 << 20;
/// A subscriber with at most this many unread bytes is not behind. Neither it nor its publishers wait for subscribers
/// that are.
pub const SHORT_INBOX_BYTES: usize = 16 << 10;

/// The result of delivering one message at this node.
#[derive(Clone, Copy, Default, Debug)]
pub struct Delivered {
    /// How many subscriptions got it.
    pub subscribers: usize,
    /// How many subscriptions matched, including those whose users lack the channel's grant.
    pub visited: usize,
    /// The most bytes that the message has added to the inbox of a subscriber that is behind.
    pub lead_bytes: usize,
}

/// The subscriptions of all connections of a node.
#[derive(Debug)]
pub struct Channels {
    /// The subscriptions and clients of the whole cluster.
    pub roster: SubscriptionRegistry,
    /// The most memory that all subscriptions together may hold.
    bytes_max: usize,
    unread_bytes_max: AtomicUsize,
    table: Mutex<Table>,
    /// True if the table has monitors. Every command asks this, without the lock.
    is_monitored: AtomicBool,
    /// The bytes of all unread messages. A message in several inboxes counts once.
    unread: Arc<AtomicUsize>,
}

#[derive(Debug, Default)]
struct Table {
    /// The subscribers' inboxes, by kind of subscription, name and client id.
    listeners: [BTreeMap<Bytes, BTreeMap<u64, Arc<Inbox>>>; 3],
    /// The inboxes of the clients that have sent MONITOR, by client id.
    monitors: BTreeMap<u64, Arc<Inbox>>,
    bytes: usize,
    /// The most steps that matching all patterns against one message takes.
    patterns_weight: usize,
    /// The total bytes of all messages delivered so far. Its value at a message's delivery tells the message's age.
    position: u64,
    /// The channels whose subscribers have all missed a message. This and the next spare a flood of dropped messages
    /// from visiting the same subscribers again and again. A new subscription resets them.
    missed_channels: BTreeSet<Box<[u8]>>,
    have_patterns_missed: bool,
}

impl Channels {
    /// The channels of a node whose clients may hold `in_flight_bytes_max`. Subscriptions may hold a quarter of that.
    /// Unread messages may hold all of it, plus what one subscriber may be behind.
    #[must_use]
    pub fn new(in_flight_bytes_max: usize) -> Self {
        Self {
            roster: SubscriptionRegistry::new(in_flight_bytes_max / 4),
            bytes_max: in_flight_bytes_max / 4,
            unread_bytes_max: AtomicUsize::new(in_flight_bytes_max.saturating_add(UNREAD_BYTES_MAX)),
            table: Mutex::default(),
            is_monitored: AtomicBool::new(false),
            unread: Arc::default(),
        }
    }

    /// Lowers the limit on all unread messages to `bytes_max`, if it is higher.
    pub fn limit_unread(&self, bytes_max: usize) {
        self.unread_bytes_max.fetch_min(bytes_max, Ordering::Relaxed);
    }

    /// The bytes of all unread messages.
    #[must_use]
    pub fn unread_bytes(&self) -> usize {
        self.unread.load(Ordering::Relaxed)
    }

    /// Gives a message to this node's subscribers. If it shows the keys of a `bucket`, they must have the right to read
    /// that.
    pub fn deliver(&self, channel: &[u8], text: &[u8], bucket: Option<&Arc<str>>) -> Delivered {
        self.deliver_within(channel, text, bucket, &mut { usize::MAX })
    }

    /// Delivers one of Sentinel's events. Patterns get it only in a cluster that is used through Sentinel: an
    /// application that listens to `*` may not expect it.
    pub(crate) fn deliver_event(&self, channel: &[u8], text: &[u8]) {
        let mut steps = if self.roster.has_sentinel_clients() {
            usize::MAX
        } else {
            0
        };
        self.deliver_within(channel, text, None, &mut steps);
    }

    /// As [`Self::deliver`], but matching patterns uses up `steps`, and no pattern is tried once they run out.
    pub fn deliver_within(
        &self,
        channel: &[u8],
        text: &[u8],
        bucket: Option<&Arc<str>>,
        steps: &mut usize,
    ) -> Delivered {
        let (kind, channel) = kind_and_name(channel);
        if channel.len() > DELIVERED_BYTES_MAX {
            return Delivered::default();
        }
        let table = &mut *self.table();
        let exact = table.listeners[kind as usize]
            .get_key_value(channel)
            .map(|found| (kind, found));
        let patterns = table.listeners[SubscriptionKind::Pattern as usize].iter();
        let tried = patterns
            .take_while(|_| kind == SubscriptionKind::Channel)
            .map_while(|found| {
                *steps = steps.saturating_sub(PATTERN_STEPS);
                Some((found, glob::matches_within(found.0, channel, steps)?))
            });
        let matching = tried.filter_map(|(found, is_match)| is_match.then_some(found));
        let found: Vec<_> = exact
            .into_iter()
            .chain(matching.map(|found| (SubscriptionKind::Pattern, found)))
            .collect();
        if found.is_empty() {
            return Delivered::default();
        }
        let visited = found.iter().map(|(_, (_, inboxes))| inboxes.len()).sum();
        let bytes = channel.len() + text.len() + found.len() * MESSAGE_BYTES + visited * size_of::<Arc<Message>>();
        // One copy for all: a slice would keep the whole buffer that the message came in.
        let content = Arc::new(Content::new(channel, text, bucket, table.position, bytes, &self.unread));
        let mut subscribers = 0;
        let mut lead_bytes = 0;
        for (kind, (name, inboxes)) in found {
            let message = Arc::new(Message {
                kind: Some(kind),
                name: name.clone(),
                content: Arc::clone(&content),
            });
            let longest = inboxes
                .values()
                .filter_map(|inbox| inbox.put(&message))
                .inspect(|_| subscribers += 1)
                .max();
            if longest > Some(SHORT_INBOX_BYTES) {
                lead_bytes += message.weight();
            }
        }
        if subscribers > 0 {
            table.position += bytes as u64;
            self.make_room(table);
        }
        Delivered {
            subscribers,
            visited,
            lead_bytes,
        }
    }

    /// How many subscriptions at all nodes would get a message on a channel. The work is added to `steps`.
    #[must_use]
    pub fn receivers(&self, kind: SubscriptionKind, channel: &[u8], steps: &mut usize) -> usize {
        let elsewhere = self.roster.receivers(kind, channel, steps);
        let table = self.table();
        let mut found = Vec::from_iter(table.listeners[kind as usize].get(channel));
        if kind == SubscriptionKind::Channel {
            *steps += table.patterns_weight;
            let patterns = table.listeners[SubscriptionKind::Pattern as usize].iter();
            found.extend(patterns.filter_map(|(pattern, inboxes)| glob::matches(pattern, channel).then_some(inboxes)));
        }
        *steps += VISIT_STEPS * found.iter().map(|inboxes| inboxes.len()).sum::<usize>();
        let inboxes = found.into_iter().flat_map(BTreeMap::values);
        elsewhere + inboxes.filter(|inbox| inbox.may_hear(channel)).count()
    }

    /// Disconnects the subscribers that may have missed a message of any channel, and returns their number. Sentinel's
    /// events and invalidations arise at this node, so those who listen only to them stay.
    pub fn miss_any(&self) -> usize {
        let table = self.table();
        let names = table.listeners.iter().flatten();
        let shared = names.filter(|(name, _)| !is_sentinel_channel(name) && **name != INVALIDATIONS_CHANNEL);
        let inboxes = shared.flat_map(|(_, inboxes)| inboxes.values());
        inboxes.filter(|inbox| inbox.lose()).count()
    }

    /// Disconnects the subscribers that may have wanted a message which is dropped: those of its channel, and those of
    /// all patterns.
    pub fn miss(&self, channel: &[u8]) {
        self.miss_patterns(channel);
        let (kind, name) = kind_and_name(channel);
        let table = &mut *self.table();
        if let Some(inboxes) = table.listeners[kind as usize].get(name)
            && table.missed_channels.insert(channel.into())
        {
            inboxes.values().for_each(|inbox| _ = inbox.lose());
        }
    }

    /// Disconnects the subscribers of all patterns, because a message is not matched against them.
    pub fn miss_patterns(&self, channel: &[u8]) {
        let table = &mut *self.table();
        let is_for_patterns = kind_and_name(channel).0 == SubscriptionKind::Channel;
        if is_for_patterns && !std::mem::replace(&mut table.have_patterns_missed, true) {
            let patterns = table.listeners[SubscriptionKind::Pattern as usize].values();
            patterns.flat_map(BTreeMap::values).for_each(|inbox| _ = inbox.lose());
        }
    }

    /// True if some client of this node has sent MONITOR.
    #[inline]
    pub(crate) fn is_monitored(&self) -> bool {
        self.is_monitored.load(Ordering::Relaxed)
    }

    /// Gives a line to the clients that have sent MONITOR.
    pub(crate) fn deliver_to_monitors(&self, line: &[u8]) -> Delivered {
        let table = &mut *self.table();
        let visited = table.monitors.len();
        let bytes = line.len() + MESSAGE_BYTES + visited * size_of::<Arc<Message>>();
        let message = Arc::new(Message {
            kind: None,
            name: Bytes::new(),
            content: Arc::new(Content::new(b"", line, None, table.position, bytes, &self.unread)),
        });
        let longest = table.monitors.values().filter_map(|inbox| inbox.put(&message)).max();
        table.position += bytes as u64;
        self.make_room(table);
        Delivered {
            subscribers: visited,
            visited,
            lead_bytes: if longest > Some(SHORT_INBOX_BYTES) {
                message.weight()
            } else {
                0
            },
        }
    }

    /// Makes a client a monitor with this inbox, or with `None` ends that.
    pub(super) fn set_monitor(&self, id: u64, inbox: Option<&Arc<Inbox>>) {
        let mut table = self.table();
        match inbox {
            Some(inbox) => table.monitors.insert(id, Arc::clone(inbox)),
            None => table.monitors.remove(&id),
        };
        self.is_monitored.store(!table.monitors.is_empty(), Ordering::Relaxed);
    }

    /// If unread messages exceed their limit, empties the inboxes that hold the oldest ones. A prompt reader is spared,
    /// because its messages are new, however long they are.
    fn make_room(&self, table: &Table) {
        let bytes_max = self.unread_bytes_max.load(Ordering::Relaxed);
        if self.unread_bytes() > bytes_max.saturating_add(UNREAD_BYTES_SLACK) {
            let oldest = table.position.saturating_sub(bytes_max as u64);
            let inboxes = table
                .listeners
                .iter()
                .flat_map(BTreeMap::values)
                .flat_map(BTreeMap::values)
                .chain(table.monitors.values());
            inboxes.for_each(|inbox| inbox.lose_if_before(oldest));
        }
    }

    /// The most steps that a message for this many subscribers takes.
    #[must_use]
    pub(crate) fn delivery_steps(&self, subscribers: usize) -> usize {
        self.table().patterns_weight + VISIT_STEPS * (1 + subscribers)
    }

    /// The names that have subscribers at any node, in order.
    #[must_use]
    pub fn names(&self, kind: SubscriptionKind) -> Vec<Bytes> {
        let mut names: Vec<Bytes> = self.table().listeners[kind as usize].keys().cloned().collect();
        names.extend(self.roster.names(kind));
        names.sort();
        names.dedup();
        names
    }

    /// How many names have subscribers at this node.
    pub(crate) fn own_count(&self, kind: SubscriptionKind) -> usize {
        self.table().listeners[kind as usize].len()
    }

    /// How many subscribers a name has at all nodes.
    #[must_use]
    pub fn subscribers(&self, kind: SubscriptionKind, name: &[u8]) -> usize {
        let own = self.table().listeners[kind as usize].get(name).map_or(0, BTreeMap::len);
        own + self.roster.subscribers(kind, name)
    }

    pub(super) fn add(&self, kind: SubscriptionKind, name: &Bytes, id: u64, inbox: &Arc<Inbox>) -> Result<(), Refused> {
        let mut table = self.table();
        if table.bytes + held_by(name) > self.bytes_max {
            return Err(Refused::of(format!(
                "BUSY subscriptions at this node may hold {} bytes (a quarter of limits.in_flight_bytes_max); use \
                 another node",
                self.bytes_max
            )));
        }
        if kind == SubscriptionKind::Pattern && !table.listeners[kind as usize].contains_key(name) {
            if table.patterns_weight + pattern_steps(name) > MATCH_STEPS_MAX {
                return Err(Refused::of(format!(
                    "BUSY the patterns at this node may take {MATCH_STEPS_MAX} steps for a message; use fewer \
                     patterns, fewer stars, or SUBSCRIBE"
                )));
            }
            table.patterns_weight += pattern_steps(name);
        }
        table.bytes += held_by(name);
        table.missed_channels.clear();
        table.have_patterns_missed = false;
        let inboxes = table.listeners[kind as usize].entry(name.clone()).or_default();
        inboxes.insert(id, Arc::clone(inbox));
        self.roster.record_subscribers(kind, name, inboxes.len());
        Ok(())
    }

    pub(super) fn remove(&self, kind: SubscriptionKind, name: &[u8], id: u64) {
        let table = &mut *self.table();
        let names = &mut table.listeners[kind as usize];
        let Some(inboxes) = names.get_mut(name) else { return };
        inboxes.remove(&id);
        self.roster.record_subscribers(kind, name, inboxes.len());
        table.bytes -= held_by(name);
        if inboxes.is_empty() {
            names.remove(name);
            if kind == SubscriptionKind::Pattern {
                table.patterns_weight -= pattern_steps(name);
            }
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The kind of a message's channel, and its name without the prefix of shard channels.
fn kind_and_name(channel: &[u8]) -> (SubscriptionKind, &[u8]) {
    match channel.strip_prefix(SHARD_CHANNEL_PREFIX) {
        Some(name) => (SubscriptionKind::Shard, name),
        None => (SubscriptionKind::Channel, channel),
    }
}

pub(super) fn held_by(name: &[u8]) -> usize {
    SUBSCRIPTION_BYTES + name.len()
}

/// The most steps that a pattern adds to every message.
pub(crate) fn pattern_steps(pattern: &[u8]) -> usize {
    VISIT_STEPS + glob::steps_max(pattern, NAME_BYTES_MAX)
}
