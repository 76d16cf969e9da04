//! The tracker of client-side caching (CLIENT TRACKING): which of a node's clients cache which keys.
//!
//! A consistent bucket has one or more Raft *groups*, each for a range of hash *slots*. While a bucket has caching
//! clients, the node long-polls the leader of each group. Such a *call* returns the keys that have changed since a
//! cursor (`torc_txn::ChangeCursor`), and where the group's slots end. Whenever a call fails or a leader can't continue
//! from the cursor, all keys of that group are invalidated, and after a split those that have moved. So a lost message,
//! a new leader or a partition can't leave a stale value in a cache.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Catalog, Databases};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_redis::operations::{self, Changes, Operation};
use torc_txn::ChangeCursor;
use torc_txn::slots::{SLOTS, SlotRange, slot_of};

use crate::resp::mailbox::{ClientOrder, Mailbox};
use crate::resp::mutex::lock;

/// How long a call blocks at the leader. A node that is cut off invalidates after this plus `TIMEOUT_MS`.
const WAIT_MS: u64 = 500;
const TIMEOUT_MS: u32 = 2_000;
/// The memory for the registered keys of all buckets: about 200,000 keys. Beyond it, some are invalidated though they
/// have not changed.
const BYTES_MAX: usize = 32 << 20;
/// The memory of a registered key beyond its name, and of each client that caches it.
const KEY_BYTES: usize = 112;
const READER_BYTES: usize = 16;
/// Keys are hashed into this many classes. A read is invalidated needlessly if another key of its class changes while
/// it is under way.
const CLASSES: usize = 1 << 14;

#[derive(Debug, Default)]
pub struct Tracker {
    /// A logical clock that advances with each answer of a leader.
    clock: AtomicU64,
    last_id: AtomicU64,
    state: Mutex<State>,
}

/// A group whose changes the server polls, with one call after another.
#[derive(Clone, Copy, Debug)]
pub struct TrackedGroup {
    bucket: BucketId,
    /// The id of the bucket's [`Followed`]. The bucket may be left and joined again while a call is under way.
    id: u64,
    first_slot: u16,
}

#[derive(Debug, Default)]
struct State {
    buckets: BTreeMap<BucketId, Followed>,
    /// Groups that the server has yet to start polling.
    begun: Vec<TrackedGroup>,
    waker: Option<Waker>,
}

/// A bucket whose changes the node polls.
#[derive(Debug, Default)]
struct Followed {
    id: u64,
    /// The bucket's groups, by their first slot. Empty until a connection's first call is answered; the server makes
    /// all later calls.
    groups: BTreeMap<u16, Group>,
    /// The mapping of database numbers to buckets that the clients' caches rely on.
    databases: Databases,
    /// True if a command has used another mapping since, even if it has been changed back.
    is_remapped: bool,
    members: BTreeMap<u64, Member>,
    /// The clients that cache each key. Sorted by slot, so that the keys of a group are a range.
    readers: BTreeMap<(u16, Bytes), Vec<u64>>,
    bytes: usize,
    /// When a key of each class last changed, by the tracker's clock.
    changed_at: Vec<u64>,
}

#[derive(Debug, Default)]
struct Group {
    /// The position in the group's changes. Without a cursor, changes of its keys go unnoticed.
    cursor: Option<ChangeCursor>,
    /// When any key of the group may last have changed, by the tracker's clock.
    changed_at: u64,
    /// Another group has reported a flush, which this one has yet to report.
    is_flush_due: bool,
}

/// A tracking client of a bucket. With the option BCAST it is told of every changed key under its `prefixes`, and its
/// reads are not registered.
#[derive(Debug)]
struct Member {
    mailbox: Arc<Mailbox>,
    prefixes: Option<Vec<Bytes>>,
}

impl Tracker {
    pub(super) fn draw_id(&self) -> u64 {
        self.last_id.fetch_add(1, SeqCst)
    }

    pub(super) fn clock(&self) -> u64 {
        self.clock.load(SeqCst)
    }

