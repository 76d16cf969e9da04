//! Session state: a connection's settings, transaction and subscriptions.

pub(crate) mod choice;
mod counts;
mod scripts;
pub(crate) mod shared;
pub(crate) mod transaction;
pub(crate) mod watches;

use std::sync::Arc;

use torc_core::access::Need;
use torc_core::base::id::BucketId;
use torc_core::base::limits::TIMEOUT_MS_REDIS;
use torc_core::model::bucket::{Bucket, Catalog, Mode, PipelineOrder};
use torc_core::model::command::Options;

use crate::resp::access;
use crate::resp::host::Host;
use crate::resp::mailbox::Mailbox;
use crate::resp::pubsub::channels::Channels;
use crate::resp::pubsub::subscriber::Subscriber;
use crate::resp::session::choice::BucketChoice;
use crate::resp::session::counts::DoneRequests;
use crate::resp::session::shared::Shared;
use crate::resp::session::transaction::Transaction;
use crate::resp::session::watches::Watches;
use crate::resp::statistics::Tally;
use crate::resp::tracking::Tracking;
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::Protocol;

/// A connection's state between commands.
#[derive(Debug)]
pub(crate) struct Session {
    /// The client's id, which the server assigns.
    pub id: u64,
    /// The client's address.
    pub address: String,
    /// CLIENT SETNAME.
    pub name: String,
    /// How many commands the client has sent, and the name of the last.
    pub commands: u64,
    pub last_command: &'static str,
    /// CLIENT SETINFO lib-name.
    pub library: String,
    /// CLIENT SETINFO lib-ver.
    pub library_version: String,
    /// The client has sent READONLY, as Cluster clients do to the nodes that they take for replicas.
    pub is_for_replica: bool,
    /// RESP2 or RESP3.
    pub protocol: Protocol,
    pub replying: Replying,
    /// The options of the connection's commands: their timeout, and the quorums set by TORC.QUORUM.
    pub options: Options,
    /// READONLY: followers may answer its reads.
    pub reads_stale: bool,
    /// CLIENT NO-TOUCH: only TOUCH counts as a use of a key, for eviction.
    pub is_no_touch: bool,
    /// How many nodes hold the connection's last acknowledged write, for WAIT.
    pub last_written_at: u8,
    /// Between MULTI and EXEC.
    pub transaction: Option<Transaction>,
    /// WATCH.
    pub watches: Watches,
    /// The node's channels.
    pub channels: Arc<Channels>,
    /// All else that the node's connections share.
    pub shared: Arc<Shared>,
    pub mailbox: Arc<Mailbox>,
    /// This and `done` hold the counts that are not yet added to the node's statistics and metrics.
    pub tally: Tally,
    pub done: DoneRequests,
    /// CLIENT TRACKING.
    pub tracking: Option<Box<Tracking>>,
    /// The connection's subscriptions, if it has any or has sent MONITOR.
    pub subscriber: Option<Subscriber>,
    /// The work done since the connection last took input, in steps of some nanoseconds, like matching one byte of a
    /// pattern. After too many it pauses for the other clients.
    pub steps: usize,
    /// The bytes that the client has published to subscribers that were behind, since it last waited for them.
    pub lead_bytes: usize,
    /// The bytes that the client has sent while unauthenticated.
    pub unauthenticated_bytes: usize,
    /// How many wrong passwords the client has sent in a row.
    pub wrong_keys: u8,
    choice: BucketChoice,
    /// The chosen bucket, cached with the catalog in which it was found. A catalog is replaced as a whole, and rarely.
    bucket: Option<(Arc<Catalog>, Arc<Bucket>)>,
}

/// CLIENT REPLY.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Replying {
    On,
    Off,
    SkipsNext,
    /// The command whose reply is skipped is under way.
    Skips,
}

impl Session {
    /// A fresh connection's session, in database 0.
    pub(crate) fn new(id: u64, address: String, shared: Arc<Shared>) -> Self {
        Self {
            id,
            address,
            name: String::new(),
            library: String::new(),
            library_version: String::new(),
            is_for_replica: false,
            protocol: Protocol::Resp2,
            replying: Replying::On,
            options: Options {
                timeout_ms: Some(TIMEOUT_MS_REDIS),
                ..Options::default()
            },
            reads_stale: false,
            is_no_touch: false,
            last_written_at: 0,
            transaction: None,
            watches: Watches::default(),
            channels: Arc::clone(&shared.channels),
            mailbox: shared.mailboxes.open(id),
            shared,
            tally: Tally::default(),
            done: DoneRequests::default(),
            tracking: None,
            subscriber: None,
            steps: 0,
            commands: 0,
            last_command: "NULL",
            lead_bytes: 0,
            unauthenticated_bytes: 0,
            wrong_keys: 0,
            choice: BucketChoice::Database(0),
            bucket: None,
        }
    }

    /// Returns to the state of a new connection, for RESET. The counts of what the client has done stay.
    pub(crate) fn reset(&mut self) {
        self.flush_counts();
        let fresh = Self::new(self.id, std::mem::take(&mut self.address), Arc::clone(&self.shared));
        *self = Self {
            commands: self.commands,
            last_command: self.last_command,
            steps: self.steps,
            lead_bytes: self.lead_bytes,
            ..fresh
        };
    }

