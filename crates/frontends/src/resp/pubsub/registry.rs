//! The subscription registry: the subscriptions and connections of the whole cluster. Clients take Torc for one Redis,
//! and act on its counts: socket.io waits for as many answers as NUMSUB reports, and BullMQ finds its workers in CLIENT
//! LIST.
//!
//! The core replicates this node's entries to its peers, whose tables are kept here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use torc_core::access::is_user_name;
use torc_core::base::id::NodeId;
use torc_core::protocol::client_registry::{Change, Update};
use torc_redis::glob;

use crate::resp::matcher::MATCH_STEPS_MAX;
use crate::resp::mutex::lock;
use crate::resp::pubsub::channels::{NAME_BYTES_MAX, SubscriptionKind, pattern_steps};

// The key of an entry is a tag byte and a name:
//   0, 1 or 2 (a `SubscriptionKind`) | channel or pattern → the number of subscribers, u64 LE
//   3 | client id, u64 BE → "address name"
//   4                     → nothing: Sentinel has clients
//   5 | client id, u64 BE → user
//   6 | client id, u64 BE → nothing: the client has subscriptions
const PATTERN: u8 = SubscriptionKind::Pattern as u8;
const CLIENT: u8 = 3;
const SENTINEL: u8 = 4;
const USER: u8 = 5;
const SUBSCRIBER: u8 = 6;
/// The memory that a peer's entry takes beyond its key and value: an entry in each of two maps.
const ENTRY_BYTES: usize = 256;
/// The longest value: a client's address and name.
const VALUE_BYTES_MAX: usize = 2 * NAME_BYTES_MAX;

/// This node's changes that are not yet replicated, and its peers' tables. All threads of a node share it.
#[derive(Debug)]
pub struct SubscriptionRegistry {
    own: Mutex<Unsent>,
    others: Mutex<Others>,
    has_sentinel_clients: AtomicBool,
    /// True once a client of this node has authenticated as a named user.
    has_users: AtomicBool,
}

#[derive(Debug, Default)]
struct Unsent {
    changes: BTreeMap<Bytes, Option<Bytes>>,
    waker: Option<Waker>,
    /// The clients of this node that have subscriptions.
    subscribers: BTreeSet<u64>,
}

#[derive(Debug, Default)]
struct Others {
    tables: BTreeMap<NodeId, BTreeMap<Bytes, Bytes>>,
    /// The subscribers at all peers together, by the key of their entries.
    sums: BTreeMap<Bytes, u64>,
    /// The most work that matching all peers' patterns against one channel takes, in bytes of patterns looked at.
    patterns_steps: usize,
    bytes: usize,
    bytes_max: usize,
}

