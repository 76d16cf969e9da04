//! Replica writes: load the records, change them, commit, and answer once the commit is durable (or applied, in
//! buffered buckets). To *stamp* a write is to give it its dot or timestamp. A *place* is one partition of one bucket.
//! A *rebuild* copies a place from other replicas, page by page.

use std::collections::btree_map::Entry;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::full_disk;
use crate::available::replica::Asker;
use crate::available::replica::backpressure::StampWait;
use crate::available::replica::held::Current;
use crate::available::replica::service::LocalReplica;
use crate::base::id::{CommitId, Place};
use crate::base::mutants::{Mutant, active};
use crate::model::bucket::{Conflict, Durability};
use crate::model::causality::{ActorEpochs, LwwRecord, Record, Timestamp};
use crate::model::key::RecordKey;
use crate::model::storage::{Space, Write};
use crate::protocol::message::{Message, WriteReply, WriteResult};
use crate::site::Site;
use crate::site::backlog::Charge;
use crate::site::change::{Change, Changed};
use crate::site::event::Event;

/// What a write is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// A write that this node coordinates, and that gets its version here. The coordinator is told the new record
    /// before it is durable, so that it can send it to the other replicas in parallel.
    Stamp,
    /// A record to merge, whose sender waits for the acknowledgement, for example to count it towards a quorum.
    Merge,
    /// A read repair, which is not acknowledged. It may replace a damaged record, since its sender then merged the
    /// answers of all other replicas.
    Repair,
    /// A page of a rebuild: the replica is complete only once all pages are durable.
    Rebuild,
    /// Tombstone GC: all replicas have agreed to remove the record.
    Gc,
}

/// A write that waits for its records or for its commit.
#[derive(Debug)]
pub(crate) struct WriteJob {
    /// Who gets the answer; `None` if nobody waits for one.
    pub asker: Option<Asker>,
    pub purpose: Purpose,
    /// The changes to make. Emptied when they are applied.
    pub changes: Vec<(RecordKey, Change)>,
    /// The records that this write keeps pinned in memory.
    pub held: SmallVec<RecordKey, 1>,
    /// Records still being loaded.
    pub loading: u32,
    /// The greatest stored timestamp that beats what was sent.
    pub winner: Option<Timestamp>,
    /// What to answer once everything is durable.
    pub result: WriteResult,
    /// Whether the write needs free space, so that a nearly full disk refuses it.
    pub space: Space,
    /// How long it may wait to be stamped.
    pub stamp_wait: StampWait,
    /// Accounts for the write's memory in the backlog, until its commit is charged instead.
    pub charge: Option<Charge>,
}

impl WriteJob {
    #[must_use]
    pub(crate) fn new(asker: Option<Asker>, purpose: Purpose, changes: Vec<(RecordKey, Change)>, space: Space) -> Self {
        Self {
            asker,
            purpose,
            changes,
            held: SmallVec::new(),
            loading: 0,
            winner: None,
            result: WriteResult::Done { winner: None },
            space,
            stamp_wait: StampWait::default(),
            charge: None,
        }
    }
}

impl LocalReplica {
    /// Merges a page of a rebuild.
    pub(crate) fn merge_rebuilt(&mut self, records: Vec<(RecordKey, Arc<Record>)>, site: &mut Site) {
        let changes = records.into_iter().map(|(key, record)| (key, Change::Merge(record)));
        self.write_rebuilt(changes.collect(), site);
    }

    /// Commits a page of a rebuild. In an outdated replica its records replace the old ones.
    pub(crate) fn write_rebuilt(&mut self, changes: Vec<(RecordKey, Change)>, site: &mut Site) {
        let Some((first, _)) = changes.first() else { return };
        *self.merging.entry(site.routing.place_of(first)).or_default() += 1;
        self.write(Purpose::Rebuild, changes, site);
    }

    /// Ends the merge of the page that starts with `first`, durable or failed.
    pub(super) fn end_merge(&mut self, first: &RecordKey, site: &Site) {
        if let Entry::Occupied(mut pages) = self.merging.entry(site.routing.place_of(first)) {
            *pages.get_mut() -= 1;
            if *pages.get() == 0 {
                pages.remove();
            }
        }
    }

