//! Durability checker: an acknowledged write is there at the end, unless it was replaced, it has expired, or every copy
//! was destroyed. In a bucket with siblings, it is replaced by a put that had seen it and may have been applied. In a
//! last-write-wins bucket (a *register*), it is replaced by one with a greater timestamp.

use crate::checkers::{Violation, clearing};
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::contexts::clock_of;
use crate::history::puts::{KeyId, PutHistory, PutId, WriteFate};
use crate::history::reads::Shown;
use crate::world::World;

/// Judges what a read of a key showed at the end of the run.
pub(crate) fn check(history: &History, key: KeyId, shown: &Shown, world: &World) -> Result<(), Violation> {
    for &id in &history.keys[key].puts {
        let put = &history.puts[id];
        if put.fate != WriteFate::Acknowledged {
            continue;
        }
        let verdict = if history.keys[key].keeps_siblings() {
            check_sibling(history, id, shown, world.now_us)
        } else {
            check_register(history, id, shown, world)
        };
        if verdict.is_err() && !put.may_be_gone(&world.coverage) {
            return verdict;
        }
    }
    Ok(())
}

fn check_sibling(history: &History, id: PutId, shown: &Shown, now_us: u64) -> Result<(), Violation> {
    let put = &history.puts[id];
    let is_there = put.is_delete || shown.puts.contains(&id);
    if is_there || put.may_have_expired(now_us) || history.was_seen(id) {
        return Ok(());
    }
    Violation::new(
        "durability",
        format!(
            "put {id} of {:?} was acknowledged and is gone; a read shows {:?}",
            history.keys[put.key].name, shown.puts
        ),
    )
}

fn check_register(history: &History, id: PutId, shown: &Shown, world: &World) -> Result<(), Violation> {
    let put = &history.puts[id];
    let key = &history.keys[put.key];
    let stands = shown.context.as_ref().and_then(clock_of);
    if shown.puts.contains(&id) {
        return Ok(());
    }
    if stands < put.clock() {
        return Violation::new(
            "durability",
            format!(
                "put {id} of {:?} has timestamp {:?}, but {stands:?} stands",
                key.name,
                put.clock()
            ),
        );
    }
    let others = || key.puts.iter().map(|&other| &history.puts[other]);
    // With overlapping quorums the later put saw the earlier one, whatever the clocks said.
    let must_lose = |other: &PutHistory| {
        other.fate == WriteFate::Acknowledged
            && other.ended_us < put.started_us
            && other.w + put.w > key.n
            && other.strict
            && put.strict
            && key.is_synced()
            && !(world.coverage).grants(Excuse::LossSinceWrite, key.has_loss_since(other.started_us))
    };
    if let Some(&winner) = shown.puts.first() {
        if must_lose(&history.puts[winner]) {
            return Violation::new(
                "durability",
                format!(
                    "put {id} of {:?} lost to {:?}, which was acknowledged before it began",
                    key.name, shown.puts
                ),
            );
        }
        return Ok(());
    }
    let may_be_deleted = put.is_delete
        || others().any(|other| other.is_delete && other.may_exist() && !must_lose(other))
        || others().any(|other| other.may_have_expired(world.now_us) && other.may_exist())
        || clearing::may_be_cleared(history, id, world);
    if may_be_deleted {
        return Ok(());
    }
    Violation::new(
        "durability",
        format!(
            "put {id} of {:?} was acknowledged, nobody deleted the key, and it is gone",
            key.name
        ),
    )
}