    /// Adds a client to a bucket. Returns the bucket's first call, unless one was answered already.
    pub(super) fn join(
        &self,
        bucket: BucketId,
        id: u64,
        mailbox: &Arc<Mailbox>,
        prefixes: Option<Vec<Bytes>>,
        catalog: &Catalog,
    ) -> Option<Command> {
        let mut state = lock(&self.state);
        let followed = state.buckets.entry(bucket).or_insert_with(|| Followed {
            id: self.draw_id(),
            databases: catalog.databases().clone(),
            ..Followed::default()
        });
        followed.members.insert(
            id,
            Member {
                mailbox: Arc::clone(mailbox),
                prefixes,
            },
        );
        followed.groups.is_empty().then(|| call(bucket, 0, None))
    }

    /// Notes that a command uses this catalog, in which a database number may stand for another bucket than before.
    pub(super) fn see(&self, catalog: &Catalog) {
        for followed in lock(&self.state).buckets.values_mut() {
            followed.is_remapped |= followed.databases != *catalog.databases();
        }
    }

    pub(super) fn leave(&self, bucket: BucketId, id: u64) {
        let mut state = lock(&self.state);
        if let Some(followed) = state.buckets.get_mut(&bucket) {
            followed.members.remove(&id);
            if followed.members.is_empty() && followed.groups.is_empty() {
                state.buckets.remove(&bucket);
            }
        }
    }

    /// Registers a client that has received a key's value. Returns false if the value may be stale already. `since` is
    /// the tracker's clock before the read.
    pub(super) fn register(&self, bucket: BucketId, id: u64, key: &Bytes, since: u64) -> bool {
        let mut state = lock(&self.state);
        let mut bytes: usize = state.buckets.values().map(|followed| followed.bytes).sum();
        while bytes > BYTES_MAX
            && let Some(largest) = state.buckets.values_mut().max_by_key(|followed| followed.bytes)
            && let Some((_, first)) = largest.readers.keys().next().cloned()
        {
            bytes -= largest.invalidate_readers(&first);
        }
        let Some(followed) = state.buckets.get_mut(&bucket) else {
            return false;
        };
        let Some(member) = followed.members.get(&id) else {
            return false;
        };
        if !followed.is_unchanged(key, since) {
            return false;
        }
        if member.prefixes.is_none() {
            let readers = followed.readers.entry(with_slot(key)).or_default();
            followed.bytes -= weight(key, readers);
            // Clients that have left would otherwise pile up at a key that never changes.
            readers.retain(|other| *other != id && followed.members.contains_key(other));
            readers.push(id);
            followed.bytes += weight(key, readers);
        }
        true
    }

    /// True if the client was registered for this key.
    pub(super) fn unregister(&self, bucket: BucketId, id: u64, key: &Bytes) -> bool {
        let mut state = lock(&self.state);
        let Some(followed) = state.buckets.get_mut(&bucket) else {
            return false;
        };
        let Some(((slot, key), mut readers)) = followed.readers.remove_entry(&with_slot(key)) else {
            return false;
        };
        followed.bytes -= weight(&key, &readers);
        let was_reader = readers.extract_if(.., |other| *other == id).count() > 0;
        followed.bytes += weight(&key, &readers);
        if !readers.is_empty() {
            followed.readers.insert((slot, key), readers);
        }
        was_reader
    }

    /// Handles the outcome of a bucket's first call. If several clients made one, the earliest outcome counts, since
    /// each client's reads start only after its own call.
    pub(crate) fn begin(&self, bucket: BucketId, outcome: &Outcome) {
        let state = &mut *lock(&self.state);
        if let Some(followed) = state
            .buckets
            .get_mut(&bucket)
            .filter(|followed| followed.groups.is_empty())
        {
            let id = followed.id;
            let next = followed.advance(0, changes_in(outcome, 0).as_ref());
            for first_slot in [0].into_iter().chain(next) {
                state.begin(TrackedGroup { bucket, id, first_slot });
            }
        }
    }

    /// The next group that the server must poll, until [`Self::next_call`] returns `None`. Only one task may wait here.
    pub fn poll_begun(&self, context: &Context<'_>) -> Poll<TrackedGroup> {
        let mut state = lock(&self.state);
        state.waker = Some(context.waker().clone());
        state.begun.pop().map_or(Poll::Pending, Poll::Ready)
    }

    /// The next call to a group's leader; `None` once the bucket has no tracking clients.
    pub fn next_call(&self, tracked: TrackedGroup) -> Option<Command> {
        let mut state = lock(&self.state);
        let followed = state.of(tracked)?;
        if followed.members.is_empty() {
            state.buckets.remove(&tracked.bucket);
            return None;
        }
        let cursor = followed.groups.get(&tracked.first_slot)?.cursor;
        Some(call(tracked.bucket, tracked.first_slot, cursor))
    }

