//! Drives the [watches](torc_etcd::client::Hub) of a bucket. One task of each thread reads the events for all streams.
//! Each stream has a task that serves its requests and catches its watches up, while hyper's task sends its responses.

use std::collections::btree_map::Entry;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{LocalBoxStream, iter, try_unfold};
use futures_util::{Stream, StreamExt, TryStreamExt};
use prost::Message;
use tokio::task::{AbortHandle, spawn_local, yield_now};
use tokio::time::{Instant, sleep};
use torc_core::model::command::LeaderWait;
use torc_etcd::client::{Call, Encoding, Hub, StreamId};
use torc_etcd::protocol::messages::watch::{WatchCreateRequest, WatchRequest, WatchResponse};
use torc_etcd::{Error, Result, Summary};

use super::bucket::{AGAIN_AFTER, Bucket, REPLACED, is_passing};
use super::connection::{Connection, Held};
use super::guard::Guard;
use super::requests::Requests;
use super::responses::{Answer, Encoded};
use crate::shell::clients::MemoryShare;
use crate::shell::shards::etcd_hub::{EtcdHub, Signals};
use crate::shell::shared::Stage;

/// How long the shared job waits for events. A node that stops waits for it, and progress is notified between two.
const WAIT_MS: u64 = 500;
/// How long the shared job may fail before the streams that require a leader end. An election is waited out within one
/// job, which fails sooner only if the node is cut off.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// A stream sheds its events if its client takes none for so long, or for a tenth of that while memory is short.
const STALL_TIME: Duration = Duration::from_secs(1);
/// A stream lets other tasks run after so many responses, or bytes of events.
const TURN_RESPONSES: usize = 256;
const TURN_BYTES: usize = 256 << 10;
/// Only one watch of a thread at a time may catch up with more of a revision than this.
const BEGUN_BYTES_MAX: usize = 2 << 20;

type WatchRequests = LocalBoxStream<'static, Result<WatchRequest>>;

/// One stream, as both of its tasks see it.
struct Watching {
    bucket: Bucket,
    hub: Rc<EtcdHub>,
    id: StreamId,
    signals: Rc<Signals>,
    held: Held,
}

/// The responses of a stream. Dropping them closes it.
struct Sent {
    watching: Rc<Watching>,
    task: AbortHandle,
    encoding: Encoding,
    /// What it has sent since it last yielded.
    turn_bytes: usize,
}

/// Answers the method `Watch`.
pub async fn open(connection: &Rc<Connection>, bucket: Bucket, guard: Guard, requests: Requests) -> Result<Answer> {
    let encoding = if requests.is_json() {
        Encoding::Json
    } else {
        Encoding::Protobuf
    };
    let requests = try_unfold(requests, async |mut requests| {
        let request = requests.next().await?.map(WatchRequest::decode).transpose()?;
        Ok(request.map(|request| (request, requests)))
    });
    let sent = begin(connection, bucket, guard, requests.boxed_local(), encoding).await?;
    Ok(Answer::Stream(sent.boxed_local()))
}

/// The responses of one watch, for a call that waits for events. That of its creation is left out.
pub async fn single(
    connection: &Rc<Connection>,
    bucket: &Bucket,
    guard: &Guard,
    create: WatchCreateRequest,
) -> Result<LocalBoxStream<'static, Result<WatchResponse>>> {
    let request = WatchRequest {
        create_request: Some(create),
        ..WatchRequest::default()
    };
    let requests = iter([Ok(request)]).boxed_local();
    let sent = begin(connection, bucket.clone(), guard.clone(), requests, Encoding::Protobuf).await?;
    let decoded = sent.try_filter_map(async |Encoded { front, rest, events }| {
        let response = WatchResponse::decode(Bytes::from([front, rest.into(), events.concat()].concat()))?;
        Ok((!response.created || response.canceled).then_some(response))
    });
    Ok(decoded.boxed_local())
}

async fn begin(
    connection: &Rc<Connection>,
    bucket: Bucket,
    guard: Guard,
    requests: WatchRequests,
    encoding: Encoding,
) -> Result<Sent> {
    let hub = hub_of(&bucket).await?;
    let signals = Rc::new(Signals {
        requires_leader: bucket.requires_leader(),
        ..Signals::default()
    });
    let id = hub.with(Hub::open);
    hub.streams.borrow_mut().insert(id, Rc::clone(&signals));
    bucket.shard.shared.etcd.watch_streams.fetch_add(1, Ordering::Relaxed);
    let watching = Rc::new(Watching {
        bucket,
        hub,
        id,
        signals,
        held: Held::new(connection),
    });
    Ok(Sent {
        task: spawn_local(Rc::clone(&watching).run(guard, requests)).abort_handle(),
        watching,
        encoding,
        turn_bytes: 0,
    })
}

