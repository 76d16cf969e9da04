//! A group's part in watches, backups and restores.
//!
//! A group has *closed* a revision if its own revision is that high, and no lock that a writer holds was granted below
//! it. No further change will then get that revision or a lower one. Feed records stay in the group that wrote them,
//! even when a split moves their slots.

use crate::feed::language::{self, RESTORE_STEP, is_due};
use crate::model::error::Result;
use crate::model::feed::calls::{CopiedPage, Refusal};
use crate::model::feed::records::{FEED_SIGNAL, Position, Record, Topic};
use crate::model::feed::window::Consumer;
use crate::model::head::{Head, retimed};
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name, Owner};
use crate::model::page::Write;
use crate::model::root::{Restored, Root};
use crate::model::transfer::is_shipped;
use crate::mutants::{Mutant, active};
use crate::participant::checkpoints;
use crate::protocol::requests::Reply;
use crate::state::group::Rebuild;
use crate::state::leader::State;
use crate::strays::stray_id;
use crate::tx::Tx;

/// A restore passes through rising *stages*. This is the stage of a group that has loaded all records, and is
/// rebuilding its key count and its expiry index.
const REBUILDING: u64 = Restored::FINISHED - 1;
/// A reply has about this many bytes of feed, plus the rest of the last revision. The reader holds one for each group.
const TAIL_BYTES: usize = 128 << 10;

pub(crate) async fn tail(tx: &Tx, consumer: Consumer, after: u64, revision_min: u64) -> Result<Reply> {
    if tx.state().awaits_slots() {
        return Ok(Reply::Busy);
    }
    match tx.floor_for(consumer).await? {
        Some(floor) if after >= floor => {}
        floor => {
            let floor = floor.unwrap_or(tx.last_revision());
            return Ok(Reply::Refused(Refusal::TooOld { floor }));
        }
    }
    // Raising the revision is a write. A full disk may not take its log entry, and reads would wait behind that.
    if !tx.context().is_full {
        checkpoints::raise(tx, revision_min);
    }
    let slots = tx.slots();
    let revision = tx.last_revision();
    let mut closed = tx.state().closed();
    if revision <= after {
        tx.state().write_set.signals.waits.push(FEED_SIGNAL);
    }
    let mut records = Vec::new();
    let mut bytes = 0;
    let mut next = Position::after(after);
    'pages: while next.revision <= closed {
        let page = tx.records(Topic::BUCKET, next, PAGE_RECORDS_MAX / 4).await?;
        for record in page.records {
            let at = record.position.revision;
            let last = records.last().map(|last: &Record| last.position.revision);
            if at > closed || (bytes >= TAIL_BYTES && last < Some(at)) {
                closed = closed.min(at - 1);
                break 'pages;
            }
            bytes += record.payload.len();
            records.push(record);
        }
        if page.is_last {
            break;
        }
        next = page.next;
    }
    if let Err(refusal) = tx.check_age(consumer, &records) {
        return Ok(Reply::Refused(refusal));
    }
    Ok(Reply::Tail {
        slots,
        revision,
        closed,
        records,
    })
}

pub(crate) async fn records(tx: &Tx, first: u16, from: Name, end: Option<Name>) -> Reply {
    let own = tx.state().group().slots();
    if !own.contains(first) {
        return if own.is_empty() {
            Reply::Busy
        } else {
            Reply::Moved(own.end)
        };
    }
    let is_own = |name: &Name| match names::owner_of(name) {
        Owner::Slot(slot) => (first..own.end).contains(&slot) && is_shipped(name),
        owner => owner == Owner::Everywhere && first == 0,
    };
    let CopiedPage { page, has_lost } = language::page(tx, from, end, is_own).await;
    if has_lost {
        Reply::PageWithLoss(page, own.end)
    } else {
        Reply::Page(page, own.end)
    }
}

pub(crate) fn load(state: &mut State, stage: u64, writes: Vec<Write>) -> Reply {
    let own = state.group().slots();
    let is_foreign = |(name, _): &Write| matches!(names::owner_of(name), Owner::Slot(slot) if !own.contains(slot));
    match is_due(&state.root, stage) {
        _ if state.context.is_full => return Reply::Refused(Refusal::DiskFull),
        _ if writes.iter().any(is_foreign) => return Reply::Moved(own.end),
        Err(refusal) => return Reply::Refused(refusal),
        Ok(false) => return Reply::Done,
        Ok(true) => {
            state.root.restored.stage = stage;
            state.root.bytes = None;
            state.count = None;
        }
    }
    language::write_loaded(state, writes);
    Reply::Done
}

/// Rebuilds the key count and the expiry index for one page of the restored records, and ends the restore after the
/// last. The records come from groups with other clocks, so expiries are recomputed from their wall-clock times.
pub(crate) async fn finish(tx: &Tx, stage: u64, flushes: u64, revision: u64) -> Reply {
    let root = tx.state().root;
    if root.restored.stage == Restored::FINISHED {
        return Reply::Done;
    } else if root.restored.stage != REBUILDING && is_due(&root, stage) != Ok(true) {
        return Reply::Refused(Refusal::Malformed);
    }
    let Rebuild { from, mut keys } = tx.state().group().rebuild.clone();
    let (range, after) = names::data_from(from, PAGE_RECORDS_MAX);
    let page = tx.scan(range).await;
    let state = &mut *tx.state();
    state.root.restored.stage = REBUILDING;
    state.root.flushes = flushes;
    state.root.bytes = None;
    let time_ms = state.context.time_ms;
    let wall_ms = state.context.wall_ms;
    for (name, record) in page.records {
        let is_flushed = ![0, state.root.generation()].contains(&names::generation_of(&name));
        if is_flushed && !active(Mutant::RestoreCountsFlushed) {
            state.write_set.write(name, None);
        } else if names::is_head(&name) {
            keys += 1;
            state.root.has_strays |= stray_id(&name, &record).is_some();
            let record = retimed(&name, record, |expiry| {
                time_ms.saturating_add(expiry.wall_ms).saturating_sub(wall_ms)
            });
            if let Some(expiry) = Head::decode(&record).and_then(|head| head.expiry) {
                state.replace_expiry(&name[8..], None, Some(expiry.at_ms));
                state.write_set.write(name, Some(record));
            }
        }
    }
    if let Some(from) = page.next.or(after) {
        state.group().rebuild = Rebuild { from, keys };
        return Reply::More(Name::new());
    }
    let revision_min = revision + RESTORE_STEP;
    let root = Root {
        revision: revision_min + state.context.revision_min,
        keys,
        flushes_swept: flushes,
        restored: Restored {
            stage: Restored::FINISHED,
            revision_min,
            ..state.root.restored
        },
        ..state.root
    };
    state.begin_anew(root);
    Reply::Done
}