    /// Handles the outcome of a call. Returns false if it has failed, and the next call should wait a little.
    pub fn on_outcome(&self, tracked: TrackedGroup, outcome: &Outcome, catalog: &Catalog) -> bool {
        let mut changes = changes_in(outcome, tracked.first_slot);
        let mut state = lock(&self.state);
        let Some(followed) = state.of(tracked) else {
            return false;
        };
        let now = self.clock.fetch_add(1, SeqCst) + 1;
        let is_answered = changes.is_some();
        let is_remapped = std::mem::take(&mut followed.is_remapped) || followed.databases != *catalog.databases();
        if is_remapped || catalog.bucket(tracked.bucket).is_none() {
            // Disconnect BCAST clients: one that sends no commands would never switch to its database's new bucket.
            let listeners = followed.members.values().filter(|member| member.prefixes.is_some());
            listeners.for_each(|member| _ = member.mailbox.order(ClientOrder::Kill));
        }
        if is_remapped {
            followed.databases = catalog.databases().clone();
            followed.invalidate_slots(SlotRange::ALL, now);
            changes.iter_mut().for_each(|changes| changes.keys = None);
        }
        let next = followed.on_changes(tracked.first_slot, changes, now);
        if let Some(first_slot) = next {
            state.begin(TrackedGroup { first_slot, ..tracked });
        }
        is_answered
    }

    /// How many keys are registered.
    pub(crate) fn keys(&self) -> usize {
        lock(&self.state)
            .buckets
            .values()
            .map(|followed| followed.readers.len())
            .sum()
    }
}

impl State {
    fn of(&mut self, tracked: TrackedGroup) -> Option<&mut Followed> {
        (self.buckets.get_mut(&tracked.bucket)).filter(|followed| followed.id == tracked.id)
    }

    fn begin(&mut self, tracked: TrackedGroup) {
        self.begun.push(tracked);
        self.waker.take().inspect(|waker| waker.wake_by_ref());
    }
}

impl Followed {
    /// True if the key has not changed after this time, and its next change will be noticed.
    fn is_unchanged(&self, key: &[u8], since: u64) -> bool {
        let of_class = self.changed_at.get(class_of(key)).map_or(0, |at| *at);
        let group = self.groups.range(..=slot_of(key)).next_back();
        group.is_some_and(|(_, group)| group.cursor.is_some() && group.changed_at.max(of_class) <= since)
    }

    /// Handles a group's answer, or its failure. Returns what [`Self::advance`] returns.
    fn on_changes(&mut self, first_slot: u16, changes: Option<Changes>, now: u64) -> Option<u16> {
        let slots = self.slots_of(first_slot);
        let missed_from = match &changes {
            Some(Changes {
                keys: Some(keys), end, ..
            }) => {
                self.invalidate(keys, now);
                *end
            }
            _ => first_slot,
        };
        let mut missed = SlotRange {
            first: missed_from,
            ..slots
        };
        if changes.as_ref().is_some_and(|it| self.is_new_flush(first_slot, it)) {
            missed = SlotRange::ALL;
        }
        if !missed.is_empty() {
            self.invalidate_slots(missed, now);
        }
        let lacked_cursor = self.groups.get(&first_slot).is_none_or(|group| group.cursor.is_none());
        let next = self.advance(first_slot, changes.as_ref());
        // While the cursor was missing, each read was invalidated at once. But a BCAST client caches the reads of other
        // connections, so it is told after each such call. If a further group has turned up, the first call of that
        // group tells it instead.
        if lacked_cursor && next.is_none() {
            let listeners = self.members.values().filter(|member| member.prefixes.is_some());
            listeners.for_each(|member| member.mailbox.invalidate(None));
        }
        next
    }

    /// True for the first group that reports a flush, so that clients get one message for all keys, as from Redis. A
    /// leader that has the cursor's list and can't continue it has been flushed, or has had too many changes.
    fn is_new_flush(&mut self, first_slot: u16, changes: &Changes) -> bool {
        let Some(group) = self.groups.get_mut(&first_slot) else {
            return false;
        };
        let is_flushed = changes.keys.is_none() && group.cursor.is_some_and(|it| it.list == changes.next.list);
        let is_new = !std::mem::take(&mut group.is_flush_due) && is_flushed;
        if is_new {
            (self.groups.iter_mut()).for_each(|(first, group)| group.is_flush_due = *first != first_slot);
        }
        is_new
    }

