//! The [`Host`] interface: what a Redis connection needs from the node that serves it. The server implements it. The
//! *core* is the node's state machine, which runs commands on the data and returns their *outcomes*.

pub(crate) mod discovery;
pub(crate) mod hash_cursors;
pub(crate) mod key_counts;
pub(crate) mod redirects;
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

/// Identifies a submitted command within its connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ticket(pub u64);

pub trait Host {
    /// Hands a command to the core. Its outcome comes later by [`crate::resp::Connection::on_outcome`], never from
    /// inside this call.
    fn submit(&mut self, ticket: Ticket, command: Command);
    /// Starts a request that the core can't run. Its outcome comes later, as for [`Self::submit`].
    fn send(&mut self, ticket: Ticket, request: HostRequest);
    /// The outcome of a command that can be answered inside this call. After `None` the caller submits it.
    fn answer_now(&mut self, command: &Command) -> Option<Outcome>;
    /// Calls `show` with a key's string, or with `None` if it is absent, if that is known inside this call. After false
    /// the caller submits a get.
    fn show_now(
        &mut self,
        bucket: BucketId,
        key: &[u8],
        options: &Options,
        show: &mut dyn FnMut(Option<&[u8]>),
    ) -> bool;
    /// A prefetch hint: the next commands will probably name these keys. Only speed may depend on it.
    fn look_ahead(&self, _bucket: BucketId, _keys: &mut dyn Iterator<Item = &[u8]>) {}
    /// The cursors of HSCAN that this node has given. Without them, each page searches its hash.
    fn hash_cursors(&self) -> Option<&HashCursors> {
        None
    }
    /// The counts of keys that this node has given in INFO. Without them, each INFO counts.
    fn key_counts(&self) -> Option<&KeyCounts> {
        None
    }
    /// False for a consistent bucket that was never used. A request to it would create its Raft group.
    fn is_founded(&self, _bucket: BucketId) -> bool {
        true
    }
    /// True if the cluster has no other node. Otherwise [`Self::is_founded`] may not know yet what another has done.
    fn is_alone(&self) -> bool {
        false
    }
    /// True if FLUSHALL empties all databases, and not only the connection's bucket.
    fn flushall_empties_all(&self) -> bool {
        false
    }
    /// False while some member lacks one of [`torc_core::base::features`].
    fn has_feature(&self, _feature: u64) -> bool {
        false
    }
    /// How large a job (the commands sent to a consistent bucket at once) and its replies may be.
    fn job_limits(&self) -> JobLimits {
        JobLimits::SMALL
    }
    /// What Sentinel and Cluster clients are told.
    fn discovery(&self) -> Arc<Discovery> {
        Arc::default()
    }
    fn catalog(&self) -> &Arc<Catalog>;
    /// The cluster's keys for the checksums that tie a causal context to its key.
    fn seals(&self) -> &Seals;
    /// The wall clock.
    fn now(&self) -> Wall;
    /// Microseconds of a clock that never steps back.
    fn time_us(&self) -> u64 {
        self.now().0 * 1_000
    }
    /// Facts about the node. They are requested only when a client asks for them.
    fn facts(&self) -> ServerFacts;
    /// 64 random bits.
    fn random(&mut self) -> u64;
    /// Reports that a command which ran in several parts is done. The core knows only how long each part took.
    fn has_run(&mut self, _scope: &Scope) {}
    /// Queues a published message for the other nodes. Returns false if the queue is full.
    fn publish(&mut self, _channel: &Bytes, _message: &[u8]) -> bool {
        true
    }
    /// Reports a client's new name, which CLIENT LIST shows to others.
    fn on_name(&mut self, _id: u64, _name: &str) {}
    /// Who the connection is now. Between two calls into the connection it may gain grants, and never loses one.
    fn identity(&self) -> &Identity {
        static OPEN: LazyLock<Identity> = LazyLock::new(|| Identity::keyless(Rights::Open));
        &OPEN
    }
    /// Checks a key at a secured node. If it is right, [`Self::identity`] is its user's from now on. If not, the
    /// identity stays, except that an anonymous client becomes unauthenticated: a wrong key never counts as no key.
    fn authenticate(&mut self, _user: Option<&[u8]>, _key: &[u8]) -> bool {
        false
    }
    /// For RESET: returns the connection to the identity of a client that has shown no key.
    fn forget_identity(&mut self) {}
    /// Reports that a command was refused for lack of a key or a grant.
    fn on_denied(&mut self, _command: &'static str, _denied: &Denied) {}
    /// Writes a permitted command to the audit log. The bucket is empty if the command concerns none.
    fn audit(&mut self, _command: &'static str, _bucket: &str) {}
    /// The user of a client of this node, at a secured node.
    fn user_of(&self, _client: u64) -> Option<Arc<str>> {
        None
    }
    /// What `CLIENT LIST` says of a client of this node.
    fn activity_of(&self, _client: u64) -> Option<Activity> {
        None
    }
    /// True if all keys of this user are known to be 64 hex digits, as those are that Torc draws.
    fn has_only_drawn_keys(&self, _user: &str) -> bool {
        false
    }
    /// True if this is the key of any user. Unlike `authenticate`, it audits nothing and keeps the client's identity.
    fn is_key(&self, _key: &[u8]) -> bool {
        false
    }
    /// The users that this node knows.
    fn users(&self) -> Vec<UserFacts> {
        Vec::new()
    }
}

/// What ACL LIST says about a user. It has nothing of the user's keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UserFacts {
    pub name: Arc<str>,
    pub rights: Rights,
    /// False if the user has no key, so that no client can be this user.
    pub is_enabled: bool,
}

/// What a node says about itself in INFO, CONFIG GET and CLIENT LIST.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ServerFacts {
    /// Torc's version.
    pub version: String,
    /// The node's name.
    pub node: String,
    /// The id of the node's process.
    pub process_id: u32,
    /// The address that it binds.
    pub host: String,
    /// An idle client is closed after this long; 0: never.
    pub idle_seconds_max: u64,
    /// The TCP keepalive time: the system probes a silent client after this long.
    pub keepalive_seconds: u64,
    /// The port that Redis clients use.
    pub port: u16,
    /// The time since the process began to serve.
    pub uptime_seconds: u64,
    /// Forty hexadecimal digits that differ with each start of a process.
    pub run_id: String,
    /// Resident memory, in bytes.
    pub used_memory_bytes: u64,
    /// The peak of the resident memory, in bytes.
    pub peak_memory_bytes: u64,
    /// Most connections of clients, HTTP and Redis together.
    pub connections_max: usize,
    /// The memory budget, in bytes.
    pub memory_bytes_max: u64,
    /// Keys that the node has deleted as a leader because they had expired.
    pub expired_keys: u64,
    /// Keys that the node has deleted as a leader because their bucket was above its size limit.
    pub evicted_keys: u64,
    /// Connections accepted since the start.
    pub connections: u64,
    /// Open connections of Redis clients: id, address and name.
    pub clients: Vec<(u64, String, String)>,
    /// How many clients wait in a blocking command.
    pub blocked_clients: u64,
    /// Bytes on disk.
    pub disk_bytes: u64,
}

/// How long a client has been there, and what it has sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Activity {
    pub age_seconds: u64,
    pub idle_seconds: u64,
    pub commands: u64,
    pub last_command: &'static str,
}
