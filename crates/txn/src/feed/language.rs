//! Runs the calls of watchers, backups and restores at the leader of an unsplit bucket: they read the change feed or
//! pages of records, load a backup, or take a *mark*, a point in the bucket's history.

use std::rc::Rc;

use bytes::Bytes;

use crate::language::Language;
use crate::model::error::{Error, Result};
use crate::model::feed::calls::{BackupPoint, Call, CopiedPage, Refusal};
use crate::model::feed::entries::writes_in;
use crate::model::feed::records::{FEED_SIGNAL, PAGE_BYTES, Position, Topic};
use crate::model::feed::window::{Consumer, WatchWindow};
use crate::model::job::{FEED_LANGUAGE, Job, LanguageId};
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name};
use crate::model::page::{Page, Write};
use crate::model::redirect::{Need, Obstacle};
use crate::model::role::Role;
use crate::model::root::{Restored, Root};
use crate::model::transfer::slotted_from;
use crate::mutants::{Mutant, active};
use crate::state::leader::State;
use crate::tx::{PassedLoss, Tx};

/// A restored bucket's revisions begin so far above the backup's: a month of 100,000 writes a second, which its
/// original may have taken since.
pub const RESTORE_STEP: u64 = 1 << 38;

pub(crate) struct FeedLanguage;

impl Language for FeedLanguage {
    const ID: LanguageId = FEED_LANGUAGE;