async fn hub_of(bucket: &Bucket) -> Result<Rc<EtcdHub>> {
    let hubs = &bucket.shard.etcd_hubs;
    if let Some(hub) = hubs.borrow().get(&bucket.id) {
        return Ok(Rc::clone(hub));
    }
    let revision = summary(bucket).await?.revision;
    Ok(Rc::clone(match hubs.borrow_mut().entry(bucket.id) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(vacant) => {
            let share = MemoryShare::new(Arc::clone(&bucket.shard.shared.clients));
            let hub = vacant.insert(Rc::new(EtcdHub::after(revision, share)));
            let mut bucket = bucket.for_node();
            bucket.leader_wait = LeaderWait::UnlessCutOff;
            spawn_local(follow(bucket, Rc::clone(hub)));
            hub
        }
    }))
}

/// The bucket's counters, also across an election. etcd's client gives its watches up at the error "no leader", and
/// resumes them at another node after any other. So only a stream that requires a leader gets that one.
async fn summary(bucket: &Bucket) -> Result<Summary> {
    let call = Call {
        job: Summary::job(),
        is_serializable: false,
    };
    match bucket.call_patiently(call).await {
        Err(error) if is_passing(&error) && bucket.requires_leader() => Err(Error::NO_LEADER),
        Err(error) if is_passing(&error) => Err(Error::TIMED_OUT),
        other => other?.decode(),
    }
}

/// Reads the events for all streams of a hub, until the last is closed.
async fn follow(bucket: Bucket, hub: Rc<EtcdHub>) {
    let shared = &bucket.shard.shared;
    let progress_every = Duration::from_secs(shared.config.etcd.progress_seconds);
    let mut heard_at = Instant::now();
    let mut progress_at = Instant::now() + progress_every;
    while !hub.with(|hub| hub.is_empty()) {
        let reply = bucket.read(hub.with(Hub::shared_job), WAIT_MS).await;
        match reply.and_then(|reply| hub.with(|hub| hub.on_shared(&reply, shared.clients.memory_budget.left()))) {
            Ok(()) => heard_at = Instant::now(),
            Err(error) => {
                for signals in hub.streams.borrow().values() {
                    if !is_passing(&error) {
                        signals.end(error.clone());
                    } else if signals.requires_leader && heard_at.elapsed() >= SILENCE_MAX {
                        signals.end(Error::NO_LEADER);
                    }
                }
                sleep(AGAIN_AFTER).await;
            }
        }
        if heard_at >= progress_at {
            progress_at = heard_at + progress_every;
            hub.with(Hub::notify_progress);
        }
        // A stream whose client reads nothing may outlast the node's last request.
        while !shared.is_serving() && !hub.with(|hub| hub.is_empty()) {
            sleep(AGAIN_AFTER).await;
        }
    }
    bucket.shard.etcd_hubs.borrow_mut().remove(&bucket.id);
}

impl Watching {
    async fn run(self: Rc<Self>, guard: Guard, requests: WatchRequests) {
        let Err(error) = tokio::select! {
            biased;
            ended = self.follow_keys(&guard) => ended,
            () = self.bucket.shard.shared.reached(Stage::Closed) => Err(Error::STOPPED),
            ended = self.serve(requests) => ended,
            ended = self.catch_up() => ended,
            ended = self.shed_when_stalled() => ended,
        };
        self.signals.end(error);
    }

    /// Fails once the client's key or grant is revoked.
    async fn follow_keys(&self, guard: &Guard) -> Result<!> {
        let mut keyrings = self.bucket.shard.shared.security.keyrings();
        loop {
            guard.may_read()?;
            keyrings.changed().await.map_err(|_| Error::STOPPED)?;
        }
    }

    /// Serves the client's requests. Its watches go on after the last one.
    async fn serve(&self, mut requests: WatchRequests) -> Result<!> {
        while let Some(request) = requests.try_next().await? {
            self.when(|hub| hub.has_room(self.id).then_some(())).await;
            if let Some(cancel) = request.cancel_request {
                self.hub.with(|hub| hub.cancel(self.id, cancel.watch_id));
            } else if let Some(create) = request.create_request {
                let bucket = summary(&self.bucket).await?;
                self.hub.with(|hub| hub.create(self.id, &create, &bucket));
                self.held.try_hold(self.hub.with(|hub| hub.held_bytes(self.id)))?;
            } else if request.progress_request.is_some() {
                let bucket = summary(&self.bucket).await?;
                self.hub.with(|hub| hub.ask_progress(self.id, &bucket));
            }
        }
        std::future::pending().await
    }

