//! The leader's side of tombstone GC, run by each partition's primary replica. It takes batches of dead records through
//! the stages below and has them collected. The contexts of live records are folded through the same stages.
//!
//! ```text
//! found ─all replicas agree─▶ aging ─185 s─▶ clearing ─no hints─▶ pinning ─all have pinned─▶ collected, or folded
//!   ▲ a replica was down, or holds something else: dropped, and found again by the next walk
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use smallvec::SmallVec;

use crate::available::tombstone_gc::replica::Ending;
use crate::available::tombstone_gc::walk::Candidate;
use crate::base::id::{ActorEpoch, ActorId, Epoch, NodeId, OpId, Place};
use crate::base::mutants::{Mutant, active};
use crate::base::random::Random;
use crate::base::time::{Time, Wall};
use crate::model::causality::ActorEpochs;
use crate::model::causality::pruning::is_over;
use crate::model::key::RecordKey;
use crate::protocol::tombstone_gc::GcMessage;
use crate::site::Site;

/// Most batches in flight.
const BATCHES_MAX: usize = 256;
/// How long answers are waited for, in milliseconds.
const ANSWER_MS: u64 = 5_000;
/// How long a batch waits before it asks again whether hints are outstanding, in milliseconds.
const CLEAR_RETRY_MS: u64 = 10_000;
/// How long a batch waits for nodes with hints, in milliseconds. Then it is dropped, and a later walk finds it again.
const CLEAR_MS_MAX: u64 = 30 * 60 * 1_000;
/// How often replicas are told to collect. A lost message only leaves a tombstone behind.
const TELLS: u8 = 3;
/// The interval between those messages, in milliseconds.
const TELL_MS: u64 = 2_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Comparing,
    Aging,
    Clearing,
    Pinning { generation: u64 },
    Telling { generation: u64, left: u8 },
}

#[derive(Debug)]
struct Batch {
    op: OpId,
    place: Place,
    /// The place's epoch when the batch began. The batch is dropped if that changes.
    epoch: Epoch,
    replicas: SmallVec<[NodeId; 3]>,
    /// Who may keep hints for them.
    keepers: SmallVec<[NodeId; 3]>,
    goal: Ending,
    /// What the clock said when the walk found these expired.
    found_at: Wall,
    entries: Vec<(RecordKey, u128)>,
    /// For folding: each entry's actors that have no sibling.
    idle: Vec<Vec<ActorId>>,
    /// The actor epoch that each node reported after all replicas were seen to hold the entries.
    actor_epochs: BTreeMap<NodeId, ActorEpoch>,
    stage: Stage,
    since: Time,
    waiting: SmallVec<[NodeId; 3]>,
    differing: BTreeSet<u16>,
    /// Some node answered that it can't take part, or that it has hints.
    is_refused: bool,
    /// The highest generation heard of.
    highest: u64,
    /// The generation under which the batch is to be pinned.
    generation: u64,
    due: Time,
}

/// Why a node blocks collection for now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Block {
    /// The node can't be asked.
    Away,
    /// It has hints, delivered some recently, or started recently.
    KeepsHints,
}

/// Requests to send.
pub(super) type Questions = Vec<(NodeId, GcMessage)>;

#[derive(Debug)]
pub(super) struct Lead {
    batches: VecDeque<Batch>,
    next_op: u64,
    /// The actor epochs that nodes last reported. Only saves requests; no decision rests on it.
    actor_epochs: BTreeMap<NodeId, ActorEpoch>,
    blocks: BTreeMap<NodeId, (Block, Time)>,
    /// Another walk would find more: a collectable batch was dropped, or a collected record was hiding others.
    pub(super) has_left_some: bool,
}

