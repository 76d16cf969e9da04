//! The copies that a parent keeps of the slots that it has given up. Until every replica of the new group has them, a
//! rescue may found that group anew from one that has not. The new group then gets them again from here.
//!
//! A kept copy is read without a lock: no client writes to it, and only flushes and dropped tables delete from it.

use serde::{Deserialize, Serialize};

use crate::database::Database;
use crate::feed::language::RESTORE_STEP;
use crate::model::error::Result;
use crate::model::names::{self, Home, Name};
use crate::model::slots::SlotRange;
use crate::mutants::{Mutant, active};
use crate::participant::split::{Inheritance, Piece, inherit, is_copied, skip_to};
use crate::protocol::fork::Fork;
use crate::protocol::requests::Reply;
use crate::state::group::{Group, Leftovers, UNALIGNED, slotted_from};
use crate::state::leader::State;
use crate::tx::Tx;

/// The records that one split has copied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Kept {
    pub slots: SlotRange,
    pub fork: Fork,
    /// How many flushes the group has had by then. The next one deletes the keys.
    pub flushes: u64,
    pub keys: u64,
    /// Their share of the size in the root.
    pub bytes: u64,
}

/// What a group can give one that a rescue has left without its slots.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Offer {
    pub inheritance: Inheritance,
    /// The split that gave these slots away, if the group knows it.
    pub fork: Option<Fork>,
    /// False if it keeps none of these slots.
    pub has_copy: bool,
}

impl Group {
    pub(crate) fn keeps(&self, slot: u16) -> bool {
        self.stored.recovery.kept.iter().any(|kept| kept.slots.contains(slot))
    }
}

impl State {
    /// The copies that no flush has emptied.
    pub(crate) fn unflushed_copies(&self) -> impl Iterator<Item = &Kept> {
        let all = self
            .scope
            .group()
            .into_iter()
            .flat_map(|group| &group.stored.recovery.kept);
        all.filter(|kept| kept.flushes == self.root.flushes)
    }

    /// How much of the root's size belongs to slots that have left. `None` while a leader deletes leftovers that it has
    /// not released itself.
    pub(crate) fn foreign_bytes(&self) -> Option<u64> {
        let left_bytes = match self.scope.group().filter(|group| group.stored.has_leftovers) {
            Some(group) => {
                let Leftovers { bytes, flushes } = group.leftovers?;
                if flushes == self.root.flushes { bytes } else { 0 }
            }
            None => 0,
        };
        Some(left_bytes + self.kept_bytes())
    }

    fn kept_bytes(&self) -> u64 {
        self.unflushed_copies().map(|kept| kept.bytes).sum()
    }

    /// Leaves the copy that begins at this slot to the sweep. The caller saves the group's record.
    pub(crate) fn release_copy(&mut self, first: u16) {
        let foreign_bytes = self.foreign_bytes();
        let (own_keys, kept) = (self.own_keys(), &mut self.group().stored.recovery.kept);
        kept.retain(|kept| kept.slots.first != first);
        let kept_keys: u64 = self.unflushed_copies().map(|kept| kept.keys).sum();
        let left_keys = (self.root.keys.saturating_sub(own_keys + kept_keys), self.root.flushes);
        let leftovers = foreign_bytes.map(|bytes| Leftovers {
            bytes: bytes - self.kept_bytes(),
            flushes: self.root.flushes,
        });
        let group = self.group();
        group.stored.left_keys = left_keys;
        group.begin_deleting(leftovers);
    }
}

impl Tx {
    /// True for a record of a slot that is another group's. A group may keep those for long, so a sweep must pass them.
    pub fn has_left(&self, name: &[u8]) -> bool {
        let own = self.state().scope.group().map(Group::slots);
        own.is_some_and(|own| matches!(names::home_of(name), Home::Slot(slot) if !own.contains(slot)))
    }
}

impl Database {
    /// In a split bucket: the slots that the group's own record gives it, once a job has run.
    pub fn group_slots(&self) -> Option<SlotRange> {
        let slots = self.tx.state().scope.group().map(Group::slots);
        slots.filter(|slots| !slots.is_empty())
    }

    /// True while a rescue keeps the group from serving its slots.
    pub fn awaits_reconciling(&self) -> bool {
        self.tx.state().awaits_reconciling()
    }

