//! Client connections of all protocols: the connection limit, their assignment to shards (the threads that serve them),
//! the client list, their memory budget and their timeouts. Nothing else bounds any of these.

mod activity;
pub mod authentication;
mod client;
mod memory_budget;
pub mod open_files;
mod stream;
pub mod timeouts;
mod turns;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use torc_core::base::id::NodeId;
use torc_core::base::time::Time;
use torc_frontends::resp::{Activity, Channels, Shared};
use torc_host::config::LimitsConfig;

use crate::shell::measures::recent::Recent;
pub use client::{Client, Ending, State, read_bytes};
pub use memory_budget::{MEMORY_RETRIES_MAX, MEMORY_RETRY_AFTER, MemoryBudget, MemoryShare, OWN_BYTES, Unverified};
pub use open_files::{connections_max, raise_files_limit};
pub use stream::TrackedStream;
pub use timeouts::{ROUND, Timeouts};
pub use turns::{LEAD_BYTES_MAX, PIPELINE_OPERATIONS_MIN, Turns, Wait, operations_of_messages};

/// The size of each node's range of client ids. Ranges differ because CLIENT LIST shows the clients of all nodes.
const IDS_PER_NODE: u64 = 1_000_000_000_000;
/// Nodes whose ids differ by this much share a range, which keeps client ids exact in a double.
const ID_RANGES: u64 = 9_000;

/// Connections that the admin socket takes beyond the limit, so that an operator gets in during a flood.
const ADMINISTRATORS_ON_TOP: usize = 8;

/// All client connections.
#[derive(Debug)]
pub struct Clients {
    max: AtomicUsize,
    /// The memory that all connections may hold together.
    pub memory_budget: MemoryBudget,
    pub timeouts: Timeouts,
    /// The clients' pub/sub subscriptions.
    pub channels: Arc<Channels>,
    /// The state that the RESP frontend shares between connections. It also has the request counts of all protocols.
    pub resp: Arc<Shared>,
    /// For each shard, the line in which subscribers with many undelivered messages wait to write them.
    pub behind: Box<[Turns]>,
    /// How many clients wait in a blocking command.
    pub blocked: AtomicU64,
    /// How many clients watch a bucket.
    pub watchers: AtomicU64,
    /// The `run_id` of `INFO`, by which Redis clients tell one start of a node from another.
    pub run_id: String,
    next_id: AtomicU64,
    accepted: AtomicU64,
    refused: AtomicU64,
    /// How many connections have timed out, indexed by the [`State`] that they were in.
    timed_out: [AtomicU64; State::ALL.len()],
    /// The number of open connections, by shard.
    open: Box<[AtomicUsize]>,
    /// Redis clients by client id.
    redis: Mutex<BTreeMap<u64, RedisClient>>,
    /// The requests of each user and client.
    callers: Mutex<Callers>,
    /// The users of the Redis clients that have authenticated, by client id.
    users: Mutex<BTreeMap<u64, Arc<str>>>,
}

/// Requests by user, if a key was shown, and by the client's host and name.
type Callers = Recent<(Option<Arc<str>>, String), 1>;

/// A Redis client's entry in the client list.
#[derive(Debug)]
struct RedisClient {
    /// The address that the client connects from.
    address: String,
    /// The name that the client has given itself; empty if it has none.
    name: String,
    requests: Arc<activity::Requests>,
}

/// An admitted connection. Dropping this frees its slot.
#[derive(Debug)]
pub struct Admitted {
    clients: Arc<Clients>,
    pub id: u64,
    /// The shard that serves it.
    pub shard: usize,
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.clients.open[self.shard].fetch_sub(1, Ordering::Relaxed);
        if self.clients.names().remove(&self.id).is_some() {
            self.clients.users().remove(&self.id);
            self.clients.channels.roster.forget_client(self.id);
        }
    }
}

impl Clients {
    /// Allows at most `max` connections on `shards` shards, of which there is at least one.
    pub fn new(max: usize, shards: usize, limits: &LimitsConfig) -> Self {
        let channels = Arc::new(Channels::new(limits.in_flight_bytes_max.0 as usize));
        Self {
            max: AtomicUsize::new(max),
            memory_budget: MemoryBudget::new(limits.in_flight_bytes_max.0 as usize),
            timeouts: Timeouts::new(limits),
            resp: Arc::new(Shared::new(Arc::clone(&channels))),
            channels,
            behind: (0..shards).map(|_| Turns::default()).collect(),
            blocked: AtomicU64::new(0),
            watchers: AtomicU64::new(0),
            run_id: (0..5)
                .map(|part| format!("{:08x}", RandomState::new().hash_one(part) as u32))
                .collect(),
            next_id: AtomicU64::new(1),
            accepted: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            timed_out: Default::default(),
            open: (0..shards).map(|_| AtomicUsize::new(0)).collect(),
            redis: Mutex::default(),
            callers: Mutex::default(),
            users: Mutex::default(),
        }
    }

    /// Takes client ids from this node's range.
    pub fn of_node(self, node: NodeId) -> Self {
        let range = u64::from(node.0.saturating_sub(1)) % ID_RANGES;
        self.next_id.store(range * IDS_PER_NODE + 1, Ordering::Relaxed);
        self
    }

    pub fn max(&self) -> usize {
        self.max.load(Ordering::Relaxed)
    }

