//! Replica recovery: connects rebuilds and the local replica. A replica that can't be relied on is marked, pulled
//! from the others, and counts for reads again once it is complete. A *place* is one partition of one bucket.

use std::sync::Arc;

use super::Node;
use crate::base::id::{NodeId, OpId, Place};
use crate::base::limits::{PULL_RECORDS_MAX, PULLS_GIVEN_MAX};
use crate::base::mutants::{Mutant, active};
use crate::model::bucket::{Bucket, Durability, StorageClass};
use crate::model::loss::LostRanges;
use crate::model::storage::{BootState, Range, ReplicaState, ScanPage, StoreError, StoreReply, StoredHole};
use crate::protocol::message::{Message, Pull, PullReply, Refusal};
use crate::recovery::rebuild::first_page;

/// A page that a rebuilding peer has asked for.
#[derive(Debug)]
pub(super) struct Giving {
    to: NodeId,
    op: OpId,
    place: Place,
    range: Range,
    /// What the local replica lacked of the range when it was read; `None` if it could not tell.
    lacking: Option<LostRanges>,
}

impl Node {
    /// A peer asks for a page.
    pub(super) fn on_pull(&mut self, from: NodeId, pull: Pull) {
        let Pull {
            op,
            epoch,
            range,
            mut held,
            bytes_per_second,
        } = pull;
        let partitions = self.site.routing.partitions();
        let place = partitions.touched(&range).map(|(first, _)| (first, range.bucket));
        // A replica that does not know of a change yet may still acknowledge writes, or collect what the asking node
        // copies.
        let is_in_time = |place: &Place| self.site.routing.is_in_time(epoch, *place) || active(Mutant::ComparedEarly);
        let Some(place) = place.filter(is_in_time) else {
            return self.site.refuse(from, Some(op), 0, Refusal::WrongEpoch);
        };
        if self.pulls.len() >= PULLS_GIVEN_MAX {
            return self.site.refuse(from, Some(op), 0, Refusal::Busy);
        }
        let giving = Giving {
            to: from,
            op,
            place,
            lacking: self.site.replica_states.lacking(place, &range),
            range: range.clone(),
        };
        if self.site.replica_states.has_outdated_in(&range, partitions) {
            return self.give(giving, StoreReply::Page(ScanPage::default()));
        }
        let own_rate = self.site.background.transfers.share();
        let rate = bytes_per_second.min(own_rate);
        held.truncate(PULL_RECORDS_MAX as usize);
        let page = first_page(range, rate, &self.site);
        let token = self.site.ask_store(page.and_records_beyond(held));
        self.pulls.insert(token, giving);
    }

    /// Sends a page that was read to the peer that asked for it.
    pub(super) fn give(&mut self, giving: Giving, reply: StoreReply) {
        let page = match reply {
            StoreReply::Page(page) => Some(page),
            StoreReply::Failed(StoreError::Damaged) => {
                self.site.damage.record_somewhere();
                None
            }
            StoreReply::Record(_)
            | StoreReply::Done
            | StoreReply::Entries(_)
            | StoreReply::Scrubbed(_)
            | StoreReply::Failed(_) => None,
        };
        let failed = page.is_none();
        let mut page = page.unwrap_or_default();
        self.local_replica.add_damaged_head(&mut page);
        page.damaged.iter().for_each(|key| self.site.record_damage(key));
        let damaged = if active(Mutant::DamageUnsaid) {
            &[]
        } else {
            &page.damaged[..]
        };
        let damaged = LostRanges::undated(damaged.iter().map(Range::of_record));
        let lacking_now = self.site.replica_states.lacking(giving.place, &giving.range);
        let lacking = giving.lacking.zip(lacking_now).map(|(mut lacking, now)| {
            lacking.add_all(now.as_slice().iter().chain(damaged.as_slice()));
            lacking
        });
        let reply = PullReply {
            op: giving.op,
            partial: failed || lacking.as_ref().is_none_or(|lacking| !lacking.is_empty()),
            lacking: lacking.unwrap_or_default(),
            lost: self.site.lost_in(&giving.range),
            records: page.records,
            next: page.next,
            failed,
            has_clients: self.site.background.controller.has_clients(self.site.now.time),
            bytes_per_second: self.site.background.transfers.share(),
            generation: self.site.generation(giving.place.0, giving.place.1),
        };
        self.site.send(&[giving.to], Message::PullReply(reply));
    }

