//! The checker: the real store opens what a loss of power has left, and must hold exactly the state after some number
//! of steps. So commits are atomic and ordered, and nothing deleted returns.

use bytes::Bytes;
use torc_core::model::storage::{StoreOp, StoreReply};
use torc_store::{FORMAT, format_of};

use super::disk::Disk;
use super::workload::{DATA, Promise, STATES, State};
use crate::harness::{BUCKET, Dir, Tested, VALUE_FILES, all_of, scan};

/// What a start has found.
#[derive(Clone, Copy, Debug)]
pub struct Recovered {
    pub steps: usize,
    /// The starts before this one.
    boots: u64,
    format: Option<u32>,
}

impl Recovered {
    pub fn open(disk: &Disk) -> Result<Self, String> {
        let mut dir = Dir::in_memory();
        disk.write_to(&dir.options.dir).expect("writable");
        dir.options.dir.push(DATA);
        let format = format_of(&dir.options.dir);
        let beside_values = dir.files(VALUE_FILES);
        if format < Some(9) && beside_values.iter().any(|path| path.extension().is_none()) {
            return Err("a value file was written before its format was durable".into());
        }
        let mut tested = dir
            .try_open()
            .map_err(|error| format!("the store does not open: {error}"))?;
        let state = read_state(&mut tested)?;
        scrub(&mut tested)?;
        let steps = STATES.iter().position(|expected| *expected == state);
        let steps = steps.ok_or("the store holds a state that it never had")?;
        let boots = tested.boot.incarnation - 1;
        if tested.boot.marker.is_some_and(|marker| marker.incarnation != boots) {
            return Err("the marker of an earlier clean stop is back".into());
        }
        Ok(Self { steps, boots, format })
    }

    pub fn check(self, promise: Promise, old_steps: usize) -> Result<(), String> {
        if self.steps < promise.steps || self.boots < promise.boots {
            return Err(format!("what was acknowledged is lost: {self:?} after {promise:?}"));
        }
        if promise.steps > old_steps && self.format != Some(FORMAT) {
            return Err("a commit was acknowledged before its format was durable".into());
        }
        Ok(())
    }
}

fn read_state(tested: &mut Tested) -> Result<State, String> {
    let page = match tested.ask(scan(all_of(BUCKET), u32::MAX, usize::MAX, false)) {
        StoreReply::Page(page) if page.damaged.is_empty() => page,
        StoreReply::Page(page) => return Err(format!("a scan finds damage: {:?}", page.damaged)),
        other => return Err(format!("a scan fails: {other:?}")),
    };
    Ok(State {
        records: page.records.into_iter().collect(),
        logs: tested.boot.logs.iter().map(|log| (log.group, log.clone())).collect(),
        scrub: tested.boot.scrub.clone(),
    })
}

fn scrub(tested: &mut Tested) -> Result<(), String> {
    let bytes_max = 64 << 20;
    let mut next = Some(Bytes::new());
    while let Some(from) = next {
        let part = match tested.ask(StoreOp::Scrub { from, bytes_max }) {
            StoreReply::Scrubbed(part) => part,
            other => return Err(format!("the scrub fails: {other:?}")),
        };
        let damaged_files = tested.store.stats().damaged_files + part.damaged_segments;
        if damaged_files > 0 || !part.damaged.is_empty() || !part.corrupt.is_empty() {
            return Err(format!("the scrub finds damage: {part:?}"));
        }
        next = part.next;
    }
    Ok(())
}