    /// Pages of rebuilds that are not durable.
    #[must_use]
    pub(crate) fn pages_merging(&self) -> usize {
        self.merging.values().sum()
    }

    /// True while a page of a place's rebuild is not durable.
    #[must_use]
    pub(crate) fn is_merging(&self, place: Place) -> bool {
        self.merging.contains_key(&place)
    }

    /// True once if a place must be pulled again.
    pub(crate) fn take_missed(&mut self, place: Place) -> bool {
        self.missed.remove(&place)
    }

    /// The last commit that was asked for.
    #[must_use]
    pub(crate) fn last_commit(&self) -> CommitId {
        self.last_commit
    }

    /// True if this commit and all before it are answered.
    #[must_use]
    pub(crate) fn is_answered_up_to(&self, commit: CommitId) -> bool {
        self.unanswered.first().is_none_or(|first| *first > commit)
    }

    pub(super) fn drop_stray(&mut self, purpose: Purpose, changes: &[(RecordKey, Change)], site: &Site) {
        if purpose == Purpose::Rebuild
            && let Some((first, _)) = changes.first()
        {
            self.end_merge(first, site);
        }
    }

    /// Removes each record if it still has the given hash, by this change. No answer is sent.
    pub(crate) fn gc(&mut self, records: Vec<(RecordKey, u128)>, change: fn(u128) -> Change, site: &mut Site) {
        let changes = records.into_iter().map(|(key, hash)| (key, change(hash))).collect();
        self.write(Purpose::Gc, changes, site);
    }

    /// As [`Self::gc`], for the records that a scan has shown of one place. While the place is being emptied, all its
    /// records must go and its Merkle tree is void, so they are removed without being read again. Records with siblings
    /// are still read, to retire the actor ids in their dots, so that no dot is issued twice.
    pub(crate) fn clear_out(&mut self, records: Vec<(RecordKey, u128)>, site: &mut Site) {
        let Some((first, _)) = records.first() else { return };
        let place = site.routing.place_of(first);
        let class = site.class_of(first.bucket());
        let is_writable = !site.out_of_service && !full_disk::refuses_removals(site);
        let is_still =
            site.replica_states.clearing().contains(&place) && !records.iter().any(|(key, _)| self.is_busy_with(key));
        if !is_writable || !is_still || (has_siblings(first, site) && !active(Mutant::ClearedDotsForgotten)) {
            return self.gc(records, Change::Gc, site);
        }
        let commit = self.last_commit + 1;
        site.stats.collected_records += records.len() as u64;
        let mut job = WriteJob::new(None, Purpose::Gc, Vec::new(), Space::NotNeeded);
        let deltas = records
            .iter()
            .filter_map(|(key, hash)| site.trees.delta_of_cleanup(key, *hash));
        site.trees.on_asked(commit, deltas.collect());
        let mut writes = Vec::with_capacity(records.len());
        for (key, _) in records {
            if key.is_partition_head() {
                self.cleared.forget(&key);
            }
            site.field_counts.on_write(&key, None, None, commit);
            self.held.hold_removed(&key, commit);
            job.held.push(key.clone());
            let record = None;
            writes.push(Write { key, record, class });
        }
        self.commit(job, writes, Durability::Synced, site);
    }

    /// Shortens the causal context of each record that still has the given hash: drops the entries of actors (writer
    /// ids) that can write no more, given each node's current epoch in `actor_epochs`. No answer is sent.
    pub(crate) fn fold(&mut self, records: Vec<(RecordKey, u128)>, actor_epochs: &Arc<ActorEpochs>, site: &mut Site) {
        let changes = records
            .into_iter()
            .map(|(key, hash)| (key, Change::Fold(hash, Arc::clone(actor_epochs))))
            .collect();
        self.write(Purpose::Gc, changes, site);
    }

    /// An operation's changes are stamped whole or not at all. The clock may have jumped while their records were
    /// loaded.
    pub(super) fn can_stamp(&self, changes: &[(RecordKey, Change)], site: &Site) -> bool {
        site.is_clock_healthy() && changes.iter().all(|change| self.can_change(change, site))
    }

