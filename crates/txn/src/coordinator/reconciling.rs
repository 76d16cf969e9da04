//! Makes the groups agree again after a rescue, on their [shared records](crate::groups::shared) and their flushes. A
//! rescued group is *unaligned* until then: it serves no client, so no shared record changes meanwhile.
//!
//! Each page of the records is a transaction over all slots, and the last one aligns the groups. The groups with the
//! highest stamp are the sources.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::coordinator::commit::{Coordinator, Verdict};
use crate::coordinator::routing::map::GroupNumber;
use crate::coordinator::task::{Link, TIMEOUT_MS};
use crate::language::Languages;
use crate::model::feed::entries::Write;
use crate::model::names::{self, Name};
use crate::model::slots::SlotRange;
use crate::mutants::{Mutant, active};
use crate::participant::effects::{Effects, RECONCILED};
use crate::participant::shared_records::{PAGE_BYTES_MAX, is_shared};
use crate::protocol::requests::{Reads, Reply, Request};
use crate::state::group::locks::{LAPSE_MS, Mode};
use crate::state::held_locks::Granted;

/// After so many failures in a row the errand ends, and the group has it again.
const FAILURES_MAX: usize = 20;
/// The pages of all groups together have about so many bytes at most.
const PAGES_BYTES_MAX: usize = 16 << 20;

type Records = BTreeMap<Name, Bytes>;

/// What one group has within the bounds of a page.
struct Holding {
    stamp: u64,
    is_unaligned: bool,
    records: Records,
}

/// The errand of an unaligned group. Only the lowest of those goes ahead. The map has yet to show the `children`.
pub(crate) async fn reconcile(link: &Link, languages: &Languages, group: GroupNumber, children: &[GroupNumber]) {
    // A child may serve although its parent has forgotten that, and must not serve the same slots again.
    let replies = link.call_all(children.iter().map(|child| (*child, Request::Serves)));
    if replies.await.iter().any(|reply| *reply != Some(Reply::Busy)) {
        return;
    }
    let groups = Vec::from_iter(link.map().ranges().map(|(other, _)| other));
    for lower in groups.into_iter().rev().skip_while(|other| *other != group).skip(1) {
        if link.call(lower, &Request::IsAligned).await != Some(Reply::Done) {
            return;
        }
    }
    // Clients wait for it, so it goes before all of them.
    let mut coordinator = Coordinator::new(link.clone(), Some(0));
    let (mut from, mut last_eras, mut failures) = (Name::new(), Vec::new(), 0);
    while failures < FAILURES_MAX {
        failures += 1;
        let (all, reads) = (SlotRange::ALL.into(), Reads::default());
        let Some(granted) = coordinator.lock(&all, Mode::Exclusive, &reads).await else {
            continue;
        };
        if !granted.is_unaligned() {
            return coordinator.release(&granted);
        }
        // Another rescue may have lost the pages so far, and a new group may never have had them.
        let eras = Vec::from_iter((granted.grants.iter()).map(|(group, grant)| (*group, grant.revision_min)));
        if eras != last_eras {
            (from, last_eras) = (Name::new(), eras);
        }
        let Some((held, next)) = read_page(&mut coordinator, &granted, &from).await else {
            coordinator.release(&granted);
            continue;
        };
        let mut wanted = newest(&held);
        languages.on_rescue(&mut wanted, granted.txn);
        wanted.retain(|name, _| *name >= from && next.as_ref().is_none_or(|next| name < next));
        let effects = effects(&granted, &held, &wanted, next.is_none());
        if coordinator.commit(&granted, effects).await == Verdict::Committed {
            coordinator.finish(&granted).await;
            let Some(next) = next else { return };
            (from, failures) = (next, 0);
        }
    }
}

