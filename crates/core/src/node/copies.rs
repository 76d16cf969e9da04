//! Where scrub, rebuild and the replica meet: copies that can't be relied on are marked, pulled from the other homes, and
//! counted again.

use std::collections::BTreeMap;

use super::Node;
use crate::bucket::{Bucket, Durability, StorageClass};
use crate::coordinator::mend::Mend;
use crate::coordinator::{Meta, Operation, Origin};
use crate::effect::Notice;
use crate::id::{NodeId, OpId, Place};
use crate::limits::TIMEOUT_MS_DEFAULT;
use crate::message::{Message, Pull, PullReply, Refusal};
use crate::mutants::{Mutant, active};
use crate::scrub;
use crate::storage::{BootState, Holding, Range, Spoiled, StoreError, StoreOp, StoreReply};

/// Records of one page that a rebuilding peer is given.
const PULL_RECORDS_MAX: u32 = 1_000;
/// Payload bytes of one such page.
const PULL_BYTES_MAX: usize = 4 << 20;

/// A page that a rebuilding peer has asked for.
#[derive(Debug)]
pub(super) struct Giving {
    to: NodeId,
    op: OpId,
    range: Range,
    /// This node's own copy was not complete when it was read.
    is_partial: bool,
}

impl Node {
    /// A peer asks for a page.
    pub(super) fn on_pull(&mut self, from: NodeId, pull: Pull) {
        let Pull { op, epoch, range } = pull;
        let partitions = self.site.places.partitions();
        let place = partitions.touched(&range).map(|(first, _)| (first, range.bucket));
        // Who does not know of a change yet may still acknowledge something, or forget what the asking node copies.
        let is_in_time = place.is_some_and(|place| self.site.places.is_in_time(epoch, place));
        if !is_in_time && !active(Mutant::ComparedEarly) {
            self.site.refuse(from, Some(op), 0, Refusal::WrongEpoch);
            return;
        }
        let bucket = self.site.bucket(range.bucket);
        let token = self.site.ask_store(StoreOp::Scan {
            range: range.clone(),
            class: bucket.map_or(StorageClass::Disk, |bucket| bucket.storage),
            records_max: PULL_RECORDS_MAX,
            bytes_max: PULL_BYTES_MAX,
            may_wait: true,
        });
        let giving = Giving {
            to: from,
            op,
            is_partial: !self.is_complete(&range),
            range,
        };
        self.pulls.insert(token, giving);
    }

    fn is_complete(&self, range: &Range) -> bool {
        let partitions = self.site.places.partitions();
        self.site.holdings.are_complete(range, partitions)
    }

    /// The page is read: it goes to whoever has asked for it.
    pub(super) fn give(&mut self, giving: Giving, reply: StoreReply) {
        let page = match reply {
            StoreReply::Page(page) => Some(page),
            StoreReply::Failed(StoreError::Damaged) => {
                self.site.damage.note_somewhere();
                None
            }
            StoreReply::Record(_) | StoreReply::Done | StoreReply::Scrubbed(_) | StoreReply::Failed(_) => None,
        };
        let failed = page.is_none();
        let mut page = page.unwrap_or_default();
        self.replica.add_damaged_head(&mut page);
        page.damaged.iter().for_each(|key| self.site.note_damage(key));
        let is_partial = giving.is_partial || !self.is_complete(&giving.range);
        let place = self.site.places.partitions().touched(&giving.range);
        let generation = place.map(|(partition, _)| self.site.generation(partition, giving.range.bucket));
        let reply = PullReply {
            op: giving.op,
            partial: failed || is_partial || !page.damaged.is_empty(),
            records: page.records,
            next: page.next,
            failed,
            generation: generation.unwrap_or_default(),
        };
        self.site.send(&[giving.to], Message::PullReply(reply));
    }

    /// Mends damaged records from the other homes.
    pub(super) fn mend(&mut self) {
        for key in self.site.damage.take_due(self.site.now.time) {
            let Some(id) = self.operations.reserve(usize::MAX) else {
                continue;
            };
            let deadline = self.site.now.time.plus_ms(u64::from(TIMEOUT_MS_DEFAULT));
            let meta = Meta {
                id,
                origin: Origin::Nobody,
                deadline,
            };
            match Mend::start(meta, key, &mut self.site) {
                Some(mend) => {
                    self.operations.insert(id, Operation::Mend(Box::new(mend)));
                    self.site.deadlines.insert(deadline, id);
                }
                None => self.operations.remove(id),
            }
        }
    }

