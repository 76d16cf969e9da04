//! Tombstone GC: a deleted or expired record is removed once every replica holds exactly that record and nothing older
//! is outstanding anywhere. The same proof lets a live record drop the context entries of actors that can write no more
//! (*folding*). Nothing is removed for its age alone. See `docs/internals/tombstone-gc.md`. A *walk* goes over the
//! *places* (one partition of one bucket each) whose primary replica this node is. A *run* is a series of walks that an
//! operator has asked for.

mod batch;
mod check;
mod dead;
mod lead;
mod local_data;
pub(crate) mod quarantine;
mod removals;
mod replica;
mod scan;
mod walk;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::base::id::{ActorEpoch, NodeId, Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::causality::ActorEpochs;
use crate::model::storage::{StoreError, StoreReply};
use crate::protocol::message::Message;
use crate::protocol::tombstone_gc::GcMessage;
use crate::protocol::work::Work;
use crate::site::Site;
use crate::site::background::{GC_FLOOR, Pace, Runs, microseconds_at};
use crate::site::deaths::bytes_in;

pub use lead::Block;
pub use local_data::Copies;

use batch::{Candidate, GcBatch, Kind, LISTED_ENTRIES_MAX, leave_for_later, retry_ms};
use check::Question;
use lead::{Lead, Questions};
use removals::Removals;
use replica::ReplicaSide;
use scan::Scan;
use walk::Walk;

/// Tombstone GC has its own random generator, so that it does not perturb other random choices.
const SEED: u64 = 0x7265_6170_696e_6731;
/// How soon a run walks again after it dropped a batch or collected a record that hid others, in milliseconds.
const AGAIN_MS: u64 = 10_000;
/// Most such repeats, so that a run ends despite an unreadable page or a peer that never answers.
const AGAIN_MAX: u8 = 4;
/// How soon a walk checks again while tombstone GC is paused or the store is out of service, in milliseconds.
const RETRY_MS: u64 = 1_000;
/// How often the backlog is estimated, in milliseconds.
const ESTIMATE_MS: u64 = 5_000;

/// Tombstone GC's progress, for operators.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GcProgress {
    /// Dead records in the process of being collected.
    pub records: usize,
    /// Completed walks over the partitions that this node leads.
    pub walks: u64,
    /// The nodes that block collection, why, and since when.
    pub blocks: Vec<(NodeId, Block, Time)>,
}

#[derive(Debug)]
pub struct TombstoneGc {
    replica: ReplicaSide,
    removals: Removals,
    lead: Lead,
    walk: Walk,
    /// Messages from this node to itself.
    own: VecDeque<GcMessage>,
    runs: Runs,
    /// A run was asked for, and its first walk has not begun.
    is_asked: bool,
    /// How often the current run has walked again, other than because of the batch limit.
    again: u8,
    /// The run does not walk before this time.
    again_at: Time,
    estimate_at: Time,
}

impl TombstoneGc {
    #[must_use]
    pub fn new(seed: u64, now: Time) -> Self {
        Self {
            replica: ReplicaSide::default(),
            removals: Removals::default(),
            lead: Lead::new(seed ^ SEED),
            walk: Walk::new(now),
            own: VecDeque::new(),
            runs: Runs::default(),
            is_asked: false,
            again: 0,
            again_at: now,
            estimate_at: now,
        }
    }

    #[must_use]
    pub fn due(&self) -> Time {
        self.lead.due().min(self.walk.due()).min(self.removals.due())
    }

    #[must_use]
    pub fn progress(&self) -> GcProgress {
        GcProgress {
            records: self.lead.records(),
            walks: self.walk.walks,
            blocks: self.lead.blocks().collect(),
        }
    }

    /// True while an operator's run is in progress.
    #[must_use]
    pub fn is_run_going(&self) -> bool {
        self.runs.is_going()
    }

