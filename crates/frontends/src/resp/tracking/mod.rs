//! CLIENT TRACKING: a client caches what it reads, and is told when that has changed.
//!
//! This is one connection's part; the node's [`Tracker`] knows who caches which key. A key is registered there once its
//! reply is written, so no invalidation overtakes the value that it is about. If the key has changed while the read was
//! under way, the invalidation follows the reply at once. In an available bucket it always follows at once, because no
//! node sees all writes.

mod tracker;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::Catalog;
use torc_core::model::command::Command;

use crate::resp::mailbox::Mailbox;
pub use tracker::TrackedGroup;
pub(crate) use tracker::Tracker;

/// The options of `CLIENT TRACKING ON`.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrackingOptions {
    /// The client that gets the invalidations, if it is another one.
    pub redirect: Option<u64>,
    /// With BCAST, the client gets invalidations for all keys with these prefixes.
    pub prefixes: Option<Vec<Bytes>>,
    /// Whether a read is tracked without CLIENT CACHING: false for OPTIN, true for OPTOUT.
    pub by_default: Option<bool>,
    pub is_noloop: bool,
}

/// One connection's tracking. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Tracking {
    pub options: TrackingOptions,
    /// CLIENT CACHING, for the next command or transaction.
    pub caching: Option<bool>,
    /// The id in the tracker. It is not the client's id, because the tracker may still hold keys from an earlier
    /// tracking of the same connection.
    id: u64,
    tracker: Arc<Tracker>,
    mailbox: Arc<Mailbox>,
    buckets: Vec<BucketId>,
    /// The catalog (the cluster's buckets and databases) in which the connection's last command looked up its bucket.
    catalog: Arc<Catalog>,
    /// The keys of unanswered commands, each with a *ticket*, a command's sequence number in the connection. A key's
    /// reply is written once all commands before that ticket are answered.
    running: VecDeque<(u64, Named)>,
    /// The keys of the command or transaction that is being dispatched.
    queued: Vec<Named>,
    /// True if the command or transaction that is being dispatched has a flush.
    pub is_flush_queued: bool,
    /// The ticket of the connection's last flush.
    pub flush_ticket: Option<u64>,
    bytes: usize,
}

/// A key that a command names.
#[derive(Debug)]
struct Named {
    /// The key's bucket; `None` if it is an available bucket.
    bucket: Option<BucketId>,
    key: Bytes,
    is_read: bool,
    /// The tracker's clock before the command ran.
    since: u64,
}

impl Tracking {
    pub(crate) fn new(options: TrackingOptions, mailbox: Arc<Mailbox>, tracker: Arc<Tracker>) -> Self {
        Self {
            options,
            caching: None,
            id: tracker.draw_id(),
            tracker,
            mailbox,
            buckets: Vec::new(),
            catalog: Arc::default(),
            running: VecDeque::new(),
            queued: Vec::new(),
            is_flush_queued: false,
            flush_ticket: None,
            bytes: 0,
        }
    }

    /// A second `CLIENT TRACKING ON` changes the options.
    pub(crate) fn change(&mut self, options: TrackingOptions, mailbox: Arc<Mailbox>) {
        self.options = options;
        self.mailbox = mailbox;
        for bucket in &self.buckets {
            self.tracker.join(
                *bucket,
                self.id,
                &self.mailbox,
                self.options.prefixes.clone(),
                &self.catalog,
            );
        }
    }

    /// Notes the catalog in which the next command looks up its bucket.
    pub(crate) fn see(&mut self, catalog: &Arc<Catalog>) {
        if !Arc::ptr_eq(&self.catalog, catalog) {
            self.catalog = Arc::clone(catalog);
            self.tracker.see(catalog);
        }
    }

    /// The memory of the keys that wait for their replies.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn tracks_next_read(&self) -> bool {
        self.caching.or(self.options.by_default).unwrap_or(true)
    }

    /// Subscribes to a bucket's changes. If this returns a command (the first poll of the bucket's leader), that must
    /// be answered before the next read starts.
    pub(crate) fn follow(&mut self, bucket: BucketId) -> Option<Command> {
        if self.buckets.contains(&bucket) {
            return None;
        }
        self.buckets.push(bucket);
        self.tracker.join(
            bucket,
            self.id,
            &self.mailbox,
            self.options.prefixes.clone(),
            &self.catalog,
        )
    }

    /// Leaves all buckets and invalidates all keys, because the connection has a new user who may not read them.
    pub(crate) fn begin_anew(&mut self) {
        self.leave();
        self.mailbox.on_new_user();
        self.mailbox.invalidate(None);
    }

    fn leave(&mut self) {
        self.buckets
            .drain(..)
            .for_each(|bucket| self.tracker.leave(bucket, self.id));
    }

    /// Notes the keys that a command is about to read or write.
    pub(crate) fn record<'a>(&mut self, bucket: Option<BucketId>, keys: impl Iterator<Item = &'a [u8]>, is_read: bool) {
        let since = self.tracker.clock();
        for key in keys {
            self.bytes += size_of::<Named>() + key.len();
            self.queued.push(Named {
                bucket,
                key: Bytes::copy_from_slice(key),
                is_read,
                since,
            });
        }
    }

    /// Records that the noted keys are answered once all commands before this ticket are.
    pub(crate) fn on_started(&mut self, ticket: u64) {
        self.running.extend(self.queued.drain(..).map(|named| (ticket, named)));
    }

    /// Registers or invalidates the noted keys, now that the replies to all commands before this ticket are written.
    pub(crate) fn on_answered(&mut self, ticket: u64) {
        while let Some((
            _,
            Named {
                bucket,
                key,
                is_read,
                since,
            },
        )) = self.running.pop_front_if(|first| first.0 <= ticket)
        {
            self.bytes -= size_of::<Named>() + key.len();
            let is_invalid = match bucket {
                Some(bucket) if is_read => !self.tracker.register(bucket, self.id, &key, since),
                // The client learns of its own write without waiting for the next poll of the leader.
                Some(bucket) => self.tracker.unregister(bucket, self.id, &key),
                None => is_read,
            };
            if is_invalid {
                self.mailbox.invalidate(Some(vec![key]));
            }
        }
    }
}

impl Drop for Tracking {
    fn drop(&mut self) {
        self.leave();
    }
}
