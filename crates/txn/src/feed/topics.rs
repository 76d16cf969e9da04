//! Opens, closes, appends to and reads the *topics* of the change feed: logs of records in the order of revisions. The
//! bucket's topic has all writes; a language (a client protocol) may open others. A topic is complete above its
//! *floor*, a revision.

use bytes::Bytes;

use crate::model::error::{Error, Result};
use crate::model::feed::calls::Refusal;
use crate::model::feed::records::{PAGE_BYTES, Position, Record, Records, TOPIC_KEPT_MS, Topic, TopicState, header};
use crate::model::feed::window::Consumer;
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name};
use crate::model::role::Role;
use crate::model::root::Guarantee;
use crate::mutants::{Mutant, active};
use crate::tx::Tx;

impl Tx {
    /// The state of a topic; `None` if it was never opened, or has been deleted.
    pub async fn topic(&self, topic: Topic) -> Result<Option<TopicState>> {
        let record = self.get(&topic.name()).await;
        record
            .map(|record| TopicState::decode(&record).ok_or(Error::Damaged))
            .transpose()
    }

    /// True if a topic may still keep a record of this date. Records don't age in an outage, and any of the bucket's
    /// outages may have come later.
    pub fn may_keep_record_of(&self, wall_ms: u64) -> bool {
        let state = self.state();
        let kept_ms = TOPIC_KEPT_MS.saturating_add(state.root.outages.total_ms());
        state.context.wall_ms <= wall_ms.saturating_add(kept_ms)
    }

    /// Opens a topic for a language. Its number is a new revision.
    pub async fn new_topic(&self) -> Result<Topic> {
        self.state().root.revision += 1;
        let topic = Topic(self.last_revision());
        self.open_topic(topic, topic.0).await?;
        // Skip a revision, so that a reader may begin either at the one after the floor or after that one.
        self.state().root.revision += 1;
        Ok(topic)
    }

    /// Turns the bucket's topic on after this revision, or renews it. See [`Call::Mark`](crate::feed::Call::Mark).
    pub(crate) async fn keep_feed(&self, consumer: Consumer, kept_ms: u64, revision: u64) -> Result<()> {
        if kept_ms == 0 {
            return Ok(());
        }
        if consumer == Consumer::Watcher {
            self.rely_on(Guarantee::Watch);
        }
        let is_on = self.state().root.feed.is_on();
        // The topic's record may have been lost.
        if !is_on || self.topic(Topic::BUCKET).await?.is_none() {
            self.open_topic(Topic::BUCKET, revision).await?;
        }
        let may_have_window = self.context().has_release_0_6 && !active(Mutant::BackupOpensHistory);
        let now_ms = self.state().running_ms();
        let until_ms = now_ms.saturating_add(kept_ms);
        let feed = &mut self.state().root.feed;
        let window = &mut feed.window;
        let mut retention_ms = kept_ms;
        match consumer {
            Consumer::Backup if window.exists() => window.backups_until_ms = window.backups_until_ms.max(until_ms),
            // Watchers keep what they could read so far.
            Consumer::Backup if may_have_window => {
                window.kept_ms = feed.kept_ms;
                window.until_ms = feed.until_ms;
                window.backups_until_ms = until_ms;
            }
            Consumer::Watcher if window.exists() => {
                window.renew(kept_ms, revision, now_ms);
                if now_ms <= window.backups_until_ms {
                    retention_ms = kept_ms.max(feed.kept_ms);
                }
            }
            Consumer::Backup | Consumer::Watcher => {}
        }
        // A reader that asks for a short retention must not shorten another reader's.
        if until_ms >= feed.until_ms {
            feed.kept_ms = retention_ms;
            feed.until_ms = until_ms;
        }
        Ok(())
    }

    /// The consumer may read the bucket's topic after this revision; `None` while it may read nothing.
    pub(crate) async fn floor_for(&self, consumer: Consumer) -> Result<Option<u64>> {
        let floor = self.feed_floor().await?;
        let window = self.state().root.feed.window;
        let own_floor = match consumer {
            // The changes of a retired bucket's keys happen elsewhere.
            Consumer::Watcher if self.state().root.role >= Role::Converting => None,
            Consumer::Watcher => window.floor_at(self.state().running_ms()),
            Consumer::Backup => Some(0),
        };
        Ok(floor.zip(own_floor).map(|(floor, own_floor)| floor.max(own_floor)))
    }

    /// Refuses records of the bucket's topic that are older than the consumer may read.
    pub(crate) fn check_age(&self, consumer: Consumer, records: &[Record]) -> std::result::Result<(), Refusal> {
        let window = self.state().root.feed.window;
        let now_ms = self.state().running_ms();
        match records.iter().rfind(|record| window.has_passed(record.time_ms, now_ms)) {
            Some(old) if consumer == Consumer::Watcher => Err(Refusal::TooOld {
                floor: old.position.revision,
            }),
            Some(_) | None => Ok(()),
        }
    }

    /// The bucket's topic has all changes after this revision; `None` while it is off.
    pub(crate) async fn feed_floor(&self) -> Result<Option<u64>> {
        let topic = self.topic(Topic::BUCKET).await?;
        // A rescue (the refounding of a group that has lost its majority) may have lost changes that a reader has seen.
        let open = topic.filter(|topic| topic.closed_ms.is_none());
        Ok(open.map(|topic| topic.floor.max(self.state().revision_min())))
    }

    /// Opens a topic. It will have every record with a revision above `floor`.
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

    /// Closes a topic. Its records stay until their retention ends.
    pub async fn close_topic(&self, topic: Topic) -> Result<()> {
        if self.state().scope.held_locks().is_some() {
            self.delete(names::topic_change(None, 0, topic.0));
        } else if let Some(old) = self.topic(topic).await? {
            let closed_ms = old.closed_ms.or(Some(self.state().running_ms()));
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
        let state = &mut *self.state();
        state.root.revision += 1;
        if state.scope.held_locks().is_some() {
            let name = names::topic_change(Some(slot), state.root.revision, topic.0);
            return state.write(name, Some(Bytes::copy_from_slice(payload)));
        }
        let mut record = header(state.running_ms(), state.context.wall_ms);
        record.extend_from_slice(payload);
        let name = topic.name_at(Position::after(state.root.revision - 1));
        state.write_set.write(name, Some(record.into()));
    }

    /// Applies a transaction's change of a topic in this group: appends `payload`, or without one closes the topic.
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
            // Closing fails only if the topic's record is damaged. The topic then stays open.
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
        let mut records = Vec::new();
        let mut bytes = 0;
        let mut next = page.next;
        for (name, value) in page.records {
            if bytes >= PAGE_BYTES {
                next = Some(name);
                break;
            }
            bytes += name.len() + value.len();
            records.push(Record::from_stored(&name, &value).ok_or(Error::Damaged)?);
        }
        // A transaction knows the group's revision only as of its lock, so it may have read later records.
        end = records
            .last()
            .map_or(end, |last| end.max(Position::after(last.position.revision)));
        // A page may end at a name that no record has.
        let rest = next.map(|name| Position::of(&name).ok_or(Error::Damaged)).transpose()?;
        let rest = if active(Mutant::FeedPageSkipsRest) { None } else { rest };
        Ok(Records {
            records,
            next: rest.unwrap_or(end).max(from),
            is_last: rest.is_none(),
        })
    }
}