impl SubscriptionRegistry {
    /// A registry whose peers' tables may hold `bytes_max` in total.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            own: Mutex::default(),
            others: Mutex::new(Others {
                bytes_max,
                ..Others::default()
            }),
            has_sentinel_clients: AtomicBool::new(false),
            has_users: AtomicBool::new(false),
        }
    }

    /// Lowers the limit on the peers' tables to `bytes_max`, if it is higher.
    pub fn limit(&self, bytes_max: usize) {
        let others = &mut *lock(&self.others);
        others.bytes_max = others.bytes_max.min(bytes_max);
    }

    /// The memory that the peers' tables hold.
    #[must_use]
    pub fn bytes(&self) -> usize {
        lock(&self.others).bytes
    }

    /// Records that a client of this node has connected or changed its name.
    pub fn record_client(&self, id: u64, address: &str, name: &str) {
        self.change(key(CLIENT, &id.to_be_bytes()), Some(format!("{address} {name}").into()));
    }

    /// Records that a client of this node has disconnected.
    pub fn forget_client(&self, id: u64) {
        self.change(key(CLIENT, &id.to_be_bytes()), None);
        self.record_user(id, None);
    }

    /// Records the user of a client of this node. The default user is not replicated.
    pub(crate) fn record_user(&self, id: u64, user: Option<&str>) {
        let user = user.filter(|user| is_user_name(user));
        if user.is_some() {
            self.has_users.store(true, Ordering::Relaxed);
        }
        if self.has_users.load(Ordering::Relaxed) {
            self.change(key(USER, &id.to_be_bytes()), user.map(|user| user.to_owned().into()));
        }
    }

    /// Records whether a client of this node has subscriptions.
    pub(crate) fn record_subscriber(&self, id: u64, is_subscriber: bool) {
        self.change(key(SUBSCRIBER, &id.to_be_bytes()), is_subscriber.then(Bytes::new));
        let own = &mut lock(&self.own).subscribers;
        if is_subscriber {
            own.insert(id)
        } else {
            own.remove(&id)
        };
    }

    /// The ids of the clients that have subscriptions, at all nodes.
    pub(crate) fn subscriber_ids(&self) -> BTreeSet<u64> {
        let mut ids = lock(&self.own).subscribers.clone();
        let others = lock(&self.others);
        let entries = others.tables.values().flat_map(|table| tagged(table, SUBSCRIBER));
        ids.extend(entries.filter_map(|(key, _)| subscriber(key)));
        ids
    }

    /// Sets the number of a name's subscribers at this node.
    pub(crate) fn record_subscribers(&self, kind: SubscriptionKind, name: &[u8], count: usize) {
        let value = (count > 0).then(|| Bytes::copy_from_slice(&(count as u64).to_le_bytes()));
        self.change(key(kind as u8, name), value);
    }

    /// Records that a client uses this cluster through Sentinel. Each node that hears of it repeats it, so the fact
    /// outlives any one node.
    pub(crate) fn record_sentinel_client(&self) {
        if !self.has_sentinel_clients.swap(true, Ordering::Relaxed) {
            self.change(key(SENTINEL, b""), Some(Bytes::new()));
        }
    }

    /// True once a client of any node has sent SENTINEL.
    #[must_use]
    pub fn has_sentinel_clients(&self) -> bool {
        self.has_sentinel_clients.load(Ordering::Relaxed)
    }

    fn change(&self, key: Bytes, value: Option<Bytes>) {
        let mut own = lock(&self.own);
        own.changes.insert(key, value);
        if let Some(waker) = own.waker.take() {
            waker.wake();
        }
    }

    /// What has changed at this node since the last call, once anything has. One task may wait here.
    pub fn poll_changes(&self, context: &Context<'_>) -> Poll<Vec<Change>> {
        let mut own = lock(&self.own);
        if own.changes.is_empty() {
            own.waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(std::mem::take(&mut own.changes).into_iter().collect())
    }

    /// Applies a peer's update. False if some of it exceeded the memory limit, and is not counted.
    pub fn on_update(&self, update: Update) -> bool {
        if update.changes.iter().any(|(key, _)| key[..] == [SENTINEL]) {
            self.record_sentinel_client();
        }
        let others = &mut *lock(&self.others);
        let mut table = others.tables.remove(&update.node).unwrap_or_default();
        if update.is_reset {
            std::mem::take(&mut table)
                .iter()
                .for_each(|(key, value)| others.subtract(key, value));
        }
        let mut all_fit = true;
        for (key, value) in update.changes {
            if let Some(before) = table.remove(&key) {
                others.subtract(&key, &before);
            }
            // Entries that only a later release understands are ignored.
            let Some(value) = value.filter(|value| is_known(&key, value)) else {
                continue;
            };
            if others.add(&key, &value) {
                table.insert(key, value);
            } else {
                all_fit = false;
            }
        }
        if !table.is_empty() {
            others.tables.insert(update.node, table);
        }
        all_fit
    }

    /// How many subscribers a name has at the other nodes.
    pub(crate) fn subscribers(&self, kind: SubscriptionKind, name: &[u8]) -> usize {
        let others = lock(&self.others);
        if others.sums.is_empty() {
            return 0;
        }
        others.sums.get(&key(kind as u8, name)).map_or(0, |sum| *sum as usize)
    }

    /// How many subscriptions at the other nodes get a message on a channel. The work is added to `steps`.
    pub(crate) fn receivers(&self, kind: SubscriptionKind, channel: &[u8], steps: &mut usize) -> usize {
        let is_for_patterns = kind == SubscriptionKind::Channel;
        self.subscribers(kind, channel)
            + if is_for_patterns {
                self.matching(channel, steps)
            } else {
                0
            }
    }

    /// How many pattern subscriptions at the other nodes match a channel.
    fn matching(&self, channel: &[u8], steps: &mut usize) -> usize {
        let others = lock(&self.others);
        *steps += others.patterns_steps;
        let matching = tagged(&others.sums, PATTERN).filter(|(key, _)| glob::matches(&key[1..], channel));
        matching.map(|(_, sum)| *sum as usize).sum()
    }

    /// The names that have subscribers at the other nodes, in order.
    pub(crate) fn names(&self, kind: SubscriptionKind) -> Vec<Bytes> {
        let others = lock(&self.others);
        tagged(&others.sums, kind as u8)
            .map(|(key, _)| key.slice(1..))
            .collect()
    }

    /// The clients of the other nodes: id, address and name.
    pub(crate) fn clients(&self) -> Vec<(u64, String, String)> {
        let others = lock(&self.others);
        let entries = others.tables.values().flat_map(|table| tagged(table, CLIENT));
        entries.filter_map(|(key, value)| client(key, value)).collect()
    }

    /// The users of the other nodes' clients, by client id.
    pub(crate) fn users(&self) -> BTreeMap<u64, Arc<str>> {
        let others = lock(&self.others);
        let entries = others.tables.values().flat_map(|table| tagged(table, USER));
        entries.filter_map(|(key, value)| user(key, value)).collect()
    }
}