    fn check(&self, job: Job) -> Option<Job> {
        Call::of(&job).map(|_| job)
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> Result<()> {
        if tx.is_split() {
            // The caller's node has yet to hear that the bucket is split. It retries until it has, and asks each group.
            tx.state().record_obstacle(Some(Obstacle::Needs(Need::Slot(0))));
            return Err(Error::OutOfReach);
        }
        let mut reply = vec![0];
        let done = match Call::of(job).ok_or(Error::Malformed)? {
            Call::Mark { kept_ms } => mark(&tx, Consumer::Backup, kept_ms, &mut reply).await,
            Call::Watch { kept_ms } => mark(&tx, Consumer::Watcher, kept_ms, &mut reply).await,
            Call::Read(from) => read(&tx, Consumer::Backup, from, &mut reply).await,
            Call::Follow(from) => read(&tx, Consumer::Watcher, from, &mut reply).await,
            Call::Page(from) => {
                page(&tx, from, None, |_| true).await.encode(&mut reply);
                Ok(())
            }
            Call::PageBefore { from, end } => {
                page(&tx, from, Some(end), |_| true).await.encode(&mut reply);
                Ok(())
            }
            Call::Load { stage, writes } => load(&tx, stage, &writes),
            Call::Finish { stage, mark, revision } => finish(&mut tx.state(), stage, &mark, revision),
            Call::Raise(revision) => {
                tx.state().raise(revision);
                Ok(())
            }
            Call::Close(fence) => {
                tx.state().store_fence(fence);
                Ok(())
            }
            Call::Open { .. } | Call::Rewind(_) | Call::Checkpoint => Err(Refusal::Malformed),
        };
        tx.reply(|out, _| {
            match done {
                Ok(()) => out.append(&mut reply),
                Err(refusal) => refusal.encode(out),
            }
            true
        })
    }

    fn refuse(&self, error: Error, replies: &mut Vec<u8>) {
        Refusal::from(error).encode(replies);
    }
}

async fn mark(tx: &Tx, consumer: Consumer, kept_ms: u64, reply: &mut Vec<u8>) -> std::result::Result<(), Refusal> {
    let context = tx.context();
    if tx.state().root.role == Role::Loading {
        return Err(Refusal::Unreadable);
    }
    tx.keep_feed(consumer, kept_ms, tx.last_revision()).await?;
    let time_ms = tx.state().running_ms();
    let root = &mut tx.state().root;
    let is_dated = context.may_split && root.feed.is_on();
    let wall_ms = if is_dated {
        root.feed.date(&context)
    } else {
        context.wall_ms
    };
    // A restore takes nothing of the feed's state, so the window is no reason for a backup to have a newer form.
    let mut saved = *root;
    saved.feed.window = WatchWindow::default();
    let point = BackupPoint {
        revision: root.revision,
        time_ms,
        wall_ms,
        root: saved.encode(),
    };
    point.encode(reply);
    Ok(())
}

async fn read(tx: &Tx, consumer: Consumer, from: Position, reply: &mut Vec<u8>) -> std::result::Result<(), Refusal> {
    let last = tx.last_revision();
    let floor = tx.floor_for(consumer).await?.ok_or(Refusal::TooOld { floor: last })?;
    if from.revision <= floor {
        return Err(Refusal::TooOld { floor });
    } else if from > Position::after(last) {
        return Err(Refusal::TooNew { last });
    }
    let records = tx.records(Topic::BUCKET, from, PAGE_RECORDS_MAX).await?;
    tx.check_age(consumer, &records.records)?;
    if records.is_last && records.records.is_empty() {
        tx.state().write_set.signals.waits.push(FEED_SIGNAL);
    }
    records.encode(reply);
    Ok(())
}

/// A page of the data, without the records that `is_wanted` refuses. From a name among the answers, it begins with the
/// results of writes with request ids.
pub(crate) async fn page(tx: &Tx, from: Name, end: Option<Name>, is_wanted: impl Fn(&Name) -> bool) -> CopiedPage {
    let is_wanted = |name: &Name| (names::is_data(name) || names::is_request(name)) && is_wanted(name);
    let (mut range, mut after) = if from.starts_with(names::ANSWERS) {
        slotted_from(from)
    } else {
        names::data_from(from, PAGE_RECORDS_MAX)
    };
    if let Some(end) = end.filter(|end| range.start < *end && *end < range.end) {
        range.end = end.clone();
        after = Some(end);
    }
    let (Page { mut records, next }, passed) = if tx.context().has_release_0_6 {
        tx.scan_past_lost(range).await
    } else {
        (tx.scan(range).await, PassedLoss::default())
    };
    // A write that the store does not show yet may have replaced a lost record.
    let is_lacking = |name: &Name| is_wanted(name) && records.binary_search_by_key(&name, |(name, _)| name).is_err();
    let has_lost = passed.has_gap || passed.names.iter().any(is_lacking);
    let mut bytes = 0;
    let cut = records.iter().position(|(name, value)| {
        bytes += name.len() + value.len();
        bytes - name.len() - value.len() >= PAGE_BYTES
    });
    let rest = cut.map(|cut| records.split_off(cut).swap_remove(0).0);
    let next = rest.or(next).or(after);
    records.retain(|(name, _)| is_wanted(name));
    let page = Page { records, next };
    CopiedPage { page, has_lost }
}

/// A restore numbers its batches by rising *stages*. True if a batch of this stage is to be applied; false if it is a
/// late retry that must change nothing.
pub(crate) fn is_due(root: &Root, stage: u64) -> std::result::Result<bool, Refusal> {
    match root.restored {
        Restored { stage: 0, .. } if root.keys > 0 || root.flushes > 0 => Err(Refusal::Malformed),
        restored => Ok(stage >= restored.stage || (active(Mutant::LateLoadApplies) && restored.is_loading())),
    }
}

fn load(tx: &Tx, stage: u64, writes: &Bytes) -> std::result::Result<(), Refusal> {
    let writes = writes_in(writes).filter(|writes| writes.iter().all(|(name, _)| names::is_data(name)));
    if stage == 0 {
        return Err(Refusal::Malformed);
    }
    let writes = writes.ok_or(Refusal::Malformed)?;
    let state = &mut *tx.state();
    if state.context.is_full {
        return Err(Refusal::DiskFull);
    }
    if is_due(&state.root, stage)? {
        state.root.restored.stage = stage;
        state.root.bytes = None;
        state.count = None;
        write_loaded(state, writes);
    }
    Ok(())
}

/// Writes the records of a backup. A head's name has a salted hash, and each bucket with slots has a salt of its own.
pub(crate) fn write_loaded(state: &mut State, writes: Vec<Write>) {
    for (mut name, record) in writes {
        if state.root.has_slots() && names::is_head(&name) && !active(Mutant::RestoreKeepsSalt) {
            let generation = names::generation_of(&name);
            let key = &name[8..];
            name = Bytes::copy_from_slice(&names::head(generation, state.root.hash(key), key));
        }
        state.write_set.write(name, record);
    }
}

fn finish(state: &mut State, stage: u64, mark: &BackupPoint, revision: u64) -> std::result::Result<(), Refusal> {
    let root = Root::decode(&mark.root).ok_or(Refusal::Malformed)?;
    if state.root.restored.stage == Restored::FINISHED {
        return Ok(());
    } else if !is_due(&state.root, stage)? || root.has_slot_names != state.root.has_slot_names {
        return Err(Refusal::Malformed);
    }
    let revision = root.revision.max(revision).saturating_add(RESTORE_STEP);
    // Ttls have kept running since the backup, so the time advances by the wall-clock time that has passed.
    let mark_ms = mark.time_ms.saturating_add(root.outages.total_ms());
    let time_ms = mark_ms.saturating_add(state.context.wall_ms.saturating_sub(mark.wall_ms));
    if revision.max(time_ms) >> 62 != 0 {
        return Err(Refusal::Malformed);
    }
    let restored = Restored {
        stage: Restored::FINISHED,
        revision_min: revision,
        time_shift_ms: time_ms.wrapping_sub(state.context.time_ms),
    };
    state.begin_anew(Root {
        salt: if root.has_slot_names {
            state.root.salt
        } else {
            root.salt
        },
        revision: revision + state.context.revision_min,
        bytes: None,
        feed: state.root.feed,
        outages: state.root.outages,
        fence: state.root.fence,
        role: Role::Open,
        restored,
        ..root
    });
    state.context.time_ms = time_ms;
    Ok(())
}
