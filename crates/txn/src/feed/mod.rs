//! The change feed: what jobs have written, kept for a while in the order of their revisions. It lies in the bucket's
//! own records, so it is committed with the writes, and survives whatever they survive.
//!
//! The feed has *topics*. [`Topic::BUCKET`] has all writes. It is off until a *mark* turns it on, and ends when no mark
//! has renewed it for as long as its records are kept. Other topics hold what a language appends to them.
//!
//! A reader gets every record from its position on, or [`Refusal::TooOld`]: the *floor* rises in the job that deletes.

pub(crate) mod copier;
pub(crate) mod language;
pub(crate) mod loader;
pub(crate) mod trimming;
pub(crate) mod watcher;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{Reader, put_number};
use crate::model::error::{Error, Result};
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name};
use crate::model::page::Range;
use crate::model::step::Moment;
use crate::mutants::{Mutant, active};
use crate::tx::Tx;

pub use crate::model::feed::calls::{Call, Checkpoint, Mark, Opening, Refusal};
pub use crate::model::feed::entries::{Write, Written, put_write, take_write, writes_in};
pub use copier::{Copied, Copier};
pub use language::FEED_LANGUAGE;
pub use loader::Loader;
pub use watcher::{Change, Commit, Watcher};

/// ```text
/// record:  0 | 'F' | place 0 | topic (8) | revision (8) | part (4)     version | group's time | calendar | payload
/// topic:   0 | 'G' | place 0 | topic (8)                               version | floor | swept | [when it was closed]
/// ```
const VERSION: u8 = 1;
/// Wakes the readers. No [`Kind`](crate::Kind) has this number.
pub(crate) const SIGNAL: Bytes = Bytes::from_static(&[0xfe]);
/// How long the records of a language's topics are kept, in milliseconds.
pub const TOPIC_KEPT_MS: u64 = 24 * 3_600_000;
/// A page ends after so many bytes.
pub(crate) const PAGE_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic(pub u64);

/// A place in a topic. Clients see only revisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub revision: u64,
    /// Tells apart the records of one revision.
    pub part: u32,
}

/// One record of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub position: Position,
    /// The group's time of its job.
    pub time_ms: u64,
    /// The calendar of its job's leader.
    pub wall_ms: u64,
    pub payload: Bytes,
}

/// The records from a position on. It may be empty before the topic ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Records {
    pub records: Vec<Record>,
    pub next: Position,
    /// Earlier jobs have written nothing from `next` on.
    pub is_last: bool,
}

/// What is stored of a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicState {
    /// Records up to this revision may be missing.
    pub floor: u64,
    /// No record is left below this revision.
    swept: u64,
    /// Since this time of the group it takes no records. It goes when they would all be old.
    closed_ms: Option<u64>,
}

impl Topic {
    pub const BUCKET: Self = Self(0);

    fn name(self) -> Name {
        names::topic(self.0)
    }

    pub(crate) fn name_at(self, position: Position) -> Name {
        names::feed_record(self.0, position.revision, position.part)
    }

    pub(crate) fn from(self, position: Position, records_max: u32) -> Range {
        let end = self.name_at(Position::after(u64::MAX));
        Range::forwards(self.name_at(position), end, records_max)
    }
}

impl Position {
    /// The bit of `part` that the records of a transaction of several groups have.
    pub const OF_TRANSACTION: u32 = 1 << 31;

    pub fn is_of_transaction(self) -> bool {
        self.part & Self::OF_TRANSACTION != 0
    }

    /// Where all begins that has a higher revision.
    pub fn after(revision: u64) -> Self {
        Self {
            revision: revision.saturating_add(1),
            part: 0,
        }
    }

    /// The lowest one above this.
    pub fn next(self) -> Self {
        let part = self.part.saturating_add(1);
        Self { part, ..self }
    }

    fn of(name: &[u8]) -> Option<Self> {
        let (revision, part) = names::split_feed_record(name)?;
        Some(Self { revision, part })
    }
}

impl Record {
    /// Its name and value in a backup, which are those in the bucket.
    pub fn stored(&self) -> (Name, Bytes) {
        let mut out = header(self.time_ms, self.wall_ms);
        out.extend_from_slice(&self.payload);
        (Topic::BUCKET.name_at(self.position), out.into())
    }

    /// `None` if it is damaged, or of a later version.
    pub fn from_stored(name: &[u8], value: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(value);
        reader.byte().filter(|&version| version == VERSION)?;
        Some(Self {
            position: Position::of(name)?,
            time_ms: reader.number()?,
            wall_ms: reader.number()?,
            payload: reader.rest(),
        })
    }
}

pub(crate) fn header(time_ms: u64, wall_ms: u64) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    out.push(VERSION);
    put_number(&mut out, time_ms);
    put_number(&mut out, wall_ms);
    out
}

impl TopicState {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        put_number(&mut out, self.floor);
        put_number(&mut out, self.swept);
        self.closed_ms.into_iter().for_each(|ms| put_number(&mut out, ms));
        out.into()
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        reader.byte().filter(|&version| version == VERSION)?;
        Some(Self {
            floor: reader.counter()?,
            swept: reader.counter()?,
            closed_ms: reader.number(),
        })
    }
}

impl Tx {
    /// `None` if it was never opened, or is gone.
    pub async fn topic(&self, topic: Topic) -> Result<Option<TopicState>> {
        let record = self.get(&topic.name()).await;
        record
            .map(|record| TopicState::decode(&record).ok_or(Error::Damaged))
            .transpose()
    }