    /// Moves a group's cursor. Returns the first slot of the following group, if that group was not known yet.
    fn advance(&mut self, first_slot: u16, changes: Option<&Changes>) -> Option<u16> {
        self.groups.entry(first_slot).or_default().cursor = changes.map(|changes| changes.next);
        let next = (changes.map(|changes| changes.end)).filter(|end| *end < self.slots_of(first_slot).end);
        self.groups.extend(next.map(|first| (first, Group::default())));
        next
    }

    fn slots_of(&self, first: u16) -> SlotRange {
        let end = self.groups.range(first + 1..).next().map_or(SLOTS, |(next, _)| *next);
        SlotRange { first, end }
    }

    /// Invalidates all keys of these slots, since any of them may have changed.
    fn invalidate_slots(&mut self, slots: SlotRange, now: u64) {
        // The range may begin inside a group, because a split moves a group's last slots. So find that group's start.
        let first = self
            .groups
            .range(..=slots.first)
            .next_back()
            .map_or(0, |(first, _)| *first);
        let mut may_be_cached = false;
        for (first, group) in self.groups.range_mut(first..slots.end) {
            may_be_cached |= group.cursor.is_some();
            if slots.contains(*first) {
                group.changed_at = now;
            }
        }
        if !may_be_cached {
            return;
        }
        let is_all = slots == SlotRange::ALL;
        if is_all {
            self.readers = BTreeMap::new();
            self.bytes = 0;
        }
        let entries = (self.readers).range((slots.first, Bytes::new())..(slots.end, Bytes::new()));
        for key in Vec::from_iter(entries.map(|((_, key), _)| key.clone())) {
            self.invalidate_readers(&key);
        }
        // The tracker does not know which keys a BCAST client has cached.
        let told = self
            .members
            .values()
            .filter(|member| is_all || member.prefixes.is_some());
        told.for_each(|member| member.mailbox.invalidate(None));
    }

    fn invalidate(&mut self, keys: &[Bytes], now: u64) {
        self.changed_at.resize(CLASSES, 0);
        for key in keys {
            self.changed_at[class_of(key)] = now;
            self.invalidate_readers(key);
        }
        for member in self.members.values() {
            let Some(prefixes) = &member.prefixes else { continue };
            // No prefix begins with another, so only the nearest one can fit.
            let fits = |key: &&Bytes| {
                prefixes[..prefixes.partition_point(|prefix| prefix <= key)]
                    .last()
                    .is_some_and(|prefix| key.starts_with(prefix))
            };
            let own = Vec::from_iter(keys.iter().filter(fits).cloned());
            if !own.is_empty() {
                member.mailbox.invalidate(Some(own));
            }
        }
    }

    /// Invalidates a key for all clients that cache it. Returns the bytes that this frees.
    fn invalidate_readers(&mut self, key: &Bytes) -> usize {
        let Some(((_, key), readers)) = self.readers.remove_entry(&with_slot(key)) else {
            return 0;
        };
        for member in readers.iter().filter_map(|id| self.members.get(id)) {
            member.mailbox.invalidate(Some(vec![key.clone()]));
        }
        self.bytes -= weight(&key, &readers);
        weight(&key, &readers)
    }
}

fn with_slot(key: &Bytes) -> (u16, Bytes) {
    (slot_of(key), key.clone())
}

fn weight(key: &[u8], readers: &[u64]) -> usize {
    if readers.is_empty() {
        0
    } else {
        KEY_BYTES + key.len() + READER_BYTES * readers.len()
    }
}

fn class_of(key: &[u8]) -> usize {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish() as usize % CLASSES
}

fn call(bucket: BucketId, first_slot: u16, cursor: Option<ChangeCursor>) -> Command {
    Command::Call(Call {
        bucket,
        job: Operation::Changed(first_slot, cursor.unwrap_or_default()).job(),
        wait_ms: cursor.map_or(0, |_| WAIT_MS),
        options: Options {
            timeout_ms: Some(TIMEOUT_MS),
            ..Options::default()
        },
    })
}