impl Lead {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            batches: VecDeque::new(),
            next_op: Random::new(seed).next_u64(),
            actor_epochs: BTreeMap::new(),
            blocks: BTreeMap::new(),
            has_left_some: false,
        }
    }

    /// True if another batch may start.
    pub(super) fn has_room(&self) -> bool {
        self.batches.len() < BATCHES_MAX
    }

    /// Removes candidates that are already in a batch. They and each batch's entries are sorted by name, since a place
    /// may have hundreds of thousands.
    pub(super) fn leave_out_known(&self, place: Place, found: &mut Vec<Candidate>) {
        let (Some(first), Some(last)) = (found.first(), found.last()) else {
            return;
        };
        let overlaps = |batch: &&Batch| {
            let is_before = batch.entries.last().is_none_or(|entry| entry.0 < first.key);
            let is_behind = batch.entries.first().is_none_or(|entry| entry.0 > last.key);
            batch.place == place && !is_before && !is_behind
        };
        let batches: Vec<&Batch> = self.batches.iter().filter(overlaps).collect();
        let has = |batch: &Batch, key: &RecordKey| batch.entries.binary_search_by(|entry| entry.0.cmp(key)).is_ok();
        found.retain(|found| !batches.iter().any(|batch| has(batch, &found.key)));
    }

    /// Starts collecting or folding these records of one place.
    pub(super) fn add(&mut self, place: Place, goal: Ending, found: Vec<Candidate>, site: &Site) {
        let (entries, idle) = found
            .into_iter()
            .map(|found| ((found.key, found.hash), found.idle))
            .unzip();
        self.batches.push_back(Batch {
            op: OpId(0),
            place,
            epoch: site.routing.epoch_at(place),
            replicas: site
                .routing
                .replicas(place)
                .iter()
                .map(|replica| replica.node)
                .collect(),
            keepers: site.routing.fallbacks(place).iter().copied().collect(),
            goal,
            found_at: site.expiry_wall(),
            entries,
            idle,
            actor_epochs: BTreeMap::new(),
            stage: Stage::Comparing,
            since: site.now.time,
            waiting: SmallVec::new(),
            differing: BTreeSet::new(),
            is_refused: false,
            highest: 0,
            generation: 0,
            due: site.now.time,
        });
    }

    /// Dead records in batches.
    pub(super) fn records(&self) -> usize {
        let dead = self.batches.iter().filter(|batch| batch.goal == Ending::Gc);
        dead.map(|batch| batch.entries.len()).sum()
    }

    /// True if no batch is in progress.
    pub(super) fn is_idle(&self) -> bool {
        self.batches.is_empty()
    }

    /// The nodes that block collection, why, and since when.
    pub(super) fn blocks(&self) -> impl Iterator<Item = (NodeId, Block, Time)> + '_ {
        self.blocks.iter().map(|(node, (block, since))| (*node, *block, *since))
    }

    pub(super) fn due(&self) -> Time {
        let due = self.batches.iter().map(|batch| batch.due).min();
        due.unwrap_or(Time::NEVER)
    }

    /// Advances the batches that are due, and returns the requests to send.
    pub(super) fn go_on(&mut self, is_paused: bool, site: &Site) -> Questions {
        let now = site.now.time;
        let mut questions = Vec::new();
        // Take each batch out in turn, so that it can be checked against the others.
        for _ in 0..self.batches.len() {
            let Some(mut batch) = self.batches.pop_front() else {
                break;
            };
            if batch.due > now {
                self.batches.push_back(batch);
                continue;
            }
            if !site.routing.is_in_time(batch.epoch, batch.place) {
                self.has_left_some = true;
                continue;
            }
            let is_kept = match batch.stage {
                // Nobody was asked yet.
                Stage::Comparing if batch.op == OpId(0) => self.ask(&mut batch, 0, site, &mut questions),
                // Somebody stayed silent.
                Stage::Comparing | Stage::Pinning { .. } => {
                    self.has_left_some = true;
                    false
                }
                Stage::Aging | Stage::Clearing if is_paused => {
                    batch.due = now.plus_ms(CLEAR_RETRY_MS);
                    true
                }
                Stage::Aging => {
                    batch.stage = Stage::Clearing;
                    batch.since = now;
                    self.clear(&mut batch, site, &mut questions)
                }
                Stage::Clearing => {
                    let is_early = now < batch.since.plus_ms(CLEAR_MS_MAX);
                    is_early && self.clear(&mut batch, site, &mut questions)
                }
                Stage::Telling { generation, left } => tell(&mut batch, generation, left, site, &mut questions),
            };
            if is_kept {
                self.batches.push_back(batch);
            }
        }
        questions
    }

    fn next_op(&mut self) -> OpId {
        self.next_op = self.next_op.wrapping_add(1).max(1);
        OpId(self.next_op)
    }

    /// Asks all replicas whether they hold exactly these; false if one is away.
    fn ask(&mut self, batch: &mut Batch, generation: u64, site: &Site, questions: &mut Questions) -> bool {
        let replicas: SmallVec<[NodeId; 3]> = batch
            .replicas
            .iter()
            .copied()
            .filter(|&node| !active(Mutant::GcWithoutAReplica) || site.is_reachable(node))
            .collect();
        if let Some(&away) = replicas.iter().find(|&&node| !site.is_reachable(node)) {
            self.block(away, Block::Away, site.now.time);
            return false;
        }
        batch.op = self.next_op();
        batch.waiting.clone_from(&replicas);
        batch.differing.clear();
        batch.is_refused = false;
        batch.due = site.now.time.plus_ms(ANSWER_MS);
        for &node in &replicas {
            let ask = GcMessage::Ask {
                op: batch.op,
                partition: batch.place.0,
                bucket: batch.place.1,
                generation,
                entries: batch.entries.clone(),
            };
            questions.push((node, ask));
        }
        true
    }

    /// Only one batch of a place may pin at a time: another would overwrite its pins or take its generation.
    fn must_wait(&self, batch: &mut Batch, site: &Site) -> bool {
        let is_pinning = |other: &Batch| {
            other.place == batch.place && matches!(other.stage, Stage::Pinning { .. } | Stage::Telling { .. })
        };
        let must_wait = self.batches.iter().any(is_pinning);
        if must_wait {
            batch.due = site.now.time.plus_ms(TELL_MS);
        }
        must_wait
    }

    /// Asks the nodes that may have hints.
    fn clear(&mut self, batch: &mut Batch, site: &Site, questions: &mut Questions) -> bool {
        batch.due = site.now.time.plus_ms(CLEAR_RETRY_MS);
        if self.must_wait(batch, site) {
            return true;
        }
        if let Some(&away) = batch.keepers.iter().find(|&&node| !site.is_reachable(node)) {
            self.block(away, Block::Away, site.now.time);
            return true;
        }
        let (partition, bucket) = batch.place;
        let known = batch.highest.max(site.generation(partition, bucket).pinned);
        batch.generation = known.saturating_add(1);
        if batch.keepers.is_empty() || active(Mutant::GcWithHint) {
            return self.pin(batch, site, questions);
        }
        batch.op = self.next_op();
        batch.waiting = batch.keepers.clone();
        batch.is_refused = false;
        for &node in &batch.keepers {
            let ask = GcMessage::Outstanding {
                op: batch.op,
                partition,
                bucket,
                generation: batch.generation,
            };
            questions.push((node, ask));
        }
        true
    }

    /// Asks all replicas to pin. If another batch has taken the generation, first asks again about hints.
    fn pin(&mut self, batch: &mut Batch, site: &Site, questions: &mut Questions) -> bool {
        let generation = batch.generation;
        // If the clock was set back since, what had expired may live again.
        if !site.routing.is_in_time(batch.epoch, batch.place) || site.expiry_wall() < batch.found_at {
            self.has_left_some = true;
            return false;
        }
        if site.generation(batch.place.0, batch.place.1).pinned >= generation {
            batch.due = site.now.time;
            return true;
        }
        batch.stage = Stage::Pinning { generation };
        self.ask(batch, generation, site, questions)
    }

    /// Handles a replica's answer.
    pub(super) fn on_answer(
        &mut self,
        from: NodeId,
        op: OpId,
        differing: &[u16],
        unable: bool,
        generation: u64,
        actor_epoch: Option<ActorEpoch>,
        site: &Site,
    ) -> Questions {
        let mut questions = Vec::new();
        note_actor_epoch(&mut self.actor_epochs, from, actor_epoch);
        let Some(at) = self
            .batches
            .iter()
            .position(|batch| batch.op == op && batch.waiting.contains(&from))
        else {
            return questions;
        };
        let batch = &mut self.batches[at];
        batch.waiting.retain(|node| *node != from);
        batch.is_refused |= unable;
        batch.highest = batch.highest.max(generation);
        batch.differing.extend(differing);
        note_actor_epoch(&mut batch.actor_epochs, from, actor_epoch);
        if !batch.waiting.is_empty() {
            return questions;
        }
        let now = site.now.time;
        if batch.is_refused || batch.differing.len() == batch.entries.len() {
            self.has_left_some |= batch.is_refused;
            self.batches.remove(at);
            return questions;
        }
        match batch.stage {
            Stage::Comparing => {
                let differing = std::mem::take(&mut batch.differing);
                let mut number = 0..;
                batch
                    .entries
                    .retain(|_| number.next().is_none_or(|at: u16| !differing.contains(&at)));
                let mut number = 0..;
                batch
                    .idle
                    .retain(|_| number.next().is_none_or(|at: u16| !differing.contains(&at)));
                if batch.goal == Ending::Fold {
                    keep_foldable(batch, &self.actor_epochs);
                    if batch.entries.is_empty() {
                        self.batches.remove(at);
                        return questions;
                    }
                }
                batch.stage = Stage::Aging;
                batch.since = now;
                batch.due = if active(Mutant::GcEarly) {
                    now
                } else {
                    now.plus_ms(site.gc_grace_ms)
                };
            }
            Stage::Pinning { generation } => {
                // The head of a hash goes once its fields are gone.
                self.has_left_some |= batch.goal == Ending::Gc && batch.entries.iter().any(|entry| entry.0.is_field());
                if !tell(batch, generation, TELLS, site, &mut questions) {
                    self.batches.remove(at);
                }
            }
            Stage::Aging | Stage::Clearing | Stage::Telling { .. } => {}
        }
        questions
    }

    /// Handles a node's answer about its hints.
    pub(super) fn on_clear(
        &mut self,
        from: NodeId,
        op: OpId,
        is_clear: bool,
        actor_epoch: Option<ActorEpoch>,
        site: &Site,
    ) -> Questions {
        let mut questions = Vec::new();
        note_actor_epoch(&mut self.actor_epochs, from, actor_epoch);
        let Some(at) = self
            .batches
            .iter()
            .position(|batch| batch.op == op && batch.waiting.contains(&from))
        else {
            return questions;
        };
        if !is_clear {
            self.block(from, Block::KeepsHints, site.now.time);
        }
        let batch = &mut self.batches[at];
        batch.waiting.retain(|node| *node != from);
        batch.is_refused |= !is_clear;
        note_actor_epoch(&mut batch.actor_epochs, from, actor_epoch);
        if !batch.waiting.is_empty() || batch.is_refused || batch.stage != Stage::Clearing {
            return questions;
        }
        let Some(mut batch) = self.batches.remove(at) else {
            return questions;
        };
        for node in &batch.keepers {
            self.blocks.remove(node);
        }
        if self.must_wait(&mut batch, site) || self.pin(&mut batch, site, &mut questions) {
            self.batches.push_back(batch);
        }
        questions
    }

    /// A peer went down and may return with another disk. Its batches are dropped, and the next walk restarts them.
    pub(super) fn on_peer_down(&mut self, node: NodeId) {
        self.actor_epochs.remove(&node);
        if active(Mutant::GcWithoutAReplica) {
            return;
        }
        let before = self.batches.len();
        self.batches
            .retain(|batch| matches!(batch.stage, Stage::Telling { .. }) || !batch.replicas.contains(&node));
        self.has_left_some |= self.batches.len() < before;
    }

    /// Records that `node` blocks tombstone GC.
    pub(super) fn block(&mut self, node: NodeId, block: Block, now: Time) {
        let entry = self.blocks.entry(node).or_insert((block, now));
        if entry.0 != block {
            *entry = (block, now);
        }
    }

    /// Clears the blocks of nodes that are back or were removed.
    pub(super) fn on_tick(&mut self, site: &Site) {
        self.blocks.retain(|node, (block, _)| {
            site.peers.is_known(*node) && (*block != Block::Away || !site.is_reachable(*node))
        });
    }
}

