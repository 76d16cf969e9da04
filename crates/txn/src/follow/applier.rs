//! Writes a source's records into its copy. Names get the copy's generation and salt, and expiries its time. Ids and
//! revisions stay, so a collection's records need no change.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::cleanups::CleanupTask;
use crate::model::codec::{decode, encode, take_number};
use crate::model::feed::entries::writes_in;
use crate::model::follow::calls::{Batch, Denial, ReachedMark};
use crate::model::follow::state::{Progress, Staged, Standby};
use crate::model::head::retimed;
use crate::model::job::Job;
use crate::model::limits::KEY_BYTES_MAX;
use crate::model::names::{self, Name};
use crate::model::page::Write;
use crate::model::role::Role;
use crate::model::root::GENERATIONS;
use crate::model::script_records::{self, SHA_BYTES, Shelf};
use crate::model::slots::slot_of;
use crate::mutants::{Mutant, active};
use crate::scripts;
use crate::state::leader::COVERED_BY_RESCUE;
use crate::strays::stray_id;
use crate::tx::Tx;

/// No transaction has more parts: it writes 80 MiB at most.
const STAGED_PARTS_MAX: u32 = 256;

type Verdict = Result<(), Denial>;

/// What a batch writes. A staged part is stored like this.
#[derive(Serialize, Deserialize)]
struct Part {
    flushes: bool,
    /// The first slot of each of the source's groups, and how far the copy's time is ahead of that group's.
    leads_ms: Vec<(u16, i64)>,
    writes: Bytes,
}

/// The keys whose heads a batch writes.
pub(super) fn keys_in(job: &Job) -> Vec<&[u8]> {
    let mut body = job.body();
    let mut left = body.slice().map_or(&[][..], |_| body.left());
    let next_name = || {
        let name = crate::model::codec::take_slice(&mut left)?;
        let length = take_number(&mut left)?.saturating_sub(1);
        left.split_off(..usize::try_from(length).ok()?).map(|_| name)
    };
    let heads = std::iter::from_fn(next_name).filter(|name| names::is_head(name));
    heads.filter_map(|name| name.get(8..)).collect()
}

/// Applies or stages a batch, unless that is done already.
pub(super) async fn apply(tx: &Tx, standby: &mut Standby, batch: Batch) -> Verdict {
    let context = tx.context();
    if batch.number <= standby.batches && !active(Mutant::LateBatchApplies) {
        return Ok(());
    } else if batch.number > standby.batches + 1 {
        return Err(Denial::Rescued);
    } else if standby.staged.stored >= STAGED_PARTS_MAX {
        return Err(Denial::Malformed);
    } else if context.is_full {
        return Err(Denial::DiskFull);
    }
    check_not_rescued(tx, standby)?;
    let lead = |&(first, time_ms): &(u16, u64)| (first, context.time_ms.wrapping_sub(time_ms).cast_signed());
    let part = Part {
        flushes: batch.flushes,
        leads_ms: batch.clocks.iter().map(lead).collect(),
        writes: batch.writes,
    };
    match batch.progress {
        Some(progress) if standby.staged.stored == 0 => {
            write_part(tx, &part).await?;
            advance(tx, standby, progress);
        }
        None if active(Mutant::LargeTransactionTorn) => write_part(tx, &part).await?,
        progress => {
            // A part that could never be applied would stop the bucket for good.
            checked_writes(&part)?;
            tx.put(names::staged_part(standby.staged.stored), encode(&part));
            standby.staged.stored += 1;
            standby.staged.progress = progress;
        }
    }
    if let Some(mark) = batch.mark {
        take_over(tx, standby, mark);
    }
    standby.batches = standby.batches.max(batch.number);
    standby.heard_ms = context.wall_ms;
    Ok(())
}

/// Applies the next part of a transaction whose parts are all stored. Clients read nothing between two parts.
pub(super) async fn apply_staged(tx: &Tx, standby: &mut Standby) -> Verdict {
    let name = names::staged_part(standby.staged.applied);
    let part = tx.get(&name).await.and_then(|stored| decode(&stored));
    write_part(tx, &part.ok_or(Denial::Malformed)?).await?;
    tx.delete(name);
    standby.staged.applied += 1;
    if standby.staged.applied < standby.staged.stored {
        tx.state().take_role(Role::Loading);
    } else if let Some(progress) = std::mem::take(&mut standby.staged).progress {
        advance(tx, standby, progress);
    }
    Ok(())
}

/// Deletes the parts of a transaction whose last part has not come.
pub(super) fn drop_staged(tx: &Tx, standby: &mut Standby) {
    let Staged { stored, .. } = std::mem::take(&mut standby.staged);
    (0..stored).for_each(|index| tx.delete(names::staged_part(index)));
}

