//! Compaction. A request only raises the floor. The sweep then walks the events below it, and deletes each with the
//! version that it has replaced. A deletion goes with its tombstones. The events at the floor stay whole.

use std::cell::Cell;

use torc_txn::names::end_of;
use torc_txn::{Range, SweepProgress, SweepResult, Tx};

use crate::commands::event_cache::EventCache;
use crate::commands::sweep::{Swept, Task};
use crate::limits::HISTORY_MS;
use crate::protocol::error::{Error, Result};
use crate::storage::history::History;
use crate::storage::names::{self, Position};
use crate::storage::records::EventRecord;

/// The sweep follows the floor after this time. Until then a long range goes on, and a watch that is a little behind
/// is not cancelled.
const SWEEP_DELAY_MS: u64 = 5_000;
const EVENTS_PER_STEP: u32 = 500;
/// A step ends once it has asked the store for so many key records, one at a time, since clients wait meanwhile.
const LOADS_MAX: usize = 64;
/// History that has grown old is compacted at most this often, so that not every event takes a scan.
const AGING_GAP_MS: u64 = 60_000;

/// What a leader knows of compaction, for its term.
#[derive(Default)]
struct Term {
    target: Cell<Option<Target>>,
    /// No event above the floor is old before this time of the group.
    aging_due_ms: Cell<u64>,
    /// The bucket's setting by which that time was found.
    history_ms: Cell<u64>,
}

/// The revisions whose events the sweep removes next.
#[derive(Clone, Copy)]
struct Target {
    first: i64,
    floor: i64,
    /// The group's time from which it may.
    due_ms: u64,
}

impl Target {
    /// The backlog is estimated from how fast the lag falls, so the events count as having come due one after another.
    fn lag_ms(self, swept: Position, now_ms: u64) -> u64 {
        let share_left = (self.floor - swept.revision) as f64 / (self.floor - self.first) as f64;
        ((now_ms - self.due_ms) as f64 * share_left) as u64
    }
}

pub(crate) fn compact(history: &mut History<'_>, revision: i64) -> Result<()> {
    let floor = history.state.floor;
    if revision < floor || (revision == floor && floor > 0) {
        return Err(Error::COMPACTED);
    }
    history.check_revision(revision)?;
    history.state.floor = revision;
    Ok(())
}

pub(crate) async fn sweep(tx: &Tx) -> SweepResult {
    let term = tx.memo::<Term>();
    let now_ms = tx.context().time_ms;
    let mut history = History::open(tx).await?;
    tx.memo::<EventCache>().drop_unused(now_ms);
    if history.state.is_loading || history.state.is_deleting {
        return Ok(SweepProgress::Done);
    }
    let history_ms = tx.context().history_ms.unwrap_or(HISTORY_MS);
    if term.history_ms.replace(history_ms) != history_ms {
        term.aging_due_ms.set(0);
    }
    let mut swept = Swept::default();
    if tx.context().must_free_space() {
        // A deletion frees nothing until it is compacted, and Kubernetes compacts only after a put, which is refused.
        history.state.floor = history.state.revision;
    } else if history.is_at_size_limit() && term.target.get().is_none() && has_events(&history).await {
        // The events at the floor keep what they have replaced, so the floor needs a revision without any.
        history.state.revision += 1;
        history.state.floor = history.state.revision;
    } else if now_ms >= term.aging_due_ms.get() {
        term.aging_due_ms.set(compact_old(&mut history, history_ms).await);
    }
    match term.target.get() {
        Some(target) if now_ms >= target.due_ms => {
            swept.records = remove_events(&mut history, target.floor).await?;
            if history.state.swept < Position::first_of(target.floor) {
                swept.lag_ms = Some(target.lag_ms(history.state.swept, now_ms));
            } else {
                term.target.set(None);
            }
        }
        None if history.state.swept < Position::first_of(history.state.floor) => {
            term.target.set(Some(Target {
                first: history.state.swept.revision,
                floor: history.state.floor,
                due_ms: now_ms + SWEEP_DELAY_MS,
            }));
        }
        Some(_) | None => {}
    }
    history.save();
    if term.aging_due_ms.get() <= now_ms && !tx.context().must_free_space() {
        swept.lag_ms.get_or_insert(0);
    }
    Ok(swept.report(tx, Task::Compaction))
}

/// True if the sweep has not removed all events.
async fn has_events(history: &History<'_>) -> bool {
    let start = names::event(history.state.swept);
    let page = history.tx.scan(Range::forwards(start, end_of(names::EVENTS), 1)).await;
    !page.records.is_empty() || page.next.is_some()
}

/// Raises the floor over a page of events that are older than `history_ms`. Returns when to look again.
async fn compact_old(history: &mut History<'_>, history_ms: u64) -> u64 {
    let tx = history.tx;
    let state = &mut history.state;
    let now_ms = tx.context().time_ms;
    let start = names::event(Position::first_of(state.floor + 1));
    let range = Range::forwards(start, end_of(names::EVENTS), EVENTS_PER_STEP);
    let page = tx.scan(range).await;
    let has_more = page.next.is_some() && !page.records.is_empty();
    for (name, record) in page.records {
        let old_at_ms = EventRecord::decode(&record).map_or(0, |event| event.time_ms.saturating_add(history_ms));
        if old_at_ms > now_ms {
            return old_at_ms.max(now_ms + AGING_GAP_MS);
        }
        state.floor = names::event_in(&name).map_or(state.floor, |position| position.revision);
    }
    if has_more { now_ms } else { now_ms + AGING_GAP_MS }
}

/// Removes a page of the events below `target`, and returns how many.
async fn remove_events(history: &mut History<'_>, target: i64) -> Result<u64> {
    let tx = history.tx;
    let end = Position::first_of(target);
    let range = Range::forwards(names::event(history.state.swept), names::event(end), EVENTS_PER_STEP);
    let page = tx.scan(range).await;
    let mut next = page.next.map_or(Some(end), |next| names::event_in(&next));
    let mut count = 0;
    let mut loads = 0;
    for (name, record) in page.records {
        let position = names::event_in(&name).ok_or(torc_txn::Error::Damaged)?;
        if loads == LOADS_MAX {
            next = Some(position);
            break;
        }
        // The sweep sees a damaged record as empty. The version that such an event has replaced stays on the disk.
        if let Some(event) = EventRecord::decode(&record) {
            loads += usize::from(event.is_deletion && tx.get_now(&names::key(&event.key), 0).is_none());
            remove_versions(history, position, &event).await?;
        } else {
            tx.record_malformed();
        }
        tx.delete(name);
        count += 1;
        next = next.max(Some(position.successor()));
    }
    history.state.swept = history.state.swept.max(next.unwrap_or_default());
    Ok(count)
}

async fn remove_versions(history: &mut History<'_>, position: Position, event: &EventRecord) -> Result<()> {
    let tx = history.tx;
    let key = &event.key;
    let mut bytes = 0;
    if let Some(previous) = event.previous {
        tx.delete(names::version(key, previous));
        bytes += key.len() as u64 + event.previous_value_bytes;
    }
    if event.is_deletion {
        tx.delete(names::version(key, position));
        bytes += key.len() as u64;
        if (history.key_record(key).await?).is_some_and(|record| record.position == position) {
            tx.delete(names::key(key));
        }
    }
    history.state.bytes = history.state.bytes.saturating_sub(bytes);
    tx.work(2).await;
    Ok(())
}
