//! The watch streams of one bucket on one thread.
//!
//! The driver keeps one [shared job](Hub::shared_job) under way, which waits at the leader until there are events.
//! Every watch that is *up to date* gets its events from that. A watch that begins in the past, or whose stream has no
//! room, is *behind*. The driver [catches those up](Hub::next_catch_up), at most one of each stream at a time.
//! It also has a stream [shed](Hub::shed) its events if its client reads nothing.

use std::collections::{BTreeMap, BTreeSet};

use torc_txn::Job;

use crate::client::watches::delivery::{Pages, Response};
use crate::client::watches::events::{Encoding, EventPage, Memory};
use crate::client::watches::index::Index;
use crate::client::watches::reader::{Read, Reader};
use crate::client::watches::stream::{NO_WATCH, Stream, Watch};
use crate::job::{Reply, Summary};
use crate::limits::WATCHES_MAX;
use crate::mutants::{Mutant, active};
use crate::protocol::error::{Error, Result};
use crate::protocol::keys::KeyRange;
use crate::protocol::messages::watch::{WatchCreateRequest, WatchResponse};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct WatchId {
    stream: StreamId,
    id: i64,
}

#[derive(Debug)]
pub struct Hub {
    shared: Reader,
    memory: Memory,
    streams: BTreeMap<StreamId, Stream>,
    last_stream: u64,
    /// The watches that are up to date.
    index: Index<WatchId>,
    /// How many watches want previous values. The shared job reads those only if there is one.
    wanting_previous: usize,
    /// The streams that have asked for progress, each with the bucket's revision at its first and at its last request.
    asking: BTreeMap<StreamId, [i64; 2]>,
    /// The streams that have new responses, or new watches that are behind.
    news: BTreeSet<StreamId>,
}

/// The reading of one watch that is behind, up to the end of a revision.
#[derive(Debug)]
pub struct CatchUp {
    watch: WatchId,
    /// The watch as it was when this began. The client may since have cancelled it, and have used its id again.
    keys: KeyRange,
    first_revision: i64,
    wants_previous: bool,
    reader: Reader,
}

impl CatchUp {
    pub fn job(&mut self) -> Job {
        self.reader.job(self.wants_previous)
    }

    /// The bytes that it holds of a revision whose rest is yet to be read.
    pub fn begun_bytes(&self) -> usize {
        self.reader.begun_bytes()
    }
}

