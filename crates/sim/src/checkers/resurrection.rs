//! Resurrection checker: a value that an acknowledged put or delete had seen, and so replaced, does not come back. Nor
//! does one whose tombstone was collected. In an `lww` bucket an acknowledged `DEL` leaves a tombstone, so that an
//! earlier write which it has not seen can't come later.

use torc_core::base::time::{Hlc, Wall};
use torc_core::model::bucket::Conflict;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;

use crate::checkers::Violation;
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::contexts::clock_of;
use crate::history::puts::{KeyId, PutId, WriteFate};
use crate::history::reads::Shown;
use crate::setup::FaultKind;
use crate::world::World;
use crate::world::clock::{DRIFT_MS_MAX, EPOCH_MS};

/// Judges what a read of a key showed at the end of the run.
pub(crate) fn check(history: &History, key: KeyId, shown: &Shown, world: &World) -> Result<(), Violation> {
    let info = &history.keys[key];
    let clock = shown.context.as_ref().and_then(clock_of);
    if let (Some(&old), Some(clock)) = (shown.puts.first(), clock) {
        if info.buried.contains(&(old, clock.0)) {
            let what = format!(
                "put {old} of {:?} is there again, after its tombstone was collected",
                info.name
            );
            return Violation::new("resurrection", what);
        }
        if info.unburied.contains(&(old, clock.0)) {
            world.coverage.excuse(Excuse::OnlyReplicaRolledBack);
        }
    }
    for &id in &info.puts {
        let put = &history.puts[id];
        if put.fate != WriteFate::Acknowledged {
            continue;
        }
        let mut returned = put.saw.iter().filter(|old| shown.puts.contains(old));
        if let Some(old) = returned.find(|old| !may_return(history, (**old, clock), id, world)) {
            let what = format!(
                "put {id} of {:?} had replaced put {old}, which is there again",
                info.name
            );
            return Violation::new("resurrection", what);
        }
    }
    Ok(())
}

/// True if something excuses that a put shows, in an `lww` bucket with this clock, although another has replaced it.
fn may_return(history: &History, (old, clock): (PutId, Option<Hlc>), replacer: PutId, world: &World) -> bool {
    let coverage = &world.coverage;
    let put = &history.puts[replacer];
    if coverage.grants(Excuse::AllCopiesLost, put.is_void && !put.is_collected) {
        return true;
    }
    let key = &history.keys[put.key];
    if !key.keeps_siblings() {
        return coverage.grants(Excuse::StampedAgain, clock > put.sent.as_ref().and_then(clock_of));
    }
    // After a loss, a pruned context can't show whether the replacing put has survived.
    let is_unknown = key.lost_at_us.is_some() && history.was_pruned(replacer);
    let is_another_name = history.puts[old].has_lost_name && history.puts[old].dots.len() > 1;
    coverage.grants(Excuse::ContextPruned, history.was_pruned(old) || is_unknown)
        || coverage.grants(Excuse::ReplacementForgotten, put.is_cover_void)
        || coverage.grants(Excuse::RequestIdLost, is_another_name)
}

/// Judges a `DEL` that was sent at `sent_us` and is acknowledged just now. Some store or hint must hide all that a
/// right clock has stamped before.
pub(crate) fn check_deleted(head: &RecordKey, sent_us: u64, world: &World) -> Result<(), Violation> {
    let bucket = world.catalog.bucket(head.bucket());
    if bucket.is_none_or(|bucket| bucket.conflict != Conflict::Lww) {
        return Ok(());
    }
    let is_hidden_up_to = |clock: Hlc| {
        let hides = |record: &Record| record.as_lww().is_some_and(|record| record.cleared_at > clock);
        (0..world.hosts.len()).any(|host| {
            let stored = world
                .vouched_for(host, head)
                .into_iter()
                .chain(world.current(host, head));
            let kept = world.kept_for(host, head).map(|(_, record)| record);
            stored.map(AsRef::as_ref).chain(kept).any(hides)
        })
    };
    let sent_at = Wall(EPOCH_MS + sent_us / 1_000 - world.setup.skew_ms_max - DRIFT_MS_MAX);
    let has_wrong_clocks = world.setup.faults.contains(&FaultKind::ClockJump);
    if is_hidden_up_to(Hlc::at(sent_at))
        || (world.coverage).grants(
            Excuse::DeleteByWrongClock,
            has_wrong_clocks && is_hidden_up_to(Hlc::ZERO),
        )
    {
        return Ok(());
    }
    let what = format!("a DEL of {head:?} is acknowledged, and nobody has its tombstone");
    Violation::new("resurrection", what)
}