/// A rescue takes one group back in time, and makes its revisions jump. In an unsplit copy the progress goes back too.
pub(super) fn check_not_rescued(tx: &Tx, standby: &Standby) -> Verdict {
    let has_jumped = tx.last_revision() > standby.revision + COVERED_BY_RESCUE;
    if has_jumped && tx.is_coordinated() {
        return Err(Denial::Rescued);
    }
    Ok(())
}

fn advance(tx: &Tx, standby: &mut Standby, progress: Progress) {
    let mut state = tx.state();
    state.raise(progress.revision);
    state.root.has_strays = progress.may_have_strays;
    state.take_role(progress.complete_ms.map_or(Role::Loading, |_| Role::Standby));
    standby.revision = state.root.revision;
    standby.progress = progress;
}

fn take_over(tx: &Tx, standby: &mut Standby, mark: ReachedMark) {
    let state = &mut *tx.state();
    standby.current_ms = state.context.wall_ms.saturating_sub(mark.age_ms);
    state.root.take_guarantees(mark.guarantees);
    state.root.expiry_held_until_ms = match mark.expiry_held_ms {
        0 => 0,
        held_ms => state.context.time_ms.saturating_add(held_ms),
    };
}

/// True for the name of a record that a copy takes from its source. It derives the others, or has its own.
pub(super) fn is_followed(name: &[u8]) -> bool {
    let is_known = match script_records::space_of(name) {
        Some(script_records::TEXTS) => name.len() == 8 + SHA_BYTES,
        Some(space) => !script_records::SPACES.contains(&space),
        None if names::is_head(name) => name.len() <= 8 + KEY_BYTES_MAX,
        None if names::generation_of(name) > 0 => !names::is_expiry(name),
        None => name.starts_with(names::CLEANUPS) || names::is_request(name),
    };
    is_known && names::is_name(name)
}

fn checked_writes(part: &Part) -> Result<Vec<Write>, Denial> {
    let writes = writes_in(&part.writes).filter(|writes| writes.iter().all(|(name, _)| is_followed(name)));
    writes.ok_or(Denial::Malformed)
}

async fn write_part(tx: &Tx, part: &Part) -> Verdict {
    let writes = checked_writes(part)?;
    if part.flushes && !active(Mutant::FlushNotFollowed) {
        let mut state = tx.state();
        if state.root.flushes + 1 >= state.root.flushes_swept + GENERATIONS {
            return Err(Denial::DiskFull);
        }
        let flushes = state.root.flushes + 1;
        let revision = state.revision();
        state.flush_to(flushes, revision);
    }
    for (name, record) in writes {
        if script_records::is_cached(&name) {
            keep_script(tx, name.slice(8..), record).await?;
            continue;
        }
        let (name, record) = translated(tx, part, name, record)?;
        // A transaction's groups derive their counts and their expiry indexes when they apply it.
        if tx.is_coordinated() {
            tx.state().write(name, record);
            tx.work(1).await;
        } else {
            let old = tx.get_to_replace(&name).await;
            let revision = tx.revision();
            tx.state().adopt(name, old, record, revision);
        }
    }
    Ok(())
}

fn translated(tx: &Tx, part: &Part, name: Name, record: Option<Bytes>) -> Result<Write, Denial> {
    let state = &mut *tx.state();
    let generation = state.root.generation();
    if names::is_head(&name) {
        let key = &name[8..];
        let is_stray = |record: &Bytes| stray_id(&name, record).is_some();
        if state.has_several_groups() && record.as_ref().is_some_and(is_stray) {
            return Err(Denial::Split);
        }
        let lead_ms = || {
            let slot = slot_of(key);
            let group = part.leads_ms.iter().rfind(|(first, _)| *first <= slot);
            match group {
                Some((_, lead_ms)) if !active(Mutant::SourceTimeKept) => *lead_ms,
                _ => 0,
            }
        };
        let record =
            record.map(|record| retimed(&name, record, |expiry| expiry.at_ms.saturating_add_signed(lead_ms())));
        Ok((state.scratch.copy(&state.root.head_name(key)), record))
    } else if names::generation_of(&name) > 0 {
        Ok(([&generation.to_be_bytes(), &name[2..]].concat().into(), record))
    } else if name.starts_with(names::CLEANUPS)
        && let Some(task) = record.as_ref().and_then(CleanupTask::decode)
    {
        // The name at which the task continues has the source's generation.
        Ok((name, Some(CleanupTask::new(generation, task.id).encode())))
    } else {
        Ok((name, record))
    }
}

/// The copy has a script cache of its own, since its readers add to it. So only new texts are taken.
async fn keep_script(tx: &Tx, sha: Bytes, record: Option<Bytes>) -> Verdict {
    let Some((shelf, text)) = record.as_ref().and_then(Shelf::with_text) else {
        return Ok(());
    };
    if scripts::find(tx, &sha).await.is_none_or(|(known, _)| known < shelf) {
        let kept = scripts::keep(tx, shelf, &sha, &text, None).await;
        kept.map_err(|_| Denial::Malformed)?;
    }
    Ok(())
}