    /// A file of the store is damaged: the copies that may have records in it count for nothing from now on, and once that
    /// is durable the store gives the file up. Without it older versions may show, so nothing of this life is signed again.
    pub(super) fn give_up(&mut self, spoiled: Spoiled) {
        let (places, can_rebuild) = scrub::touched(&spoiled, &self.site);
        let file = spoiled.file.clone();
        self.site.notice(Notice::Spoiled { file, can_rebuild });
        // Without other copies what can still be read of the file is all there is.
        if !can_rebuild {
            return;
        }
        let mut last = None;
        for &place in &places {
            self.rebuild.forget(place);
            self.site.trees.forget(place);
            last = Some(self.site.hold(place, Some(Holding::Rebuilding)));
        }
        let Some(last) = last else {
            return self.scrub.discard(spoiled, places, &mut self.site);
        };
        self.site.new_life("a file of the store is damaged");
        self.scrub.discard_after(last, spoiled, places);
    }

    /// Pulls copies that are marked already.
    pub(super) fn pull(&mut self, places: &[Place]) {
        for &place in places {
            let is_home = self.site.places.is_home(self.site.id, place);
            if is_home && !self.scrub.is_discarding(place) && self.rebuild.begin(place, &self.site) {
                self.complete(place);
            }
        }
    }

    /// The copy of a place can't be relied on: it is rebuilt, unless there is no other.
    pub(super) fn begin_rebuild(&mut self, place: Place) {
        if self.scrub.is_discarding(place) {
            return;
        }
        let is_alone = self.rebuild.begin(place, &self.site);
        let holding = if is_alone {
            Holding::Complete
        } else {
            Holding::Rebuilding
        };
        self.site.hold(place, Some(holding));
    }

    pub(super) fn complete(&mut self, place: Place) {
        // What the copy held before may have been given up, or forgotten.
        self.site.trees.forget(place);
        self.moves.saving = Some(self.site.hold(place, Some(Holding::Complete)));
        if !self.site.holdings.is_rebuilding(place.1) {
            self.rebuild.end(place.1);
        }
    }

    /// Asks for the next pages; a copy is complete once all of them are durable here.
    pub(super) fn go_on_rebuilding(&mut self) {
        // What came would be removed with what is older than what the others have forgotten.
        if self.site.is_unsettled {
            return;
        }
        let is_pressed = self.admission.is_pressed(self.site.now.time);
        self.rebuild.go_on(is_pressed, &mut self.site);
        for place in self.rebuild.take_pulled(|place| self.replica.is_merging(place)) {
            if self.replica.take_missed(place) {
                self.rebuild.begin_again(place, &self.site);
            } else {
                self.on_copied(place);
            }
        }
    }

    /// This node's disk has forgotten something: nothing that it holds can be relied on.
    pub(super) fn rebuild_everything(&mut self) {
        for place in self.all_places() {
            if self.site.places.is_home(self.site.id, place) {
                self.begin_rebuild(place);
            } else if self.site.holdings.of(place).is_some() {
                self.clear_out(place);
            }
        }
    }

    /// What the disk says to hold counts, but for what it may have lost, or never had.
    pub(super) fn take_stock(&mut self, boot: &BootState) {
        let said: BTreeMap<Place, Holding> = boot.holdings.iter().copied().collect();
        for place in self.all_places() {
            let is_kept = self.site.bucket(place.1).is_some_and(|bucket| is_kept(&bucket, boot));
            let is_home = self.site.places.is_home(self.site.id, place);
            let holding = said.get(&place).copied().filter(|_| !is_home || is_kept);
            self.site.holdings.set(place, holding);
            self.take_up(place);
        }
    }
}

/// True if a bucket's copies are after this boot what they were before.
fn is_kept(bucket: &Bucket, boot: &BootState) -> bool {
    let may_have_lost = bucket.durability == Durability::Buffered && boot.marker.is_none();
    bucket.storage == StorageClass::Disk && !may_have_lost
}