    /// Chooses the bucket.
    ///
    /// # Errors
    /// There is no such bucket.
    pub(crate) fn choose(&mut self, choice: BucketChoice, catalog: &Catalog) -> Result<(), Refused> {
        choice.check(catalog)?;
        self.keep_to(choice);
        Ok(())
    }

    /// Chooses a bucket that need not exist yet.
    pub(crate) fn keep_to(&mut self, choice: BucketChoice) {
        self.choice = choice;
        self.bucket = None;
    }

    /// The number of its database; 0 for a bucket that was chosen by name.
    pub(crate) fn database(&self) -> u64 {
        self.selected().unwrap_or(0)
    }

    /// The number of its database; `None` for a bucket that was chosen by name.
    pub(crate) fn selected(&self) -> Option<u64> {
        match self.choice {
            BucketChoice::Database(number) => Some(number),
            BucketChoice::Named(_) => None,
        }
    }

    /// The chosen bucket.
    ///
    /// # Errors
    /// NOBUCKET, if it was dropped or never there.
    pub(crate) fn bucket(&mut self, catalog: &Arc<Catalog>) -> Result<&Arc<Bucket>, Refused> {
        let current = match self.bucket.take() {
            Some(known) if Arc::ptr_eq(&known.0, catalog) => known,
            _ => (Arc::clone(catalog), Arc::clone(self.choice.bucket(catalog)?)),
        };
        Ok(&self.bucket.insert(current).1)
    }

    /// The chosen bucket, if a command has looked it up.
    pub(crate) fn last_bucket(&self) -> Option<BucketId> {
        self.bucket.as_ref().map(|known| known.1.id)
    }

    /// The name of the chosen bucket, which need not exist.
    #[inline]
    pub(crate) fn bucket_name<'a>(&'a self, catalog: &'a Arc<Catalog>) -> &'a str {
        match &self.bucket {
            Some((known, bucket)) if Arc::ptr_eq(known, catalog) => &bucket.name,
            _ => self.choice.name(catalog).unwrap_or_default(),
        }
    }

    /// The chosen bucket, if it exists and this client has the right to see it in listings.
    pub(crate) fn visible_bucket(&mut self, host: &dyn Host) -> Option<&Arc<Bucket>> {
        let bucket = self.bucket(host.catalog()).ok();
        bucket.filter(|bucket| host.identity().rights.may_see(&bucket.name))
    }

    /// As [`Self::consistent_bucket`], but `None` if the client may not read the bucket. For commands that need no
    /// grant.
    pub(crate) fn readable_consistent_bucket(&mut self, host: &dyn Host) -> Option<BucketId> {
        let bucket = self.consistent_bucket(host.catalog())?;
        access::has(host, Need::Read(self.bucket_name(host.catalog()))).then_some(bucket)
    }

    /// The chosen bucket, if it is consistent.
    pub(crate) fn consistent_bucket(&mut self, catalog: &Arc<Catalog>) -> Option<BucketId> {
        let bucket = self.bucket(catalog).ok()?;
        (bucket.mode == Mode::Consistent).then_some(bucket.id)
    }

    /// True if the chosen bucket is split into several Raft groups, and these may run a pipeline in parallel.
    pub(crate) fn pipelines_by_key(&mut self, catalog: &Arc<Catalog>) -> bool {
        (self.bucket(catalog)).is_ok_and(|bucket| bucket.groups > 0 && bucket.pipeline_order == PipelineOrder::Key)
    }

    /// The error for a command that only a consistent bucket supports. It suggests one that the client may see, and
    /// says how to select it.
    pub(crate) fn needs_agreement(&self, what: &str, host: &dyn Host) -> Refused {
        let catalog = host.catalog();
        let rights = &host.identity().rights;
        let own = match self.choice.bucket(catalog) {
            Ok(bucket) => &bucket.name,
            Err(refused) => return refused,
        };
        let is_consistent = |bucket: &&Arc<Bucket>| {
            bucket.has_consistent_keys() && bucket.has_its_name() && rights.may_see(&bucket.name)
        };
        let mut databases = catalog.databases().iter();
        let numbered = databases.find_map(|(number, name)| Some((number, catalog.named(name).filter(is_consistent)?)));
        let advice = match (numbered, catalog.iter().find(is_consistent)) {
            (Some((number, bucket)), _) => format!("Use the consistent bucket '{}': send SELECT {number}", bucket.name),
            (None, Some(bucket)) => format!("Use the consistent bucket '{0}': send TORC.USE {0}", bucket.name),
            (None, None) => "Make a consistent one with `torc bucket create NAME --mode consistent`".to_owned(),
        };
        Refused::of(format!(
            "WRONGMODE '{what}' needs agreement; bucket '{own}' is available. {advice}. Or convert this one: `torc \
             bucket convert {own} --mode consistent`"
        ))
    }

    /// True if the connection has subscriptions in RESP2, where a client can't tell replies from messages.
    pub(crate) fn only_listens(&self) -> bool {
        self.subscriber.as_ref().is_some_and(Subscriber::has_subscriptions) && self.protocol == Protocol::Resp2
    }
}