    /// Peers' requests that are being checked.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.replica.in_flight()
    }

    /// Goes on with what is due.
    pub fn advance(&mut self, copies: &mut impl Copies, site: &mut Site) {
        let now = site.now.time;
        let pace = *site.background.pace(Work::TombstoneGc);
        self.removals.advance(copies, site);
        self.begin_checks(site);
        if self.lead.due() <= now {
            let questions = self.lead.advance(self.runs.is_paused(&pace), site);
            self.ask(questions, copies, site);
        }
        self.begin_walk_if_due(&pace, site);
        if self.runs.ends_pause(&pace) {
            self.walk.end_pause(now);
        }
        if self.walk.due() > now {
            return;
        }
        if self.runs.is_paused(&pace) || site.out_of_service {
            self.walk.wait(now.plus_ms(RETRY_MS));
        } else {
            self.walk.advance(&mut self.lead, site);
        }
    }

    /// Starts the next walk. An operator's run scans every place, and walks again for records that it had to skip.
    /// Other walks scan only where garbage is expected.
    fn begin_walk_if_due(&mut self, pace: &Pace, site: &mut Site) {
        let now = site.now.time;
        let is_idle = !self.walk.is_walking() && self.lead.is_idle() && self.removals.is_idle();
        if is_idle {
            let has_left_young = std::mem::take(&mut self.lead.has_left_young);
            if (std::mem::take(&mut self.lead.has_left_some) || has_left_young) && self.again < AGAIN_MAX {
                self.again += 1;
                self.again_at = now.plus_ms(if has_left_young { site.aged_after_ms() } else { AGAIN_MS });
                self.runs.miss();
            }
            self.runs.end_pass();
        }
        self.is_asked |= self.runs.begins(pace);
        if self.walk.is_walking() {
            return;
        }
        if self.runs.needs_pass() && (self.is_asked || (is_idle && self.again_at <= now)) {
            if std::mem::take(&mut self.is_asked) {
                self.again = 0;
                self.again_at = now;
            }
            self.runs.begin_pass();
            self.walk.begin(true, site);
        } else if !pace.paused && self.walk.begin_at <= now && (is_idle || !self.runs.is_going()) {
            // A run ends only when no batch is left, so other walks must not keep adding some.
            self.walk.begin(false, site);
        }
    }

    fn begin_checks(&mut self, site: &mut Site) {
        if !self.removals.is_behind() {
            self.replica.begin_checks(site);
        }
    }

    pub fn on_message(&mut self, from: NodeId, message: GcMessage, copies: &mut impl Copies, site: &mut Site) {
        self.hear(from, message, copies, site);
        self.hear_own(copies, site);
    }

    /// Handles a store reply, or returns it if it is not for tombstone GC.
    pub(crate) fn on_stored(
        &mut self,
        token: Token,
        reply: StoreReply,
        copies: &mut impl Copies,
        site: &mut Site,
    ) -> Option<StoreReply> {
        if let Some(scan) = self.walk.take_reading(token) {
            self.on_page(scan, reply, copies, site);
            return None;
        }
        match self.replica.on_stored(token, reply, copies, site) {
            Err(reply) => return Some(reply),
            Ok(None) => {}
            Ok(Some((asker, answer))) => {
                self.answer(asker, answer, site);
                self.hear_own(copies, site);
            }
        }
        self.begin_checks(site);
        None
    }

    pub(crate) fn on_peer_down(&mut self, node: NodeId, site: &mut Site) {
        self.lead.on_peer_down(node, site);
        self.walk.resume();
    }

    /// Runs every half second.
    pub fn on_tick(&mut self, site: &mut Site) {
        let now = site.now.time;
        self.replica.on_tick(now);
        self.lead.on_tick(site);
        if site.stamper.is_worn() {
            site.new_actor_epoch("too many key epochs were collected to keep track of them");
        }
        if site.has_just_jumped() {
            site.deaths.distrust();
        }
        if self.estimate_at <= now {
            self.estimate_at = now.plus_ms(ESTIMATE_MS);
            // Each walk also updates the places whose garbage is estimated. But it may be long until one begins, and
            // records that die meanwhile must count as backlog.
            if site.background.tombstone_gc.paused || self.walk.walks == 0 {
                walk::follow_led_places(site);
            }
            let records = site.deaths.check(now) + self.lead.records() as u64;
            site.background.set_backlog(Work::TombstoneGc, records);
        }
    }

    /// True if the node has clients, and nothing is known to wait for tombstone GC. The first walk after a start reads
    /// all records, which pushes those of clients out of the page cache.
    fn may_take_its_time(&self, site: &Site) -> bool {
        let now = site.now.time;
        let is_awaited = self.runs.is_going() || site.has_full_disk(site.id);
        !is_awaited
            && site.background.controller.has_clients(now)
            && site.background.backlog(Work::TombstoneGc, now).records == 0
    }

    fn on_page(&mut self, mut scan: Scan, reply: StoreReply, copies: &mut impl Copies, site: &mut Site) {
        if reply == StoreReply::Failed(StoreError::Damaged) {
            site.damage.record_somewhere();
        }
        if let StoreReply::Page(page) = reply {
            let bytes = page.records.iter().map(|(key, record)| bytes_in(key, record)).sum();
            let finds = scan.on_page(&page, copies, site);
            let mut rate = site.background.tombstone_gc.rate();
            if !finds.has_garbage && self.may_take_its_time(site) {
                rate = rate.min(GC_FLOOR);
            }
            self.walk
                .wait(Time(site.now.time.0.saturating_add(microseconds_at(rate, bytes))));
            self.lead.has_left_young |= finds.has_young;
            self.add(&scan, Kind::Aged, finds.aged, copies, site);
            self.add(&scan, Kind::Listed, finds.listed, copies, site);
            self.add(&scan, Kind::Long, finds.long, copies, site);
            self.walk.after_page(Some(scan));
        } else {
            // What can't be read is for the scrub to find; the walk goes on with the next place.
            self.lead.has_left_some = true;
            site.deaths.rest(scan.place, site.now.time.plus_ms(retry_ms(site)));
            scan.abandon(site);
            self.walk.after_page(None);
        }
        self.advance(copies, site);
    }

    /// Makes batches of what a scan has found.
    fn add(&mut self, scan: &Scan, kind: Kind, mut found: Vec<Candidate>, copies: &mut impl Copies, site: &mut Site) {
        self.lead.leave_out_known(scan.place, &mut found);
        if !found.is_empty() && decides_alone(kind) {
            return carry_out_alone(kind, found, copies, site);
        }
        while !found.is_empty() && (kind == Kind::Aged || self.lead.has_room()) {
            let rest = match kind {
                Kind::Aged => Vec::new(),
                Kind::Listed | Kind::Long => found.split_off(found.len().min(LISTED_ENTRIES_MAX)),
            };
            let mut records = std::mem::replace(&mut found, rest);
            records.shrink_to_fit();
            self.lead
                .add(GcBatch::new(scan.place, kind, records, scan.found_at, site));
        }
        if found.is_empty() {
            return;
        }
        leave_for_later(kind, &found, site);
        self.lead.has_left_young = true;
    }

    fn hear(&mut self, from: NodeId, message: GcMessage, copies: &mut impl Copies, site: &mut Site) {
        match message {
            GcMessage::Ask {
                op,
                partition,
                bucket,
                generation,
                is_aged,
                entries,
            } => {
                let place = (partition, bucket);
                // A replica may have been a fallback, and still have hints for another replica.
                let keeps_hints = generation > 0 && !copies.is_clear_of_hints(place, site);
                let question = Question {
                    asker: from,
                    op,
                    place,
                    generation,
                    is_aged,
                    entries,
                };
                if keeps_hints || !is_of_this_epoch(from, place, site) {
                    self.answer(from, replica::unable(op, place, site), site);
                } else if let Some(answer) = self.replica.on_ask(question, site) {
                    self.answer(from, answer, site);
                }
                self.begin_checks(site);
            }
            GcMessage::Answer {
                op,
                differing,
                unable,
                generation,
                actor_epoch,
            } => {
                let lead = &mut self.lead;
                let questions = lead.on_answer(from, op, &differing, unable, generation, actor_epoch, site);
                self.ask(questions, copies, site);
            }
            GcMessage::Outstanding {
                op,
                partition,
                bucket,
                generation,
            } => {
                let is_clear = is_of_this_epoch(from, (partition, bucket), site)
                    && copies.is_clear_of_hints((partition, bucket), site);
                let answer = if is_clear {
                    self.replica.on_clear(from, op, (partition, bucket), generation, site)
                } else {
                    let actor_epoch = site.stamper.settled_actor_epoch();
                    Some(GcMessage::Clear {
                        op,
                        is_clear,
                        actor_epoch,
                    })
                };
                if let Some(answer) = answer {
                    self.answer(from, answer, site);
                }
            }
            GcMessage::Clear {
                op,
                is_clear,
                actor_epoch,
            } => {
                let questions = self.lead.on_clear(from, op, is_clear, actor_epoch, site);
                self.ask(questions, copies, site);
            }
            GcMessage::Gc {
                partition,
                bucket,
                generation,
                spared,
            } => {
                let place = (partition, bucket);
                let dead = self.replica.on_agreed(from, place, generation, &spared, site);
                self.removals.add(place, &dead, site);
                self.removals.advance(copies, site);
            }
            GcMessage::Fold {
                partition,
                bucket,
                generation,
                spared,
                actor_epochs,
            } => {
                let place = (partition, bucket);
                let long = self.replica.on_agreed(from, place, generation, &spared, site);
                if !long.is_empty() {
                    copies.fold(long, &Arc::new(actor_epochs), site);
                }
            }
        }
    }

    fn ask(&mut self, questions: Questions, copies: &mut impl Copies, site: &mut Site) {
        self.walk.resume();
        for (to, message) in questions {
            self.answer(to, message, site);
        }
        self.hear_own(copies, site);
    }

    fn answer(&mut self, to: NodeId, message: GcMessage, site: &mut Site) {
        if to == site.id {
            self.own.push_back(message);
        } else {
            site.send(&[to], Message::TombstoneGc(message));
        }
    }

    /// Handles the messages that this node sent to itself.
    fn hear_own(&mut self, copies: &mut impl Copies, site: &mut Site) {
        while let Some(message) = self.own.pop_front() {
            self.hear(site.id, message, copies, site);
        }
    }
}