    /// Opens a topic for a language. Its number is a new revision.
    pub async fn new_topic(&self) -> Result<Topic> {
        self.state().root.revision += 1;
        let topic = Topic(self.last_revision());
        self.open_topic(topic, topic.0).await?;
        // No record has the next one either, so a reader can begin at it or after it.
        self.state().root.revision += 1;
        Ok(topic)
    }

    /// Turns the bucket's topic on after this revision, or renews it. See [`Call::Mark`].
    pub(crate) async fn keep_feed(&self, kept_ms: u64, revision: u64) -> Result<()> {
        if kept_ms == 0 {
            return Ok(());
        } else if !self.state().root.feed.is_on() {
            self.open_topic(Topic::BUCKET, revision).await?;
        }
        // A reader that needs less takes nothing from one that needs more.
        let until_ms = self.moment().time_ms.saturating_add(kept_ms);
        let feed = &mut self.state().root.feed;
        if until_ms >= feed.until_ms {
            (feed.kept_ms, feed.until_ms) = (kept_ms, until_ms);
        }
        Ok(())
    }

    /// The bucket's topic has all changes after this revision; `None` while it is off.
    pub(crate) async fn feed_floor(&self) -> Result<Option<u64>> {
        let topic = self.topic(Topic::BUCKET).await?;
        // A rescue may have lost changes that a reader has seen.
        let open = topic.filter(|topic| topic.closed_ms.is_none());
        Ok(open.map(|topic| topic.floor.max(self.state().revision_min())))
    }

    /// It has all that is appended under later revisions than `floor`.
    pub(crate) async fn open_topic(&self, topic: Topic, floor: u64) -> Result<()> {
        let old = self.topic(topic).await?;
        self.state().root.feed.topics += u64::from(old.is_none());
        // A transaction that has its locks already may still append below the floor, and the sweep must find that.
        let is_in_group = topic == Topic::BUCKET && self.state().scope.group().is_some();
        let closed = if is_in_group { self.state().closed() } else { floor };
        let swept = old.map_or(floor.min(closed), |old| old.swept);
        let closed_ms = None;
        self.put(
            topic.name(),
            TopicState {
                floor,
                swept,
                closed_ms,
            }
            .encode(),
        );
        Ok(())
    }

    /// Its records stay for their time.
    pub async fn close_topic(&self, topic: Topic) -> Result<()> {
        if self.state().scope.granted().is_some() {
            self.delete(names::topic_change(None, 0, topic.0));
        } else if let Some(old) = self.topic(topic).await? {
            let closed_ms = old.closed_ms.or(Some(self.moment().time_ms));
            self.put(topic.name(), TopicState { closed_ms, ..old }.encode());
        }
        Ok(())
    }

    /// Adds a record to an open topic of a language, under a new revision. In a split bucket each group has its own
    /// part of the topic, and the record goes to the one with this slot.
    pub async fn append(&self, topic: Topic, slot: u16, payload: &[u8]) {
        let is_in_group = self.state().scope.group().is_some();
        if is_in_group && self.topic(topic).await == Ok(None) {
            self.open_topic(topic, topic.0).await.expect("it has no record");
        }
        let Moment { time_ms, wall_ms, .. } = self.moment();
        let state = &mut *self.state();
        state.root.revision += 1;
        if state.scope.granted().is_some() {
            let name = names::topic_change(Some(slot), state.root.revision, topic.0);
            return state.write(name, Some(Bytes::copy_from_slice(payload)));
        }
        let mut record = header(time_ms, wall_ms);
        record.extend_from_slice(payload);
        let name = topic.name_at(Position::after(state.root.revision - 1));
        state.draft.write(name, Some(record.into()));
    }

    /// Does in a group what a transaction has done to a topic.
    pub(crate) async fn change_topic(&self, name: &Name, payload: Option<Bytes>) {
        let topic = name
            .get(16..)
            .and_then(<[u8]>::first_chunk)
            .map(|bytes| Topic(u64::from_be_bytes(*bytes)));
        match (
            topic.filter(|topic| (1..=self.last_revision()).contains(&topic.0)),
            payload,
        ) {
            (Some(topic), Some(payload)) => self.append(topic, names::slot_in(name), &payload).await,
            // A topic whose record is damaged stays open.
            (Some(topic), None) => drop(self.close_topic(topic).await),
            (None, _) => {}
        }
    }

    /// A page of a topic. The caller has checked the position against the floor.
    pub async fn records(&self, topic: Topic, from: Position, records_max: u32) -> Result<Records> {
        let mut end = Position::after(self.last_revision());
        let range = topic.from(from, records_max.clamp(1, PAGE_RECORDS_MAX));
        let page = if from < end {
            self.scan(range).await
        } else {
            Default::default()
        };
        let (mut records, mut bytes, mut next) = (Vec::new(), 0, page.next);
        for (name, value) in page.records {
            if bytes >= PAGE_BYTES {
                next = Some(name);
                break;
            }
            bytes += name.len() + value.len();
            records.push(Record::from_stored(&name, &value).ok_or(Error::Damaged)?);
        }
        // A transaction knows the group's revision as of its lock.
        end = records
            .last()
            .map_or(end, |last| end.max(Position::after(last.position.revision)));
        // A page may end at a name that no record has.
        let rest = next.map(|name| Position::of(&name).ok_or(Error::Damaged)).transpose()?;
        let rest = rest.filter(|_| !active(Mutant::FeedPageSkipsRest));
        Ok(Records {
            records,
            next: rest.unwrap_or(end).max(from),
            is_last: rest.is_none(),
        })
    }
}
