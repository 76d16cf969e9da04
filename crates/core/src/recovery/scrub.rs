//! The scrub: continually verifies everything on disk, bypassing caches, paced to end in a day. A corrupt record is
//! repaired from the other replicas. For a corrupt file, every replica that may have records in it is durably marked as
//! rebuilding before the store discards the file.
//!
//! ```text
//! waiting ──a day since the last pass began, or asked for──▶ passing ──part by part──▶ waiting
//! corrupt file: replicas marked as rebuilding ──durable──▶ file discarded ──done──▶ records pulled from other replicas
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::id::{Place, Token};
use crate::base::limits::SCRUB_PERIOD_MS;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Time, Wall};
use crate::model::bucket::StorageClass;
use crate::model::storage::{Corruption, Meta, ScrubMemory, Scrubbed, StoreOp, StoreReply};
use crate::protocol::effect::Notice;
use crate::protocol::work::Work;
use crate::site::Site;
use crate::site::background::deadline::Deadline;
use crate::site::background::{Runs, ScrubNeeds};

/// A pass is paced to end within this many hours of a day. The rest of the period is for what the estimate misses.
const PASS_HOURS: u64 = 20;
/// Nothing is read this soon after a boot, when recovery, rebuilds and clients need the disk, in milliseconds.
const BOOT_PAUSE_MS: u64 = 60_000;
/// A pass that is triggered by damage found outside the scrub begins at most this often, in milliseconds.
const CALLED_PERIOD_MS: u64 = 60_000;
/// How often the pass's position is persisted, in milliseconds.
const SAVE_PERIOD_MS: u64 = 30_000;
/// The pause after a boot, and that between saves, is at most the period divided by this.
const PERIOD_PARTS: u64 = 100;
/// A *part*, what the store verifies for one request, takes about this long at the rate in force, in milliseconds.
const PART_MS: u64 = 250;
/// Least bytes of a part.
const PART_BYTES_MIN: u64 = 4 << 10;
/// Most bytes of a part. For each part the store lists all its files, so a large store needs large parts.
const PART_BYTES_MAX: u64 = 16 << 20;
/// The delay before a failed read of the store is retried, in milliseconds.
const RETRY_MS: u64 = 5_000;

/// The scrub's progress, for operators.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ScrubProgress {
    /// A pass is under way.
    pub is_running: bool,
    /// How far it has come, in thousandths.
    pub done_per_mille: u16,
    /// When the current pass, or the last one, began.
    pub begun: Option<Wall>,
    /// When the last complete pass ended.
    pub ended: Option<Wall>,
    /// Records verified by this pass.
    pub records: u64,
    /// Bytes read by this pass.
    pub bytes: u64,
    /// Damage found by this pass: records and files.
    pub damaged: u64,
}

/// What is done about a corrupt file.
#[derive(Debug)]
enum Discard {
    /// The rebuilding marks are not durable yet; this waits for the last of them.
    Marking(Corruption, Vec<Place>),
    /// The store is discarding the file.
    Discarding(Corruption, Vec<Place>),
}

#[derive(Debug)]
pub(crate) struct Scrub {
    /// A pass begins this long after the one before began.
    period_ms: u64,
    /// What is stored, so that a pass resumes after a restart.
    memory: ScrubMemory,
    progress: ScrubProgress,
    deadline: Deadline,
    /// The store request for the current part, and when it was made.
    asked: Option<(Token, Time)>,
    due: Time,
    saved_at: Time,
    /// The node knew of losses when the position was last saved.
    had_losses: bool,
    runs: Runs,
    discards: BTreeMap<Token, Discard>,
}

impl Scrub {
    /// Resumes where the last boot stopped.
    #[must_use]
    pub(crate) fn new(mut memory: ScrubMemory, site: &Site) -> Self {
        if active(Mutant::ScrubBeginsAnew) && memory.position.is_some() {
            memory.position = Some(Bytes::new());
        }
        let progress = ScrubProgress {
            begun: (memory.begun != Wall(0)).then_some(memory.begun),
            ended: memory.ended,
            is_running: memory.position.is_some(),
            ..ScrubProgress::default()
        };
        let mut scrub = Self {
            period_ms: SCRUB_PERIOD_MS,
            memory,
            progress,
            deadline: Deadline::default(),
            asked: None,
            due: Time::NEVER,
            saved_at: site.now.time,
            had_losses: false,
            runs: Runs::default(),
            discards: BTreeMap::new(),
        };
        scrub.plan(site);
        scrub
    }