    async fn catch_up(&self) -> Result<!> {
        let readers = self.bucket.shard.hubs.readers(self.bucket.id);
        loop {
            let mut next = Some(self.when(|hub| hub.next_catch_up(self.id)).await);
            let mut large_turn = None;
            while let Some(mut catch_up) = next.take() {
                if large_turn.is_none() && catch_up.begun_bytes() > BEGUN_BYTES_MAX {
                    // What it has begun is dropped if it must wait, or all that wait would hold so much.
                    let large_revision = &self.bucket.shard.hubs.large_revision;
                    large_turn = large_revision.try_lock().ok();
                    if large_turn.is_none() {
                        drop(catch_up);
                        large_turn = Some(large_revision.lock().await);
                        next = self.hub.with(|hub| hub.next_catch_up(self.id));
                        continue;
                    }
                }
                let turn = readers.acquire().await;
                // Catching up leaves half of the memory to requests. A revision that is begun must end.
                while catch_up.begun_bytes() == 0 && self.is_memory_short() {
                    sleep(AGAIN_AFTER).await;
                }
                let reply = self.bucket.read(catch_up.job(), 0).await;
                drop(turn);
                match reply {
                    Ok(reply) => next = self.hub.with(|hub| hub.on_catch_up(catch_up, &reply))?,
                    Err(error) if is_passing(&error) => sleep(AGAIN_AFTER).await,
                    Err(error) => return Err(error),
                }
            }
        }
    }

    fn is_memory_short(&self) -> bool {
        let budget = &self.bucket.shard.shared.clients.memory_budget;
        budget.left() < budget.taken() && self.hub.with(|hub| hub.shared_bytes()) > BEGUN_BYTES_MAX
    }

    async fn shed_when_stalled(&self) -> Result<!> {
        loop {
            self.when(|hub| hub.has_events(self.id).then_some(())).await;
            let reads = self.signals.reads.get();
            sleep(STALL_TIME / 10).await;
            if !self.is_memory_short() {
                sleep(STALL_TIME * 9 / 10).await;
            }
            if self.signals.reads.get() == reads {
                self.hub.with(|hub| hub.shed(self.id));
            }
        }
    }

    /// Waits until the hub has something for this stream. Meanwhile it counts the stream's memory.
    async fn when<T>(&self, mut find: impl FnMut(&mut Hub) -> Option<T>) -> T {
        loop {
            let change = self.signals.change.notified();
            self.held.hold(self.hub.with(|hub| hub.held_bytes(self.id)));
            match self.hub.with(&mut find) {
                Some(found) => return found,
                None => change.await,
            }
        }
    }
}

impl Stream for Sent {
    type Item = Result<Encoded>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        let Watching {
            bucket,
            hub,
            id,
            signals,
            held,
        } = &*this.watching;
        signals.reads.update(|reads| reads + 1);
        if *signals.ending.borrow() == Some(REPLACED) {
            hub.with(|hub| hub.end_all(*id));
        } else if let Some(error) = signals.ending.take() {
            // What is still queued is dropped: the client may no longer see it, or resumes after its last event.
            return Poll::Ready(Some(Err(error)));
        }
        if this.turn_bytes >= TURN_BYTES || hub.with(|hub| hub.prepare(*id, this.encoding)) {
            this.turn_bytes = 0;
            // If woken at once, the task would run again before the other sockets are polled.
            let _ = pin!(yield_now()).poll(context);
            return Poll::Pending;
        }
        let (could_catch_up, response) = hub.with(|hub| (hub.may_catch_up(*id), hub.pop_encoded(*id, this.encoding)));
        if !could_catch_up {
            signals.change.notify_waiters();
        }
        let Some(response) = response else {
            this.turn_bytes = 0;
            signals.sender.set(Some(context.waker().clone()));
            return signals
                .ending
                .take()
                .map_or(Poll::Pending, |error| Poll::Ready(Some(Err(error))));
        };
        held.hold(hub.with(|hub| hub.held_bytes(*id)));
        this.turn_bytes += TURN_BYTES / TURN_RESPONSES + response.events.iter().map(Bytes::len).sum::<usize>();
        Poll::Ready(Some(Ok(Encoded {
            events: response.events,
            ..bucket.encoded(response.reply)
        })))
    }
}

impl Drop for Sent {
    fn drop(&mut self) {
        let Watching { bucket, hub, id, .. } = &*self.watching;
        self.task.abort();
        hub.streams.borrow_mut().remove(id);
        hub.with(|hub| hub.close(*id));
        bucket.shard.shared.etcd.watch_streams.fetch_sub(1, Ordering::Relaxed);
    }
}