fn changes_in(outcome: &Outcome, first_slot: u16) -> Option<Changes> {
    let Outcome::Replies(replies, _) = outcome else {
        return None;
    };
    (operations::result(replies)?.ok()).filter(|changes: &Changes| changes.end > first_slot)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One in each quarter of the slots.
    const KEYS: [&str; 4] = ["b", "c", "d", "a"];

    fn changes(keys: Option<Vec<Bytes>>, end: u16) -> Option<Changes> {
        let next = ChangeCursor::default();
        Some(Changes { keys, next, end })
    }

    fn of_new_leader(end: u16) -> Option<Changes> {
        let next = ChangeCursor { list: 1, number: 0 };
        Some(Changes { keys: None, next, end })
    }

    /// It follows two groups, and all keys are cached.
    fn followed() -> Followed {
        let mut followed = Followed::default();
        assert_eq!(followed.advance(0, changes(None, 8_192).as_ref()), Some(8_192));
        assert_eq!(followed.on_changes(8_192, changes(None, SLOTS), 1), None);
        for key in KEYS {
            followed.readers.insert(with_slot(&key.into()), vec![1]);
            followed.bytes += weight(key.as_bytes(), &[1]);
        }
        followed
    }

    /// The keys that stay cached, and those that a read which began at this time may add.
    fn cached(followed: &Followed, since: u64) -> [String; 2] {
        let stay = KEYS
            .into_iter()
            .filter(|key| followed.readers.contains_key(&with_slot(&Bytes::from(*key))));
        let new = KEYS
            .into_iter()
            .filter(|key| followed.is_unchanged(key.as_bytes(), since));
        [stay.collect(), new.collect()]
    }

    #[test]
    fn a_failed_call_or_a_new_leader_invalidates_only_the_keys_of_its_group() {
        let mut followed = followed();
        followed.on_changes(8_192, None, 2);
        assert_eq!(cached(&followed, 2), ["bc", "bc"]);
        followed.on_changes(8_192, changes(None, SLOTS), 3);
        assert_eq!(cached(&followed, 2), ["bc", "bc"]);
        assert_eq!(cached(&followed, 3), ["bc", "bcda"]);
        followed.on_changes(0, of_new_leader(8_192), 4);
        assert_eq!(cached(&followed, 3), ["", "da"]);
    }

    #[test]
    fn a_flush_of_two_groups_gives_one_message_for_all_keys() {
        let mut followed = followed();
        let mailbox = Arc::new(Mailbox::default());
        let reader = Member {
            mailbox: Arc::clone(&mailbox),
            prefixes: None,
        };
        followed.members.insert(1, reader);
        for now in [2, 4] {
            followed.on_changes(0, changes(None, 8_192), now);
            assert_eq!(mailbox.take_invalid(), [None]);
            followed.on_changes(8_192, changes(None, SLOTS), now + 1);
            assert_eq!(mailbox.take_invalid(), []);
            assert_eq!(cached(&followed, now), ["", "bc"]);
        }
    }

    #[test]
    fn a_split_invalidates_only_the_keys_that_have_moved() {
        let mut followed = followed();
        assert_eq!(followed.on_changes(0, changes(Some(Vec::new()), 4_096), 2), Some(4_096));
        assert_eq!(cached(&followed, 1), ["bda", "bda"]);
        followed.on_changes(4_096, changes(None, 8_192), 3);
        assert_eq!(cached(&followed, 2), ["bda", "bda"]);
        assert_eq!(cached(&followed, 3), ["bda", "bcda"]);
    }

    #[test]
    fn a_listener_drops_all_at_each_failed_call_and_once_when_all_groups_are_found() {
        let mut followed = Followed::default();
        let mailbox = Arc::new(Mailbox::default());
        let listener = Member {
            mailbox: Arc::clone(&mailbox),
            prefixes: Some(vec![Bytes::new()]),
        };
        followed.members.insert(1, listener);
        followed.advance(0, changes(None, 4_096).as_ref());
        let mut is_told = |first_slot, changes| {
            followed.on_changes(first_slot, changes, 1);
            mailbox.take_invalid() == [None]
        };
        assert!(is_told(4_096, None));
        assert!(is_told(4_096, None));
        assert!(!is_told(4_096, changes(None, 8_192)));
        assert!(is_told(8_192, changes(None, SLOTS)));
        assert!(!is_told(8_192, changes(Some(Vec::new()), SLOTS)));
    }
}
