//! The leader's side of tombstone GC, run by each partition's primary replica. It takes batches of records through the
//! stages below, and has them collected (removed) or folded (their contexts shortened). To *pin* is to promise to do
//! that when told. *Aged* records have waited out the grace period at the replicas, and begin at `clearing`.
//!
//! ```text
//! found ─all replicas agree─▶ aging ─185 s─▶ clearing ─no hints─▶ pinning ─all have pinned─▶ collected, or folded
//!   ▲ a replica was down, or holds something else: dropped, and found again by a later scan
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use smallvec::SmallVec;

use crate::available::tombstone_gc::batch::{ANSWER_MS, Candidate, GcBatch, Kind, Stage, leave_for_later, retry_ms};
use crate::base::id::{ActorEpoch, NodeId, OpId, Place};
use crate::base::mutants::{Mutant, active};
use crate::base::random::Random;
use crate::base::time::Time;
use crate::protocol::tombstone_gc::GcMessage;
use crate::site::Site;

/// Most batches that wait in memory.
const BATCHES_MAX: usize = 256;
/// How long a batch waits before it asks again whether hints are outstanding, in milliseconds.
const CLEAR_RETRY_MS: u64 = 10_000;
/// How long a batch that is not aged waits for nodes with hints, in milliseconds. Then it is dropped.
const CLEAR_MS_MAX: u64 = 30 * 60 * 1_000;
/// How soon a batch checks again whether another batch of the same partition and bucket is still pinning, in
/// milliseconds.
const QUEUED_RETRY_MS: u64 = 500;
/// How often the order to collect or fold is repeated. If it is lost, only tombstones are left behind.
const REPEATS: u8 = 2;
/// The interval between those messages, in milliseconds.
const REPEAT_MS: u64 = 2_000;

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

/// The order to collect or fold the last batch of a place (one partition of one bucket), kept so that it can be
/// repeated.
#[derive(Debug)]
struct Agreement {
    place: Place,
    replicas: SmallVec<NodeId, 3>,
    message: GcMessage,
    repeats: u8,
    due: Time,
}

#[derive(Debug)]
pub(super) struct Lead {
    batches: VecDeque<GcBatch>,
    /// The next that is due comes first.
    agreements: VecDeque<Agreement>,
    next_op: u64,
    /// The actor epoch (the current identity for its writes) that each node last reported. This only saves requests; no
    /// removal rests on it.
    actor_epochs: BTreeMap<NodeId, ActorEpoch>,
    blocks: BTreeMap<NodeId, (Block, Time)>,
    /// Another walk over this node's partitions would find more: a collectable batch was dropped, or a collected record
    /// was hiding others.
    pub(super) has_left_some: bool,
    /// Some dead records were too recent to collect, so a walk after another grace period would find more.
    pub(super) has_left_young: bool,
}

