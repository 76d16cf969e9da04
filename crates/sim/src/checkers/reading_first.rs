//! Checker of puts that *read first*: they bring no causal context, and replace what a quorum read finds (SET and DEL
//! of Redis in a bucket with siblings). A *strict* one, whose quorum counts only the key's replicas, replaces every
//! strict write that was acknowledged before it was sent, where its r and that write's w overlap.
//!
//! `causality` checks the converse: such a put replaces nothing that no read could have found when it was *stamped*
//! (given its dot, the id of its version), since the history counts only that as seen.

use std::collections::BTreeSet;
use std::sync::Arc;

use torc_core::model::causality::{Dot, Record};
use torc_core::model::key::RecordKey;

use crate::checkers::Violation;
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::puts::{KeyId, PutId, WriteFate};
use crate::history::reads::payload_of;
use crate::history::stamps::Stamp;
use crate::world::World;
use crate::world::data_centres::answers_of;

/// Which versions have been stamped so far.
#[derive(Debug, Default)]
pub(crate) struct Stamps {
    known: BTreeSet<(KeyId, Dot)>,
}

impl Stamps {
    /// Judges a record that a host asks its store to write. A version in it that no host has written before was stamped
    /// there just now.
    pub(crate) fn check(
        &mut self,
        history: &mut History,
        name: &RecordKey,
        record: &Arc<Record>,
        world: &World,
    ) -> Result<(), Violation> {
        let (Some(key), Some(record)) = (history.key_of(name), record.as_siblings()) else {
            return Ok(());
        };
        for (dot, version) in &record.siblings {
            if !self.known.insert((key, *dot)) {
                continue;
            }
            match payload_of(&version.payload) {
                Some(id) if id < history.puts.len() => {
                    history.name(id, *dot);
                    if history.puts[id].reads_first {
                        if history.keys[key].changing_since_us.is_some() {
                            world.coverage.excuse(Excuse::ReadFirstDuringMove);
                        }
                        let since_us = history.puts[id].started_us;
                        let stamp = history.stamp_of(key, record, since_us, world);
                        check_stamped(history, id, stamp, world)?;
                    }
                }
                Some(_) => {}
                // A tombstone does not name its delete. The delete's answer will name the dot.
                None => {
                    let since_us = history.first_unclaimed_us(key).unwrap_or(world.now_us);
                    let stamp = history.stamp_of(key, record, since_us, world);
                    history.unclaimed.insert((key, *dot), stamp);
                }
            }
        }
        Ok(())
    }
}

/// Judges a put that was just acknowledged. If it is a delete, its answer tells which tombstone it has stamped.
pub(crate) fn check_answered(history: &mut History, id: PutId, world: &World) -> Result<(), Violation> {
    let put = &history.puts[id];
    if !put.is_delete {
        return Ok(());
    }
    let key = put.key;
    let reads_first = put.reads_first;
    for dot in put.dots.clone() {
        if let Some(stamp) = history.unclaimed.remove(&(key, dot))
            && reads_first
        {
            check_stamped(history, id, stamp, world)?;
        }
    }
    Ok(())
}

fn check_stamped(history: &mut History, id: PutId, stamp: Stamp, world: &World) -> Result<(), Violation> {
    history.found(id, &stamp.found);
    let put = &history.puts[id];
    let key = &history.keys[put.key];
    let r = answers_of(key.bucket.r, key.n);
    let is_owed = |other: PutId| {
        let before = &history.puts[other];
        before.fate == WriteFate::Acknowledged
            && before.strict
            && before.ended_us < put.started_us
            && before.w + r > key.n
            && put.strict
            && !before.may_be_missed(&world.coverage)
            && !world.coverage.grants(Excuse::ContextPruned, history.was_pruned(other))
    };
    let missed = stamp.others.iter().find(|&&other| is_owed(other));
    match missed {
        Some(missed) => Violation::new(
            "reading first",
            format!(
                "put {id} of {:?} read first at r={r} and did not find put {missed}, acknowledged before at w={}, n={}",
                key.name, history.puts[*missed].w, key.n
            ),
        ),
        None => Ok(()),
    }
}