impl Others {
    fn add(&mut self, key: &Bytes, value: &[u8]) -> bool {
        let is_new_pattern = key[0] == PATTERN && !self.sums.contains_key(key);
        let steps = if is_new_pattern { pattern_steps(&key[1..]) } else { 0 };
        if self.bytes + weight(key, value) > self.bytes_max || self.patterns_steps + steps > MATCH_STEPS_MAX {
            return false;
        }
        self.bytes += weight(key, value);
        self.patterns_steps += steps;
        if let Some(count) = count(key, value) {
            *self.sums.entry(key.clone()).or_default() += count;
        }
        true
    }

    fn subtract(&mut self, key: &Bytes, value: &[u8]) {
        self.bytes -= weight(key, value);
        let Some((count, sum)) = count(key, value).zip(self.sums.get_mut(key)) else {
            return;
        };
        *sum -= count;
        if *sum == 0 {
            self.sums.remove(key);
            if key[0] == PATTERN {
                self.patterns_steps -= pattern_steps(&key[1..]);
            }
        }
    }
}

fn key(tag: u8, name: &[u8]) -> Bytes {
    [&[tag], name].concat().into()
}

fn tagged<V>(map: &BTreeMap<Bytes, V>, tag: u8) -> impl Iterator<Item = (&Bytes, &V)> {
    use std::ops::Bound::{Excluded, Included};
    map.range::<[u8], _>((Included(&[tag][..]), Excluded(&[tag + 1][..])))
}

fn weight(key: &[u8], value: &[u8]) -> usize {
    ENTRY_BYTES + key.len() + value.len()
}

fn is_known(key: &[u8], value: &[u8]) -> bool {
    count(key, value).is_some()
        || client(key, value).is_some()
        || user(key, value).is_some()
        || subscriber(key).is_some()
}

fn count(key: &[u8], value: &[u8]) -> Option<u64> {
    let is_name = *key.first()? < CLIENT && key.len() <= 1 + NAME_BYTES_MAX;
    let count = u64::from_le_bytes(value.try_into().ok()?);
    (is_name && (1..=u32::MAX.into()).contains(&count)).then_some(count)
}