    /// True if the record to change is known here, or if it is lost for good and the change does not depend on it.
    fn can_change(&self, (key, change): &(RecordKey, Change), site: &Site) -> bool {
        match self.held.find(key).map(|held| &held.current) {
            Some(Current::Known(_)) | None => true,
            Some(Current::Damaged) => site.is_beyond_repair(key) && change.reads_nothing(),
            Some(Current::Loading | Current::Unreadable) => false,
        }
    }

    pub(super) fn refuse_to_stamp(&mut self, mut job: WriteJob, site: &mut Site) {
        let changes = std::mem::take(&mut job.changes);
        if let Some(asker) = job.asker {
            let refused = changes.into_iter().map(|(key, _)| (key, Changed::NotHere));
            site.notify(asker.op, Event::Changed(refused.collect()));
        }
        self.complete(job, true, site);
    }
}

/// True for an unsolicited write to a place that this node no longer holds: nothing would ever remove it.
pub(super) fn is_stray(purpose: Purpose, changes: &[(RecordKey, Change)], site: &Site) -> bool {
    let is_unasked = matches!(purpose, Purpose::Repair | Purpose::Rebuild);
    let place = changes.first().map(|change| site.routing.place_of(&change.0));
    is_unasked && place.is_some_and(|place| !site.routing.is_to_hold(place))
}

/// True if a write replaces a damaged record that no replica can repair. A write that is stamped here was checked for
/// that before.
pub(super) fn replaces_lost(purpose: Purpose, key: &RecordKey, site: &Site) -> bool {
    let is_merge = purpose == Purpose::Merge && !active(Mutant::DamageHoldsUpMove);
    purpose == Purpose::Stamp || is_merge && (site.damage.is_lost(key) || holds_up_move(key, site))
}

/// True if a hint must replace a damaged record: no other replica is left to repair it, and a node can't clean up the
/// partition before its hints are delivered.
fn holds_up_move(key: &RecordKey, site: &Site) -> bool {
    let part = site.routing.part(site.routing.place_of(key));
    let is_awaited = part.is_some_and(|part| part.change.is_none() && !part.former.is_empty());
    is_awaited && site.routing.living(&site.routing.replicas_of(key)) == 1
}

/// True if the place is being cleaned up: a write now would be removed with the obsolete records.
pub(super) fn is_cleared_out(purpose: Purpose, changes: &[(RecordKey, Change)], site: &Site) -> bool {
    let clearing = site.replica_states.clearing();
    let is_there = |change: &(RecordKey, Change)| clearing.contains(&site.routing.place_of(&change.0));
    !clearing.is_empty() && purpose != Purpose::Gc && changes.first().is_some_and(is_there)
}

/// True if the write would build on a record of an outdated replica, which may have been deleted since.
pub(super) fn meets_outdated(purpose: Purpose, changes: &[(RecordKey, Change)], site: &Site) -> bool {
    let states = &site.replica_states;
    let is_there = |change: &(RecordKey, Change)| states.is_outdated(site.routing.place_of(&change.0));
    states.has_outdated() && purpose != Purpose::Rebuild && changes.iter().any(is_there)
}

/// The record to which a change applies. What a rebuild brings is not merged with an outdated record.
#[inline]
pub(super) fn base_of<'a>(
    (key, change): (&RecordKey, &Change),
    current: Option<&'a Arc<Record>>,
    site: &Site,
) -> Option<&'a Arc<Record>> {
    let states = &site.replica_states;
    let is_replaced = states.has_outdated()
        && matches!(change, Change::Merge(_))
        && !key.is_partition_head()
        && states.is_outdated(site.routing.place_of(key));
    if is_replaced && !active(Mutant::OutdatedRecordMerged) {
        None
    } else {
        current
    }
}

/// True if the record may hold a dot that this node has stamped under its current identity (actor epoch).
pub(super) fn may_have_held_dots(key: &RecordKey, site: &Site) -> bool {
    site.stamper.has_stamped_dots() && has_siblings(key, site)
}

