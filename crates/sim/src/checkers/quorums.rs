//! Quorum overlap checker. A request is *strict* if only the key's own replicas count for its quorum. Of n replicas, a
//! read waits for r and a write for w. A strict read with r + w > n sees every strict write that was acknowledged
//! before it began, or a write that replaced it. It also sees everything that an earlier strict read returned.

use torc_core::base::time::Hlc;

use crate::checkers::Violation;
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::contexts::clock_of;
use crate::history::puts::{KeyId, PutId, WriteFate};
use crate::history::reads::Shown;
use crate::world::World;

/// A strict read that was answered.
#[derive(Clone, Debug)]
pub(crate) struct StrictRead {
    /// When it began.
    pub started_us: u64,
    /// When it was answered.
    pub ended_us: u64,
    /// How many replicas it waited for.
    pub r: u8,
    /// What it showed.
    pub shown: Shown,
}

impl StrictRead {
    fn clock(&self) -> Option<Hlc> {
        self.shown.context.as_ref().and_then(clock_of)
    }
}

/// Judges a strict read by the puts and strict reads before it, and adds it to `earlier`, which is sorted by the clocks
/// that the reads showed.
pub(crate) fn check(
    history: &History,
    key: KeyId,
    read: StrictRead,
    earlier: &mut Vec<StrictRead>,
    world: &World,
) -> Result<(), Violation> {
    check_puts(history, key, &read, world)?;
    let info = &history.keys[key];
    if info.keeps_siblings() {
        // An earlier read no longer matters once all that it showed has been replaced.
        earlier.retain(|before| before.shown.puts.iter().any(|id| info.lookup.standing.contains(id)));
    }
    let place = earlier.partition_point(|before| before.clock() <= read.clock());
    check_reads(
        history,
        key,
        &read,
        &earlier[if info.keeps_siblings() { 0 } else { place }..],
        world,
    )?;
    earlier.insert(place, read);
    Ok(())
}

fn check_puts(history: &History, key: KeyId, read: &StrictRead, world: &World) -> Result<(), Violation> {
    let info = &history.keys[key];
    let later = info.lookup.by_clock.range((read.clock(), 0)..).map(|put| &put.1);
    for &id in info.lookup.standing.iter().chain(later) {
        let put = &history.puts[id];
        let is_promised = put.fate == WriteFate::Acknowledged
            && put.strict
            && put.ended_us < read.started_us
            && put.w + read.r > info.n;
        if is_promised && !sees(history, key, id, read) && !put.may_be_missed(&world.coverage) {
            return Violation::new(
                "quorums",
                format!(
                    "a strict read of {:?} at r={} shows {:?} and not put {id}, acknowledged before at w={}, n={}",
                    info.name, read.r, read.shown.puts, put.w, info.n
                ),
            );
        }
    }
    Ok(())
}

fn check_reads(
    history: &History,
    key: KeyId,
    read: &StrictRead,
    earlier: &[StrictRead],
    world: &World,
) -> Result<(), Violation> {
    let info = &history.keys[key];
    for before in earlier
        .iter()
        .filter(|before| before.ended_us < read.started_us && before.r <= read.r)
    {
        let has_fallen = if info.keeps_siblings() {
            before.shown.puts.iter().any(|&id| !sees(history, key, id, read))
        } else {
            read.clock() < before.clock()
        };
        if has_fallen && !(world.coverage).grants(Excuse::LossSinceRead, info.has_loss_since(before.started_us)) {
            return Violation::new(
                "quorums",
                format!(
                    "a strict read of {:?} shows {:?}, an earlier one showed {:?}",
                    info.name, read.shown.puts, before.shown.puts
                ),
            );
        }
    }
    Ok(())
}

fn sees(history: &History, key: KeyId, id: PutId, read: &StrictRead) -> bool {
    let put = &history.puts[id];
    if !history.keys[key].keeps_siblings() {
        return read.clock() >= put.clock();
    }
    put.is_delete || read.shown.puts.contains(&id) || put.may_have_expired(read.ended_us) || history.was_seen(id)
}