/// Records a node's actor epoch. A node reports none while an earlier one may still resume.
fn note_actor_epoch(actor_epochs: &mut BTreeMap<NodeId, ActorEpoch>, node: NodeId, actor_epoch: Option<ActorEpoch>) {
    match actor_epoch {
        Some(actor_epoch) => actor_epochs.insert(node, actor_epoch),
        None => actor_epochs.remove(&node),
    };
}

/// Keeps the entries that have something to fold, given the actor epochs of all replicas and of the possible fallbacks
/// heard so far.
fn keep_foldable(batch: &mut Batch, heard: &BTreeMap<NodeId, ActorEpoch>) {
    let actor_epochs: ActorEpochs = batch
        .actor_epochs
        .iter()
        .map(|(node, actor_epoch)| (*node, *actor_epoch))
        .collect();
    let may_go = |actor: &ActorId| {
        let is_keeper = batch.keepers.contains(&actor.node);
        is_over(*actor, &actor_epochs) || (is_keeper && heard.get(&actor.node) != Some(&actor.actor_epoch))
    };
    let keeps: Vec<bool> = batch.idle.iter().map(|idle| idle.iter().any(may_go)).collect();
    let mut at = keeps.iter();
    batch.entries.retain(|_| at.next() == Some(&true));
    let mut at = keeps.iter();
    batch.idle.retain(|_| at.next() == Some(&true));
}