    pub(crate) fn set_period_ms(&mut self, period_ms: u64, site: &Site) {
        if std::mem::replace(&mut self.period_ms, period_ms) != period_ms {
            self.plan(site);
        }
    }

    /// Sets when the pass goes on, or the next one begins.
    fn plan(&mut self, site: &Site) {
        // After the clock was set back, a pass may have begun in what is now the future. A node that restarts often
        // would never wait that out.
        let since_begun = site.now.wall.0.abs_diff(self.memory.begun.0);
        let wait_ms = match self.memory.position {
            Some(_) => 0,
            None => self.period_ms.saturating_sub(since_begun),
        };
        let pause_ms = BOOT_PAUSE_MS.min(self.period_ms / PERIOD_PARTS);
        self.due = site.now.time.plus_ms(wait_ms.max(pause_ms));
    }

    /// True while a scrub that an operator has asked for is in progress.
    #[must_use]
    pub(crate) fn is_run_going(&self) -> bool {
        self.runs.is_going()
    }

    #[must_use]
    pub(crate) fn due(&self) -> Time {
        if self.asked.is_some() { Time::NEVER } else { self.due }
    }

    /// Asks for the next part if it is time for it.
    pub(crate) fn advance(&mut self, site: &mut Site) {
        let pace = *site.background.pace(Work::Scrub);
        if !site.out_of_service && self.runs.begins(&pace) {
            self.due = site.now.time;
        }
        if self.runs.ends_pause(&pace) && self.memory.position.is_some() {
            self.due = site.now.time;
        }
        if self.had_losses != (site.damage.losses() > 0) {
            self.save(site);
        }
        let has_rested = self.memory.position.is_none() && site.now.time >= self.saved_at.plus_ms(RETRY_MS);
        if has_rested && (site.health.is_damaged || site.damage.take_overflow()) {
            self.due = site.now.time;
        }
        if self.asked.is_some() || self.due > site.now.time {
            return;
        }
        if site.out_of_service || self.runs.is_paused(&pace) {
            self.due = site.now.time.plus_ms(RETRY_MS);
            return;
        }
        let from = match &self.memory.position {
            Some(position) => position.clone(),
            None => self.begin(site),
        };
        let bytes_max = (pace.rate() / (1_000 / PART_MS)).clamp(PART_BYTES_MIN, PART_BYTES_MAX);
        let token = site.ask_store(StoreOp::Scrub { from, bytes_max });
        self.asked = Some((token, site.now.time));
    }

    /// Damage was found outside the scrub. More records may be damaged, so a pass begins soon.
    pub(crate) fn on_damage(&mut self, site: &Site) {
        let last = self.progress.begun.unwrap_or(Wall(0)).0;
        // After the clock was set back, the last pass may seem to lie hours ahead. The damage must not wait for that.
        let is_recent = site.now.wall.0.abs_diff(last) < CALLED_PERIOD_MS
            || (active(Mutant::FutureScrubIsRecent) && last > site.now.wall.0);
        // The store reports a damaged file only once, and only in its reply to a part of a pass.
        if self.memory.position.is_none() && (!is_recent || site.health.is_damaged) {
            self.due = self.due.min(site.now.time.plus_ms(PART_MS));
        }
    }

    /// Handles a store reply, and returns the places (each one partition of one bucket) to pull from other replicas
    /// now.
    ///
    /// # Errors
    /// Returns the reply if it is not for the scrub.
    pub(crate) fn on_stored(
        &mut self,
        token: Token,
        reply: StoreReply,
        site: &mut Site,
    ) -> Result<Vec<Place>, StoreReply> {
        if let Some((asked, at)) = self.asked
            && asked == token
        {
            self.asked = None;
            match reply {
                StoreReply::Scrubbed(part) => self.on_part(part, at, site),
                StoreReply::Record(_)
                | StoreReply::Page(_)
                | StoreReply::Entries(_)
                | StoreReply::Done
                | StoreReply::Failed(_) => {
                    self.due = site.now.time.plus_ms(RETRY_MS);
                }
            }
            return Ok(Vec::new());
        }
        let is_done = reply == StoreReply::Done;
        match self.discards.remove(&token) {
            Some(Discard::Marking(corrupt, places)) if is_done => {
                self.discard(corrupt, places, site);
                Ok(Vec::new())
            }
            // Discarded or not, the copies are marked, and pulling them harms nothing.
            Some(Discard::Marking(_, places) | Discard::Discarding(_, places)) => Ok(places),
            None => Err(reply),
        }
    }

