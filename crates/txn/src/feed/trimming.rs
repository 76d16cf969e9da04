//! Deletes the feed's old records, as a part of the expiry sweep. While no majority of the group has room on its disks,
//! it keeps none, so that deletions free space.
//!
//! A reader of a language's *topic* (a log within the feed) may begin at the oldest record, and the *floor*, the
//! revision up to which records may be missing, does not tell it whether records were dropped early. So the last
//! dropped record stays as a *stub*, without its payload, until its retention ends. The stub's wall-clock time says
//! when it was dropped.

use crate::model::error::Result;
use crate::model::feed::records::{Position, Record, TOPIC_KEPT_MS, Topic, TopicState, header};
use crate::model::feed::window::WatchWindow;
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name};
use crate::model::page::Range;
use crate::model::sweep::{SweepProgress, SweepResult};
use crate::mutants::{Mutant, active};
use crate::state::background::backlog::TimeIndex;
use crate::state::background::sweep::FeedTrimCursor;
use crate::tx::Tx;

/// The longest pause after the sweep has visited all topics, in milliseconds.
const REST_MS_MAX: u64 = 60_000;

/// Trims one topic.
pub(crate) async fn trim(tx: &Tx) -> SweepResult {
    let now_ms = tx.state().running_ms();
    let feed = tx.state().root.feed;
    let FeedTrimCursor {
        topic: from,
        rested_from_ms,
    } = tx.state().trimming;
    let kept_ms = if feed.is_on() { feed.kept_ms } else { TOPIC_KEPT_MS };
    let rest_ms = if tx.context().must_free_space() {
        1_000
    } else {
        REST_MS_MAX.min(kept_ms / 8)
    };
    if feed.topics == 0 || (rested_from_ms > 0 && now_ms < rested_from_ms.saturating_add(rest_ms)) {
        tx.record_swept(TimeIndex::Changes, 0, None);
        return Ok(SweepProgress::Done);
    }
    let range = Range::forwards(names::topic(from), names::topic(u64::MAX), 1);
    let page = tx.scan(range).await;
    let next = match page.records.first() {
        Some((name, record)) => {
            let topic = Topic(names::split_topic(name).unwrap_or(from));
            let trimmed = tx
                .sweep_item(name, trim_topic(tx, topic, TopicState::decode(record)))
                .await;
            // A topic that fails waits for the next pass over all topics.
            let is_more = trimmed == Ok(SweepProgress::More);
            Some(topic.0 + u64::from(!is_more))
        }
        None => page.next.and_then(|name| names::split_topic(&name)),
    };
    tx.state().trimming = FeedTrimCursor {
        topic: next.unwrap_or(0),
        rested_from_ms: if next.is_some() { 0 } else { now_ms },
    };
    Ok(SweepProgress::more_if(next.is_some()))
}

async fn trim_topic(tx: &Tx, topic: Topic, stored: Option<TopicState>) -> SweepResult {
    let context = tx.context();
    let now_ms = tx.state().running_ms();
    let feed = tx.state().root.feed;
    // If the topic's record is damaged, any change so far may be missing, so the floor is the last revision.
    let mut state = stored.unwrap_or_else(|| TopicState {
        floor: tx.last_revision(),
        ..TopicState::default()
    });
    if topic == Topic::BUCKET && state.closed_ms.is_none() && feed.until_ms < now_ms {
        // While the feed is off, the sweep's deletions take no revision. Taking one here puts the floor above every
        // earlier mark (the point in history that a backup has reached), so that a backup can't miss them.
        let root = &mut tx.state().root;
        root.revision += 1;
        root.feed.kept_ms = 0;
        root.feed.until_ms = 0;
        root.feed.window = WatchWindow::default();
        state.floor = root.revision;
        state.closed_ms = Some(now_ms);
    }
    let kept_ms = if topic == Topic::BUCKET {
        feed.kept_ms
    } else {
        TOPIC_KEPT_MS
    };
    let is_young = |record: &Record| record.time_ms.saturating_add(kept_ms) >= now_ms;
    let mut range = topic.from(Position::after(state.swept.saturating_sub(1)), 1);
    let mut is_empty = false;
    let mut is_more = true;
    let mut swept = 0;
    let mut lag_ms = 0;
    let mut stub: Option<(Name, Record)> = None;
    // Usually nothing has expired, so the first scan reads one record, and only the second a full page.
    for _ in 0..2 {
        let page = tx.scan(range.clone()).await;
        for (name, value) in page.records {
            let revision = Position::of(&name).map_or(state.swept, |position| position.revision);
            let record = Record::from_stored(&name, &value);
            let due_ms = record.as_ref().map(|record| record.time_ms.saturating_add(kept_ms));
            let young = record.filter(is_young);
            if revision > state.floor && young.is_some() {
                if !context.must_free_space() {
                    is_more = false;
                    break;
                }
                tx.state().write_set.deleted.dropped_changes += 1;
            }
            state.swept = revision;
            swept += 1;
            lag_ms = due_ms.map_or(lag_ms, |due_ms| now_ms.saturating_sub(due_ms));
            if !active(Mutant::FeedFloorStays) {
                state.floor = state.floor.max(revision);
            }
            if let Some((earlier, _)) = stub.take() {
                tx.delete(earlier);
            }
            match young {
                Some(record) if topic != Topic::BUCKET && revision == state.floor => stub = Some((name, record)),
                _ => tx.delete(name),
            }
        }
        is_empty = is_more && page.next.is_none();
        if !is_more || is_empty {
            break;
        }
        range.advance(page.next);
        range.records_max = PAGE_RECORDS_MAX;
    }
    let has_ended = (state.closed_ms).is_some_and(|closed_ms| closed_ms.saturating_add(kept_ms) < now_ms);
    let is_gone = is_empty && has_ended && stub.is_none();
    if let Some((name, record)) = stub.filter(|(_, record)| !record.payload.is_empty()) {
        tx.put(name, header(record.time_ms, context.wall_ms).into());
    }
    if is_gone {
        tx.delete(topic.name());
        tx.state().root.feed.topics -= 1;
    } else if Some(state) != stored {
        tx.put(topic.name(), state.encode());
    }
    is_more &= !is_empty;
    tx.record_swept(TimeIndex::Changes, swept, is_more.then_some(lag_ms));
    Ok(SweepProgress::more_if(is_more))
}

impl Tx {
    /// True if a language's topic with this floor has dropped records early, within the last `within_ms`.
    pub async fn has_dropped_records(&self, topic: Topic, floor: u64, within_ms: u64) -> Result<bool> {
        let at = Position {
            revision: floor,
            part: 0,
        };
        let page = self.records(topic, at, 1).await?;
        let now_ms = self.context().wall_ms;
        let is_recent_stub = |stub: &Record| stub.position == at && stub.wall_ms.abs_diff(now_ms) < within_ms;
        Ok(page.records.first().is_some_and(is_recent_stub))
    }
}