/// One for each grant, and the name at which the next page begins. `None` if a group has not answered.
async fn read_page(
    coordinator: &mut Coordinator,
    granted: &Granted,
    from: &Name,
) -> Option<(Vec<Holding>, Option<Name>)> {
    let (link, count) = (coordinator.link.clone(), granted.grants.len());
    let bytes = (PAGES_BYTES_MAX / count).min(PAGE_BYTES_MAX);
    let ask = |place| {
        let ((group, held), from) = (granted.held(place), from.clone());
        link.send(group, &Request::Shared { held, from, bytes }, 0, TIMEOUT_MS)
    };
    let numbers = Vec::from_iter((0..count).map(ask));
    while !link.end_within(&numbers, LAPSE_MS / 4).await {
        coordinator.renew(granted);
    }
    let replies = link.answers(numbers);
    let (mut all, mut ends) = (Vec::new(), Vec::new());
    for (reply, (_, grant)) in replies.await.into_iter().zip(&granted.grants) {
        let Some(Reply::Shared(stamp, page)) = reply else {
            return None;
        };
        ends.extend(page.next);
        all.push(Holding {
            stamp,
            is_unaligned: grant.is_unaligned,
            records: page.records.into_iter().collect(),
        });
    }
    let next = ends.into_iter().min();
    let is_within = |name: &Name| name >= from && next.as_ref().is_none_or(|next| name < next);
    for held in &mut all {
        held.records.retain(|name, _| is_shared(name) && is_within(name));
    }
    next.as_ref().is_none_or(|next| next > from).then_some((all, next))
}

fn newest_stamp(all: &[Holding]) -> u64 {
    let stamps = all.iter().map(|held| held.stamp);
    let counted = if active(Mutant::FirstGroupIsSource) {
        1
    } else {
        all.len()
    };
    stamps.take(counted).max().unwrap_or(0)
}

/// A source that was not rescued is complete. Only if there is none, all sources together make up the records.
fn newest(all: &[Holding]) -> Records {
    let stamp = newest_stamp(all);
    let mut sources = Vec::from_iter(all.iter().filter(|held| held.stamp == stamp));
    if sources.iter().any(|held| !held.is_unaligned) {
        sources.retain(|held| !held.is_unaligned);
    }
    sources.truncate(if active(Mutant::OneSourceOnly) { 1 } else { all.len() });
    let mut records = Records::new();
    for (name, record) in sources.iter().flat_map(|held| &held.records) {
        records.entry(name.clone()).or_insert_with(|| record.clone());
    }
    records
}

fn effects(granted: &Granted, all: &[Holding], wanted: &Records, is_last: bool) -> Vec<Effects> {
    let (stamp, mut root) = (newest_stamp(all), granted.root(0));
    // The feed needs a revision for every change.
    root.revision += 1;
    let mut shares = granted.effects(&root, Vec::new(), Vec::new());
    for (share, held) in shares.iter_mut().zip(all) {
        share.is_of_bucket = is_last;
        share.signals.extend(is_last.then_some(RECONCILED));
        if !active(Mutant::SharedUnreconciled) {
            share.writes = difference(&held.records, wanted);
        }
        // Until the last page the group has a mix of two states, and must be no source after another rescue.
        if !is_last && held.stamp != stamp {
            share.writes.push((names::STAMP, None));
        }
    }
    shares
}

