//! FLUSHDB checker. Where quorums overlap, a *clear* (one FLUSHDB) hides what was acknowledged before it began,
//! whichever clock gave that write its timestamp, and hides nothing that begins after it was acknowledged. This is
//! promised only among *strict* requests, for whose quorums only the key's own replicas count.

use crate::checkers::Violation;
use crate::checkers::quorums::StrictRead;
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::keys::KeyHistory;
use crate::history::puts::{Flush, KeyId, PutHistory, PutId, WriteFate};
use crate::world::World;

/// Judges what a strict read showed.
pub(crate) fn check_read(history: &History, key: KeyId, read: &StrictRead, world: &World) -> Result<(), Violation> {
    let info = &history.keys[key];
    if info.keeps_siblings() {
        return Ok(());
    }
    if read.shown.puts.is_empty() {
        check_hidden(history, key, read, world)?;
    }
    for &id in &read.shown.puts {
        let flush = history.flushes.iter().find(|flush| {
            let is_read_after = flush.ended_us < read.started_us && flush.w + read.r > info.n;
            is_read_after && hides(flush, &history.puts[id], info, world)
        });
        if let Some(flush) = flush {
            return Violation::new(
                "clearing",
                format!(
                    "a strict read of {:?} shows put {id}, acknowledged before a clear that took from {:.6} to {:.6}",
                    info.name,
                    flush.started_us as f64 / 1e6,
                    flush.ended_us as f64 / 1e6
                ),
            );
        }
    }
    Ok(())
}

/// Judges a read that shows nothing. Every put that was acknowledged before it must have been deleted, expired or
/// cleared.
fn check_hidden(history: &History, key: KeyId, read: &StrictRead, world: &World) -> Result<(), Violation> {
    let info = &history.keys[key];
    let puts = || info.puts.iter().map(|&id| &history.puts[id]);
    if puts().any(|put| put.is_delete || put.ttl_ms.is_some()) {
        return Ok(());
    }
    let is_owed = |id: &&PutId| {
        let put = &history.puts[**id];
        let is_seen = put.fate == WriteFate::Acknowledged && put.strict && put.ended_us < read.started_us;
        is_seen
            && put.w + read.r > info.n
            && !may_be_cleared(history, **id, world)
            && !put.may_be_missed(&world.coverage)
            && !(world.coverage).grants(Excuse::LossSinceWrite, info.has_loss_since(put.started_us))
    };
    match info.puts.iter().find(is_owed) {
        Some(id) => Violation::new(
            "clearing",
            format!(
                "a strict read of {:?} shows nothing, and put {id} was acknowledged after every clear",
                info.name
            ),
        ),
        None => Ok(()),
    }
}

/// True if some clear may have hidden a put that was acknowledged: any that may have been applied and was not over when
/// the put began.
#[must_use]
pub(crate) fn may_be_cleared(history: &History, id: PutId, world: &World) -> bool {
    let put = &history.puts[id];
    let key = &history.keys[put.key];
    history.flushes.iter().any(|flush| {
        let was_over = flush.fate == WriteFate::Acknowledged
            && flush.ended_us < put.started_us
            && flush.is_strict
            && put.strict
            && flush.w + put.w > key.n
            && !world.coverage.grants(Excuse::ClearLost, flush.is_void)
            && !(world.coverage).grants(Excuse::LossSinceWrite, key.has_loss_since(flush.started_us));
        flush.fate != WriteFate::NotApplied && !was_over
    })
}

/// True if the clear must hide the put: the put was acknowledged before the clear began, by replicas of which the clear
/// has asked at least one.
fn hides(flush: &Flush, put: &PutHistory, key: &KeyHistory, world: &World) -> bool {
    flush.fate == WriteFate::Acknowledged
        && flush.is_strict
        && put.fate == WriteFate::Acknowledged
        && put.strict
        && put.ended_us < flush.started_us
        && put.w + flush.r > key.n
        // A repeated request may be applied again later, by a replica that knows of no answer to it.
        && !world.coverage.grants(Excuse::StampedAgain, put.attempts > 1)
        && !world.coverage.grants(Excuse::ClearLost, flush.is_void)
        && !(world.coverage).grants(Excuse::LossSinceWrite, key.has_loss_since(put.started_us))
}
