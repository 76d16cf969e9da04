//! Reconciling the groups after a rescue.

use std::panic::catch_unwind;

use bytes::Bytes;

use crate::coordinator::reconciling::{SharedRecords, reconcile};
use crate::coordinator::split::copy::{Child, split};
use crate::database::languages::Languages;
use crate::database::memory::Memory;
use crate::model::names::{self, Name};
use crate::model::slots::{SLOTS, SlotRange};
use crate::model::transfer::is_shared;
use crate::mutants::{ACTIVE, Mutant};
use crate::protocol::effects::{Effects, RECONCILED};
use crate::protocol::locks::GroupNumber;
use crate::protocol::requests::{Reply, Request};
use crate::state::group::recovery_action::RecoveryAction;
use crate::tests::groups::{ask, drive, equal_groups, lock};

const RESCUE_STEP: u64 = 1 << 44;

fn library(name: &str, text: &str) -> (Name, Bytes) {
    (names::lasting(b'l', name.as_bytes()), text.to_owned().into())
}

fn stamped(stamp: u64, records: &[(Name, Bytes)]) -> SharedRecords {
    let stamp = (names::STAMP, Bytes::copy_from_slice(&stamp.to_be_bytes()));
    records.iter().cloned().chain([stamp]).collect()
}

fn rescue(group: &mut Memory) {
    group.context.revision_min += RESCUE_STEP;
    group.change_leader();
}

fn rescued(survivors: [SharedRecords; 2]) -> Vec<Memory> {
    let mut groups = equal_groups(2);
    for (group, records) in groups.iter_mut().zip(survivors) {
        group.records.extend(records);
        rescue(group);
        ask(group, Request::TakeMappedSlots);
    }
    groups
}

fn run_recovery(groups: &mut [Memory], group: GroupNumber) {
    drive(groups, async move |link| {
        reconcile(&link, &Languages::default(), group, &[]).await;
    });
}

#[track_caller]
fn assert_all_serve_with(groups: &mut [Memory], wanted: &SharedRecords) {
    for group in groups {
        assert_eq!(ask(group, Request::IsAligned), Reply::Done);
        let shared = group.records.clone().into_iter().filter(|(name, _)| is_shared(name));
        assert!(SharedRecords::from_iter(shared) == *wanted);
    }
}

#[test]
fn all_groups_get_the_newest_records_in_several_pages() {
    let long = "x".repeat(50 << 10);
    let settings = |number: u8| (names::start_of(&[1, number, b'M']), Bytes::from_static(b"settings"));
    let libraries = (0..7).map(|number| library(&format!("new{number}"), &long));
    let newest = stamped(9, &Vec::from_iter(libraries.chain((0..=255).map(settings))));
    let old = stamped(8, &[library("gone", "text"), library("new3", "old")]);
    let mut groups = rescued([old, newest.clone()]);
    let item = names::start_of(&[1, 7, b'I']);
    groups[0].records.insert(item.clone(), "item".into());
    run_recovery(&mut groups, 1);
    assert_eq!(
        ask(&mut groups[1], Request::IsAligned),
        Reply::Busy,
        "the lowest goes first"
    );
    run_recovery(&mut groups, 0);
    assert_all_serve_with(&mut groups, &newest);
    assert!(groups[0].records.contains_key(&item) && !groups[1].records.contains_key(&item));
}

#[test]
fn a_record_that_one_survivor_lacks_is_not_deleted_from_the_others() {
    let whole = stamped(9, &[library("a", "text")]);
    let mut groups = rescued([stamped(9, &[]), whole.clone()]);
    run_recovery(&mut groups, 0);
    assert_all_serve_with(&mut groups, &whole);
}

/// Release 0.3.0 wrote no stamps.
#[test]
fn a_record_that_a_whole_group_has_deleted_does_not_come_back_from_a_survivor_without_a_stamp() {
    let mut groups = equal_groups(2);
    groups[0].records.extend([library("deleted", "text")]);
    rescue(&mut groups[0]);
    for group in &mut groups {
        ask(group, Request::TakeMappedSlots);
    }
    run_recovery(&mut groups, 0);
    assert_all_serve_with(&mut groups, &SharedRecords::new());
}