fn difference(held: &Records, wanted: &Records) -> Vec<Write> {
    let gone = held.keys().filter(|name| !wanted.contains_key(*name));
    let changed = wanted.iter().filter(|(name, record)| held.get(*name) != Some(*record));
    let deletions = gone.map(|name| (name.clone(), None));
    let puts = changed.map(|(name, record)| (name.clone(), Some(record.clone())));
    deletions.chain(puts).collect()
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;
    use crate::coordinator::recovery::Errand;
    use crate::coordinator::split::copy::{Child, split};
    use crate::database::memory::Memory;
    use crate::model::slots::SLOTS;
    use crate::mutants::ACTIVE;
    use crate::tests::groups::{ask, drive, equal_groups, lock};

    const RESCUE_STEP: u64 = 1 << 44;

    fn library(name: &str, text: &str) -> (Name, Bytes) {
        (names::lasting(b'l', name.as_bytes()), text.to_owned().into())
    }

    fn stamped(stamp: u64, records: &[(Name, Bytes)]) -> Records {
        let stamp = (names::STAMP, Bytes::copy_from_slice(&stamp.to_be_bytes()));
        records.iter().cloned().chain([stamp]).collect()
    }

    fn rescue(group: &mut Memory) {
        group.moment.revision_min += RESCUE_STEP;
        group.change_leader();
    }

    fn rescued(survivors: [Records; 2]) -> Vec<Memory> {
        let mut groups = equal_groups(2);
        for (group, records) in groups.iter_mut().zip(survivors) {
            group.moment.has_split_recovery = true;
            group.records.extend(records);
            rescue(group);
            ask(group, Request::TakeMappedSlots);
        }
        groups
    }

    fn run_errand(groups: &mut [Memory], group: GroupNumber) {
        drive(groups, async move |link| {
            reconcile(&link, &Languages::default(), group, &[]).await;
        });
    }

    #[track_caller]
    fn assert_all_serve_with(groups: &mut [Memory], wanted: &Records) {
        for group in groups {
            assert_eq!(ask(group, Request::IsAligned), Reply::Done);
            let shared = group.records.clone().into_iter().filter(|(name, _)| is_shared(name));
            assert!(Records::from_iter(shared) == *wanted);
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
        run_errand(&mut groups, 1);
        assert_eq!(
            ask(&mut groups[1], Request::IsAligned),
            Reply::Busy,
            "the lowest goes first"
        );
        run_errand(&mut groups, 0);
        assert_all_serve_with(&mut groups, &newest);
        assert!(groups[0].records.contains_key(&item) && !groups[1].records.contains_key(&item));
    }

    #[test]
    fn a_record_that_one_survivor_lacks_is_not_deleted_from_the_others() {
        let whole = stamped(9, &[library("a", "text")]);
        let mut groups = rescued([stamped(9, &[]), whole.clone()]);
        run_errand(&mut groups, 0);
        assert_all_serve_with(&mut groups, &whole);
    }

    /// Release 0.3.0 wrote no stamps.
    #[test]
    fn a_record_that_a_whole_group_has_deleted_does_not_come_back_from_a_survivor_without_a_stamp() {
        let mut groups = equal_groups(2);
        groups
            .iter_mut()
            .for_each(|group| group.moment.has_split_recovery = true);
        groups[0].records.extend([library("deleted", "text")]);
        rescue(&mut groups[0]);
        for group in &mut groups {
            ask(group, Request::TakeMappedSlots);
        }
        run_errand(&mut groups, 0);
        assert_all_serve_with(&mut groups, &Records::new());
    }

    #[test]
    fn a_child_serves_at_once_only_if_its_parent_does() {
        for (is_rescued, reply) in [(false, Reply::Done), (true, Reply::Busy)] {
            let mut groups = equal_groups(2);
            groups[0].moment.split.as_mut().expect("it is split").slots = SlotRange::ALL;
            for group in &mut groups {
                (group.records, group.moment.has_split_recovery) = (Records::new(), true);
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
        group.moment.has_split_recovery = true;
        let (held, home) = (lock(&mut group, SlotRange::ALL), 2);
        let effects = Effects {
            revision,
            signals,
            is_of_bucket: true,
            ..Effects::default()
        };
        assert_eq!(ask(&mut group, Request::Prepare { held, home, effects }), Reply::Done);
        rescue(&mut group);
        let (txn, is_committed) = (held.txn, true);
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
        let slots = groups[1].moment.split.expect("it is split").slots;
        let Reply::Offer(mut offer) = ask(&mut groups[0], Request::Offer(slots)) else {
            panic!("it has slots");
        };
        let (child, is_copied) = (&mut groups[1], true);
        (child.records, child.moment.has_split_recovery) = (Records::new(), true);
        child.change_leader();
        offer.inheritance.attempt = 0;
        assert_eq!(ask(child, Request::Resume { offer, is_copied }), Reply::Done);
        child.change_leader();
        assert_eq!(ask(child, Request::IsAligned), Reply::Busy);
        assert_eq!(child.database.take_errands(), [Errand::Reconcile]);
    }

    /// The child may have newer records than all that took part.
    #[test]
    fn a_parent_is_reconciled_again_when_the_map_shows_a_split_that_it_has_lost() {
        let mut groups = equal_groups(1);
        groups[0].moment.has_split_recovery = true;
        rescue(&mut groups[0]);
        run_errand(&mut groups, 0);
        assert_all_serve_with(&mut groups, &Records::new());
        groups[0].moment.split.as_mut().expect("it is split").slots.end = SLOTS / 2;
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
}
