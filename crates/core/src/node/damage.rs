//! What a node does about damage on its disk. A damaged record is fetched by itself. For damaged blocks of a table,
//! whose records are unknown, their range is. A *place* is one partition of one bucket.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::Node;
use crate::available::coordinator::Operation;
use crate::available::coordinator::lifecycle::Meta;
use crate::available::coordinator::repair_damage::Repair;
use crate::base::id::{BucketId, GroupId, Place, Token};
use crate::base::limits::TIMEOUT_MS_DEFAULT;
use crate::base::mutants::{Mutant, active};
use crate::consistent::records;
use crate::model::key::RecordKey;
use crate::model::storage::{Corruption, Range, ReplicaState, StoreError, StoreReply};
use crate::protocol::effect::Notice;
use crate::recovery::scrub;
use crate::site::damage::Repaired;
use crate::site::local::Origin;

/// Damage that no other replica repairs.
#[derive(Debug, Default)]
pub(super) struct Unrepairable {
    /// The reads that check whether records of consistent buckets are still damaged.
    checks: BTreeMap<Token, RecordKey>,
    /// The damaged ranges of each file that is kept until an operator accepts their loss.
    files: BTreeMap<String, Vec<Corruption>>,
}

impl Node {
    /// How many records, and ranges of unknown records, are known to have no good copy at any replica.
    #[must_use]
    pub fn losses(&self) -> usize {
        self.site.damage.losses() + self.site.losses.count() + self.replacement.stuck()
    }

    /// How many of [`Node::losses`] are single records.
    #[must_use]
    pub fn lost_records(&self) -> usize {
        self.site.damage.lost_records()
    }

    /// Changes how many damaged records the node remembers, and how many lost ranges. For tests.
    pub fn set_damaged_max(&mut self, count: usize) {
        self.site.damage.scaled_max = Some(count);
    }

    /// Repairs damaged records from the other replicas.
    pub(super) fn repair(&mut self) {
        for key in self.site.damage.take_due(self.site.now.time) {
            let group = GroupId::of(key.bucket());
            if self.ring().cluster().place_of_group(group).is_some() {
                self.repair_in_group(key);
            } else if self.site.bucket(key.bucket()).is_some() {
                self.repair_from_replicas(key);
            } else {
                self.site.damage.forget(&key);
            }
        }
    }

    fn repair_from_replicas(&mut self, key: RecordKey) {
        let Some(id) = self.operations.reserve(usize::MAX) else {
            return self
                .site
                .damage
                .on_repaired(&key, Repaired::ReplicaMissing, self.site.now.time);
        };
        let deadline = self.site.now.time.plus_ms(u64::from(TIMEOUT_MS_DEFAULT));
        let meta = Meta {
            id,
            origin: Origin::Nobody,
            deadline,
        };
        match Repair::start(meta, key, &mut self.site) {
            Some(repair) => {
                self.operations.insert(id, Operation::Repair(Box::new(repair)));
                self.site.deadlines.insert(deadline, id);
            }
            None => self.operations.remove(id),
        }
    }

    /// Repairs a record of a consistent bucket: this node's Raft member fetches it from another member. One that no
    /// member has is only read again, since the log may have replaced it.
    fn repair_in_group(&mut self, key: RecordKey) {
        let name = key.to_bytes();
        let now = self.site.now.time;
        let may_change = self.consistent.can_copy(&name, &name) || self.site.damage.is_loss_accepted(&key);
        if !may_change || !self.site.damage.take_fetch(&key, now) {
            // A transfer may have yet to mark the record as lost on the disk, where it would then seem repaired.
            if self.site.damage.is_lost(&key) && self.consistent.lacks_records(GroupId::of(key.bucket())) {
                return self.site.damage.on_repaired(&key, Repaired::ReplicaMissing, now);
            }
            // A get would cache the record, perhaps while an entry that changes it is being applied.
            let token = records::scan(key.bucket(), key.bounds(), 1, &mut self.site);
            self.unrepairable.checks.insert(token, key);
        } else if self.consistent.fetch(&key, &mut self.site) {
            self.site.damage.on_repaired(&key, Repaired::ReplicaMissing, now);
        } else {
            self.site.damage.forget(&key);
        }
    }

    /// Handles the reply to such a read. False if the reply is for another request.
    pub(super) fn on_checked(&mut self, token: Token, reply: &StoreReply) -> bool {
        let Some(key) = self.unrepairable.checks.remove(&token) else {
            return false;
        };
        let is_only_copy =
            self.site.damage.is_known(&key) && !self.consistent.can_copy(&key.to_bytes(), key.as_bytes());
        let repaired = match reply {
            StoreReply::Page(page) if page.damaged.is_empty() => Repaired::Readable,
            StoreReply::Page(_) | StoreReply::Failed(StoreError::Damaged)
                if is_only_copy || self.site.damage.is_lost(&key) =>
            {
                self.site.record_lost(&key);
                Repaired::Lost
            }
            _ => Repaired::ReplicaMissing,
        };
        self.site.damage.on_repaired(&key, repaired, self.site.now.time);
        true
    }