#[test]
fn a_child_serves_at_once_only_if_its_parent_does() {
    for (is_rescued, reply) in [(false, Reply::Done), (true, Reply::Busy)] {
        let mut groups = equal_groups(2);
        groups[0].context.split.as_mut().expect("it is split").slots = SlotRange::ALL;
        for group in &mut groups {
            group.records = SharedRecords::new();
            group.change_leader();
        }
        ask(&mut groups[0], Request::Serves);
        if is_rescued {
            rescue(&mut groups[0]);
        }
        drive(&mut groups, async |link| {
            assert!(split(&link, 0, 1, SLOTS / 2).await == Some(Child::Serves));
        });
        assert_eq!(ask(&mut groups[1], Request::IsAligned), reply);
    }
}

#[test]
fn nothing_is_reconciled_while_a_child_serves_that_the_map_does_not_show() {
    let mut groups = rescued([stamped(8, &[]), stamped(9, &[])]);
    let called = drive(&mut groups, async |link| {
        reconcile(&link, &Languages::default(), 0, &[1]).await;
    });
    assert_eq!(
        (called, ask(&mut groups[0], Request::IsAligned)),
        (vec![1], Reply::Busy)
    );
}

/// Commits a transaction over all slots, with a rescue between its phases, and says if the group then serves.
fn serves_after(revision: u64, signals: Vec<Bytes>) -> bool {
    let mut group = equal_groups(1).remove(0);
    let held = lock(&mut group, SlotRange::ALL);
    let primary = 2;
    let effects = Effects {
        revision,
        signals,
        is_of_bucket: true,
        ..Effects::default()
    };
    assert_eq!(
        ask(&mut group, Request::Prepare { held, primary, effects }),
        Reply::Done
    );
    rescue(&mut group);
    let txn = held.txn;
    let is_committed = true;
    assert_eq!(ask(&mut group, Request::End { txn, is_committed }), Reply::Done);
    ask(&mut group, Request::IsAligned) == Reply::Done
}

#[test]
fn a_transaction_from_before_the_rescue_does_not_let_a_group_serve() {
    assert!(!serves_after(1, vec![RECONCILED]));
    assert!(serves_after(RESCUE_STEP + 1, vec![RECONCILED]));
}

#[test]
fn another_transaction_over_all_slots_does_not_let_a_group_serve() {
    assert!(!serves_after(RESCUE_STEP + 1, Vec::new()));
}

#[test]
fn a_group_that_replaces_a_forgotten_one_is_reconciled_although_it_was_not_rescued() {
    let mut groups = equal_groups(2);
    let slots = groups[1].context.split.expect("it is split").slots;
    let Reply::Offer(mut offer) = ask(&mut groups[0], Request::Offer(slots)) else {
        panic!("it has slots");
    };
    let child = &mut groups[1];
    let is_copied = true;
    child.records = SharedRecords::new();
    child.change_leader();
    offer.inheritance.attempt = 0;
    assert_eq!(ask(child, Request::Resume { offer, is_copied }), Reply::Done);
    child.change_leader();
    assert_eq!(ask(child, Request::IsAligned), Reply::Busy);
    assert_eq!(child.database.take_recovery_actions(), [RecoveryAction::Reconcile]);
}

/// The child may have newer records than all groups that were reconciled.
#[test]
fn a_parent_is_reconciled_again_when_the_map_shows_a_split_that_it_has_lost() {
    let mut groups = equal_groups(1);
    rescue(&mut groups[0]);
    run_recovery(&mut groups, 0);
    assert_all_serve_with(&mut groups, &SharedRecords::new());
    groups[0].context.split.as_mut().expect("it is split").slots.end = SLOTS / 2;
    assert_eq!(ask(&mut groups[0], Request::IsAligned), Reply::Busy);
}

#[test]
fn each_planted_bug_fails_its_test() {
    let all: [(Mutant, fn()); 4] = [
        (
            Mutant::FirstGroupIsSource,
            all_groups_get_the_newest_records_in_several_pages,
        ),
        (
            Mutant::OneSourceOnly,
            a_record_that_one_survivor_lacks_is_not_deleted_from_the_others,
        ),
        (
            Mutant::OldTransactionAligns,
            a_transaction_from_before_the_rescue_does_not_let_a_group_serve,
        ),
        (
            Mutant::ResumedServesAtOnce,
            a_group_that_replaces_a_forgotten_one_is_reconciled_although_it_was_not_rescued,
        ),
    ];
    for (mutant, test) in all {
        ACTIVE.set(Some(mutant));
        assert!(catch_unwind(test).is_err(), "{mutant:?}");
    }
}