    /// How much of [`Database::group_bytes`] is kept for new groups.
    pub fn kept_bytes(&self) -> u64 {
        self.tx.state().kept_bytes()
    }

    /// Says whether every replica has the entry with which the group got its slots, and all records before it.
    pub fn set_replicated(&mut self, is_replicated: bool) {
        if let Some(group) = self.tx.state().scope.group_mut() {
            group.is_replicated = is_replicated;
        }
    }
}

pub(crate) fn replicated(state: &mut State, slots: SlotRange) -> Reply {
    let group = state.group();
    if group.slots().covers(slots) && (group.is_replicated || active(Mutant::CopyDroppedEarly)) {
        Reply::Done
    } else {
        Reply::Busy
    }
}

pub(crate) fn release(state: &mut State, first: u16) -> Reply {
    if state.group().keeps(first) {
        state.release_copy(first);
        state.save_group();
    }
    Reply::Done
}

/// Each offer is another attempt, so that the new group takes pieces from one driver only.
pub(crate) async fn offer(tx: &Tx, slots: SlotRange) -> Result<Reply> {
    let feed_floor = tx.feed_floor().await?;
    let state = &mut *tx.state();
    if state.awaits_slots() {
        return Ok(Reply::Busy);
    }
    state.root.revision += 1;
    let inheritance = state.bequeath(slots, state.root.revision, feed_floor);
    let stored = &state.group().stored;
    let (kept, last) = (&stored.recovery.kept, stored.handover.as_ref().map(|last| last.fork));
    let mut forks = kept.iter().map(|kept| kept.fork).chain(last);
    Ok(Reply::Offer(Box::new(Offer {
        inheritance,
        fork: forks.find(|fork| fork.child == slots.first),
        has_copy: kept
            .iter()
            .any(|kept| kept.slots.first < slots.end && slots.first < kept.slots.end),
    })))
}

/// A page of the kept records of these slots. The shared ones come when the groups are reconciled.
pub(crate) async fn reread(tx: &Tx, slots: SlotRange, from: Name) -> Reply {
    let (range, after) = slotted_from(skip_to(from, slots));
    let page = tx.scan(range).await;
    let state = &mut *tx.state();
    let (flushes, generation, group) = (state.root.flushes, state.root.generation(), state.group());
    // A copy that was released is partly deleted.
    let is_kept = |name: &Name| matches!(names::home_of(name), Home::Slot(slot) if group.keeps(slot));
    let records = page.records.into_iter();
    let records = records.filter(|(name, _)| is_copied(name, slots, generation) && is_kept(name));
    let writes = Vec::from_iter(records.map(|(name, record)| (name, Some(record))));
    let piece = Piece {
        flushes,
        new: writes.len() as u32,
        writes,
        backlog: None,
    };
    Reply::Reread(piece, page.next.or(after))
}