/// True if this node knows the place and the asker knows its last change. Otherwise the asker would leave out new
/// replicas and fallbacks.
fn is_of_this_epoch(asker: NodeId, place: Place, site: &Site) -> bool {
    let part = site.routing.part(place);
    part.is_some_and(|part| asker == site.id || site.peers.ring_number_of(asker) >= part.epoch)
}

/// True if a deliberate bug of the simulator lets a node collect what has expired by its own clock alone, or fold what
/// it alone holds.
fn decides_alone(kind: Kind) -> bool {
    match kind {
        Kind::Aged | Kind::Listed => active(Mutant::ExpiryDecidedLocally),
        Kind::Long => active(Mutant::FoldAlone),
    }
}

/// A planted bug: nobody else is asked. Every actor without a sibling is taken for dead.
fn carry_out_alone(kind: Kind, found: Vec<Candidate>, copies: &mut impl Copies, site: &mut Site) {
    let nobody = ActorEpoch(0);
    let actors = found.iter().flat_map(|found| &found.idle);
    let actor_epochs: ActorEpochs = actors.map(|actor| (actor.node, nobody)).collect();
    let entries = found.into_iter().map(|found| (found.key, found.hash)).collect();
    match kind {
        Kind::Aged | Kind::Listed => copies.collect(entries, site),
        Kind::Long => copies.fold(entries, &Arc::new(actor_epochs), site),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::base::time::Hlc;
    use crate::model::key::RecordKey;

    pub(crate) struct NoCopies;

    impl Copies for NoCopies {
        fn is_busy_with(&self, _: &RecordKey) -> bool {
            false
        }

        fn cleared_at(&self, _: &RecordKey) -> Hlc {
            Hlc::ZERO
        }

        fn is_clear_of_hints(&self, _: Place, _: &Site) -> bool {
            true
        }

        fn fold(&mut self, _: Vec<(RecordKey, u128)>, _: &Arc<ActorEpochs>, _: &mut Site) {}

        fn gc(&mut self, _: Vec<(RecordKey, u128)>, _: &mut Site) {}

        fn collect(&mut self, _: Vec<(RecordKey, u128)>, _: &mut Site) {}

        fn clear_out(&mut self, _: Vec<(RecordKey, u128)>, _: &mut Site) {}
    }
}
