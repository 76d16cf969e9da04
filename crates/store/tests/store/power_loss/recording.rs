//! One recorded run of the workload, which can be replayed up to any call.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use itertools::Itertools;

use super::checker::Recovered;
use super::disk::{Disk, Loss};
use super::trace::{self, Action, Call};
use super::workload::{self, Promise};
use crate::harness::Dir;

/// The name of an apply marker of the tests' bucket.
const APPLY_MARKER: &[u8] = b"\xff\xff\xff\xffa\0\0\0\x02";

#[derive(Clone)]
pub struct Recording {
    start: Moment,
    pub calls: Vec<Call>,
}

/// The disk between two calls, and what the store owes then.
#[derive(Clone)]
pub struct Moment {
    disk: Disk,
    promise: Promise,
    pub has_markers: bool,
    /// So many of the first steps are taken in format 8.
    old_steps: usize,
}

pub struct Failure {
    pub text: String,
    disk: Disk,
}

impl Recording {
    pub fn of_new_store(steps: usize) -> Self {
        Self::of_first_start(0, steps)
    }

    /// A restart after these steps upgrades the store.
    pub fn of_format_8(steps: usize) -> Self {
        Self::of_first_start(steps, steps)
    }

    fn of_first_start(old_steps: usize, steps: usize) -> Self {
        let start = Moment {
            disk: Disk::empty(),
            promise: Promise::default(),
            has_markers: false,
            old_steps,
        };
        start.restart(steps)
    }

    /// The moment after a call, as a kill leaves it: what is unsynced is visible, and may still be lost.
    pub fn killed_after(&self, call: usize) -> Moment {
        let mut moment = self.start.clone();
        self.calls[..=call].iter().for_each(|call| moment.advance(call));
        moment
    }

    pub fn last(&self) -> usize {
        self.calls.len() - 1
    }

    /// The indexes of the calls that meet a condition.
    pub fn find(&self, is_wanted: impl Fn(&Call) -> bool) -> Vec<usize> {
        self.calls.iter().positions(is_wanted).collect()
    }

    /// The call with which the store was open.
    pub fn opened(&self) -> usize {
        self.find(|call| matches!(call.action, Action::Promise(_)))[0]
    }

    /// As [`Self::check`], but it panics, and keeps the files that fail: the next run may order its threads otherwise.
    pub fn assert_survives(&self, calls: impl IntoIterator<Item = usize>) {
        if let Err(Failure { text, disk }) = self.check(calls) {
            let kept = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))
                .expect("writable")
                .keep();
            disk.write_to(&kept).expect("writable");
            panic!("{text}\nThe files are in {}", kept.display());
        }
    }

    /// Cuts the power after each of these calls, once for each kind of loss.
    pub fn check(&self, calls: impl IntoIterator<Item = usize>) -> Result<(), Failure> {
        let chosen = BTreeSet::from_iter(calls);
        assert!(!chosen.is_empty(), "the workload has made no such call");
        let mut moment = self.start.clone();
        let mut opened = BTreeMap::new();
        for (at, call) in self.calls.iter().enumerate() {
            moment.advance(call);
            if !chosen.contains(&at) {
                continue;
            }
            for loss in [
                Loss::Everything,
                Loss::AllButNewest,
                Loss::Nothing,
                Loss::Seeded(at as u64),
            ] {
                let disk = moment.disk.after(loss);
                let recovered = opened
                    .entry(disk.fingerprint())
                    .or_insert_with(|| Recovered::open(&disk));
                if let Err(why) = recovered
                    .clone()
                    .and_then(|it| it.check(moment.promise, moment.old_steps))
                {
                    let last_calls = self.calls[..=at].iter().tail(20).map(Call::describe).join("\n");
                    let text = format!("{why}\nThe loss was {loss:?}, after call {at}:\n{last_calls}");
                    return Err(Failure { text, disk });
                }
            }
        }
        println!(
            "{} of {} calls, {} different disks",
            chosen.len(),
            self.calls.len(),
            opened.len()
        );
        Ok(())
    }
}

impl Moment {
    pub fn lose_power(self, loss: Loss) -> Self {
        let disk = self.disk.after(loss);
        Self { disk, ..self }
    }

    /// Records a process that opens the store, and continues the workload for so many steps.
    pub fn restart(self, steps: usize) -> Recording {
        let first = Recovered::open(&self.disk).expect("a sound store").steps;
        let real = Dir::in_memory();
        let root = real.options.dir.canonicalize().expect("it exists");
        self.disk.write_to(&root).expect("writable");
        let command = workload::command(&root, first..first + steps, self.old_steps);
        let calls = trace::record(&command, &root);
        let recording = Recording { start: self, calls };

        let replayed = Dir::in_memory();
        let end = recording.killed_after(recording.last());
        end.disk.write_to(&replayed.options.dir).expect("writable");
        let mut diff = Command::new("diff");
        // Two threads make and remove the link `before` without a lock, so the trace can't tell which came last.
        diff.args(["-rq", "-x", "before"]).arg(root).arg(&replayed.options.dir);
        assert!(
            diff.status().expect("diff starts").success(),
            "the model has missed a call"
        );
        recording
    }

    fn advance(&mut self, call: &Call) {
        self.disk.apply(call);
        match &call.action {
            Action::Promise(promise) => self.promise = *promise,
            // A batch with a marker is short.
            Action::Write { bytes, .. } if bytes.len() < 4_096 && !self.has_markers => {
                self.has_markers = bytes.windows(APPLY_MARKER.len()).contains(&APPLY_MARKER);
            }
            _ => {}
        }
    }
}
