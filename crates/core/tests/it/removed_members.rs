//! Sets and hashes with many removed or deleted members: finding out whether one exists does not pass them each time.

use std::ops::Range;

use bytes::Bytes;
use torc_core::base::id::{BucketId, NodeId};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, Options, UpdateKey, ViewKey};
use torc_core::model::keyspace::{KeyView, Update, Want};
use torc_core::model::outcome::Outcome;

use crate::cluster::{Cluster, target};

const SETS: BucketId = BucketId(10);
const NODE: NodeId = NodeId(1);

fn members(numbers: Range<u32>) -> Vec<Bytes> {
    numbers.map(|number| format!("{number:05}").into()).collect()
}

fn update(cluster: &mut Cluster, update: Update) {
    cluster.run_for_ms(5);
    let command = UpdateKey {
        target: target(SETS, "set"),
        update,
        options: Options::default(),
    };
    let outcome = cluster.ask(NODE, Command::Update(command));
    assert!(matches!(outcome, Outcome::Updated(..)), "{outcome:?}");
}

fn remove(cluster: &mut Cluster, numbers: Range<u32>) {
    for part in members(numbers).chunks(500) {
        update(cluster, Update::SetRemove(part.to_vec()));
    }
}

/// Three replicas of a set with the members 0 to 2,999.
fn cluster() -> Cluster {
    let mut cluster = Cluster::with_buckets(3, 1, vec![Bucket::available(SETS, "sets", Conflict::Merge)]);
    for part in members(0..3_000).chunks(500) {
        update(&mut cluster, Update::SetAdd(part.to_vec()));
    }
    cluster
}

/// Whether the set exists, and how many records all replicas have scanned to find that out.
fn exists(cluster: &mut Cluster) -> (bool, usize) {
    cluster.disks.values().for_each(|disk| disk.scanned.set(0));
    let command = ViewKey {
        target: target(SETS, "set"),
        want: Want::Head,
        options: Options::default(),
    };
    let Outcome::View(view, _) = cluster.ask(NODE, Command::View(command)) else {
        panic!("a read has failed")
    };
    let scanned = cluster.disks.values().map(|disk| disk.scanned.get());
    (*view != KeyView::Absent, scanned.sum())
}

#[test]
fn a_search_for_a_member_jumps_over_those_that_were_removed_in_order() {
    let mut cluster = cluster();
    remove(&mut cluster, 0..2_990);
    let (exists, scanned) = exists(&mut cluster);
    assert!(exists);
    assert!(scanned < 300, "{scanned} records");
}

#[test]
fn a_member_before_the_bookmark_is_found_and_the_next_search_begins_there() {
    let mut cluster = cluster();
    remove(&mut cluster, 0..2_000);
    remove(&mut cluster, 2_001..3_000);
    assert!(exists(&mut cluster).0);
    // The replicas finish the counts that this long search has begun.
    cluster.run_in_steps(1, 50);
    let (exists, scanned) = exists(&mut cluster);
    assert!(exists);
    assert!(scanned < 600, "{scanned} records");
}

#[test]
fn a_set_with_a_bookmark_is_gone_with_its_last_member_and_back_with_any() {
    let mut cluster = cluster();
    remove(&mut cluster, 0..3_000);
    assert!(!exists(&mut cluster).0);
    update(&mut cluster, Update::SetAdd(members(1_000..1_001)));
    update(&mut cluster, Update::SetAdd(members(2_500..2_501)));
    remove(&mut cluster, 2_500..2_501);
    assert!(exists(&mut cluster).0);
}

/// A key that had 12,000 fields until `remove` took them: a hash in an `lww` bucket, and a set in a merging one.
fn large_keys(remove: fn(Conflict) -> Vec<Update>) -> impl Iterator<Item = (Cluster, Conflict)> {
    [Conflict::Lww, Conflict::Merge].into_iter().map(move |conflict| {
        let mut cluster = Cluster::with_buckets(3, 1, vec![Bucket::available(SETS, "sets", conflict)]);
        for first in (0..12_000).step_by(500) {
            update(&mut cluster, add(conflict, first..first + 500));
        }
        remove(conflict).into_iter().for_each(|step| update(&mut cluster, step));
        (cluster, conflict)
    })
}

fn add(conflict: Conflict, numbers: Range<u32>) -> Update {
    match conflict {
        Conflict::Lww => Update::HashSet(members(numbers).into_iter().map(|name| (name, "v".into())).collect()),
        _ => Update::SetAdd(members(numbers)),
    }
}

fn removal(conflict: Conflict, numbers: Range<u32>) -> Update {
    match conflict {
        Conflict::Lww => Update::HashDel(members(numbers)),
        _ => Update::SetRemove(members(numbers)),
    }
}

/// A search that reads every field at two replicas scans twice as many.
const SCANNED_MAX: usize = 12_000;

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_deleted_key_is_used_and_deleted_again_without_a_read_of_all_its_old_fields() {
    for (mut cluster, conflict) in large_keys(|_| vec![Update::Del]) {
        update(&mut cluster, add(conflict, 20_000..20_001));
        let (is_there, scanned) = exists(&mut cluster);
        assert!(is_there && scanned < 300, "{conflict:?}: {scanned} records");
        update(&mut cluster, Update::Del);
        let (is_there, scanned) = exists(&mut cluster);
        assert!(!is_there && scanned < SCANNED_MAX, "{conflict:?}: {scanned} records");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_fields_of_a_deleted_or_emptied_key_are_passed_only_once() {
    let delete: fn(Conflict) -> Vec<Update> = |_| vec![Update::Del];
    let empty: fn(Conflict) -> Vec<Update> = |conflict| {
        let firsts = (0..12_000).step_by(500);
        firsts.map(|first| removal(conflict, first..first + 500)).collect()
    };
    for (mut cluster, conflict) in [delete, empty].into_iter().flat_map(large_keys) {
        assert!(!exists(&mut cluster).0);
        cluster.run_in_steps(1, 50);
        let assert_exists = |cluster: &mut Cluster, expected: bool| {
            let (exists, scanned) = exists(cluster);
            let is_right = exists == expected && scanned < SCANNED_MAX;
            assert!(is_right, "{conflict:?}: {exists} after {scanned} records");
        };
        assert_exists(&mut cluster, false);
        // The removal of the later field leaves the bookmark behind the only one that shows.
        update(&mut cluster, add(conflict, 11_000..11_001));
        update(&mut cluster, add(conflict, 20_000..20_001));
        update(&mut cluster, removal(conflict, 20_000..20_001));
        assert_exists(&mut cluster, true);
        update(&mut cluster, Update::Del);
        assert_exists(&mut cluster, false);
    }
}