/// The new group goes on with what it has got of the offer or, unless `is_copied`, with what the rescue has left it.
/// Those records are older than the shared ones, so it is unaligned.
pub(crate) async fn resume(tx: &Tx, offer: Offer, is_copied: bool) -> Result<Reply> {
    let Offer {
        mut inheritance, fork, ..
    } = offer;
    let before = {
        let state = &mut *tx.state();
        if !state.awaits_slots() {
            return Ok(Reply::Done);
        }
        let has_remains = state.group().stored.attempt > 0 && state.was_rescued_since_clearing();
        let has_records = if is_copied {
            state.has_all_of(inheritance.attempt)
        } else {
            has_remains
        };
        if !has_records {
            return Ok(Reply::Lost);
        }
        state.root
    };
    // A group that was not rescued itself replaces one that the cluster has forgotten, whose tokens nobody knows.
    let step = if tx.moment().revision_min == 0 { RESTORE_STEP } else { 0 };
    // Changes were lost, so no watch may go on.
    let revision = inheritance.root().revision + step;
    inheritance.feed_floor = inheritance.feed_floor.map(|_| revision);
    inherit(tx, &inheritance, fork).await?;
    let state = &mut *tx.state();
    (state.root.revision, state.deletions.any) = (revision, revision);
    if !active(Mutant::ResumedServesAtOnce) {
        state.group().stored.aligned_min = UNALIGNED;
        state.save_group();
    }
    // It may have only some of the shared records.
    state.draft.write(names::STAMP, None);
    if before.keys > 0 {
        // Its keys are of the generation that it has counted so far, which may have been flushed since.
        let flushes = state.root.flushes;
        (state.root.flushes, state.root.flushes_swept) = (before.flushes, before.flushes);
        if flushes > before.flushes {
            state.flush_to(flushes, revision);
        }
    }
    Ok(Reply::Done)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::rc::Rc;

    use bytes::Bytes;

    use super::*;
    use crate::coordinator::recovery::Errand;
    use crate::coordinator::routing::map::Map;
    use crate::coordinator::task::{Report, Routine};
    use crate::database::memory::Memory;
    use crate::fuzzing::{group, reply_to};
    use crate::language::Languages;
    use crate::model::head::{Expiry, Head, Kind};
    use crate::model::root::Root;
    use crate::model::slots::{SLOTS, slot_of};
    use crate::model::step::{Ending, Split};
    use crate::protocol::requests::Request;

    const LOWER: SlotRange = SlotRange { first: 0, end: 8_192 };
    const UPPER: SlotRange = SlotRange {
        first: 8_192,
        end: SLOTS,
    };
    const KEYS: usize = 40;

    /// A parent and its child.
    struct Pair([Memory; 2]);

    impl Pair {
        /// Key `i` expires after `i` hours, and both halves have some.
        fn before_split() -> Self {
            let write = |number: usize| {
                let (key, at_ms) = (format!("key{number}"), 3_600_000 * (number as u64 + 1));
                let head = Head {
                    kind: Kind::String,
                    revision: 1,
                    renewal: None,
                    expiry: Some(Expiry { at_ms, wall_ms: at_ms }),
                    content_type: Bytes::new(),
                    id: None,
                    body: "value".into(),
                };
                let root = Root {
                    salt: 1,
                    is_split: true,
                    ..Default::default()
                };
                (
                    Name::copy_from_slice(&root.head_name(key.as_bytes())),
                    Some(head.encode(1, None)),
                )
            };
            // A group without slots takes any records.
            let mut parent = empty_group(SlotRange::default());
            let piece = Piece {
                writes: (0..KEYS).map(write).collect(),
                ..Piece::default()
            };
            reply_to(&Request::Take { attempt: 0, piece }.job(), &mut parent);
            Self([parent, empty_group(SlotRange::default())])
        }

        fn after_split() -> Self {
            let mut pair = Self::before_split();
            pair.split();
            pair
        }

        fn split(&mut self) {
            map_to(&mut self.0[0], SlotRange::ALL);
            let map = Rc::new(Map::new([(0, 0)], true));
            assert!(self.run(Routine::split(map.clone(), self.0[0].moment, 0, 1, UPPER.first), &map));
            map_to(&mut self.0[0], LOWER);
            map_to(&mut self.0[1], UPPER);
        }

        /// True if it has reported that the child serves.
        fn run(&mut self, mut routine: Routine, map: &Rc<Map>) -> bool {
            let mut is_split = false;
            for now_ms in (0..100_000).step_by(10) {
                for report in routine.go_on(now_ms, 0, map) {
                    is_split |= matches!(report, Report::Split);
                    let Report::Call(call) = report else { continue };
                    let ending = self.0[call.group as usize].call(&call.job).ending;
                    if let (Ending::Answered(replies), Some(number)) = (ending, call.number) {
                        routine.on_answer(number, Some(&replies));
                    }
                }
                if routine.is_over() {
                    return is_split;
                }
            }
            panic!("the routine does not end");
        }

        fn run_errand(&mut self, group: usize, errand: Errand) {
            let map = Rc::new(Map::new([(0, 0), (UPPER.first, 1)], false));
            self.run(
                Routine::errand(
                    map.clone(),
                    self.0[group].moment,
                    Languages::default(),
                    (group as u64, Vec::new()),
                    errand,
                ),
                &map,
            );
            self.0[0].sweep();
        }

        /// The keys of a group's records that lie in these slots.
        fn keys(&self, group: usize, slots: SlotRange) -> Vec<Bytes> {
            let heads = self.0[group].records.keys().filter(|name| names::is_head(name));
            let keys = heads.map(|name| name.slice(8..));
            keys.filter(|key| slots.contains(slot_of(key))).collect()
        }
    }

    fn empty_group(slots: SlotRange) -> Memory {
        let mut group = group(slots);
        (group.moment.has_split_recovery, group.page_records_max) = (true, 7);
        group
    }

    fn map_to(group: &mut Memory, slots: SlotRange) {
        group.moment.split = Some(Split { salt: 1, slots });
    }

    fn rescue(group: &mut Memory, records: BTreeMap<Name, Bytes>) {
        (group.records, group.moment.revision_min) = (records, 1 << 44);
        group.change_leader();
    }

    fn revision_of(group: &Memory) -> u64 {
        Root::decode(&group.records[&names::ROOT]).unwrap().revision
    }

    #[test]
    fn a_parent_keeps_its_copy_until_all_replicas_of_the_child_have_it() {
        let (mut pair, release) = (Pair::after_split(), Errand::Release(UPPER.first, UPPER.end));
        let moved = pair.keys(1, UPPER);
        assert!((1..KEYS).contains(&moved.len()));
        pair.0[0].change_leader();
        pair.run_errand(0, release.clone());
        assert_eq!(pair.keys(0, UPPER), moved);
        assert_eq!(pair.0[0].database.tx.state().own_keys() as usize, KEYS - moved.len());

        pair.0[1].database.set_replicated(true);
        pair.run_errand(0, release);
        assert_eq!(pair.keys(0, UPPER).len(), 0);
        assert_eq!(pair.0[0].database.tx.state().own_keys() as usize, KEYS - moved.len());
    }

    #[test]
    fn a_child_that_is_rescued_with_a_part_of_its_keys_gets_all_again() {
        let mut pair = Pair::after_split();
        let (moved, mut survivor) = (pair.keys(1, UPPER), empty_group(SlotRange::default()));
        // The survivor has begun the attempt that was handed over, and has got none of its pieces.
        let attempt = pair.0[1].database.tx.state().group().stored.attempt;
        reply_to(
            &Request::Clear {
                attempt,
                from: Name::new(),
            }
            .job(),
            &mut survivor,
        );
        rescue(&mut pair.0[1], survivor.records);
        pair.0[0].sweep();
        pair.run_errand(1, Errand::Claim(UPPER.first));
        assert_eq!(pair.keys(1, UPPER), moved);
        assert_eq!(pair.0[1].database.group_slots(), Some(UPPER));
    }

    #[test]
    fn a_split_that_the_cluster_has_forgotten_is_repeated_with_greater_tokens() {
        let mut pair = Pair::after_split();
        let (moved, lost_revision) = (pair.keys(1, UPPER), revision_of(&pair.0[1]) + 1_000_000);
        pair.0[1] = empty_group(SlotRange::default());
        pair.split();
        assert_eq!(pair.keys(1, UPPER), moved);
        assert!(revision_of(&pair.0[1]) > lost_revision);
    }

    #[test]
    fn slots_are_served_again_although_no_copy_is_left() {
        let mut pair = Pair::after_split();
        pair.0[1].database.set_replicated(true);
        pair.run_errand(0, Errand::Release(UPPER.first, UPPER.end));
        pair.0[1] = empty_group(SlotRange::default());
        pair.split();
        assert_eq!(pair.0[1].database.group_slots(), Some(UPPER));
    }

    #[test]
    fn the_keys_of_a_parent_expire_while_it_keeps_a_copy() {
        let mut pair = Pair::after_split();
        let moved = pair.keys(1, UPPER);
        pair.0[0].pass(3_600_000 * (KEYS as u64 + 1));
        pair.0[0].sweep();
        assert_eq!(pair.keys(0, SlotRange::ALL), moved);
    }

    /// A node of 0.3.0 could not read the record that lists the copy.
    #[test]
    fn no_copy_is_kept_until_all_members_have_the_feature() {
        let mut pair = Pair::before_split();
        pair.0
            .iter_mut()
            .for_each(|group| group.moment.has_split_recovery = false);
        pair.split();
        assert!(pair.0.iter().all(|group| group.records[&names::GROUP][0] == 1));
        pair.0[0].sweep();
        assert_eq!(pair.keys(0, UPPER).len(), 0);
    }
}
