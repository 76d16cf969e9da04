//! The copy that a parent retains after a split, and recovery from it.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;

use crate::coordinator::routing::map::Map;
use crate::coordinator::task::{CoordinatorTask, Report};
use crate::database::languages::Languages;
use crate::database::memory::Memory;
use crate::fuzzing::{group, reply_to};
use crate::model::context::Split;
use crate::model::head::{Expiry, Head, Kind};
use crate::model::names::{self, Name};
use crate::model::root::Root;
use crate::model::slots::{SLOTS, SlotRange, slot_of};
use crate::model::step::Ending;
use crate::protocol::requests::Request;
use crate::protocol::split::Piece;
use crate::state::group::record::{GroupRecord, SplitRecovery};
use crate::state::group::recovery_action::RecoveryAction;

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
            let key = format!("key{number}");
            let at_ms = 3_600_000 * (number as u64 + 1);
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
        assert!(self.run(
            CoordinatorTask::split(map.clone(), self.0[0].context, 0, 1, UPPER.first),
            &map
        ));
        map_to(&mut self.0[0], LOWER);
        map_to(&mut self.0[1], UPPER);
    }

    /// Runs a task to its end. True if it has reported that the child serves.
    fn run(&mut self, mut task: CoordinatorTask, map: &Rc<Map>) -> bool {
        let mut is_split = false;
        for now_ms in (0..100_000).step_by(10) {
            for report in task.advance(now_ms, 0, map) {
                is_split |= matches!(report, Report::Split);
                let Report::Call(call) = report else { continue };
                let ending = self.0[call.group as usize].call(&call.job).ending;
                if let (Ending::Answered(replies), Some(number)) = (ending, call.number) {
                    task.on_answer(number, Some(&replies));
                }
            }
            if task.is_over() {
                return is_split;
            }
        }
        panic!("the task does not end");
    }

    fn run_recovery(&mut self, group: usize, action: RecoveryAction) {
        let map = Rc::new(Map::new([(0, 0), (UPPER.first, 1)], false));
        self.run(
            CoordinatorTask::recovery(
                map.clone(),
                self.0[group].context,
                Languages::default(),
                group as u64,
                Vec::new(),
                action,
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
    group.page_records_max = 7;
    group
}

fn map_to(group: &mut Memory, slots: SlotRange) {
    group.context.split = Some(Split { salt: 1, slots });
}

fn rescue(group: &mut Memory, records: BTreeMap<Name, Bytes>) {
    group.records = records;
    group.context.revision_min = 1 << 44;
    group.change_leader();
}

fn revision_of(group: &Memory) -> u64 {
    Root::decode(&group.records[&names::ROOT]).unwrap().revision
}

#[test]
fn a_parent_retains_its_copy_until_all_replicas_of_the_child_have_it() {
    let mut pair = Pair::after_split();
    let release = RecoveryAction::Release(UPPER.first, UPPER.end);
    let moved = pair.keys(1, UPPER);
    assert!((1..KEYS).contains(&moved.len()));
    pair.0[0].change_leader();
    pair.run_recovery(0, release.clone());
    assert_eq!(pair.keys(0, UPPER), moved);
    assert_eq!(pair.0[0].database.tx.state().own_keys() as usize, KEYS - moved.len());

    pair.0[1].database.set_replicated(true);
    pair.run_recovery(0, release);
    assert_eq!(pair.keys(0, UPPER).len(), 0);
    assert_eq!(pair.0[0].database.tx.state().own_keys() as usize, KEYS - moved.len());
}

#[test]
fn a_child_that_is_rescued_with_a_part_of_its_keys_gets_all_again() {
    let mut pair = Pair::after_split();
    let moved = pair.keys(1, UPPER);
    let mut survivor = empty_group(SlotRange::default());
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
    pair.run_recovery(1, RecoveryAction::Claim(UPPER.first));
    assert_eq!(pair.keys(1, UPPER), moved);
    assert_eq!(pair.0[1].database.group_slots(), Some(UPPER));
}

#[test]
fn a_split_that_the_cluster_has_forgotten_is_repeated_with_greater_tokens() {
    let mut pair = Pair::after_split();
    let moved = pair.keys(1, UPPER);
    let lost_revision = revision_of(&pair.0[1]) + 1_000_000;
    pair.0[1] = empty_group(SlotRange::default());
    pair.split();
    assert_eq!(pair.keys(1, UPPER), moved);
    assert!(revision_of(&pair.0[1]) > lost_revision);
}

#[test]
fn slots_are_served_again_although_no_copy_is_left() {
    let mut pair = Pair::after_split();
    pair.0[1].database.set_replicated(true);
    pair.run_recovery(0, RecoveryAction::Release(UPPER.first, UPPER.end));
    pair.0[1] = empty_group(SlotRange::default());
    pair.split();
    assert_eq!(pair.0[1].database.group_slots(), Some(UPPER));
}

#[test]
fn the_keys_of_a_parent_expire_while_it_retains_a_copy() {
    let mut pair = Pair::after_split();
    let moved = pair.keys(1, UPPER);
    pair.0[0].pass(3_600_000 * (KEYS as u64 + 1));
    pair.0[0].sweep();
    assert_eq!(pair.keys(0, SlotRange::ALL), moved);
}

/// Release 0.3.0 retained no copy, and did not store the `revision_min` at which the child was cleared.
#[test]
fn a_split_that_release_0_3_has_handed_over_but_not_activated_is_finished() {
    for revision_min in [0, 1 << 44] {
        let mut pair = Pair::after_split();
        let moved = pair.keys(1, UPPER);
        pair.0[1].database.set_replicated(true);
        pair.run_recovery(0, RecoveryAction::Release(UPPER.first, UPPER.end));
        assert_eq!(pair.keys(0, UPPER).len(), 0);

        let child = &mut pair.0[1];
        let waiting = GroupRecord {
            slots: SlotRange::default(),
            recovery: SplitRecovery::default(),
            ..GroupRecord::decode(&child.records[&names::GROUP]).unwrap()
        };
        child.records.insert(names::GROUP, waiting.encode());
        child.context.revision_min = revision_min;
        map_to(child, SlotRange::default());
        child.change_leader();
        pair.split();
        assert_eq!(pair.0[1].database.tx.state().group().slots(), UPPER);
        assert_eq!(pair.keys(1, UPPER), moved);
    }
}
