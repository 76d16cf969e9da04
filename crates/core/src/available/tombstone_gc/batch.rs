//! A batch: records of one *place* (one partition of one bucket) that go through the stages of tombstone GC together,
//! as its primary replica keeps it. Dead records are *collected* (removed). Live ones are *folded*: their contexts drop
//! the entries of actors that can write no more, since their node has begun another *actor epoch*. To *pin* a batch is
//! a replica's promise to do that when told, under a number, the *generation*.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use crate::base::id::{ActorEpoch, ActorId, Epoch, NodeId, OpId, Place};
use crate::base::limits::GC_GRACE_MS;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Time, Wall};
use crate::model::causality::ActorEpochs;
use crate::model::causality::pruning::is_over;
use crate::model::key::RecordKey;
use crate::protocol::tombstone_gc::GcMessage;
use crate::site::Site;
use crate::site::recent_writes::age_ms;

/// Most records in a batch that waits in memory.
pub(super) const LISTED_ENTRIES_MAX: usize = 256;
/// Most records in a batch of *aged* ones: those that have already waited out the grace period on disk.
pub(super) const AGED_ENTRIES_MAX: usize = 4_096;
/// A batch of aged records also ends when its names have this many bytes.
pub(super) const AGED_BYTES_MAX: usize = 512 << 10;
/// How long replicas' answers are waited for, in milliseconds. For aged records: since the question about hints.
pub(super) const ANSWER_MS: u64 = 20_000;

const _: () = assert!(age_ms(GC_GRACE_MS) >= GC_GRACE_MS + ANSWER_MS);

/// How long records that could not be collected wait for their next scan, in milliseconds.
pub(super) fn retry_ms(site: &Site) -> u64 {
    site.gc_grace_ms / 3
}

/// A record that may be collected or folded.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub key: RecordKey,
    pub hash: u128,
    pub bytes: u64,
    /// For a live record: the actors (writer ids) in its context that wrote none of its current siblings.
    pub idle: Vec<ActorId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// Dead records that have been unchanged for the grace period. Each replica proves that from its recent writes.
    Aged,
    /// Dead records that wait out the grace period in this batch, in memory.
    Listed,
    /// Live records with long contexts, which wait in this batch too. Their contexts then drop the entries of ended
    /// actor epochs.
    Long,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stage {
    /// The replicas are asked whether they hold exactly these records.
    Comparing,
    /// The batch waits out the grace period.
    Aging,
    /// The nodes that may keep hints are asked whether they have any.
    Clearing,
    /// The replicas are asked to pin the records.
    Pinning,
}

#[derive(Debug)]
pub(super) struct GcBatch {
    pub op: OpId,
    pub place: Place,
    /// The place's epoch (its version in the ring) when the batch began. The batch is dropped if that changes.
    pub epoch: Epoch,
    pub replicas: SmallVec<NodeId, 3>,
    /// The nodes that may keep hints for the records.
    pub keepers: SmallVec<NodeId, 3>,
    pub kind: Kind,
    /// The wall clock by which the scan judged these records expired.
    pub found_at: Wall,
    /// Sorted by name.
    pub records: Vec<Candidate>,
    /// The actor epoch that each node reported after all replicas were seen to hold the records.
    pub actor_epochs: BTreeMap<NodeId, ActorEpoch>,
    pub stage: Stage,
    /// When the batch began to ask about hints; for aged records, when it last asked.
    pub since: Time,
    /// The nodes that have yet to answer the last question.
    pub waiting: SmallVec<NodeId, 3>,
    /// The indexes of the records that some replica could not confirm.
    pub differing: BTreeSet<u16>,
    /// Some node answered that it can't take part, or that it has hints.
    pub is_refused: bool,
    /// The highest generation heard of.
    pub highest: u64,
    /// The generation under which the batch is to be pinned.
    pub generation: u64,
    pub due: Time,
}

