//! Tombstone GC: a deleted or expired record is removed once every replica holds exactly that record and nothing older
//! is outstanding anywhere. The same proof lets a live record drop the context entries of ended actor epochs (folding).
//! Nothing is removed for its age alone. See `docs/internals/tombstone-gc.md`.

mod dead;
mod lead;
mod local_data;
pub(crate) mod quarantine;
mod replica;
mod walk;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::base::id::{ActorEpoch, NodeId, Place, Token};
use crate::base::time::Time;
use crate::model::causality::ActorEpochs;
use crate::model::storage::{StoreError, StoreReply};
use crate::protocol::tombstone_gc::GcMessage;
use crate::protocol::work::Work;
use crate::site::Site;
use crate::site::background::Runs;

pub use lead::Block;
pub use local_data::Copies;

use lead::{Lead, Questions};
use replica::{Ending, ReplicaSide, say};
use walk::{Candidate, Walk};

/// Tombstone GC has its own random generator, so that it does not perturb other random choices.
const SEED: u64 = 0x7265_6170_696e_6731;
/// How long a walk pauses when no more batches may start, in milliseconds.
const FULL_MS: u64 = 10_000;
/// How soon a run walks again after it dropped a batch or collected a record that hid others, in milliseconds.
const AGAIN_MS: u64 = 10_000;
/// Most such repeats, so that a run ends despite an unreadable page or a peer that never answers.
const AGAIN_MAX: u8 = 4;
/// How soon a walk that may not go on asks again, in milliseconds.
const RETRY_MS: u64 = 1_000;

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
    lead: Lead,
    walk: Walk,
    /// Messages from this node to itself.
    own: VecDeque<GcMessage>,
    runs: Runs,
    /// How often the current run has walked again, other than because of the batch limit.
    again: u8,
    /// The run does not walk before this time.
    again_at: Time,
}

impl TombstoneGc {
    #[must_use]
    pub fn new(seed: u64, now: Time) -> Self {
        Self {
            replica: ReplicaSide::default(),
            lead: Lead::new(seed ^ SEED),
            walk: Walk::new(now),
            own: VecDeque::new(),
            runs: Runs::default(),
            again: 0,
            again_at: now,
        }
    }

    #[must_use]
    pub fn due(&self) -> Time {
        self.lead.due().min(self.walk.due())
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
    pub fn go_on(&mut self, copies: &mut impl Copies, site: &mut Site) {
        let now = site.now.time;
        let pace = *site.background.pace(Work::TombstoneGc);
        if !self.walk.is_walking() && self.lead.is_idle() {
            if std::mem::take(&mut self.lead.has_left_some) && self.again < AGAIN_MAX {
                self.again += 1;
                self.again_at = now.plus_ms(AGAIN_MS);
                self.runs.miss();
            }
            self.runs.end_pass();
        }
        let is_asked = self.runs.begins(&pace);
        if is_asked {
            self.again = 0;
            self.again_at = now;
        }
        let is_next = self.runs.needs_pass() && !self.walk.is_walking() && self.lead.is_idle();
        if is_asked || is_next {
            self.walk.begin_at(now.max(self.again_at));
        }
        if self.runs.ends_pause(&pace) {
            self.walk.end_pause(now);
        }
        if self.due() > now {
            return;
        }
        let is_paused = self.runs.is_paused(&pace);
        let lead = &mut self.lead;
        let may_walk = if self.walk.is_walking() {
            !is_paused
        } else {
            (!pace.paused || self.runs.needs_pass()) && lead.has_room()
        };
        if !may_walk || site.out_of_service {
            self.walk.wait(now.plus_ms(RETRY_MS));
        }
        if self.walk.go_on(site, |node| lead.block(node, Block::Away, now)) {
            self.runs.begin_pass();
        }
        let questions = self.lead.go_on(is_paused, site);
        self.ask(questions, copies, site);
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
        if self.walk.is_reading(token) {
            self.on_page(reply, copies, site);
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
        None
    }

    pub(crate) fn on_peer_down(&mut self, node: NodeId) {
        self.lead.on_peer_down(node);
    }

    /// Runs every half second.
    pub fn on_tick(&mut self, site: &mut Site) {
        self.replica.on_tick(site.now.time);
        self.lead.on_tick(site);
        if site.stamper.is_worn() {
            site.new_actor_epoch("too many key epochs were collected to keep track of them");
        }
    }

    fn on_page(&mut self, reply: StoreReply, copies: &mut impl Copies, site: &mut Site) {
        let page = match reply {
            StoreReply::Page(page) => Some(page),
            StoreReply::Failed(StoreError::Damaged) => {
                site.damage.note_somewhere();
                None
            }
            StoreReply::Record(_)
            | StoreReply::Done
            | StoreReply::Entries(_)
            | StoreReply::Scrubbed(_)
            | StoreReply::Failed(_) => None,
        };
        self.lead.has_left_some |= page.is_none();
        for (place, goal, mut found) in self.walk.on_page(page, copies, site) {
            self.lead.leave_out_known(place, &mut found);
            if found.is_empty() {
                continue;
            }
            if replica::decides_alone(goal) {
                carry_out_alone(goal, found, copies, site);
            } else if self.lead.has_room() {
                self.lead.add(place, goal, found, site);
            } else {
                // The next walk finds them again.
                self.runs.miss();
                self.walk.wait(site.now.time.plus_ms(FULL_MS));
            }
        }
        self.go_on(copies, site);
    }

    fn hear(&mut self, from: NodeId, message: GcMessage, copies: &mut impl Copies, site: &mut Site) {
        match message {
            GcMessage::Ask {
                op,
                partition,
                bucket,
                generation,
                entries,
            } => {
                let place = (partition, bucket);
                // A replica may have been a fallback, and still have hints for another replica.
                let keeps_hints = generation > 0 && !copies.is_clear_of_hints(place, site);
                if keeps_hints || !is_of_this_epoch(from, place, site) {
                    self.answer(from, replica::unable(op, place, site), site);
                } else if let Some(answer) = self.replica.on_ask(from, op, place, generation, entries, site) {
                    self.answer(from, answer, site);
                }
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
                if !dead.is_empty() {
                    copies.gc(dead, site);
                }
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
        for (to, message) in questions {
            self.answer(to, message, site);
        }
        self.hear_own(copies, site);
    }

    fn answer(&mut self, to: NodeId, message: GcMessage, site: &mut Site) {
        if to == site.id {
            self.own.push_back(message);
        } else {
            say(to, message, site);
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

/// A planted bug: nobody else is asked. Every actor without a sibling is taken for dead.
fn carry_out_alone(goal: Ending, found: Vec<Candidate>, copies: &mut impl Copies, site: &mut Site) {
    let nobody = ActorEpoch(0);
    let actors = found.iter().flat_map(|found| &found.idle);
    let actor_epochs: ActorEpochs = actors.map(|actor| (actor.node, nobody)).collect();
    let entries = found.into_iter().map(|found| (found.key, found.hash)).collect();
    match goal {
        Ending::Gc => copies.gc(entries, site),
        Ending::Fold => copies.fold(entries, &Arc::new(actor_epochs), site),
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
    }
}
