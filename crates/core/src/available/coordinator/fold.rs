//! Folds the old shares of a counter into one. A fold hides what it has missed, so it
//! must know the last acknowledged step of each. It reads in three rounds, and gives up unless all nodes answer:
//! ```text
//! replicas: which shares are closed at all? ─▶ hints, wherever they may be ─▶ replicas again ─▶ the fold is sent
//! ```
//!
//! After the first round no closed share gains a step. An acknowledged step is then at a replica or in a hint, and a
//! hint is deleted only after a replica has it. A fold merges like any write, so it needs no acknowledgement.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::base::id::{Epoch, NodeId, Place};
use crate::base::limits::{CLOCK_SKEW_MS_MAX, PAGE_BYTES_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::Record;
use crate::model::causality::folding::{CounterCopy, FoldedBelow};
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::model::storage::Space;
use crate::protocol::message::{Attempt, HINTS_ATTEMPT, ReadAnswer};
use crate::site::Site;
use crate::site::event::Event;
use crate::site::failed_folds::FoldError;
use crate::site::local::Local;

/// Most folds that a node runs at a time. A counter that is left out asks again at its next increment.
const FOLDS_MAX: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Round {
    Closing,
    Hints,
    Confirming,
    /// The fold has failed. It keeps its place until its deadline, so that a busy counter does not try without a pause.
    Resting(FoldError),
}

#[derive(Debug)]
pub(crate) struct Folding {
    meta: Meta,
    key: RecordKey,
    place: Place,
    epoch: Epoch,
    round: Round,
    /// The number of the round's request, and who has yet to answer it.
    attempt: u16,
    waiting: SmallVec<NodeId, 6>,
    /// The merge of all answers.
    merged: CounterCopy,
    /// The clear of the partition.
    cleared_at: Hlc,
    below: FoldedBelow,
    /// The replicas' answers.
    copies: Vec<CounterCopy>,
}

/// Has a record folded if it has many shares, and all nodes that may hold a step of them can be asked.
#[inline]
pub(crate) fn ask_if_long(key: &RecordKey, record: &Record, site: &mut Site) {
    let Record::Lww(record) = record else { return };
    let shares = record.foldable_shares();
    if shares <= site.share_limits.folded_from {
        return site.failed_folds.forget(key);
    }
    let below = old_below(site).closed_in(record, site.share_limits);
    if site.folding.len() >= FOLDS_MAX || !record.has_two_shares_below(below) {
        return;
    }
    let place = site.routing.place_of(key);
    if let Err(error) = check_possible(place, site) {
        site.failed_folds.report(key, Err(error), shares, site.now.time);
    } else if site.folding.insert(key.clone()) {
        site.local.push_back(Local::Fold(key.clone()));
    }
}

fn check_possible(place: Place, site: &Site) -> Result<(), FoldError> {
    if !site.routing.is_at_rest(place) {
        return Err(FoldError::Moving);
    }
    if !hint_keepers(place, site).iter().all(|&node| site.is_reachable(node)) {
        return Err(FoldError::Unreachable);
    }
    Ok(())
}

/// No healthy clock is below this reading, so a replica that has lost its disk begins no share within a fold.
fn old_below(site: &Site) -> FoldedBelow {
    let now = site.now.wall.max(site.clock.last().wall());
    FoldedBelow::both(Hlc::at(Wall(now.0.saturating_sub(CLOCK_SKEW_MS_MAX))))
}

fn replicas(place: Place, site: &Site) -> SmallVec<NodeId, 6> {
    SmallVec::from_iter(site.routing.replicas(place).iter().map(|replica| replica.node))
}

/// The nodes that may keep hints of a partition. A replica may have been a fallback.
fn hint_keepers(place: Place, site: &Site) -> SmallVec<NodeId, 6> {
    let mut keepers = replicas(place, site);
    keepers.extend(site.routing.fallbacks(place).iter().copied());
    keepers
}

impl Folding {
    pub(crate) fn start(meta: Meta, key: RecordKey, site: &mut Site) -> Self {
        let place = site.routing.place_of(&key);
        let mut folding = Self {
            meta,
            key,
            place,
            epoch: site.routing.epoch_at(place),
            round: Round::Closing,
            attempt: 0,
            waiting: SmallVec::new(),
            merged: CounterCopy::default(),
            copies: Vec::new(),
            cleared_at: Hlc::ZERO,
            below: old_below(site),
        };
        folding.ask(Round::Closing, site);
        folding
    }

    /// Every fold ends here, with its result reported.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let result = match (event, self.round) {
            (Event::Deadline, Round::Resting(error)) => Err(error),
            (Event::Deadline, _) => Err(FoldError::TimedOut),
            (Event::Read(from, attempt, answer), _) if attempt == self.attempt && self.waiting.contains(&from) => {
                self.waiting.retain(|node| *node != from);
                match self.on_answer(&answer, site) {
                    Ok(OperationProgress::Done) => Ok(()),
                    Ok(progress) => return progress,
                    Err(error) => {
                        self.round = Round::Resting(error);
                        return OperationProgress::Continue;
                    }
                }
            }
            _ => return OperationProgress::Continue,
        };
        let shares = self.merged.counter.foldable_shares();
        site.failed_folds.report(&self.key, result, shares, site.now.time);
        site.folding.remove(&self.key);
        OperationProgress::Done
    }

    fn ask(&mut self, round: Round, site: &mut Site) {
        self.round = round;
        (self.attempt, self.waiting) = match round {
            Round::Hints => (HINTS_ATTEMPT, hint_keepers(self.place, site)),
            _ => (site.next_attempt(), replicas(self.place, site)),
        };
        let mut keys = vec![self.key.with_sort_key(&[]), self.key.clone()];
        keys.dedup();
        let mut want = ReadWant::records(keys);
        want.set_bytes_max(PAGE_BYTES_MAX);
        let attempt = Attempt {
            op: self.meta.id,
            number: self.attempt,
            epoch: self.epoch,
        };
        site.ask_reads(&self.waiting, attempt, &want);
    }

    fn on_answer(&mut self, answer: &ReadAnswer, site: &mut Site) -> Result<OperationProgress, FoldError> {
        self.absorb(answer, site);
        if answer.rebuilding || !answer.damaged.is_empty() || answer.withheld_bytes > 0 {
            return Err(FoldError::Incomplete);
        }
        if site.routing.epoch_at(self.place) != self.epoch || !site.routing.is_at_rest(self.place) {
            return Err(FoldError::Moving);
        }
        match self.round {
            _ if !self.waiting.is_empty() => {}
            Round::Closing if active(Mutant::FoldMissesHints) => self.ask(Round::Confirming, site),
            Round::Closing => self.ask(Round::Hints, site),
            Round::Hints => self.ask(Round::Confirming, site),
            Round::Confirming => {
                self.send_fold(site)?;
                return Ok(OperationProgress::Done);
            }
            Round::Resting(_) => {}
        }
        Ok(OperationProgress::Continue)
    }

    fn absorb(&mut self, answer: &ReadAnswer, site: &Site) {
        let copy = CounterCopy::of(&self.key, &answer.records);
        self.merged.merge(&copy);
        let clears = answer.cleared.iter().map(|clear| clear.2);
        self.cleared_at = clears.fold(self.cleared_at, Hlc::max);
        if self.round == Round::Closing {
            self.below = self.below.closed_in(&copy.counter, site.share_limits);
        }
        if self.round != Round::Hints {
            self.copies.push(copy);
        }
    }

    fn send_fold(&mut self, site: &mut Site) -> Result<(), FoldError> {
        let folded = (self.merged).folded(&self.copies, self.below, self.cleared_at, site.now.wall);
        let record = folded.ok_or(FoldError::NothingClosed)?;
        let records = vec![(self.key.clone(), Arc::new(Record::Lww(record)))];
        site.ask_merge(&replicas(self.place, site), None, records, Space::NotNeeded);
        site.stats.folded_counters += 1;
        Ok(())
    }
}