/// Tells all replicas to collect or fold; false once that was sent often enough.
fn tell(batch: &mut Batch, generation: u64, left: u8, site: &Site, questions: &mut Questions) -> bool {
    if left == 0 {
        return false;
    }
    for &node in batch.replicas.iter().filter(|&&node| site.is_reachable(node)) {
        let (partition, bucket) = batch.place;
        let spared = batch.differing.iter().copied().collect();
        let agreed = match batch.goal {
            Ending::Gc => GcMessage::Gc {
                partition,
                bucket,
                generation,
                spared,
            },
            Ending::Fold => GcMessage::Fold {
                partition,
                bucket,
                generation,
                spared,
                actor_epochs: batch
                    .actor_epochs
                    .iter()
                    .map(|(node, actor_epoch)| (*node, *actor_epoch))
                    .collect(),
            },
        };
        questions.push((node, agreed));
    }
    batch.stage = Stage::Telling {
        generation,
        left: left - 1,
    };
    batch.due = site.now.time.plus_ms(TELL_MS);
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::{BucketId, PartitionId};
    use crate::site::tests::alone;

    const PLACE: Place = (PartitionId(3), BucketId(1));
    const KEEPER: NodeId = NodeId(99);

    /// Adds a batch on which all replicas agree, so that only hints could differ.
    fn aged(number: u8, site: &Site, lead: &mut Lead) {
        let key = RecordKey::new(PLACE.1, 7, &[number], &[]);
        let found = Candidate {
            key,
            hash: 0,
            idle: Vec::new(),
        };
        lead.add(PLACE, Ending::Gc, vec![found], site);
        let batch = lead.batches.back_mut().expect("added");
        batch.op = OpId(u64::from(number));
        batch.stage = Stage::Aging;
    }

    fn pinning(questions: &Questions) -> usize {
        let is_pinning = |message: &GcMessage| matches!(message, GcMessage::Ask { generation, .. } if *generation > 0);
        questions.iter().filter(|(_, message)| is_pinning(message)).count()
    }

    /// If both took the same generation, one would overwrite the other's pin or be dropped after three minutes.
    #[test]
    fn of_two_batches_of_one_place_that_are_due_one_pins() {
        let mut site = alone();
        let mut lead = Lead::new(1);
        aged(1, &site, &mut lead);
        aged(2, &site, &mut lead);
        assert_eq!(pinning(&lead.go_on(false, &site)), 1);
        assert_eq!(lead.batches.len(), 2, "the other waits");
        // The first stays without an answer and is dropped: now it is the other's turn.
        site.now.time = site.now.time.plus_ms(ANSWER_MS);
        let mut asked = 0;
        for _ in 0..2 {
            asked += pinning(&lead.go_on(false, &site));
            site.now.time = site.now.time.plus_ms(TELL_MS);
        }
        assert_eq!(asked, 1);
    }

    /// The same, when both have asked about hints before either pins.
    #[test]
    fn of_two_batches_of_one_place_that_are_cleared_one_pins() {
        let site = alone();
        let mut lead = Lead::new(1);
        for number in [1, 2] {
            aged(number, &site, &mut lead);
            let batch = lead.batches.back_mut().expect("added");
            batch.stage = Stage::Clearing;
            batch.generation = 1;
            batch.keepers.push(KEEPER);
            batch.waiting.push(KEEPER);
        }
        let asked = [1, 2].map(|op| pinning(&lead.on_clear(KEEPER, OpId(op), true, None, &site)));
        assert_eq!(asked, [1, 0]);
        assert_eq!(lead.batches.len(), 2, "the other waits");
    }
}
