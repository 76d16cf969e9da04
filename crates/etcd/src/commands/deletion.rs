//! A `DeleteRange` of more keys than one job should write. Its *steps* write ahead, at the next revision, and the last
//! one makes that the bucket's. Until then ranges and watches see the revision before, and all other writes wait.
//!
//! A deletion that has begun always ends: the sweep takes steps too, in case its client is gone.

use torc_txn::{Range, SweepProgress, SweepResult, Tx};

use crate::commands::writes::Existing;
use crate::job::{DeleteStep, Deleted};
use crate::protocol::error::{Code, Error, Result};
use crate::protocol::keys::KeyRange;
use crate::storage::history::History;
use crate::storage::names::{self, Position};
use crate::storage::records::Deletion;

/// A step ends once it has written so much, or has done so many units of work.
const STEP_BYTES: usize = 4 << 20;
const STEP_WORK: usize = 100_000;
/// The sweep's steps are shorter, since it shares them with other tasks.
const SWEEP_KEYS: u32 = 1_000;
/// No history is compacted before the last step, so the steps could use up the disk's reserve and never end.
const NO_ROOM_TO_DELETE: Error = Error::fixed(
    Code::ResourceExhausted,
    "the disks are too full to delete so many keys at once; delete ranges of about 1,000 keys, one after the other",
);

pub(crate) async fn run(history: &mut History<'_>, request: &DeleteStep) -> Result<Deleted> {
    let deletion = match (under_way(history).await?, request.revision) {
        (Some(_), 0) => return Err(Error::DELETING),
        (None, 0) if let Err(closed) = history.tx.check_open() => return Err(closed.into()),
        (None, 0) => Deletion {
            next: Position::first_of(history.state.revision + 1),
            keys: KeyRange::new(&request.key, &request.range_end),
        },
        (Some(deletion), revision) if deletion.next.revision == revision => deletion,
        (_, revision) => return outcome(history, revision).await,
    };
    let deleted = step(history, deletion, request.keys_max).await?;
    if request.revision == 0 && !deleted.is_whole && history.tx.context().must_free_space() {
        return Err(NO_ROOM_TO_DELETE);
    }
    Ok(deleted)
}

pub(crate) async fn sweep(tx: &Tx) -> SweepResult {
    // The other tasks report a state that is damaged.
    let Ok(mut history) = History::open(tx).await else {
        return Ok(SweepProgress::Done);
    };
    let Some(deletion) = under_way(&history).await? else {
        return Ok(SweepProgress::Done);
    };
    let is_whole = step(&mut history, deletion, SWEEP_KEYS).await?.is_whole;
    history.save();
    Ok(SweepProgress::more_if(!is_whole))
}

/// True if reads would see a part of a deletion: a rescue or a restore has carried the bucket past its revision.
pub(crate) async fn is_overtaken(history: &History<'_>) -> Result<bool> {
    let deletion = under_way(history).await?;
    Ok(deletion.is_some_and(|deletion| deletion.next.revision <= history.state.revision))
}

async fn under_way(history: &History<'_>) -> Result<Option<Deletion>> {
    if !history.state.is_deleting {
        return Ok(None);
    }
    let record = history.tx.get(&names::DELETION).await;
    Ok(Some(
        record
            .as_ref()
            .and_then(Deletion::decode)
            .ok_or(torc_txn::Error::Damaged)?,
    ))
}

async fn step(history: &mut History<'_>, mut deletion: Deletion, keys_max: u32) -> Result<Deleted> {
    let tx = history.tx;
    let keys_before = history.state.keys;
    let first = deletion.next;
    history.write_ahead_at(first);
    let mut keys = Existing::of(deletion.keys.clone(), history);
    let mut is_whole = true;
    while let Some((key, record)) = keys.next(history).await? {
        let is_full = tx.written_bytes() >= STEP_BYTES || tx.work_done() >= STEP_WORK;
        if deletion.next > first && (is_full || deletion.next.index - first.index >= keys_max) {
            deletion.keys.start = key;
            is_whole = false;
            break;
        }
        history.delete(&key, record).await?;
        deletion.next = deletion.next.successor();
    }
    let Position { revision, index } = deletion.next;
    let state = &mut history.state;
    state.keys = keys_before;
    if !is_whole {
        tx.put(names::DELETION, deletion.encode());
    } else if index > 0 {
        state.revision = state.revision.max(revision);
        state.keys = keys_before.saturating_sub(index.into());
        tx.signal_own();
    }
    if is_whole && state.is_deleting {
        tx.delete(names::DELETION);
    }
    state.is_deleting = !is_whole;
    Ok(Deleted {
        revision: if index > 0 { revision } else { state.revision },
        keys: index.into(),
        is_whole,
    })
}

/// The outcome of a deletion that the sweep has ended. Its last event has the count.
async fn outcome(history: &History<'_>, revision: i64) -> Result<Deleted> {
    let [start, end] = [revision, revision.saturating_add(1)].map(|it| names::event(Position::first_of(it)));
    let page = history.tx.scan(Range::backwards(start, end, 1)).await;
    let last = page.records.first().and_then(|(name, _)| names::event_in(name));
    Ok(Deleted {
        revision,
        keys: i64::from(last.ok_or(Error::TIMED_OUT)?.index) + 1,
        is_whole: true,
    })
}
