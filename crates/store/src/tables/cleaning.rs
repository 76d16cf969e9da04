//! Cleaning: rewrites value files without their dead values. `lsm-tree` does not tell what a merge drops, so the *name*
//! (storage key) of each value is looked up. A value is dead only if durable tables that include its own flush no
//! longer lead to it. The WAL does not count, since a loss of power may take its end. A look-up that fails keeps the
//! value.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crate::base::priority::rest_if_due;
use crate::disk::page_cache::Wait;
use crate::tables::error::guard;
use crate::tables::trees::Tables;
use crate::values::choice::{self, Candidate, HURRYING_PERCENT, Urgency};
use crate::values::file::ValueFile;
use crate::values::reader::Frames;
use crate::values::writer::ValueWriter;

/// The look-ups for so many bytes of values wait for the disk together.
const BATCH_BYTES: usize = 256 << 10;
/// The values by which a file's garbage is measured. The standard error is at most 9 % of the file.
const SAMPLE_VALUES: u64 = 32;
/// What flushes have counted is more exact than that, unless it is further off than this.
const DOUBT_PERCENT: u64 = 25;

/// What a cleaning has done, in bytes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Cleaned {
    pub read_bytes: u64,
    pub written_bytes: u64,
}

impl Tables {
    /// Rewrites the files that are most worth it. `None` if none is. Only the cleaner calls this.
    pub(crate) fn clean(&self, urgency: Urgency) -> io::Result<Option<Cleaned>> {
        let files = self.values.files();
        let candidate = |file: &Arc<ValueFile>| Candidate {
            bytes: file.bytes,
            garbage_bytes: file.garbage_bytes(),
        };
        let settled = &files.0[..self.values.settled(&files)];
        let candidates = Vec::from_iter(settled.iter().map(|file| (!file.is_bad()).then(|| candidate(file))));
        let chosen = choice::choose(&candidates, self.values.file_bytes.load(Relaxed), urgency);
        let Some(chosen) = chosen.filter(|_chosen| self.records.is_settled()) else {
            return Ok(None);
        };
        let old = settled[chosen].to_vec();
        let may_rest = files.garbage_bytes() * 100 < files.bytes() * HURRYING_PERCENT;
        drop(files);
        self.clean_files(&old, may_rest).map(Some)
    }

    /// Frees the space of the values that failed flushes have written. The cleaner leaves those alone, and each retry
    /// adds more. The caller holds the lock of flushes.
    pub(super) fn clean_failed_flushes(&self) -> io::Result<()> {
        let files = self.values.files();
        let failed = files.0[self.values.settled(&files)..].to_vec();
        if failed.is_empty() {
            return Ok(());
        }
        drop(files);
        // Reopening the tables decides whether the flush has come into force.
        self.records.write(|_engine| Ok(()))?;
        self.clean_files(&failed, false).map(drop)
    }

    fn clean_files(&self, old: &[Arc<ValueFile>], may_rest: bool) -> io::Result<Cleaned> {
        self.rewrite_values(old, |writer| {
            for file in old {
                let mut reader = file.reader(0)?;
                while let Some(frames) = file.read_on(&mut reader, BATCH_BYTES)? {
                    self.copy_live(&frames, writer, may_rest)?;
                }
            }
            Ok(())
        })
    }

    /// Replaces neighbouring files with the one that `fill` writes.
    pub(super) fn rewrite_values(
        &self,
        old: &[Arc<ValueFile>],
        fill: impl FnOnce(&mut ValueWriter<'_>) -> io::Result<()>,
    ) -> io::Result<Cleaned> {
        let garbage_bytes = || old.iter().map(|file| file.garbage.load(Relaxed)).sum::<u64>();
        let garbage_before = garbage_bytes();
        let mut writer = self.values.writer(old[0].name.first)?;
        fill(&mut writer)?;
        let written_bytes = writer.bytes();
        // Values that have died meanwhile may have been copied.
        self.values.replace(old, writer, garbage_bytes() - garbage_before)?;
        self.records.publish_values();
        Ok(Cleaned {
            read_bytes: old.iter().map(|file| file.bytes).sum(),
            written_bytes,
        })
    }

    pub(super) fn copy_live(&self, frames: &Frames, writer: &mut ValueWriter<'_>, may_rest: bool) -> io::Result<()> {
        // A look-up that would wait still starts its read, so the disk does those of a batch at once.
        let at_once = frames.iter().map(|frame| {
            rest_if_due(|| may_rest && self.are_rests_allowed());
            self.leads_to(frame.name, frame.number, Wait::IfUnknown).ok()
        });
        let known = Vec::from_iter(at_once);
        for (frame, is_live) in frames.iter().zip(known) {
            let is_live = is_live.or_else(|| self.leads_to(frame.name, frame.number, Wait::Always).ok());
            if is_live != Some(false) {
                writer.copy(&frame)?;
            }
        }
        if self.records.control.is_closed.load(Relaxed) || !self.records.is_settled() {
            return Err(ErrorKind::Interrupted.into());
        }
        Ok(())
    }

    /// True if the newest entry of a name points to the value with this number.
    pub(super) fn leads_to(&self, name: &[u8], number: u64, wait: Wait) -> io::Result<bool> {
        // A flush waits until the old snapshot has been dropped, so one is held for only one look-up.
        let current = self.records.read();
        let found = guard(|| current.find(0, name, wait))?;
        let pointer = found.as_ref().and_then(|found| current.values.pointer_of(found));
        Ok(pointer.is_some_and(|pointer| pointer.number == number))
    }

    /// Measures the garbage of the file for which that was done longest ago, unless nothing was flushed since. With
    /// `is_first_time`, only a file counts that has not been measured since the start. False if there is none.
    pub(crate) fn measure_garbage(&self, is_first_time: bool) -> bool {
        let flushes = self.values.flushes.load(Relaxed);
        let files = self.values.files();
        let settled = files.0[..self.values.settled(&files)].iter();
        let oldest = settled.min_by_key(|file| file.measured_at.load(Relaxed));
        let is_due = |file: &&Arc<ValueFile>| file.measured_at.load(Relaxed) < if is_first_time { 1 } else { flushes };
        let Some(file) = oldest.filter(is_due).cloned() else {
            return false;
        };
        drop(files);
        let is_dead = |sample: u64| {
            let offset = file.bytes * (2 * sample + 1) / (2 * SAMPLE_VALUES);
            let value = file.value_at(offset).ok().flatten();
            value.is_some_and(|(number, name)| self.leads_to(&name, number, Wait::Always).is_ok_and(|leads| !leads))
        };
        let measured = file.bytes * (0..SAMPLE_VALUES).filter(|sample| is_dead(*sample)).count() as u64 / SAMPLE_VALUES;
        let is_first = file.measured_at.swap(flushes, Relaxed) == 0;
        if is_first {
            file.garbage.fetch_max(measured, Relaxed);
        } else if measured.abs_diff(file.garbage_bytes()) * 100 > file.bytes * DOUBT_PERCENT {
            file.garbage.store(measured, Relaxed);
        }
        true
    }
}
