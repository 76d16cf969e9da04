//! Hubs: one reader of a consistent bucket's *feed*, its log of changes, for all up-to-date watchers on one thread (a
//! shard). A watcher is a client that streams those changes. The feed is written only for a limited time after a
//! request to keep it on, so the hub repeats that request. It ends with its last watcher.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep};
use torc_core::base::id::BucketId;
use torc_frontends::http::watch::{self, Audience, Filter, events};
use torc_frontends::http::{Code, Problem};
use torc_frontends::resp::Ticket;
use torc_txn::feed::{Call, Commit, Opening, Refusal, Watcher};
use torc_txn::{Job, Replies};

use crate::shell::clients::Client;
use crate::shell::engine::waiters::Waiter;
use crate::shell::shards::Shard;
use crate::shell::shards::watch_openings::Openings;

/// How often idle watchers get an event that tells the current revision.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);
/// How long a call is retried while the bucket has no leader: longer than a few elections. The watchers then get the
/// error, and can try another node.
const SILENCE_MAX: Duration = Duration::from_secs(10);
const AGAIN_AFTER: Duration = Duration::from_millis(100);
/// If a watcher has unsent text, and new changes would raise that above this size, it leaves the hub and catches up
/// alone.
const QUEUED_BYTES_MAX: usize = 256 << 10;
/// The size of the pieces that a watcher's text is sent in. hyper buffers one piece beyond what the socket has taken.
const PIECE_BYTES: usize = 64 << 10;
/// So many watchers of a bucket catch up at a time, which bounds their load on the leader.
const READERS_MAX: usize = 4;

/// The hubs of one shard, and the state that its watchers share.
#[derive(Default)]
pub struct Hubs {
    by_bucket: RefCell<BTreeMap<BucketId, Rc<Hub>>>,
    /// The number given to the newest `Member`, which identifies it in its hub.
    last_number: Cell<u64>,
    readers: RefCell<BTreeMap<BucketId, Rc<Semaphore>>>,
    pub openings: Openings,
    /// Held while a watch of etcd's API catches up with a revision of many pages.
    pub large_revision: tokio::sync::Mutex<()>,
}

struct Hub {
    /// The hub's members have been given all changes up to this revision.
    revision: Cell<u64>,
    members: RefCell<Audience<Rc<Member>>>,
    /// A client without a socket, which receives the answers to the hub's own calls.
    client: Rc<Client>,
}

/// A watcher, and the text that it has yet to be sent.
pub struct Member {
    pub filter: Filter,
    number: u64,
    /// The watcher has been given all changes up to this revision, and while it is in a hub, up to the hub's.
    revision: Cell<u64>,
    queue: RefCell<VecDeque<Bytes>>,
    queued_bytes: Cell<usize>,
    is_in_hub: Cell<bool>,
    failure: Cell<Option<Problem>>,
    change: Notify,
}

/// Makes calls to one bucket about its feed, one at a time.
pub struct Calls {
    pub shard: Rc<Shard>,
    pub client: Rc<Client>,
    pub bucket: BucketId,
    /// The bucket consists of several Raft groups.
    pub is_split: bool,
}

impl Hubs {
    fn has(&self, bucket: BucketId) -> bool {
        self.by_bucket.borrow().contains_key(&bucket)
    }

    /// The permits for catching up on a bucket. Each bucket has its own, so that one without a leader holds up no
    /// other.
    pub fn readers(&self, bucket: BucketId) -> Rc<Semaphore> {
        let mut readers = self.readers.borrow_mut();
        readers.retain(|_, turns| Rc::strong_count(turns) > 1);
        Rc::clone(
            readers
                .entry(bucket)
                .or_insert_with(|| Semaphore::new(READERS_MAX).into()),
        )
    }

    pub fn member(&self, filter: Filter, revision: u64) -> Member {
        self.last_number.update(|number| number + 1);
        Member {
            filter,
            number: self.last_number.get(),
            revision: Cell::new(revision),
            queue: RefCell::default(),
            queued_bytes: Cell::new(0),
            is_in_hub: Cell::new(false),
            failure: Cell::new(None),
            change: Notify::new(),
        }
    }
}

