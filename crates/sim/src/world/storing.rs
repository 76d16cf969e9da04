//! The operations that nodes ask of their simulated stores: when they complete, what checkers learn of them, and which
//! reads fail.

use std::sync::Arc;

use torc_core::base::id::Token;
use torc_core::model::bucket::StorageClass;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{Meta, StoreOp, StoreReply};
use torc_core::protocol::effect::Input;

use crate::world::World;
use crate::world::disk::SyncMode;
use crate::world::events::Event;
use crate::world::observations::Observation;

/// How long a commit waits before it tries a full disk again, in microseconds.
const FULL_RETRY_US: u64 = 100_000;

impl World {
    pub(super) fn store(&mut self, host: usize, token: Token, op: StoreOp) {
        let boot = self.hosts[host].boot;
        match op {
            StoreOp::PutMeta(Meta::ClockMark(mark)) => self.hosts[host].disk.mark_clock(mark),
            StoreOp::Get { .. }
            | StoreOp::Scan { .. }
            | StoreOp::Summarize(_)
            | StoreOp::HashRange(_)
            | StoreOp::GetOutline(_)
            | StoreOp::ScanFronts(_)
            | StoreOp::ScanIntact(..)
            | StoreOp::ReadLog { .. }
            | StoreOp::Scrub { .. }
            | StoreOp::Discard(_) => {
                let at = self.now_us + self.rng.below(self.setup.disk.read_us_max + 1);
                self.schedule(at, Event::Read { host, boot, token, op });
            }
            StoreOp::Commit { .. }
            | StoreOp::Apply(_)
            | StoreOp::MarkLost(_)
            | StoreOp::PutMeta(_)
            | StoreOp::ChangeLog(_) => {
                self.check_previous_format(host, &op);
                if self.setup.load.reads_first > 0 {
                    self.note_asked(&op);
                }
                if self.hosts[host].disk.ask(token, op) {
                    let at = self.now_us + self.rng.below(50);
                    self.schedule(at, Event::Commit(host, boot));
                }
            }
        }
    }

    pub(super) fn schedule_next_batch(&mut self, host: usize, boot: u32) {
        let pause_us = match self.setup.disk.queue_us_max {
            0 => 0,
            most => self.rng.log_between(100, most),
        };
        self.schedule(self.now_us + pause_us, Event::Commit(host, boot));
    }

    fn note_asked(&mut self, op: &StoreOp) {
        for (key, record) in records_of(op) {
            if record.as_siblings().is_some() {
                self.observations
                    .push(Observation::Asked(key.clone(), Arc::clone(record)));
            }
        }
    }

    /// True if this read of a disk fails now, although nothing there is damaged.
    pub(super) fn is_read_lost(&mut self, host: usize, op: &StoreOp) -> bool {
        let is_of_disk = match op {
            StoreOp::Get { class, .. } | StoreOp::Scan { class, .. } => *class == StorageClass::Disk,
            StoreOp::Summarize(ask) => ask.class == StorageClass::Disk,
            StoreOp::HashRange(ask) => ask.class == StorageClass::Disk,
            StoreOp::GetOutline(_)
            | StoreOp::ScanFronts(_)
            | StoreOp::ScanIntact(..)
            | StoreOp::ReadLog { .. }
            | StoreOp::Scrub { .. } => true,
            StoreOp::Discard(_)
            | StoreOp::Commit { .. }
            | StoreOp::Apply(_)
            | StoreOp::MarkLost(_)
            | StoreOp::PutMeta(_)
            | StoreOp::ChangeLog(_) => false,
        };
        let percent = self.hosts[host].disk.failing_reads;
        is_of_disk && percent > 0 && self.read_rng.percent(percent)
    }

    pub(super) fn commit(&mut self, host: usize, boot: u32) {
        if !self.is_running(host, boot) {
            return;
        }
        if self.hosts[host].disk.is_full {
            self.schedule(self.now_us + FULL_RETRY_US, Event::Commit(host, boot));
            return;
        }
        let batch = self.hosts[host].disk.apply_batch();
        if batch.must_sync {
            let (low, high) = self.setup.disk.sync_us;
            let more = match self.hosts[host].disk.mode {
                SyncMode::Slow(us) => us,
                SyncMode::Honest | SyncMode::Lying | SyncMode::Failing => 0,
            };
            let disk = &self.hosts[host].disk;
            let writing_us = disk
                .bytes_per_second
                .map_or(0, |rate| disk.unanswered_bytes() as u64 * 1_000_000 / rate);
            let at = self.now_us + self.rng.between(low, high) + more + writing_us;
            self.schedule(at, Event::Synced(host, boot));
        }
        for (key, record) in batch.removed {
            self.observations.push(Observation::Removed(host, key, record));
        }
        for changed in batch.kept {
            self.observations.push(Observation::Kept(host, changed));
        }
        for hint in batch.delivered {
            self.observations.push(Observation::Delivered(host, hint));
        }
        for changed in batch.changed {
            self.observations.push(Observation::Applied(host, changed));
        }
        self.answer(host, batch.answers);
    }

    pub(super) fn answer(&mut self, host: usize, answers: Vec<(Token, StoreReply)>) {
        for (token, reply) in answers {
            self.step(host, Input::Stored { token, reply });
        }
    }
}

/// The records that a store effect would write.
fn records_of(op: &StoreOp) -> Vec<(&RecordKey, &Arc<Record>)> {
    match op {
        StoreOp::Commit { writes, .. } => {
            let records = writes.iter().map(|write| (&write.key, write.record.as_ref()));
            records
                .filter_map(|(key, record)| record.map(|record| (key, record)))
                .collect()
        }
        StoreOp::PutMeta(Meta::Hint(hint)) => vec![(&hint.key, &hint.record)],
        StoreOp::PutMeta(_)
        | StoreOp::Apply(_)
        | StoreOp::MarkLost(_)
        | StoreOp::ChangeLog(_)
        | StoreOp::Get { .. }
        | StoreOp::Scan { .. }
        | StoreOp::Summarize(_)
        | StoreOp::HashRange(_)
        | StoreOp::GetOutline(_)
        | StoreOp::ScanFronts(_)
        | StoreOp::ScanIntact(..)
        | StoreOp::ReadLog { .. }
        | StoreOp::Scrub { .. }
        | StoreOp::Discard(_) => Vec::new(),
    }
}
