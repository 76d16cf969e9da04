//! A group's part in [`Checkpoint`]s, which tell a watch of a split bucket at which revision to start so that it misses
//! no change. The group reports its revisions, raises them on request, and asks for a checkpoint while it has changes
//! that none covers. The group of slot 0, which never changes, stores the checkpoints.
//!
//! ```text
//! record:  0 | 'F' | place 0 | TOPIC (8) | since (8) | 0 (4)     start | the group's time
//! ```

use std::cell::Cell;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::error::Result;
use crate::model::feed::calls::{Call, Checkpoint, Refusal};
use crate::model::feed::records::FEED_SIGNAL;
use crate::model::feed::window::Consumer;
use crate::model::limits::NUMBER_MAX;
use crate::model::names::{self, Name};
use crate::model::sweep::{SweepError, SweepProgress, SweepResult};
use crate::mutants::{Mutant, active};
use crate::protocol::checkpoints::{Alignment, GroupRevisions};
use crate::protocol::requests::Reply;
use crate::tx::Tx;
use crate::tx::walk::Walk;

/// The pseudo-topic under which checkpoints are stored. Real topics are numbered by revisions, which stay below it.
const TOPIC: u64 = 1 << 62;
/// While a bucket is written and its feed is on, it gets a checkpoint this often, in milliseconds. Each costs two log
/// entries in every group. The interval bounds how many older changes a watch from a bare revision replays.
pub(crate) const EVERY_MS: u64 = 1_000;
/// After an idle period this many checkpoints may follow each other, so that an occasional write is covered at once.
pub(crate) const BURST: u64 = 8;
/// A checkpoint is retained for this long after the next one was made, or for the feed's retention if that is longer.
pub(crate) const KEPT_MS_MIN: u64 = 60_000;
/// Each new checkpoint deletes at most this many old ones.
const DELETED_MAX: u32 = 4;
/// The item under which the sweep reports a request for a checkpoint.
static REQUEST: Bytes = Bytes::from_static(b"request");

/// What a leader remembers about checkpoints. A new leader assumes that its group has just changed.
#[derive(Default)]
struct CheckpointState {
    /// The revisions after `changed` up to `raised` were skipped, and so stand for no change.
    pub changed: Cell<u64>,
    raised: Cell<u64>,
    /// The start of the last checkpoint.
    covered: Cell<u64>,
    /// When the group asks again for the checkpoint that it awaits; 0 if it awaits none.
    asks_at_ms: Cell<u64>,
    /// The rate limiter's clock. Each permitted checkpoint advances it by `EVERY_MS`, up to a burst ahead of the time.
    permits_until_ms: Cell<u64>,
    /// No stored checkpoint has a lower `since`.
    oldest: Cell<u64>,
}

#[derive(Serialize, Deserialize)]
struct StoredCheckpoint {
    pub start: u64,
    time_ms: u64,
}

impl CheckpointState {
    pub(crate) fn changed(&self, revision: u64) -> u64 {
        if revision == self.raised.get() {
            self.changed.get()
        } else {
            revision
        }
    }
}

/// Raises the group's revision without a change, and wakes the feed's readers.
pub(crate) fn raise(tx: &Tx, revision: u64) {
    let memo = tx.memo::<CheckpointState>();
    let state = &mut *tx.state();
    if revision > state.root.revision {
        memo.changed.set(memo.changed(state.root.revision));
        memo.raised.set(revision);
        state.root.revision = revision;
        state.write_set.signals.plain.push(FEED_SIGNAL);
        if active(Mutant::CloseUnlogged) {
            state.stored_root = Some(state.root);
        }
    }
}

/// Records a transaction as a change. It may be applied at a revision that the group has skipped since it granted the
/// lock.
pub(crate) fn on_transaction(tx: &Tx, revision: u64) {
    tx.memo::<CheckpointState>()
        .changed
        .update(|changed| changed.max(revision));
}

pub(crate) async fn align(tx: &Tx, alignment: Alignment) -> Result<Reply> {
    let context = tx.context();
    let revision = tx.last_revision();
    let turns_feed_on = alignment.kept_ms > 0 && !tx.state().root.feed.is_on();
    // A renewal is a write too: whoever gets an answer relies on the feed for `kept_ms` from now.
    let renews = alignment.kept_ms > 0 && !active(Mutant::FullDiskConfirmsRenewal);
    let must_write = turns_feed_on || renews || alignment.revision_min > revision || alignment.checkpoint.is_some();
    let is_barred = turns_feed_on && bars_feed(tx, revision);
    if is_barred || tx.state().awaits_slots() || (context.is_full && must_write && context.majority_has_room) {
        return Ok(Reply::Busy);
    } else if context.is_full && must_write {
        return Ok(Reply::Refused(Refusal::DiskFull));
    }
    // A full disk may not take the log entry, and reads would wait behind that.
    if !context.is_full {
        tx.keep_feed(Consumer::Watcher, alignment.kept_ms, revision).await?;
    }
    let slots = tx.slots();
    let memo = tx.memo::<CheckpointState>();
    if let Some(checkpoint) = alignment.checkpoint
        && slots.first == 0
    {
        store(tx, checkpoint).await;
    }
    let latest = match slots.first {
        0 => find(tx, NUMBER_MAX).await,
        _ => Checkpoint::default(),
    };
    let floor = tx.floor_for(Consumer::Watcher).await?.unwrap_or(0);
    raise(tx, alignment.revision_min);
    if let Some(checkpoint) = alignment.checkpoint {
        memo.covered.update(|covered| covered.max(checkpoint.start));
        memo.asks_at_ms.set(0);
    }
    let state = &mut *tx.state();
    Ok(Reply::Revisions(GroupRevisions {
        slots,
        revision: state.root.revision,
        closed: state.closed(),
        changed: memo.changed(state.root.revision),
        floor,
        latest,
    }))
}