fn has_siblings(key: &RecordKey, site: &Site) -> bool {
    let bucket = site.catalog.bucket(key.bucket());
    bucket.is_some_and(|bucket| bucket.conflict == Conflict::Siblings)
}

/// A deliberate bug that the simulator must catch: a rebuilding replica merges its own record in place of a hint.
#[inline]
pub(super) fn skipped_hint(job: &WriteJob, key: &RecordKey, own: Option<&Arc<Record>>, site: &Site) -> Option<Change> {
    let is_skipped = active(Mutant::RebuiltRecordSkipsHint)
        && job.purpose == Purpose::Merge
        && job.asker.is_some_and(|asker| asker.attempt == 0)
        && !site.replica_states.is_complete(site.routing.place_of(key));
    if is_skipped {
        own.cloned().map(Change::Merge)
    } else {
        None
    }
}

/// The timestamp of the value that a change brings.
pub(super) fn sent_timestamp(change: &Change) -> Option<Timestamp> {
    match change {
        // The head of a hash comes with each write of a field, and its own timestamp decides nothing for those.
        Change::Merge(record) | Change::TakePut(record) => {
            let record = record
                .as_lww()
                .filter(|record| record.writers().is_empty() || record.has_content());
            record.map(LwwRecord::last_write)
        }
        // An expiry alone has no value that could lose, and observed removes leave other writers' shares alone.
        Change::Registers(update) => {
            let timestamp = update.registers.timestamp;
            let goes_by_time = !update.resets.are_observed() || update.registers.floor() >= timestamp.hlc;
            (timestamp != Timestamp::ZERO && goes_by_time).then_some(timestamp)
        }
        Change::Note(_) | Change::Put(_) | Change::Gc(_) | Change::Collect(_) | Change::Fold(..) => None,
    }
}

/// True if the partition is as it was when the changes were planned, and this node takes its writes.
pub(super) fn is_in_time(asker: Asker, changes: &[(RecordKey, Change)], site: &Site) -> bool {
    let place = changes.first().map(|change| site.routing.place_of(&change.0));
    place.is_none_or(|place| {
        site.routing.is_in_time(asker.epoch, place)
            && (site.routing.is_replica(site.id, place) || active(Mutant::FormerTakesWrites))
    })
}

/// Tells whoever waits for a write what became of it.
pub(super) fn answer_write(asker: Option<Asker>, result: WriteResult, site: &mut Site) {
    let Some(Asker { node, op, attempt, .. }) = asker else {
        return;
    };
    if node == site.id {
        site.notify(op, Event::Wrote(node, attempt, result));
    } else {
        site.send(&[node], Message::WriteReply(WriteReply { op, attempt, result }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::PartitionId;
    use crate::model::storage::{ReplicaState, StoreOp};
    use crate::protocol::effect::Effect;
    use crate::site::tests::alone;

    /// Whether a record is read before it is cleared out of a place in this state.
    fn is_read_again(conflict: Conflict, state: ReplicaState) -> bool {
        let mut site = alone();
        let bucket = site.catalog.iter().find(|bucket| bucket.conflict == conflict);
        let place = (PartitionId(3), bucket.expect("a cluster begins with both kinds").id);
        site.hold(place, Some(state));
        let key = site.routing.partitions().head(place).with_sort_key(b"s");
        let mut replica = LocalReplica::default();
        replica.clear_out(vec![(key.clone(), 1)], &mut site);
        assert!(replica.is_busy_with(&key));
        let is_read = std::iter::from_fn(|| site.out.pop()).find_map(|effect| {
            let Effect::Store { op, .. } = effect else { return None };
            let is_read = matches!(op, StoreOp::Get { .. });
            (is_read || matches!(op, StoreOp::Commit { .. })).then_some(is_read)
        });
        is_read.expect("it is read or removed")
    }

    #[test]
    fn records_are_removed_unread_only_where_all_must_go_and_no_dots_are_lost() {
        assert!(!is_read_again(Conflict::Lww, ReplicaState::Clearing));
        assert!(is_read_again(Conflict::Lww, ReplicaState::Rebuilding));
        assert!(is_read_again(Conflict::Siblings, ReplicaState::Clearing));
    }
}