/// Address and name go into a line of CLIENT LIST, and must not add fields or lines to it.
fn client(key: &[u8], value: &[u8]) -> Option<(u64, String, String)> {
    let id = u64::from_be_bytes(key.strip_prefix(&[CLIENT])?.try_into().ok()?);
    let (address, name) = std::str::from_utf8(value).ok()?.split_once(' ')?;
    let is_plain = address.bytes().chain(name.bytes()).all(|byte| byte.is_ascii_graphic());
    (is_plain && value.len() <= VALUE_BYTES_MAX).then(|| (id, address.to_owned(), name.to_owned()))
}

fn user(key: &[u8], value: &[u8]) -> Option<(u64, Arc<str>)> {
    let id = u64::from_be_bytes(key.strip_prefix(&[USER])?.try_into().ok()?);
    let name = std::str::from_utf8(value).ok().filter(|name| is_user_name(name))?;
    Some((id, name.into()))
}

fn subscriber(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.strip_prefix(&[SUBSCRIBER])?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn pass_on(from: &SubscriptionRegistry, node: u32, to: &SubscriptionRegistry) -> bool {
        let Poll::Ready(changes) = from.poll_changes(&Context::from_waker(Waker::noop())) else {
            panic!("nothing has changed")
        };
        let node = NodeId(node);
        let is_reset = false;
        to.on_update(Update {
            node,
            is_reset,
            changes,
        })
    }

    fn reset(node: u32) -> Update {
        Update {
            node: NodeId(node),
            is_reset: true,
            changes: Vec::new(),
        }
    }

    #[test]
    fn counts_of_peers_add_up_and_go_with_their_node() {
        let [own, second, third] = [(); 3].map(|()| SubscriptionRegistry::new(1 << 20));
        second.record_subscribers(SubscriptionKind::Channel, b"room", 2);
        second.record_subscribers(SubscriptionKind::Pattern, b"r*", 1);
        second.record_client(7, "10.0.0.1:5", "worker");
        third.record_subscribers(SubscriptionKind::Channel, b"room", 1);
        third.record_sentinel_client();
        assert!(pass_on(&second, 2, &own) && pass_on(&third, 3, &own));
        assert_eq!(
            [SubscriptionKind::Channel, SubscriptionKind::Shard].map(|kind| own.subscribers(kind, b"room")),
            [3, 0]
        );
        assert_eq!([b"room", b"hall"].map(|channel| own.matching(channel, &mut 0)), [1, 0]);
        assert_eq!(own.clients(), [(7, "10.0.0.1:5".into(), "worker".into())]);
        own.on_update(reset(2));
        assert_eq!(
            (own.subscribers(SubscriptionKind::Channel, b"room"), own.clients().len()),
            (1, 0)
        );
        own.on_update(reset(3));
        assert_eq!((own.bytes(), own.has_sentinel_clients()), (0, true));
    }

    #[test]
    fn what_exceeds_the_limit_is_reported() {
        let own = SubscriptionRegistry::new(3 * ENTRY_BYTES);
        let peer = SubscriptionRegistry::new(0);
        [b"a", b"b", b"c"]
            .iter()
            .for_each(|name| peer.record_subscribers(SubscriptionKind::Channel, *name, 1));
        assert!(!pass_on(&peer, 2, &own));
        assert_eq!(own.names(SubscriptionKind::Channel), ["a", "b"]);
    }

    proptest! {
        #[test]
        #[ignore = "slow: cargo xtask ci slow-tests"]
        fn any_changes_of_a_peer_add_no_line_and_leave_nothing_behind(
            changes in vec((vec(0_u8..6, 0..10),
                proptest::option::of(vec(prop_oneof![0_u8..3, 9_u8..12, 32_u8..35], 0..10))), 0..200),
        ) {
            let registry = SubscriptionRegistry::new(1 << 20);
            let changes = changes.into_iter().map(|(key, value)| (key.into(), value.map(Bytes::from))).collect();
            registry.on_update(Update { changes, ..reset(2) });
            prop_assert!(registry.clients().iter().all(|(_, address, name)| ![address.as_str(),
                name].concat().contains([' ', '\n'])));
            registry.on_update(reset(2));
            prop_assert_eq!((registry.bytes(), lock(&registry.others).patterns_steps), (0, 0));
        }
    }
}