    /// Changes the connection limit. Open connections stay.
    pub fn set_max(&self, max: usize) {
        self.max.store(max, Ordering::Relaxed);
    }

    /// Gives a new connection an id and a shard; `None` if there are too many. Only one thread admits clients.
    pub fn admit(self: &Arc<Self>) -> Option<Admitted> {
        self.admit_to(self.least_busy(), self.max())
    }

    /// Admits a caller at the admin socket, even a little beyond the limit. The first shard serves it.
    pub fn admit_administrator(self: &Arc<Self>) -> Option<Admitted> {
        self.admit_to(0, self.max() + ADMINISTRATORS_ON_TOP)
    }

    fn admit_to(self: &Arc<Self>, shard: usize, open_max: usize) -> Option<Admitted> {
        if self.open() >= open_max {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        self.accepted.fetch_add(1, Ordering::Relaxed);
        self.open[shard].fetch_add(1, Ordering::Relaxed);
        Some(Admitted {
            clients: Arc::clone(self),
            id: self.next_id.fetch_add(1, Ordering::Relaxed),
            shard,
        })
    }

    /// The shard with the fewest connections. The first, which runs the core, serves clients only if it is alone.
    fn least_busy(&self) -> usize {
        let first = usize::from(self.open.len() > 1);
        (first..self.open.len())
            .min_by_key(|&shard| self.open[shard].load(Ordering::Relaxed))
            .unwrap_or(0)
    }

    /// Makes a publisher wait until the lagging subscribers of all shards have had a turn to write their messages, so
    /// that it does not outrun them.
    pub async fn let_subscribers_pass(&self) {
        // Yield, so that the subscribers that the publisher has just woken get in line first.
        tokio::task::yield_now().await;
        for line in &self.behind {
            line.let_pass().await;
        }
    }

    /// Keeps a Redis client in the list, under this name.
    pub fn add_redis(&self, id: u64, client: &Client, name: String) {
        let address = client.address().to_string();
        let requests = Arc::clone(&client.requests);
        self.channels.roster.record_client(id, &address, &name);
        self.names().insert(
            id,
            RedisClient {
                address,
                name,
                requests,
            },
        );
    }

    pub fn activity_of(&self, id: u64, now: Time) -> Option<Activity> {
        Some(self.names().get(&id)?.requests.activity(now))
    }

    /// Adds a connection's new requests to those of its user and its client.
    pub fn count_requests(&self, id: u64, client: &Client, now: Time) {
        let Some((requests, user)) = client.requests.take_new() else {
            return;
        };
        let mut name = client.address().ip().to_canonical().to_string();
        if let Some(redis) = self.names().get(&id).filter(|redis| !redis.name.is_empty()) {
            name = format!("{name} {:.100}", redis.name);
        }
        self.callers().add((user, name), [requests], now);
    }

    pub fn callers(&self) -> std::sync::MutexGuard<'_, Callers> {
        self.callers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The Redis clients: number, address and name.
    pub fn redis(&self) -> Vec<(u64, String, String)> {
        self.names()
            .iter()
            .map(|(&id, client)| (id, client.address.clone(), client.name.clone()))
            .collect()
    }

    /// Open connections.
    pub fn open(&self) -> usize {
        self.open_by_shard().sum()
    }

    /// Open connections of each shard.
    pub fn open_by_shard(&self) -> impl Iterator<Item = usize> + '_ {
        self.open.iter().map(|open| open.load(Ordering::Relaxed))
    }

    /// Connections accepted so far.
    pub fn accepted(&self) -> u64 {
        self.accepted.load(Ordering::Relaxed)
    }

    /// Connections refused so far, because the limit was reached.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Counts a connection that timed out in this state.
    pub fn time_out(&self, state: State) {
        self.timed_out[state as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub fn timed_out(&self) -> impl Iterator<Item = (State, u64)> + '_ {
        let counts = self.timed_out.iter().map(|count| count.load(Ordering::Relaxed));
        State::ALL.into_iter().zip(counts)
    }

    /// The users of the Redis clients that have authenticated, by the clients' numbers.
    pub fn users(&self) -> std::sync::MutexGuard<'_, BTreeMap<u64, Arc<str>>> {
        self.users.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn names(&self) -> std::sync::MutexGuard<'_, BTreeMap<u64, RedisClient>> {
        self.redis.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clients(max: usize, shards: usize) -> Arc<Clients> {
        Arc::new(Clients::new(max, shards, &LimitsConfig::default()))
    }

    #[test]
    fn connections_are_spread_and_bounded() {
        let clients = clients(4, 3);
        let mut admitted: Vec<Admitted> = std::iter::from_fn(|| clients.admit()).collect();
        assert_eq!(clients.open_by_shard().collect::<Vec<_>>(), [0, 2, 2]);
        assert_eq!((clients.accepted(), clients.refused()), (4, 1));
        // A closed connection frees a slot on its own shard.
        let shard = admitted.remove(1).shard;
        let next = clients.admit().expect("there is room for one");
        assert_eq!(next.shard, shard);
        assert!(
            admitted.iter().all(|other| other.id != next.id),
            "no number is used twice"
        );
    }

    #[test]
    fn a_single_shard_serves_all() {
        let clients = clients(2, 1);
        assert_eq!(clients.admit().map(|admitted| admitted.shard), Some(0));
    }
}