/// Adds a watcher to its bucket's hub. Returns false if there is no hub, or if the hub is ahead and the watcher would
/// miss changes. Only a watcher that `is_current` starts a hub, so that a hub is never far behind.
pub fn join(calls: &Calls, member: &Rc<Member>, is_current: bool) -> bool {
    let shard = &calls.shard;
    let bucket = calls.bucket;
    let mut hubs = shard.hubs.by_bucket.borrow_mut();
    if is_current && !hubs.contains_key(&bucket) {
        let address = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0);
        let hub = Rc::new(Hub {
            revision: member.revision.clone(),
            members: RefCell::default(),
            client: Rc::new(Client::new(
                Arc::clone(&shard.shared.clients),
                address,
                shard.now().time,
            )),
        });
        let own_calls = Calls {
            shard: Rc::clone(shard),
            client: Rc::clone(&hub.client),
            ..*calls
        };
        tokio::task::spawn_local(Rc::clone(&hub).run(own_calls));
        hubs.insert(bucket, hub);
    }
    let hub = hubs.get(&bucket).filter(|hub| hub.revision.get() <= member.revision());
    hub.inspect(|hub| {
        hub.members
            .borrow_mut()
            .add(&member.filter, member.number, Rc::clone(member))
    });
    member.is_in_hub.set(hub.is_some());
    hub.is_some()
}

pub fn leave(shard: &Shard, bucket: BucketId, member: &Member) {
    let Some(hub) = shard.hubs.by_bucket.borrow().get(&bucket).cloned() else {
        return;
    };
    hub.members.borrow_mut().remove(&member.filter, member.number);
    if hub.members.borrow().is_empty() {
        shard.abandon(&hub.client);
    }
}

impl Hub {
    async fn run(self: Rc<Self>, calls: Calls) {
        let ended = self.client.unless_ended(self.follow(&calls)).await;
        calls.shard.hubs.by_bucket.borrow_mut().remove(&calls.bucket);
        if let Some(Err(problem)) = ended {
            for member in self.members.take().all() {
                member.failure.set(Some(problem.clone()));
                member.change.notify_one();
            }
        }
    }