    /// Handles the damaged ranges that a scrub has just reported. A file with a range that no other node has is kept,
    /// since an operator may be able to mend the disk.
    pub(super) fn on_corruption(&mut self) {
        let mut files = BTreeMap::<String, Vec<Corruption>>::new();
        for range in std::mem::take(&mut self.site.corrupt) {
            files.entry(range.file.clone()).or_default().push(range);
        }
        // A second order could be taken for the answer to a later report, whose ranges are not marked.
        files.retain(|file, _| !self.scrub.is_discarding_file(file));
        for (file, ranges) in files {
            let has_others = |range: &Corruption| {
                scrub::touched(range, &self.site).1 && self.consistent.can_copy(&range.first, &range.last)
            };
            let lost = Vec::from_iter(ranges.iter().filter(|range| !has_others(range)));
            let can_rebuild = lost.is_empty();
            self.site.notice(Notice::Corruption {
                file: file.clone(),
                can_rebuild,
            });
            for range in lost {
                let bucket = range.last.first_chunk().map_or(0, |id| u32::from_be_bytes(*id));
                self.site.record_lost_range(BucketId(bucket), range.first.clone());
            }
            if can_rebuild {
                self.give_up(&ranges);
            } else {
                self.unrepairable.files.insert(file, ranges);
                self.site.losses.kept_blocks = self.unrepairable.files.values().flatten().cloned().collect();
            }
        }
    }

    /// An operator accepts the losses that this node knows of.
    pub(super) fn drop_lost(&mut self) {
        self.site.damage.accept_losses();
        self.replacement.accept_losses();
        self.site.losses.kept_blocks.clear();
        for place in self.site.losses.places() {
            self.site.forget_lost_ranges(place);
        }
        self.site.save_lost_ranges();
        for ranges in std::mem::take(&mut self.unrepairable.files).into_values() {
            let has_root = |range: &Corruption| self.consistent.has_only_root(&range.first, &range.last);
            if ranges.iter().any(has_root) {
                self.site.corrupt.extend(ranges);
            } else {
                self.give_up(&ranges);
            }
        }
    }

    /// Gives up the damaged ranges of one file. The replicas that may have records in them stop counting for reads, and
    /// once that is durable the store discards the blocks. Counting on from what is left could reuse write ids (dots),
    /// so the node takes a new writer id (actor epoch).
    fn give_up(&mut self, ranges: &[Corruption]) {
        self.consistent.settings.is_discarding = true;
        self.site.trees.forget_outdated();
        let mut order = ranges[0].clone();
        let mut places = BTreeSet::new();
        let mut last = None;
        for range in ranges {
            order.first = order.first.min(range.first.clone());
            order.last = order.last.max(range.last.clone());
            last = self
                .consistent
                .on_damage(&range.first, &range.last, &mut self.site)
                .or(last);
            for place in scrub::touched(range, &self.site).0 {
                last = Some(self.mark(place, range));
                places.insert(place);
            }
        }
        let places = Vec::from_iter(places);
        let Some(last) = last else {
            return self.scrub.discard(order, places, &mut self.site);
        };
        self.site.new_actor_epoch("a file of the store is damaged");
        self.scrub.discard_after(last, order, places);
    }

    /// Marks a replica as lacking a range. The token names the write that makes that durable.
    fn mark(&mut self, place: Place, lost: &Corruption) -> Token {
        self.rebuild.forget(place);
        self.rebuild.doubts.record_loss(place);
        self.moves.copied.remove(&place);
        self.site.trees.forget(place);
        if let Some(hole) = self.hole_with(place, lost) {
            return self.site.hold_with_hole(place, hole);
        }
        let state = match self.site.replica_states.of(place) {
            Some(state @ (ReplicaState::Clearing | ReplicaState::Copying | ReplicaState::Outdated)) => state,
            Some(ReplicaState::Complete | ReplicaState::Rebuilding) | None => ReplicaState::Rebuilding,
        };
        self.site.hold(place, Some(state))
    }

    /// What a replica lacks once it has lost this range too; `None` if it may lack anything.
    fn hole_with(&self, place: Place, lost: &Corruption) -> Option<Range> {
        let whole = self.site.routing.partitions().range(place);
        let start = whole.start.max(lost.first.clone());
        let beyond: &[u8] = if active(Mutant::HoleEndsEarly) { &[] } else { &[0] };
        let end = whole
            .end
            .into_iter()
            .fold(Bytes::from([&lost.last, beyond].concat()), Bytes::min);
        let bucket = place.1;
        let end = Some(end);
        if self.site.replica_states.is_complete(place) {
            return Some(Range { bucket, start, end });
        }
        let before = self.site.replica_states.hole(place)?;
        Some(before.spanning(&Range { bucket, start, end }))
    }
}
