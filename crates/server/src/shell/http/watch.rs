//! Serves a watch: a stream of server-sent events with the changes of a consistent bucket. They come from the bucket's
//! *feed*, its log of changes, which is ordered by revision and written only while somebody keeps it on.
//!
//! A watcher that is up to date gets its events from its thread's *hub*, which reads the feed once for all. One that is
//! behind, or reads too slowly, leaves the hub and reads the feed at its own pace. So no queue grows.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::task::Poll;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, LocalBoxStream};
use hyper::body::Frame;
use torc_frontends::http::Problem;
use torc_frontends::http::watch::{self, Selection, Start, Watch, events};
use torc_txn::feed::{Call, Checkpoint, Opening, Refusal, Watcher};

use crate::shell::clients::{Client, Ending, MEMORY_RETRY_AFTER, State};
use crate::shell::shards::Shard;
use crate::shell::shards::watch_hub::{self, Calls, Member};

pub type Events = LocalBoxStream<'static, Result<Frame<Bytes>, !>>;

/// Produces the events of one watch.
struct WatchStream {
    /// Makes this watcher's requests to the bucket.
    calls: Calls,
    /// The watcher's filter, revision and unsent events, which the hub shares.
    member: Rc<Member>,
    /// The watcher's own reader of the feed, while it is behind the hub.
    reader: Option<Watcher>,
    is_over: bool,
}

/// Turns the feed on, and checks the revision.
///
/// # Errors
/// Why the watch can't begin, as the answer to its request.
pub async fn open(shard: &Rc<Shard>, client: &Rc<Client>, watch: Watch) -> Result<Events, Problem> {
    let bucket = watch.bucket;
    let shared = &shard.shared;
    let calls = Calls {
        shard: Rc::clone(shard),
        client: Rc::clone(client),
        bucket,
        is_split: watch.is_split,
    };
    let opening = shard.hubs.openings.share(bucket, calls.open()).await?;
    let from = beginning(&calls, opening, watch.start).await?;
    shared.clients.watchers.fetch_add(1, Ordering::Relaxed);
    let mut watcher = WatchStream {
        member: Rc::new(shard.hubs.member(watch.filter, from)),
        calls,
        reader: None,
        is_over: false,
    };
    watcher.member.push(events::start(bucket, from));
    if !watch_hub::join(&watcher.calls, &watcher.member, from == opening.revision) {
        watcher.catch_up().await.map_err(|problem| match watch.start {
            Start::Revision(revision) if from < revision => watch::gone_below(revision, problem),
            _ => problem,
        })?;
    }
    client.is_watching.set(true);
    let texts = stream::unfold(watcher, async |mut watcher| Some((watcher.next().await?, watcher)));
    let mut frames = texts.map(|text| Ok(Frame::data(text))).boxed_local();
    let client = Rc::clone(client);
    let until_ended = stream::poll_fn(move |context| match frames.poll_next_unpin(context) {
        Poll::Pending if client.ending() != Ending::Never => Poll::Ready(None),
        polled => polled,
    });
    Ok(until_ended.boxed_local())
}

/// Finds the watch's starting point: the watcher is sent every change after the returned revision.
async fn beginning(calls: &Calls, opening: Opening, start: Start) -> Result<u64, Problem> {
    let last = opening.revision;
    match start {
        Start::Now => Ok(last),
        Start::Event(revision) | Start::Revision(revision) if revision > last => {
            Err(watch::refused(Refusal::TooNew { last }))
        }
        Start::Event(revision) => Ok(revision),
        Start::Revision(revision) => {
            // If the bucket has several Raft groups, a change made after the client's read may have a lower revision
            // than that read showed. A checkpoint says how far back to start so as to miss none.
            if let Some(from) = opening.checkpoint.start_for(revision) {
                return Ok(from);
            }
            let earlier = calls.once(Call::Rewind(revision).job(), 0, Checkpoint::of).await?;
            Ok(earlier.start.min(revision))
        }
    }
}

impl WatchStream {
    /// The next part of the text. hyper asks for it once the client has read what came before.
    async fn next(&mut self) -> Option<Bytes> {
        let client = Rc::clone(&self.calls.client);
        loop {
            if let Some(text) = self.member.pop() {
                client.holds(self.member.queued_bytes() + text.len());
                client.enter(State::Reading);
                return Some(text);
            } else if self.is_over || client.ending() != Ending::Never {
                return None;
            }
            let failure = match self.member.is_in_hub() {
                true => self.member.changed().await,
                false => self.catch_up().await.err(),
            };
            if let Some(problem) = failure {
                self.member.push(events::failure(&problem));
                self.is_over = true;
            }
        }
    }

    /// Reads one page of the feed, and joins the hub unless the hub is still ahead.
    async fn catch_up(&mut self) -> Result<(), Problem> {
        let calls = &self.calls;
        let member = &self.member;
        let shard = &calls.shard;
        let reader = self.reader.get_or_insert_with(|| Watcher::after(member.revision()));
        let readers = shard.hubs.readers(calls.bucket);
        let _turn = readers.acquire().await;
        while shard.shared.clients.memory_budget.is_short() {
            tokio::time::sleep(MEMORY_RETRY_AFTER).await;
        }
        let commits = calls
            .with_retries(reader.job(), 0, |replies| reader.on_replies(replies))
            .await?;
        let text = Selection::of(calls.bucket, &commits, &member.filter);
        member.push(if text.is_empty() {
            events::progress(calls.bucket, reader.revision())
        } else {
            text
        });
        member.advance(reader.revision());
        if watch_hub::join(calls, member, reader.is_current()) {
            self.reader = None;
        }
        Ok(())
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        let shard = &self.calls.shard;
        shard.shared.clients.watchers.fetch_sub(1, Ordering::Relaxed);
        watch_hub::leave(shard, self.calls.bucket, &self.member);
    }
}