    /// Rebuilds the local replica of a place that can't be relied on, unless it is the only one.
    pub(super) fn begin_rebuild(&mut self, place: Place) {
        // A stored hole must be replaced too, or the next start would trust the rest of the place. A wipe must be
        // stored.
        let states = &self.site.replica_states;
        let is_wiped = states.is_wiped(place) && states.of(place) == Some(ReplicaState::Rebuilding);
        if states.is_complete(place) || states.hole(place).is_some() || is_wiped {
            self.hold(place, Some(ReplicaState::Rebuilding));
        }
        self.take_up(place);
    }

    /// Asks for the next pages; a copy is complete once all of them are durable here.
    pub(super) fn advance_rebuild(&mut self) {
        for (place, aim) in self.rebuild.take_pulled(|place| self.local_replica.is_merging(place)) {
            if self.local_replica.take_missed(place) {
                self.rebuild.begin_again(place, aim, &mut self.site);
            } else {
                self.on_pulled(place, aim);
            }
        }
        self.rebuild.advance(self.local_replica.pages_merging(), &mut self.site);
    }

    /// This node's disk has lost data, so nothing on it can be relied on.
    pub(super) fn rebuild_everything(&mut self) {
        for place in Arc::clone(self.ring()).places() {
            if self.site.routing.is_replica(self.site.id, place) {
                if !self.boots.has_a_past() {
                    self.site.replica_states.set_wiped(place);
                }
                self.begin_rebuild(place);
            } else if self.site.replica_states.of(place).is_some() {
                self.clear_out(place);
            }
        }
    }

    /// Trusts the replica states on disk, except for what the disk may have lost or never had.
    pub(super) fn take_stock(&mut self, boot: &BootState) {
        let ring = Arc::clone(self.ring());
        self.site.generations.retain(|place, _| ring.part(*place).is_some());
        for &(place, replica_state) in &boot.replica_states {
            let is_kept = self.site.bucket(place.1).is_some_and(|bucket| is_kept(&bucket, boot));
            if replica_state != ReplicaState::Clearing && ring.cluster().precedes(place.1) {
                // The bucket was not dropped: this node's cluster state has yet to reach its creation.
                self.moves.early.insert(place, replica_state);
            } else if replica_state == ReplicaState::Clearing || ring.part(place).is_none() {
                self.clear_out(place);
            } else if is_kept || replica_state == ReplicaState::Outdated || !ring.is_replica(self.site.id, place) {
                self.site.replica_states.set(place, Some(replica_state));
            } else if replica_state != ReplicaState::Complete {
                // The replica was incomplete before the restart, so it may lack more than its unsynced writes.
                self.rebuild.doubts.record_loss(place);
            }
        }
        if active(Mutant::SecondBootIsComplete) && boot.replica_states.is_empty() && self.boots.has_a_past() {
            for place in self.site.routing.own_places() {
                self.site.replica_states.set(place, Some(ReplicaState::Complete));
            }
        }
        for (place, hole) in &boot.holes {
            if hole.boot == StoredHole::WIPED {
                self.site.replica_states.set_wiped(*place);
                continue;
            }
            let is_kept = self.site.bucket(place.1).is_some_and(|bucket| is_kept(&bucket, boot));
            if !is_kept || self.site.replica_states.of(*place) != Some(ReplicaState::Rebuilding) {
                continue;
            }
            if hole.boot.checked_add(1) == Some(boot.incarnation) {
                self.site.hold_with_hole(*place, hole.range.clone());
            } else {
                // A boot in between may have found that the replica lacks more than its hole.
                self.site.hold(*place, Some(ReplicaState::Rebuilding));
            }
        }
        ring.places().for_each(|place| self.take_up(place));
    }
}

/// True if a bucket's records have survived the restart intact.
fn is_kept(bucket: &Bucket, boot: &BootState) -> bool {
    let may_have_lost = bucket.durability == Durability::Buffered && boot.marker.is_none();
    bucket.storage == StorageClass::Disk && !may_have_lost
}