    /// Discards the file. These places are already durably marked as rebuilding.
    pub(crate) fn discard(&mut self, corrupt: Corruption, places: Vec<Place>, site: &mut Site) {
        site.stats.discarded_files += 1;
        let token = site.ask_store(StoreOp::Discard(corrupt.clone()));
        self.discards.insert(token, Discard::Discarding(corrupt, places));
    }

    /// Discards the file once the marks of these places are durable; `token` is that of the last mark.
    pub(crate) fn discard_after(&mut self, token: Token, corrupt: Corruption, places: Vec<Place>) {
        self.discards.insert(token, Discard::Marking(corrupt, places));
    }

    /// True while a file is being discarded.
    #[must_use]
    pub(crate) fn is_discarding_any(&self) -> bool {
        !self.discards.is_empty()
    }

    pub(crate) fn is_discarding_file(&self, file: &str) -> bool {
        self.discards.values().any(|discard| match discard {
            Discard::Marking(corrupt, _) | Discard::Discarding(corrupt, _) => corrupt.file == file,
        })
    }

    /// True while a place waits for a file to be discarded; it must not be pulled before.
    #[must_use]
    pub(crate) fn is_discarding(&self, place: Place) -> bool {
        self.discards.values().any(|discard| match discard {
            Discard::Marking(_, places) | Discard::Discarding(_, places) => places.contains(&place),
        })
    }

    #[must_use]
    pub(crate) fn progress(&self) -> ScrubProgress {
        self.progress
    }

    fn begin(&mut self, site: &Site) -> Bytes {
        self.runs.begin_pass();
        self.deadline = Deadline::default();
        self.memory.begun = site.now.wall;
        self.memory.position = Some(Bytes::new());
        self.progress = ScrubProgress {
            is_running: true,
            begun: Some(site.now.wall),
            ended: self.memory.ended,
            ..ScrubProgress::default()
        };
        Bytes::new()
    }

    fn on_part(&mut self, part: Scrubbed, asked_at: Time, site: &mut Site) {
        site.stats.scrubbed_bytes += part.bytes;
        site.stats.scrubbed_records += part.records;
        self.progress.bytes += part.bytes;
        self.progress.records += part.records;
        self.progress.damaged += (part.damaged.len() + part.corrupt.len()) as u64 + part.damaged_segments;
        self.progress.done_per_mille = part.done_per_mille;
        for key in &part.damaged {
            site.record_damage(key);
        }
        site.corrupt.extend(part.corrupt);
        if !active(Mutant::ScrubAtLeisure) {
            self.deadline.record(part.bytes, part.done_per_mille);
        }
        let pass_ms = self.period_ms * PASS_HOURS / 24;
        site.background.set_scrub_needs(ScrubNeeds {
            bytes_per_second: self.deadline.bytes_per_second(self.elapsed_ms(site), pass_ms),
            is_awaited: self.runs.is_going(),
        });
        let pause_us = site.background.pace(Work::Scrub).microseconds_for(part.bytes);
        self.due = Time(asked_at.0.saturating_add(pause_us)).max(site.now.time);
        self.memory.position = part.next;
        if self.memory.position.is_none() {
            self.end(site);
        } else if site.now.time >= self.saved_at.plus_ms(SAVE_PERIOD_MS.min(self.period_ms / PERIOD_PARTS)) {
            self.save(site);
        }
    }