impl Lead {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            batches: VecDeque::new(),
            agreements: VecDeque::new(),
            next_op: Random::new(seed).next_u64(),
            actor_epochs: BTreeMap::new(),
            blocks: BTreeMap::new(),
            has_left_some: false,
            has_left_young: false,
        }
    }

    /// True if another batch may wait in memory.
    pub(super) fn has_room(&self) -> bool {
        self.batches.len() < BATCHES_MAX
    }

    pub(super) fn batches_asking(&self) -> usize {
        self.batches.iter().filter(|batch| batch.is_asking()).count()
    }

    pub(super) fn is_asking_about(&self, place: Place) -> bool {
        (self.batches.iter()).any(|batch| batch.place == place && batch.is_asking())
    }

    /// Removes candidates that are already in a batch. They are sorted by name.
    pub(super) fn leave_out_known(&self, place: Place, found: &mut Vec<Candidate>) {
        let (Some(first), Some(last)) = (found.first(), found.last()) else {
            return;
        };
        let overlaps = |batch: &&GcBatch| {
            let is_before = batch.records.last().is_none_or(|record| record.key < first.key);
            let is_behind = batch.records.first().is_none_or(|record| record.key > last.key);
            batch.place == place && !is_before && !is_behind
        };
        let batches: Vec<&GcBatch> = self.batches.iter().filter(overlaps).collect();
        found.retain(|found| !batches.iter().any(|batch| batch.has(&found.key)));
    }

    pub(super) fn add(&mut self, batch: GcBatch) {
        self.batches.push_back(batch);
    }

    /// Dead records in batches.
    pub(super) fn records(&self) -> usize {
        let dead = self.batches.iter().filter(|batch| batch.kind != Kind::Long);
        dead.map(|batch| batch.records.len()).sum()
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
        let repeat = self.agreements.front().map_or(Time::NEVER, |agreement| agreement.due);
        self.batches.iter().map(|batch| batch.due).fold(repeat, Time::min)
    }

    /// Advances the batches that are due, and returns the requests to send.
    pub(super) fn advance(&mut self, is_paused: bool, site: &mut Site) -> Questions {
        let now = site.now.time;
        let mut questions = Vec::new();
        while self.agreements.front().is_some_and(|agreement| agreement.due <= now)
            && let Some(agreement) = self.agreements.pop_front()
        {
            self.tell(agreement, site, &mut questions);
        }
        // Take each batch out in turn, so that it can be checked against the others.
        for _ in 0..self.batches.len() {
            let Some(mut batch) = self.batches.pop_front() else {
                break;
            };
            let is_kept = batch.due > now || self.advance_batch(&mut batch, is_paused, site, &mut questions);
            self.put_back(batch, is_kept, site);
        }
        questions
    }

    /// Goes on with a batch whose time has come; false if it is to be dropped.
    fn advance_batch(&mut self, batch: &mut GcBatch, is_paused: bool, site: &Site, questions: &mut Questions) -> bool {
        let now = site.now.time;
        if !site.routing.is_in_time(batch.epoch, batch.place) {
            return false;
        }
        match batch.stage {
            // Nobody was asked yet.
            Stage::Comparing if batch.op == OpId(0) => self.ask(batch, now, site, questions),
            // Somebody stayed silent.
            Stage::Comparing | Stage::Pinning => false,
            // An aged batch loses no waiting time by being dropped, so it is dropped if a node stays silent.
            Stage::Clearing if batch.kind == Kind::Aged => {
                batch.since = now;
                batch.waiting.is_empty() && self.clear(batch, site, questions)
            }
            Stage::Aging | Stage::Clearing if is_paused => {
                batch.due = now.plus_ms(CLEAR_RETRY_MS);
                true
            }
            Stage::Aging => {
                batch.stage = Stage::Clearing;
                batch.since = now;
                self.clear(batch, site, questions)
            }
            Stage::Clearing => now < batch.since.plus_ms(CLEAR_MS_MAX) && self.clear(batch, site, questions),
        }
    }

    /// Keeps a batch, or leaves it to a later scan. The rest of its place would fare no better now.
    fn put_back(&mut self, batch: GcBatch, is_kept: bool, site: &mut Site) {
        if is_kept {
            return self.batches.push_back(batch);
        }
        self.has_left_some = true;
        leave_for_later(batch.kind, &batch.records, site);
        site.deaths.rest(batch.place, site.now.time.plus_ms(retry_ms(site)));
    }

    fn next_op(&mut self) -> OpId {
        self.next_op = self.next_op.wrapping_add(1).max(1);
        OpId(self.next_op)
    }

    /// Asks all replicas whether they hold exactly the batch's records; false if one is away. The timeout for their
    /// answers runs from `since`.
    fn ask(&mut self, batch: &mut GcBatch, since: Time, site: &Site, questions: &mut Questions) -> bool {
        let replicas: SmallVec<NodeId, 3> = batch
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
        batch.differing.clear();
        batch.is_refused = false;
        batch.due = since.plus_ms(ANSWER_MS);
        questions.extend(replicas.iter().map(|&node| (node, batch.question())));
        batch.waiting = replicas;
        true
    }

    /// Only one batch of a place may pin at a time: another would overwrite its pins or take its *generation*, the
    /// number of its round of pins. True if this batch must wait for that reason.
    fn must_wait(&self, batch: &mut GcBatch, site: &Site) -> bool {
        let is_pinning = |other: &GcBatch| other.place == batch.place && other.stage == Stage::Pinning;
        let must_wait = self.batches.iter().any(is_pinning);
        if must_wait {
            batch.due = site.now.time.plus_ms(QUEUED_RETRY_MS);
        }
        must_wait
    }

    /// Asks the nodes that may keep hints whether they have any. False if the batch is to be dropped.
    fn clear(&mut self, batch: &mut GcBatch, site: &Site, questions: &mut Questions) -> bool {
        batch.due = site.now.time.plus_ms(CLEAR_RETRY_MS);
        if self.must_wait(batch, site) {
            return true;
        }
        if let Some(&away) = batch.keepers.iter().find(|&&node| !site.is_reachable(node)) {
            self.block(away, Block::Away, site.now.time);
            return batch.kind != Kind::Aged;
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
    fn pin(&mut self, batch: &mut GcBatch, site: &Site, questions: &mut Questions) -> bool {
        // If the clock was set back since, what had expired may live again.
        if !site.routing.is_in_time(batch.epoch, batch.place) || site.collection_wall() < batch.found_at {
            return false;
        }
        if site.generation(batch.place.0, batch.place.1).pinned >= batch.generation {
            batch.due = site.now.time;
            return true;
        }
        batch.stage = Stage::Pinning;
        let since = match batch.kind {
            Kind::Aged => batch.since,
            Kind::Listed | Kind::Long => site.now.time,
        };
        self.ask(batch, since, site, questions)
    }

    /// Takes out the batch that waits for this answer, and notes that it came.
    fn answered(&mut self, from: NodeId, op: OpId, actor_epoch: Option<ActorEpoch>) -> Option<GcBatch> {
        record_actor_epoch(&mut self.actor_epochs, from, actor_epoch);
        let awaits = |batch: &GcBatch| batch.op == op && batch.waiting.contains(&from);
        let mut batch = self.batches.remove(self.batches.iter().position(awaits)?)?;
        batch.waiting.retain(|node| *node != from);
        record_actor_epoch(&mut batch.actor_epochs, from, actor_epoch);
        Some(batch)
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
        site: &mut Site,
    ) -> Questions {
        let mut questions = Vec::new();
        let Some(mut batch) = self.answered(from, op, actor_epoch) else {
            return questions;
        };
        batch.is_refused |= unable;
        batch.highest = batch.highest.max(generation);
        batch.differing.extend(differing);
        if !batch.waiting.is_empty() {
            self.batches.push_back(batch);
        } else if batch.kind == Kind::Aged && batch.highest > batch.generation {
            // Aged batches have no comparison stage, so this node only now learns that a replica has promised a higher
            // generation.
            batch.stage = Stage::Clearing;
            batch.due = site.now.time;
            self.batches.push_back(batch);
        } else if batch.is_refused || site.now.time > batch.due {
            // The age that a late answer proves may have been reached only after the fallbacks were asked.
            self.put_back(batch, false, site);
        } else if batch.stage == Stage::Comparing {
            self.on_compared(batch, site);
        } else if batch.stage == Stage::Pinning {
            self.on_pinned(batch, site, &mut questions);
        }
        questions
    }

    fn on_compared(&mut self, mut batch: GcBatch, site: &mut Site) {
        batch.drop_differing(site);
        if batch.kind == Kind::Long {
            batch.keep_foldable(&self.actor_epochs);
        }
        batch.stage = Stage::Aging;
        let wait_ms = if active(Mutant::GcEarly) { 0 } else { site.gc_grace_ms };
        batch.due = site.now.time.plus_ms(wait_ms);
        if !batch.records.is_empty() {
            self.batches.push_back(batch);
        }
    }

    fn on_pinned(&mut self, mut batch: GcBatch, site: &mut Site, questions: &mut Questions) {
        let message = batch.agreement();
        self.has_left_young |= batch.kind == Kind::Aged && !batch.differing.is_empty();
        batch.drop_differing(site);
        if batch.records.is_empty() {
            return;
        }
        self.leave_heads_of(&batch, site);
        // The head of a hash goes once its fields are gone.
        self.has_left_some |= batch.kind != Kind::Long && batch.records.iter().any(|record| record.key.is_field());
        self.agreements.retain(|earlier| earlier.place != batch.place);
        let agreement = Agreement {
            place: batch.place,
            replicas: batch.replicas,
            message,
            repeats: REPEATS,
            due: site.now.time,
        };
        self.tell(agreement, site, questions);
    }

    /// A copy of a removed field may be in flight, and only its head (the hash's main record) hides it. So a head that
    /// waits in a batch must begin its wait again.
    fn leave_heads_of(&mut self, pinned: &GcBatch, site: &mut Site) {
        let fields = pinned.records.iter().filter(|record| record.key.is_field());
        let heads = BTreeSet::from_iter(fields.map(|record| record.key.group()));
        self.batches.retain_mut(|other| {
            // A batch that is being compared stays whole: the answers name its records by position, and its wait has
            // yet to begin.
            if other.place != pinned.place || other.kind != Kind::Listed || other.stage == Stage::Comparing {
                return true;
            }
            let is_head = |record: &mut Candidate| heads.contains(record.key.as_bytes());
            let left = Vec::from_iter(other.records.extract_if(.., is_head));
            leave_for_later(other.kind, &left, site);
            !other.records.is_empty()
        });
    }

    /// Tells all replicas to collect or fold.
    fn tell(&mut self, mut agreement: Agreement, site: &Site, questions: &mut Questions) {
        let reachable = agreement.replicas.iter().filter(|&&node| site.is_reachable(node));
        questions.extend(reachable.map(|&node| (node, agreement.message.clone())));
        if agreement.repeats > 0 {
            agreement.repeats -= 1;
            agreement.due = site.now.time.plus_ms(REPEAT_MS);
            self.agreements.push_back(agreement);
        }
    }

    /// Handles a node's answer about its hints.
    pub(super) fn on_clear(
        &mut self,
        from: NodeId,
        op: OpId,
        is_clear: bool,
        actor_epoch: Option<ActorEpoch>,
        site: &mut Site,
    ) -> Questions {
        let mut questions = Vec::new();
        let Some(mut batch) = self.answered(from, op, actor_epoch) else {
            return questions;
        };
        if !is_clear {
            self.block(from, Block::KeepsHints, site.now.time);
        }
        batch.is_refused |= !is_clear;
        let is_kept = if !batch.waiting.is_empty() || batch.stage != Stage::Clearing {
            true
        } else if batch.is_refused {
            self.has_left_young |= batch.kind == Kind::Aged;
            batch.kind != Kind::Aged
        } else {
            for node in &batch.keepers {
                self.blocks.remove(node);
            }
            self.must_wait(&mut batch, site) || self.pin(&mut batch, site, &mut questions)
        };
        self.put_back(batch, is_kept, site);
        questions
    }

    /// A peer went down and may return with another disk. Its batches are dropped, and later scans restart them.
    pub(super) fn on_peer_down(&mut self, node: NodeId, site: &mut Site) {
        self.actor_epochs.remove(&node);
        for batch in std::mem::take(&mut self.batches) {
            let is_kept = !batch.replicas.contains(&node) || active(Mutant::GcWithoutAReplica);
            self.put_back(batch, is_kept, site);
        }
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
fn record_actor_epoch(actor_epochs: &mut BTreeMap<NodeId, ActorEpoch>, node: NodeId, actor_epoch: Option<ActorEpoch>) {
    match actor_epoch {
        Some(actor_epoch) => actor_epochs.insert(node, actor_epoch),
        None => actor_epochs.remove(&node),
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::{BucketId, PartitionId};
    use crate::base::time::Wall;
    use crate::model::key::{FIELD_PREFIX, RecordKey};
    use crate::site::tests::alone;

    const PLACE: Place = (PartitionId(3), BucketId(1));
    const KEEPER: NodeId = NodeId(99);

    fn batch(number: u8, kind: Kind, site: &Site) -> GcBatch {
        let key = RecordKey::new(PLACE.1, 7, &[number], &[]);
        let found = Candidate {
            key,
            hash: 0,
            bytes: 1,
            idle: Vec::new(),
        };
        GcBatch::new(PLACE, kind, vec![found], Wall(0), site)
    }

    /// Adds a batch on which all replicas agree, so that only hints could differ.
    fn compared(number: u8, site: &Site, lead: &mut Lead) {
        lead.add(batch(number, Kind::Listed, site));
        let batch = lead.batches.back_mut().expect("added");
        batch.op = OpId(u64::from(number));
        batch.stage = Stage::Aging;
    }

    fn pinning(questions: &Questions) -> usize {
        let is_pinning = |message: &GcMessage| matches!(message, GcMessage::Ask { generation, .. } if *generation > 0);
        questions.iter().filter(|(_, message)| is_pinning(message)).count()
    }

    #[test]
    fn a_listed_head_waits_again_once_a_field_of_it_is_collected() {
        let mut site = alone();
        let mut lead = Lead::new(1);
        compared(1, &site, &mut lead);
        compared(2, &site, &mut lead);
        let mut of_field = batch(1, Kind::Aged, &site);
        of_field.records[0].key = of_field.records[0].key.with_sort_key(&[FIELD_PREFIX, b'f']);
        lead.on_pinned(of_field, &mut site, &mut Vec::new());
        assert_eq!(Vec::from_iter(lead.batches.iter().map(|batch| batch.op)), [OpId(2)]);
    }

    /// If both took the same generation, one would overwrite the other's pin or be dropped after three minutes.
    #[test]
    fn of_two_batches_of_one_place_that_are_due_one_pins() {
        let mut site = alone();
        let mut lead = Lead::new(1);
        compared(1, &site, &mut lead);
        compared(2, &site, &mut lead);
        assert_eq!(pinning(&lead.advance(false, &mut site)), 1);
        assert_eq!(lead.batches.len(), 2, "the other waits");
        // The first stays without an answer and is dropped: now it is the other's turn.
        site.now.time = site.now.time.plus_ms(ANSWER_MS);
        let mut asked = 0;
        for _ in 0..2 {
            asked += pinning(&lead.advance(false, &mut site));
            site.now.time = site.now.time.plus_ms(QUEUED_RETRY_MS);
        }
        assert_eq!(asked, 1);
    }

    /// Only one batch pins even when both have asked about hints before either pins.
    #[test]
    fn of_two_batches_of_one_place_that_are_cleared_one_pins() {
        let mut site = alone();
        let mut lead = Lead::new(1);
        for number in [1, 2] {
            compared(number, &site, &mut lead);
            let batch = lead.batches.back_mut().expect("added");
            batch.stage = Stage::Clearing;
            batch.generation = 1;
            batch.keepers.push(KEEPER);
            batch.waiting.push(KEEPER);
        }
        let asked = [1, 2].map(|op| pinning(&lead.on_clear(KEEPER, OpId(op), true, None, &mut site)));
        assert_eq!(asked, [1, 0]);
        assert_eq!(lead.batches.len(), 2, "the other waits");
    }

    /// How many messages follow the replica's answer, if the fallback and the replica each take so long.
    fn told_after(each_ms: u64) -> usize {
        let mut site = alone();
        let mut lead = Lead::new(1);
        let mut aged = batch(1, Kind::Aged, &site);
        aged.keepers.push(KEEPER);
        aged.generation = 1;
        aged.waiting = aged.keepers.clone();
        lead.add(aged);
        site.now.time = site.now.time.plus_ms(each_ms);
        assert_eq!(pinning(&lead.on_clear(KEEPER, OpId(0), true, None, &mut site)), 1);
        site.now.time = site.now.time.plus_ms(each_ms);
        let own = site.id;
        let op = lead.batches[0].op;
        lead.on_answer(own, op, &[], false, 1, None, &mut site).len()
    }

    #[test]
    fn aged_records_are_collected_only_soon_after_the_question_about_hints() {
        assert_eq!([told_after(ANSWER_MS / 2), told_after(ANSWER_MS / 2 + 1)], [1, 0]);
    }

    #[test]
    fn aged_records_are_pinned_again_above_the_generation_of_a_replica_that_is_ahead() {
        let mut site = alone();
        let mut lead = Lead::new(1);
        lead.add(batch(1, Kind::Aged, &site));
        assert_eq!(pinning(&lead.advance(false, &mut site)), 1);
        let own = site.id;
        let op = lead.batches[0].op;
        assert!(lead.on_answer(own, op, &[], true, 7, None, &mut site).is_empty());
        let again = lead.advance(false, &mut site);
        assert!(matches!(again[..], [(_, GcMessage::Ask { generation: 8, .. })]));
    }
}
