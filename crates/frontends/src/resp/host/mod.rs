//! The host interface: what a connection needs from its node.

pub(crate) mod discovery;
pub(crate) mod hash_cursors;
pub(crate) mod key_counts;
pub(crate) mod request;
pub(crate) mod scope;

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use torc_core::access::{Denied, Identity, Rights};
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::model::bucket::Catalog;
use torc_core::model::command::{Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::seal::Seals;
use torc_redis::JobLimits;

use crate::resp::host::discovery::Discovery;
use crate::resp::host::hash_cursors::HashCursors;
use crate::resp::host::key_counts::KeyCounts;
use crate::resp::host::request::HostRequest;
use crate::resp::host::scope::Scope;

/// Names a submitted command of one connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ticket(pub u64);

pub trait Host {
    /// Hands a command to the core. Its outcome comes later by [`crate::resp::Connection::on_outcome`], never from
    /// inside this call.
    fn submit(&mut self, ticket: Ticket, command: Command);
    /// The same for an errand.
    fn send(&mut self, ticket: Ticket, request: HostRequest);
    /// The outcome of a command that can be answered inside this call; `None`: submit it.
    fn answer_now(&mut self, command: &Command) -> Option<Outcome>;
    /// Shows a string of a bucket, or that there is none, if that can be known inside this call; false: submit a get.
    fn show_now(
        &mut self,
        bucket: BucketId,
        key: &[u8],
        options: &Options,
        show: &mut dyn FnMut(Option<&Bytes>),
    ) -> bool;
    /// The next commands will probably name these keys. Only speed may depend on it.
    fn look_ahead(&self, _bucket: BucketId, _keys: &mut dyn Iterator<Item = &[u8]>) {}
    /// The cursors of HSCAN that this node has given. Without them, each page searches its hash.
    fn hash_cursors(&self) -> Option<&HashCursors> {
        None
    }
    /// The counts of keys that this node has given in INFO. Without them, each INFO counts.
    fn key_counts(&self) -> Option<&KeyCounts> {
        None
    }
    /// False for a consistent bucket that was never used. A call would found its group.
    fn is_founded(&self, _bucket: BucketId) -> bool {
        true
    }
    /// False while some member lacks one of [`torc_core::base::features`].
    fn has_feature(&self, _feature: u64) -> bool {
        false
    }
    /// How large a job may be.
    fn job_limits(&self) -> JobLimits {
        JobLimits::SMALL
    }
    /// What Sentinel and Cluster clients are told.
    fn discovery(&self) -> Arc<Discovery> {
        Arc::default()
    }
    fn catalog(&self) -> &Arc<Catalog>;
    /// What the cluster seals contexts with.
    fn seals(&self) -> &Seals;
    /// The wall clock.
    fn now(&self) -> Wall;
    /// Microseconds of a clock that never steps back.
    fn time_us(&self) -> u64 {
        self.now().0 * 1_000
    }
    /// About the node; asked for only where a client wants to know.
    fn facts(&self) -> ServerFacts;
    /// 64 random bits.
    fn random(&mut self) -> u64;
    /// A command that ran in several parts is done. The core knows only how long each of them took.
    fn has_run(&mut self, _scope: &Scope) {}
    /// Passes a message to the other nodes. False if the queue is full.
    fn publish(&mut self, _channel: &Bytes, _message: &[u8]) -> bool {
        true
    }
    /// The connection of this number has another name, which CLIENT LIST shows to others.
    fn on_name(&mut self, _id: u64, _name: &str) {}
    /// Who the connection is now. Between two calls into the connection it may gain grants, and never loses one.
    fn identity(&self) -> &Identity {
        static OPEN: LazyLock<Identity> = LazyLock::new(|| Identity::keyless(Rights::Open));
        &OPEN
    }
    /// Checks a key, at a secured node. If it fits, [`Self::identity`] is its user's from now on. If not, the identity
    /// stays, but an anonymous client becomes a stranger: a wrong key never counts as none.
    fn authenticate(&mut self, _user: Option<&[u8]>, _key: &[u8]) -> bool {
        false
    }
    /// RESET: the connection has shown no key.
    fn forget_identity(&mut self) {}
    /// A command was refused for lack of a key or a grant.
    fn on_denied(&mut self, _command: &'static str, _denied: &Denied) {}
    /// A command that belongs into the audit log was let through. The bucket is empty if it concerns none.
    fn audit(&mut self, _command: &'static str, _bucket: &str) {}
    /// The user of a client of this node, at a secured node.
    fn user_of(&self, _client: u64) -> Option<Arc<str>> {
        None
    }
}

/// What a node says about itself in INFO, CONFIG GET and CLIENT LIST.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ServerFacts {
    /// Torc's version.
    pub version: String,
    /// The node's name.
    pub node: String,
    /// Its process.
    pub process_id: u32,
    /// The address that it binds.
    pub host: String,
    /// An idle client is closed after this long; 0: never.
    pub idle_seconds_max: u64,
    /// The system probes a silent client after this long.
    pub keepalive_seconds: u64,
    /// The port that Redis clients use.
    pub port: u16,
    /// Since the process began to serve.
    pub uptime_seconds: u64,
    /// Forty hexadecimal digits that differ with each start of a process.
    pub run_id: String,
    /// Resident memory, in bytes.
    pub used_memory_bytes: u64,
    /// The most that this has been.
    pub peak_memory_bytes: u64,
    /// Most connections of clients, HTTP and Redis together.
    pub connections_max: usize,
    /// The memory budget, in bytes.
    pub memory_bytes_max: u64,
    /// Keys that it has deleted as a leader, because their ttl had ended.
    pub expired_keys: u64,
    /// The same because their bucket was above its size.
    pub evicted_keys: u64,
    /// Connections accepted since the start.
    pub connections: u64,
    /// Open connections of Redis clients: number, address and name.
    pub clients: Vec<(u64, String, String)>,
    /// How many of them wait in a blocking command.
    pub blocked_clients: u64,
    /// Bytes on disk.
    pub disk_bytes: u64,
}