    fn end(&mut self, site: &mut Site) {
        site.stats.scrubs += 1;
        self.runs.end_pass();
        self.memory.ended = Some(site.now.wall);
        self.progress.ended = Some(site.now.wall);
        self.progress.is_running = false;
        self.progress.done_per_mille = 1_000;
        site.background.set_scrub_needs(ScrubNeeds::default());
        let rest_ms = self.period_ms.saturating_sub(self.elapsed_ms(site));
        let wait_ms = if self.runs.needs_pass() { 0 } else { rest_ms };
        self.due = site.now.time.plus_ms(wait_ms);
        let records = self.progress.records;
        let damaged = self.progress.damaged;
        site.notice(Notice::ScrubEnded { records, damaged });
        self.save(site);
    }

    /// How long ago the pass began.
    fn elapsed_ms(&self, site: &Site) -> u64 {
        site.now.wall.0.saturating_sub(self.memory.begun.0)
    }

    fn save(&mut self, site: &mut Site) {
        self.saved_at = site.now.time;
        self.had_losses = site.damage.losses() > 0;
        let mut memory = self.memory.clone();
        // A restart forgets which records are lost. It must begin a whole pass, or it would end their finding.
        if self.had_losses {
            memory.position = Some(Bytes::new());
        }
        // Nobody waits for this write: if it is lost, that part is scrubbed again.
        site.ask_store(StoreOp::PutMeta(Meta::Scrub(memory)));
    }
}

/// The places of this node that may have records between two names on disk, and whether other nodes have copies of all
/// of them.
#[must_use]
pub(crate) fn touched(corrupt: &Corruption, site: &Site) -> (Vec<Place>, bool) {
    let partitions = site.routing.partitions();
    let is_touched = |place: &Place| {
        let is_on_disk = site
            .bucket(place.1)
            .is_some_and(|bucket| bucket.storage == StorageClass::Disk);
        let range = partitions.range(*place);
        let is_before = range.end.is_some_and(|end| end <= corrupt.first);
        is_on_disk && !is_before && range.start <= corrupt.last
    };
    let places: Vec<Place> = site
        .routing
        .ring()
        .places()
        .filter(|place| site.routing.is_to_hold(*place))
        .filter(is_touched)
        .collect();
    let all_have_others = places.iter().all(|place| {
        site.routing
            .replicas(*place)
            .iter()
            .any(|replica| replica.node != site.id)
    });
    (places, all_have_others)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::tests::alone;

    const PART_BYTES: u64 = 256 << 20;

    /// The hours after which a pass ends and the next begins, while clients queue all the time. The store reads its
    /// files in the first half of a pass, and in the second their records, which are four times as large.
    fn hours_of(file_bytes: u64) -> [u64; 2] {
        let mut site = alone();
        let mut scrub = Scrub::new(ScrubMemory::default(), &site);
        let began = scrub.due();
        let mut read = 0;
        while scrub.progress().ended.is_none() {
            site.now.wall.0 += site.now.time.ms_until(scrub.due());
            site.now.time = scrub.due();
            site.background.advance(site.now.time, read, true);
            scrub.advance(&mut site);
            read += PART_BYTES;
            let of_records = read.saturating_sub(file_bytes) / 4;
            let part = Scrubbed {
                bytes: PART_BYTES,
                next: (of_records < file_bytes).then(Bytes::new),
                done_per_mille: ((read.min(file_bytes) + of_records) * 500 / file_bytes) as u16,
                ..Scrubbed::default()
            };
            let (token, _) = scrub.asked.expect("a part is read");
            let places = scrub.on_stored(token, StoreReply::Scrubbed(part), &mut site);
            assert_eq!(places, Ok(Vec::new()));
        }
        [site.now.time, scrub.due()].map(|at| (began.ms_until(at) + 60_000) / 3_600_000)
    }

    #[test]
    fn a_pass_that_began_while_the_clock_was_far_ahead_does_not_put_off_the_next() {
        let site = alone();
        let memory = ScrubMemory {
            begun: Wall(site.now.wall.0 + 365 * SCRUB_PERIOD_MS),
            ..ScrubMemory::default()
        };
        assert_eq!(Scrub::new(memory, &site).due(), site.now.time.plus_ms(BOOT_PAUSE_MS));
    }

    #[test]
    fn a_pass_of_any_size_ends_within_its_period_under_any_load() {
        for gibibytes in [100, 1_000, 4_000] {
            let [ended, next] = hours_of(gibibytes << 30);
            assert!((18..24).contains(&ended), "{gibibytes} GiB took {ended} hours");
            assert_eq!(next, 24);
        }
    }
}