/// True if the feed must not be turned on at this revision yet. A prepared transaction may be too large to log twice.
/// Or a writer that holds all slots may be taking a backup's mark (its point in history). That backup needs the feed
/// from the revision of its grant on, while the group has risen beyond that, as it does when a split begins.
fn bars_feed(tx: &Tx, revision: u64) -> bool {
    let state = &mut *tx.state();
    let group = state.group();
    group.prepared_txns.bars_feed()
        || (group.locks.has_writer_below(group.slots(), revision) && !active(Mutant::FeedBeginsAboveBackup))
}

fn name_of(since: u64) -> Name {
    names::feed_record(TOPIC, since, 0)
}

fn read(name: &[u8], record: &[u8]) -> Option<(u64, StoredCheckpoint)> {
    Some((names::split_feed_record(name)?.revision, decode(record)?))
}

/// The latest checkpoint that applies to a revision. Every earlier one applies too, so a damaged one is skipped.
pub(crate) async fn find(tx: &Tx, revision: u64) -> Checkpoint {
    let mut walk = Walk::backwards(name_of(0), name_of(revision + 1), 1);
    while let Some((name, record)) = walk.next(tx).await {
        if let Some((since, StoredCheckpoint { start, .. })) = read(&name, &record) {
            return Checkpoint { since, start };
        }
    }
    Checkpoint::default()
}

async fn store(tx: &Tx, Checkpoint { since, start }: Checkpoint) {
    if find(tx, since).await.start >= start {
        return;
    }
    let time_ms = tx.state().running_ms();
    let memo = tx.memo::<CheckpointState>();
    let kept_ms = tx.state().root.feed.kept_ms.max(KEPT_MS_MIN);
    let mut walk = Walk::new(name_of(memo.oldest.get()), name_of(since), DELETED_MAX + 1);
    let mut earlier = None;
    for _ in 0..=DELETED_MAX {
        let Some((name, record)) = walk.next(tx).await else {
            break;
        };
        let stored = read(&name, &record);
        // An idle bucket keeps handing out revisions that need an old checkpoint, so a checkpoint ages only from when
        // the next one was made.
        if (stored.as_ref()).is_some_and(|(_, next)| next.time_ms.saturating_add(kept_ms) >= time_ms) {
            break;
        }
        if let Some(earlier) = earlier.replace(name) {
            tx.delete(earlier);
            memo.oldest.update(|oldest| stored.map_or(oldest, |(since, _)| since));
        }
    }
    tx.put(name_of(since), encode(&StoredCheckpoint { start, time_ms }));
}

/// Limits the rate of checkpoints, however many groups ask for them.
pub(crate) fn take_permit(tx: &Tx) -> Reply {
    let now_ms = tx.context().time_ms;
    let memo = tx.memo::<CheckpointState>();
    tx.state().write_set.is_provisional = true;
    let until_ms = memo.permits_until_ms.get().max(now_ms) + EVERY_MS;
    if until_ms - now_ms > BURST * EVERY_MS {
        return Reply::Busy;
    }
    memo.permits_until_ms.set(until_ms);
    Reply::Done
}

/// True if the sweep is to ask for a checkpoint. The bucket of the DynamoDB tables needs none: it has a feed for its
/// backups, but no watchers.
#[inline]
pub(crate) fn wants_checkpoint(tx: &Tx) -> bool {
    if !tx.is_split() || !tx.state().root.feed.is_on() {
        return false;
    }
    let context = tx.context();
    let memo = tx.memo::<CheckpointState>();
    let is_uncovered = memo.changed(tx.last_revision()) > memo.covered.get();
    is_uncovered && context.time_ms >= memo.asks_at_ms.get() && !context.has_tables
}

/// The sweep's task: has the node start a checkpoint if one is wanted. It fails while the group has to ask again.
pub(crate) async fn ask_for_checkpoint(tx: &Tx) -> SweepResult {
    if !tx.is_split() {
        return Ok(SweepProgress::Done);
    }
    let memo = tx.memo::<CheckpointState>();
    let is_awaited = memo.asks_at_ms.get() > 0;
    let is_wanted = wants_checkpoint(tx);
    if !is_awaited {
        tx.report_item(&REQUEST, Ok(()));
    } else if is_wanted {
        let cause = "not all groups of the bucket answer, or their disks are full";
        tx.report_item(&REQUEST, Err(&SweepError::Other(cause.to_owned())));
    }
    if is_wanted {
        memo.asks_at_ms.set(tx.context().time_ms + EVERY_MS / 2);
        tx.run_apart(Call::Checkpoint.job());
    }
    Ok(SweepProgress::Done)
}