    async fn follow(&self, calls: &Calls) -> Result<(), Problem> {
        let mut reader = Watcher::after(self.revision.get());
        let kept_ms = calls.shard.shared.config.feed_seconds * 1_000;
        let renew_every = Duration::from_millis(kept_ms / 4);
        let mut renew_at = Instant::now();
        let mut progress_at = Instant::now() + PROGRESS_EVERY;
        while !self.members.borrow().is_empty() {
            if Instant::now() >= renew_at {
                let job = calls.opening_job(kept_ms);
                calls.with_retries(job, 0, Refusal::check).await?;
                renew_at = Instant::now() + renew_every;
                continue;
            }
            let wait_ms = (renew_at.min(progress_at) - Instant::now()).as_millis() as u32 + 1;
            let commits = calls
                .with_retries(reader.job(), wait_ms, |replies| reader.on_replies(replies))
                .await?;
            self.share(calls.bucket, &commits);
            self.revision.set(reader.revision());
            if Instant::now() >= progress_at {
                progress_at = Instant::now() + PROGRESS_EVERY;
                for member in self.members.borrow().all().filter(|member| member.queued_bytes() == 0) {
                    member.push(events::progress(calls.bucket, member.revision().max(reader.revision())));
                }
            }
            // The watchers are sent these changes before the next ones are asked for.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Queues each member's part of these changes. A member that can't take its part leaves the hub, to catch up alone.
    fn share(&self, bucket: BucketId, commits: &[Commit]) {
        let mut behind = Vec::new();
        self.members.borrow().share(bucket, commits, |member, selection| {
            let fits =
                |text: &Bytes| member.queued_bytes() == 0 || member.queued_bytes() + text.len() <= QUEUED_BYTES_MAX;
            match selection
                .map(|selection| selection.after(member.revision()))
                .filter(fits)
            {
                Some(text) => member.push(text),
                None => behind.push(Rc::clone(member)),
            }
        });
        for member in behind {
            self.members.borrow_mut().remove(&member.filter, member.number);
            member.advance(self.revision.get());
            member.is_in_hub.set(false);
            member.change.notify_one();
        }
    }
}

impl Member {
    pub fn revision(&self) -> u64 {
        self.revision.get()
    }

    pub fn advance(&self, revision: u64) {
        self.revision.update(|own| own.max(revision));
    }

    pub fn is_in_hub(&self) -> bool {
        self.is_in_hub.get()
    }

    pub fn queued_bytes(&self) -> usize {
        self.queued_bytes.get()
    }

    pub fn push(&self, text: Bytes) {
        if !text.is_empty() {
            self.queued_bytes.update(|bytes| bytes + text.len());
            self.queue.borrow_mut().push_back(text);
            self.change.notify_one();
        }
    }

    pub fn pop(&self) -> Option<Bytes> {
        let mut queue = self.queue.borrow_mut();
        let piece = match queue.front_mut()? {
            text if text.len() > PIECE_BYTES => text.split_to(PIECE_BYTES),
            _ => queue.pop_front()?,
        };
        self.queued_bytes.update(|bytes| bytes - piece.len());
        Some(piece)
    }

    /// Waits until the hub has news for this watcher. Returns the failure that has ended the hub, if any.
    pub async fn changed(&self) -> Option<Problem> {
        let failure = self.failure.take();
        if failure.is_none() {
            self.change.notified().await;
        }
        failure
    }
}

impl Calls {
    /// Turns the feed on, unless a hub keeps it on.
    pub async fn open(&self) -> Result<Opening, Problem> {
        let kept_ms = if self.shard.hubs.has(self.bucket) {
            0
        } else {
            self.shard.shared.config.feed_seconds * 1_000
        };
        let read = |replies: &Replies| match self.is_split {
            true => Opening::of(replies),
            false => Opening::of_watch(replies),
        };
        self.once(self.opening_job(kept_ms), 0, read).await
    }

    /// The job that keeps the feed on for `kept_ms`, and returns the current revision. `Watch` does that in one Raft
    /// group. A bucket of several needs `Open`, because `Watch` would lock all of them.
    fn opening_job(&self, kept_ms: u64) -> Job {
        match self.is_split {
            true => Call::Open { kept_ms }.job(),
            false => Call::Watch { kept_ms }.job(),
        }
    }

    /// Sends one job (a request that the bucket's leader runs), and parses its replies with `read`. The job may block
    /// for `wait_ms` until there are changes.
    pub async fn once<T>(
        &self,
        job: Job,
        wait_ms: u32,
        read: impl FnOnce(&Replies) -> Result<T, Refusal>,
    ) -> Result<T, Problem> {
        self.shard.begin_turn();
        let waiter = Waiter::Client(Rc::clone(&self.client), Ticket(0));
        self.shard.request(watch::call(self.bucket, job, wait_ms), waiter);
        let outcome = self.client.outcome().await;
        self.client.holds(0);
        watch::read(outcome, read)
    }

    /// Repeats a call while the bucket has no leader.
    pub async fn with_retries<T>(
        &self,
        job: Job,
        mut wait_ms: u32,
        mut read: impl FnMut(&Replies) -> Result<T, Refusal>,
    ) -> Result<T, Problem> {
        let give_up_at = Instant::now() + SILENCE_MAX;
        loop {
            let is_temporary = |code| {
                matches!(
                    code,
                    Code::Busy | Code::NotEnoughReplicas | Code::Unavailable | Code::Deadline
                )
            };
            match self.once(job.clone(), std::mem::take(&mut wait_ms), &mut read).await {
                Err(problem) if is_temporary(problem.code) && Instant::now() < give_up_at => {}
                other => return other,
            }
            if self.shard.shared.is_draining() {
                return Err(Problem::new(Code::Unavailable, "the node is stopping"));
            }
            sleep(AGAIN_AFTER).await;
        }
    }
}
