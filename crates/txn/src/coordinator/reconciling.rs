//! A *rescue* refounds a group that has lost its majority, and may lose writes. This task then makes the groups of the
//! bucket agree again on their [shared records](crate::participant::shared_records) and their flushes. A rescued group
//! is *unaligned* until then: it serves no client, so no shared record changes meanwhile.
//!
//! Each page of the records is a transaction over all slots, and the last one aligns the groups. The records are taken
//! from the groups with the highest *stamp* (the revision of their last change of a shared record), the *sources*.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::coordinator::commit::{CommitOutcome, Coordinator};
use crate::coordinator::task::{Link, TIMEOUT_MS};
use crate::database::languages::Languages;
use crate::model::names::{self, Name};
use crate::model::page::Write;
use crate::model::slots::SlotRange;
use crate::model::transfer::is_shared;
use crate::mutants::{Mutant, active};
use crate::protocol::effects::{Effects, RECONCILED, signal_of};
use crate::protocol::locks::{GroupNumber, LOCK_EXPIRY_MS, LockMode};
use crate::protocol::requests::{Reads, Reply, Request, SHARED_PAGE_BYTES_MAX};
use crate::state::held_locks::{GroupGrant, HeldLocks};

/// After this many failures in a row the task ends. The group then asks for the recovery action again.
const FAILURES_MAX: usize = 20;
/// The size limit for one page of all groups together, roughly.
const PAGES_BYTES_MAX: usize = 16 << 20;

pub(crate) type SharedRecords = BTreeMap<Name, Bytes>;

/// One group's shared records within the bounds of a page.
struct GroupPage {
    stamp: u64,
    is_unaligned: bool,
    pub records: SharedRecords,
}

/// Reconciles on behalf of the unaligned `group`, unless a group with lower slots is unaligned too. `children` are the
/// new groups that the map does not show yet.
pub(crate) async fn reconcile(link: &Link, languages: &Languages, group: GroupNumber, children: &[GroupNumber]) {
    // A child may be serving although a rescue has made its parent forget that. The parent must not serve the same
    // slots again.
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
    // Clients wait for reconciling, so it counts as the oldest transaction in all lock queues.
    let mut coordinator = Coordinator::new(link.clone(), Some(0));
    let mut from = Name::new();
    let mut last_eras = Vec::new();
    let mut failures = 0;
    while failures < FAILURES_MAX {
        failures += 1;
        let all = SlotRange::ALL.into();
        let reads = Reads::default();
        let Some(locks) = coordinator.lock(&all, LockMode::Exclusive, &reads).await else {
            continue;
        };
        if !locks.is_unaligned() {
            return coordinator.release(&locks);
        }
        // Another rescue may have lost the pages so far, and a new group may never have had them.
        let eras =
            Vec::from_iter((locks.grants.iter()).map(|GroupGrant { group, grant }| (*group, grant.revision_min)));
        if eras != last_eras {
            from = Name::new();
            last_eras = eras;
        }
        let Some((held, next)) = read_page(&mut coordinator, &locks, &from).await else {
            coordinator.release(&locks);
            continue;
        };
        let mut wanted = newest(&held);
        languages.on_rescue(&mut wanted, locks.txn);
        wanted.retain(|name, _| *name >= from && next.as_ref().is_none_or(|next| name < next));
        let effects = effects(&locks, &held, &wanted, next.is_none());
        if coordinator.commit(&locks, effects).await == CommitOutcome::Committed {
            coordinator.finish(&locks).await;
            let Some(next) = next else { return };
            from = next;
            failures = 0;
        }
    }
}

/// Reads a page from each locked group, and returns the name at which the next page begins. `None` if a group has not
/// answered.
async fn read_page(
    coordinator: &mut Coordinator,
    locks: &HeldLocks,
    from: &Name,
) -> Option<(Vec<GroupPage>, Option<Name>)> {
    let link = coordinator.link.clone();
    let count = locks.grants.len();
    let bytes = (PAGES_BYTES_MAX / count).min(SHARED_PAGE_BYTES_MAX);
    let ask = |index| {
        let group = locks.group(index);
        let held = locks.handle(index);
        let from = from.clone();
        link.send(group, &Request::Shared { held, from, bytes }, 0, TIMEOUT_MS)
    };
    let numbers = Vec::from_iter((0..count).map(ask));
    while !link.end_within(&numbers, LOCK_EXPIRY_MS / 4).await {
        coordinator.renew(locks);
    }
    let replies = link.answers(numbers);
    let mut all = Vec::new();
    let mut ends = Vec::new();
    for (reply, GroupGrant { grant, .. }) in replies.await.into_iter().zip(&locks.grants) {
        let Some(Reply::Shared(stamp, page)) = reply else {
            return None;
        };
        ends.extend(page.next);
        all.push(GroupPage {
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

fn newest_stamp(all: &[GroupPage]) -> u64 {
    let stamps = all.iter().map(|held| held.stamp);
    let counted = if active(Mutant::FirstGroupIsSource) {
        1
    } else {
        all.len()
    };
    stamps.take(counted).max().unwrap_or(0)
}

/// The records that all groups are to have. A source that was not rescued is complete. Only if there is none are the
/// records of all sources united.
fn newest(all: &[GroupPage]) -> SharedRecords {
    let stamp = newest_stamp(all);
    let mut sources = Vec::from_iter(all.iter().filter(|held| held.stamp == stamp));
    if sources.iter().any(|held| !held.is_unaligned) {
        sources.retain(|held| !held.is_unaligned);
    }
    sources.truncate(if active(Mutant::OneSourceOnly) { 1 } else { all.len() });
    let mut records = SharedRecords::new();
    for (name, record) in sources.iter().flat_map(|held| &held.records) {
        records.entry(name.clone()).or_insert_with(|| record.clone());
    }
    records
}

fn effects(locks: &HeldLocks, all: &[GroupPage], wanted: &SharedRecords, is_last: bool) -> Vec<Effects> {
    let stamp = newest_stamp(all);
    let mut root = locks.root(0);
    // The feed needs a revision for every change.
    root.revision += 1;
    // A rescued group may have lost a change of the bucket's role.
    let grants = || locks.grants.iter().map(|granted| &granted.grant);
    let intact = grants()
        .filter(|grant| !grant.is_unaligned)
        .map(|grant| grant.role)
        .max();
    let role = intact.unwrap_or(root.role);
    let differs = grants().any(|grant| grant.role != role) && !active(Mutant::RoleUnreconciled);
    let mut shares = locks.effects(&root, Vec::new(), Vec::new());
    for (share, held) in shares.iter_mut().zip(all) {
        share.is_of_bucket = is_last;
        share.signals.extend(is_last.then_some(RECONCILED));
        share.signals.extend((is_last && differs).then(|| signal_of(role)));
        if !active(Mutant::SharedUnreconciled) {
            share.writes = difference(&held.records, wanted);
        }
        // Until the last page the group has a mix of two states, so it must not be a source after another rescue.
        if !is_last && held.stamp != stamp {
            share.writes.push((names::STAMP, None));
        }
    }
    shares
}

fn difference(held: &SharedRecords, wanted: &SharedRecords) -> Vec<Write> {
    let gone = held.keys().filter(|name| !wanted.contains_key(*name));
    let changed = wanted.iter().filter(|(name, record)| held.get(*name) != Some(*record));
    let deletions = gone.map(|name| (name.clone(), None));
    let puts = changed.map(|(name, record)| (name.clone(), Some(record.clone())));
    deletions.chain(puts).collect()
}