impl Hub {
    /// A hub whose shared job begins after a revision that the bucket has reached.
    pub fn after(revision: i64) -> Self {
        let memory = Memory::default();
        Self {
            shared: Reader::new(revision + 1, &KeyRange::all(), &memory),
            memory,
            streams: BTreeMap::new(),
            last_stream: 0,
            index: Index::default(),
            wanting_previous: 0,
            asking: BTreeMap::new(),
            news: BTreeSet::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.streams.is_empty()
    }

    pub fn open(&mut self) -> StreamId {
        self.last_stream += 1;
        self.streams.insert(StreamId(self.last_stream), Stream::default());
        StreamId(self.last_stream)
    }

    pub fn close(&mut self, stream: StreamId) {
        for id in Vec::from_iter(self.stream(stream).watches.keys().copied()) {
            self.remove(WatchId { stream, id });
        }
        self.streams.remove(&stream);
        self.asking.remove(&stream);
        self.news.remove(&stream);
    }

    /// Creates a watch, or refuses it. `bucket` was read after the request had arrived.
    pub fn create(&mut self, stream: StreamId, request: &WatchCreateRequest, bucket: &Summary) {
        let watch = Watch::new(request, bucket);
        let keys = &watch.filter.keys;
        let watches = &self.stream(stream).watches;
        let refusal = if request.start_revision < 0 {
            Error::COMPACTED.message
        } else if !keys.is_single() && !keys.is_endless() && keys.start >= keys.end {
            "mvcc: watcher range is empty".into()
        } else if request.watch_id == NO_WATCH || (request.watch_id != 0 && watches.contains_key(&request.watch_id)) {
            "mvcc: duplicate watch ID provided on the WatchStream".into()
        } else if watches.len() >= WATCHES_MAX {
            format!("a stream may have {WATCHES_MAX} watches; open another one").into()
        } else {
            return self.add(stream, request.watch_id, watch, bucket);
        };
        let response = WatchResponse {
            watch_id: NO_WATCH,
            created: true,
            canceled: true,
            cancel_reason: refusal.into_owned(),
            ..WatchResponse::default()
        };
        self.with_news(stream).push(bucket.revision, &response);
    }

    pub fn cancel(&mut self, stream: StreamId, id: i64) {
        self.end(WatchId { stream, id }, 0);
    }

    /// Ends all watches of a stream as compacted, because their bucket is gone. Their clients then list the keys again.
    /// They would otherwise resume in the bucket that has taken the name, whose revisions mean something else.
    pub fn end_all(&mut self, stream: StreamId) {
        let compact_revision = self.shared.revision() + 1;
        for id in Vec::from_iter(self.stream(stream).watches.keys().copied()) {
            self.end(WatchId { stream, id }, compact_revision);
        }
    }

    /// Answers a progress request once all watches of the stream have got the events up to `bucket`, which was read
    /// after the request had arrived.
    pub fn ask_progress(&mut self, stream: StreamId, bucket: &Summary) {
        // The first request keeps its revision, or none would be answered while the hub lags more than they are apart.
        self.asking.entry(stream).or_insert([bucket.revision; 2])[1] = bucket.revision;
        self.answer_progress(stream);
    }

    /// Tells each watch that has asked for it, and has got no event since the last call, how far it is.
    pub fn notify_progress(&mut self) {
        let revision = self.shared.revision();
        for (stream_id, stream) in &mut self.streams {
            let mut quiet = Vec::new();
            for (id, watch) in stream.watches.iter_mut().filter(|(_, watch)| watch.wants_progress) {
                let is_due = std::mem::replace(&mut watch.is_quiet, true) && watch.start_revision <= revision;
                if is_due && !stream.behind.contains(id) {
                    quiet.push((*id, revision.max(watch.next_revision - 1)));
                }
            }
            for (id, revision) in quiet {
                if stream.has_room() {
                    stream.push_progress(id, revision);
                    self.news.insert(*stream_id);
                }
            }
        }
    }

    /// The job that reads the next events for all watches that are up to date. It may wait at the leader.
    pub fn shared_job(&mut self) -> Job {
        self.shared.job(self.wanting_previous > 0)
    }

    /// Takes the reply to the shared job. If its events take more than `bytes_max`, the watches of streams that still
    /// hold earlier events fall behind.
    pub fn on_shared(&mut self, reply: &Reply, bytes_max: usize) -> Result<()> {
        let first_revision = self.shared.revision() + 1;
        match self.shared.on_reply(reply)? {
            Read::Events(pages) => self.share(&pages, first_revision, bytes_max),
            // Each watch finds out by itself whether the gap concerns it.
            Read::Gap { .. } => {
                for watch in self.up_to_date() {
                    self.fall_behind(watch, first_revision);
                }
            }
        }
        for stream in Vec::from_iter(self.asking.keys().copied()) {
            self.answer_progress(stream);
        }
        Ok(())
    }

    /// The next watch of a stream that should catch up; `None` if none is behind, or the stream has no room.
    pub fn next_catch_up(&mut self, stream_id: StreamId) -> Option<CatchUp> {
        let memory = self.memory.clone();
        let stream = self.stream(stream_id);
        let after_last = stream
            .behind
            .range(stream.last_served..)
            .find(|id| **id != stream.last_served);
        if !stream.may_catch_up() {
            return None;
        }
        let id = *after_last.or(stream.behind.first())?;
        stream.last_served = id;
        let watch = &stream.watches[&id];
        Some(CatchUp {
            watch: WatchId { stream: stream_id, id },
            keys: watch.filter.keys.clone(),
            first_revision: watch.next_revision,
            wants_previous: watch.filter.wants_previous,
            reader: Reader::new(watch.next_revision, &watch.filter.keys, &memory),
        })
    }

    /// Takes the reply to the job of a catch-up. Returns that if it needs another job. If a job fails, the driver may
    /// drop its catch-up: the watch stays behind.
    pub fn on_catch_up(&mut self, mut catch_up: CatchUp, reply: &Reply) -> Result<Option<CatchUp>> {
        let read = catch_up.reader.on_reply(reply)?;
        let watch_id = catch_up.watch;
        let stream = self.stream(watch_id.stream);
        let is_same = |watch: &Watch| {
            (&watch.filter.keys, watch.next_revision, watch.filter.wants_previous)
                == (&catch_up.keys, catch_up.first_revision, catch_up.wants_previous)
        };
        if !stream.watches.get(&watch_id.id).is_some_and(is_same) || !stream.behind.contains(&watch_id.id) {
            return Ok(None);
        }
        let pages = match read {
            Read::Events(pages) => pages,
            Read::Gap { next_revision } => {
                self.end(watch_id, next_revision);
                self.answer_progress(watch_id.stream);
                return Ok(None);
            }
        };
        let revision = catch_up.reader.revision();
        let has_got_on = revision >= catch_up.first_revision;
        let stream = self.with_news(watch_id.stream);
        stream.push_events(watch_id.id, &pages, [catch_up.first_revision, revision]);
        stream
            .watches
            .get_mut(&watch_id.id)
            .expect("it is the same")
            .next_revision = revision + 1;
        catch_up.first_revision = revision + 1;
        if catch_up.reader.is_within_revision() {
            // A stream without room reads the begun revision again later.
            return Ok((stream.may_catch_up() || !has_got_on).then_some(catch_up));
        }
        self.join_if_up_to_date(watch_id);
        self.answer_progress(watch_id.stream);
        Ok(None)
    }

    /// The next response of a stream, in protobuf.
    pub fn pop(&mut self, stream: StreamId) -> Option<Reply> {
        let Response { reply, events } = self.pop_encoded(stream, Encoding::Protobuf)?;
        let body = [&[reply.body][..], &events].concat().concat().into();
        Some(Reply { body, ..reply })
    }

    /// The next response of a stream, without a copy of its events.
    pub fn pop_encoded(&mut self, stream: StreamId, encoding: Encoding) -> Option<Response> {
        self.stream(stream).pop(encoding)
    }

    /// Encodes a page of the next response's events. True if that should be repeated before the response is taken.
    pub fn prepare(&mut self, stream: StreamId, encoding: Encoding) -> bool {
        self.stream(stream).prepare(encoding)
    }

    /// True if events wait for the stream's client.
    pub fn has_events(&mut self, stream: StreamId) -> bool {
        self.stream(stream).has_events()
    }

    /// True if [`Self::next_catch_up`] depends on nothing that the stream's client must read first.
    pub fn may_catch_up(&mut self, stream: StreamId) -> bool {
        self.stream(stream).may_catch_up()
    }

    /// Frees the events of a stream whose client reads nothing. Its watches read them again once that asks for more.
    pub fn shed(&mut self, stream_id: StreamId) {
        let (positions, asked_at) = self.stream(stream_id).shed();
        for (id, revision) in positions {
            self.fall_behind(WatchId { stream: stream_id, id }, revision);
            let watch = self.stream(stream_id).watches.get_mut(&id).expect("it has a position");
            if !active(Mutant::ShedEventsSkipped) {
                watch.next_revision = revision;
            }
        }
        if let Some(revision) = asked_at {
            self.asking.entry(stream_id).or_insert([revision; 2]);
        }
    }

    /// The memory of all events, in all their encodings, for as long as a response has a slice of them.
    pub fn shared_bytes(&self) -> usize {
        self.memory.bytes()
    }

    /// True if the stream's client has read enough that its next request may be served.
    pub fn has_room(&mut self, stream: StreamId) -> bool {
        self.stream(stream).has_room()
    }

    /// About how much memory a stream holds beside [`Self::shared_bytes`].
    pub fn held_bytes(&mut self, stream: StreamId) -> usize {
        self.stream(stream).held_bytes()
    }

    /// Takes the streams that the driver should look at.
    pub fn take_news(&mut self) -> BTreeSet<StreamId> {
        std::mem::take(&mut self.news)
    }

    fn stream(&mut self, stream: StreamId) -> &mut Stream {
        self.streams.get_mut(&stream).expect("the stream is open")
    }

    fn with_news(&mut self, stream: StreamId) -> &mut Stream {
        self.news.insert(stream);
        self.stream(stream)
    }

    fn add(&mut self, stream_id: StreamId, id: i64, watch: Watch, bucket: &Summary) {
        let is_compacted = watch.next_revision < bucket.floor;
        self.wanting_previous += usize::from(watch.filter.wants_previous);
        let stream = self.with_news(stream_id);
        let id = stream.add(id, watch);
        stream.behind.insert(id);
        let response = WatchResponse {
            watch_id: id,
            created: true,
            ..WatchResponse::default()
        };
        stream.push(bucket.revision, &response);
        let watch = WatchId { stream: stream_id, id };
        if is_compacted {
            self.end(watch, bucket.floor);
        } else {
            self.join_if_up_to_date(watch);
        }
    }

    fn remove(&mut self, watch_id: WatchId) -> Option<Watch> {
        let watch = self.stream(watch_id.stream).remove(watch_id.id)?;
        self.index.remove(&watch.filter.keys, watch_id);
        self.wanting_previous -= usize::from(watch.filter.wants_previous);
        Some(watch)
    }

    /// Ends a watch and tells its client: because that has asked for it, or else with a `compact_revision`.
    fn end(&mut self, watch: WatchId, compact_revision: i64) {
        if self.remove(watch).is_some() {
            let response = WatchResponse {
                watch_id: watch.id,
                canceled: true,
                compact_revision,
                ..WatchResponse::default()
            };
            let revision = self.shared.revision();
            let stream = self.with_news(watch.stream);
            stream.push(revision.max(stream.highest_revision), &response);
        }
    }

    fn join_if_up_to_date(&mut self, watch_id: WatchId) {
        let stream = self.streams.get_mut(&watch_id.stream).expect("the stream is open");
        let watch = &stream.watches[&watch_id.id];
        if watch.next_revision > self.shared.revision() || active(Mutant::WatchJoinsLate) {
            stream.behind.remove(&watch_id.id);
            self.index.add(&watch.filter.keys, watch_id);
        }
    }

    fn up_to_date(&self) -> Vec<WatchId> {
        let mut all = Vec::new();
        for (&stream_id, stream) in &self.streams {
            let ids = stream.watches.keys().filter(|id| !stream.behind.contains(id));
            all.extend(ids.map(|&id| WatchId { stream: stream_id, id }));
        }
        all
    }

    /// A watch that was up to date does not get the shared events from `first_revision` on.
    fn fall_behind(&mut self, watch_id: WatchId, first_revision: i64) {
        let stream = self.streams.get_mut(&watch_id.stream).expect("the stream is open");
        let watch = stream.watches.get_mut(&watch_id.id).expect("it is up to date");
        watch.next_revision = watch.next_revision.max(first_revision);
        self.index.remove(&watch.filter.keys, watch_id);
        stream.behind.insert(watch_id.id);
        self.news.insert(watch_id.stream);
    }

    fn share(&mut self, pages: &Pages, first_revision: i64, bytes_max: usize) {
        let revision = self.shared.revision();
        let has_previous = self.shared.has_previous();
        let is_large = pages.iter().map(EventPage::bytes).sum::<usize>() > bytes_max;
        for watch_id in self.index.watches_of(pages) {
            let stream = self.with_news(watch_id.stream);
            let watch = &stream.watches[&watch_id.id];
            let holds_others = stream.has_events() && !stream.ends_with(pages);
            let lacks_previous = watch.filter.wants_previous && !has_previous;
            if watch.next_revision > revision {
                continue;
            } else if (is_large && holds_others) || !stream.has_room_for(pages) || lacks_previous {
                self.fall_behind(watch_id, first_revision);
            } else {
                stream.push_events(watch_id.id, pages, [first_revision, revision]);
            }
        }
    }

    /// Answers a stream's progress request if it can. As in etcd, none is answered while the stream has no watch, or
    /// one that begins in the future.
    fn answer_progress(&mut self, stream_id: StreamId) {
        let Some(&[asked_at, last_asked_at]) = self.asking.get(&stream_id) else {
            return;
        };
        let revision = self.shared.revision();
        let stream = self.stream(stream_id);
        let is_behind = !stream.behind.is_empty() && !active(Mutant::ProgressOvertakes);
        if is_behind || revision < asked_at.max(stream.highest_revision) {
            return;
        }
        let has_begun = |watch: &Watch| watch.start_revision <= revision;
        if !stream.watches.is_empty() && stream.watches.values().all(has_begun) {
            self.with_news(stream_id).push_progress(NO_WATCH, revision);
        }
        if last_asked_at > revision {
            self.asking.insert(stream_id, [last_asked_at; 2]);
        } else {
            self.asking.remove(&stream_id);
        }
    }
}