impl GcBatch {
    pub(super) fn new(place: Place, kind: Kind, records: Vec<Candidate>, found_at: Wall, site: &Site) -> Self {
        let replicas = site.routing.replicas(place);
        Self {
            op: OpId(0),
            place,
            epoch: site.routing.epoch_at(place),
            replicas: replicas.iter().map(|replica| replica.node).collect(),
            keepers: site.routing.fallbacks(place).iter().copied().collect(),
            kind,
            found_at,
            records,
            actor_epochs: BTreeMap::new(),
            stage: match kind {
                Kind::Aged => Stage::Clearing,
                Kind::Listed | Kind::Long => Stage::Comparing,
            },
            since: site.now.time,
            waiting: SmallVec::new(),
            differing: BTreeSet::new(),
            is_refused: false,
            highest: 0,
            generation: 0,
            due: site.now.time,
        }
    }

    /// True if it waits for answers, and not for time to pass.
    pub(super) fn is_asking(&self) -> bool {
        self.kind == Kind::Aged || self.stage == Stage::Comparing
    }

    pub(super) fn has(&self, key: &RecordKey) -> bool {
        self.records.binary_search_by(|record| record.key.cmp(key)).is_ok()
    }

    /// The question to the replicas in its stage.
    pub(super) fn question(&self) -> GcMessage {
        let records = self.records.iter();
        GcMessage::Ask {
            op: self.op,
            partition: self.place.0,
            bucket: self.place.1,
            generation: self.generation,
            is_aged: self.kind == Kind::Aged,
            entries: records.map(|record| (record.key.clone(), record.hash)).collect(),
        }
    }

    /// What the replicas are told once all have pinned.
    pub(super) fn agreement(&self) -> GcMessage {
        let (partition, bucket) = self.place;
        let generation = self.generation;
        let spared = self.differing.iter().copied().collect();
        match self.kind {
            Kind::Aged | Kind::Listed => GcMessage::Gc {
                partition,
                bucket,
                generation,
                spared,
            },
            Kind::Long => GcMessage::Fold {
                partition,
                bucket,
                generation,
                spared,
                actor_epochs: self.reported_epochs(),
            },
        }
    }

    /// Takes out the records that some replica could not confirm, and leaves them to a later scan.
    pub(super) fn drop_differing(&mut self, site: &mut Site) {
        let differing = std::mem::take(&mut self.differing);
        let mut indexes = 0..;
        let differs = |_: &mut Candidate| indexes.next().is_some_and(|at: u16| differing.contains(&at));
        let dropped = Vec::from_iter(self.records.extract_if(.., differs));
        leave_for_later(self.kind, &dropped, site);
    }

    /// Keeps the records that have something to fold, given the actor epochs of all replicas and of the possible
    /// fallbacks heard so far.
    pub(super) fn keep_foldable(&mut self, heard: &BTreeMap<NodeId, ActorEpoch>) {
        let actor_epochs = self.reported_epochs();
        let keepers = &self.keepers;
        let may_go = |actor: &ActorId| {
            let is_keeper = keepers.contains(&actor.node);
            is_over(*actor, &actor_epochs) || (is_keeper && heard.get(&actor.node) != Some(&actor.actor_epoch))
        };
        self.records.retain(|record| record.idle.iter().any(may_go));
    }

    fn reported_epochs(&self) -> ActorEpochs {
        self.actor_epochs.iter().map(|(node, epoch)| (*node, *epoch)).collect()
    }
}

/// Schedules a later scan of these records. Long contexts are revisited anyway.
pub(super) fn leave_for_later(kind: Kind, records: &[Candidate], site: &mut Site) {
    let at = site.now.time.plus_ms(retry_ms(site));
    if kind != Kind::Long && !active(Mutant::SkippedNotRevisited) {
        for record in records.iter() {
            site.deaths.expect(&record.key, record.bytes, at);
        }
    }
}
