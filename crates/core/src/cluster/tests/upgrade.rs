//! The upgrade hold, as a sequence of commands.

use crate::base::features::{ALL, OF_0_3, OF_0_4, PREVIOUS};
use crate::base::id::{BucketId, NodeId};
use crate::base::limits::BUCKETS_MAX;
use crate::base::time::Wall;
use crate::cluster::{Cluster, Command, Member, Refusal, UPGRADE_MARKER, Upgrade, upgrade_marker};
use crate::model::bucket::Bucket;

const NOW: Wall = Wall(1_800_000_000_000);
const HELD: Upgrade = Upgrade::Held { since: Some(NOW) };

fn member(number: u32, features: u64) -> Member {
    Member {
        features,
        ..Member::named(&format!("n{number}"))
    }
}

fn founded(releases: &[u64]) -> Cluster {
    let members = (1..).zip(releases).map(|(number, features)| member(number, *features));
    Cluster::found(7, 16, members.collect(), Bucket::initial())
}

fn apply(cluster: &mut Cluster, command: Command) -> Result<(), Refusal> {
    cluster.apply(cluster.epoch() + 1, command).map(drop)
}

fn proposal(cluster: &Cluster, number: u32, features: u64, upgrade_hold: bool) -> Option<Command> {
    cluster.own_proposal(NodeId(number), &member(number, features), upgrade_hold, NOW)
}

/// A node runs the release with these features, until it has nothing more to propose.
#[track_caller]
fn run(cluster: &mut Cluster, number: u32, features: u64, upgrade_hold: bool) {
    for _ in 0..3 {
        match proposal(cluster, number, features, upgrade_hold) {
            Some(command) => apply(cluster, command).unwrap(),
            None => return,
        }
    }
    panic!("the node never stops proposing");
}

fn hold(cluster: &mut Cluster) {
    loop {
        let step = cluster.to_hold_upgrade(NOW).unwrap();
        apply(cluster, step.command).unwrap();
        if step.is_last {
            return;
        }
    }
}

fn finalize(cluster: &mut Cluster) {
    let step = cluster.to_finalize_upgrade(NOW);
    apply(cluster, step.command).unwrap();
    assert!(cluster.to_finalize_upgrade(NOW).is_last);
}

#[test]
fn without_a_hold_the_last_restart_makes_the_upgrade_final() {
    let mut cluster = founded(&[ALL, PREVIOUS]);
    assert_eq!(cluster.upgrade(false), Upgrade::Pending);
    run(&mut cluster, 2, ALL, false);
    assert_eq!(cluster.upgrade(true), Upgrade::Final);
    assert_eq!(cluster.to_hold_upgrade(NOW), None);
    assert_eq!(proposal(&cluster, 1, ALL, true), None);
}

#[test]
fn a_hold_outlasts_a_downgrade_and_leaves_no_bucket_behind() {
    let mut cluster = founded(&[ALL, PREVIOUS, PREVIOUS]);
    hold(&mut cluster);
    for features in [ALL, PREVIOUS, ALL] {
        (1..=3).for_each(|number| run(&mut cluster, number, features, false));
        assert_eq!((cluster.features(), cluster.upgrade(false)), (PREVIOUS, HELD));
    }
    assert!(cluster.is_settled());
    finalize(&mut cluster);
    (1..=3).for_each(|number| run(&mut cluster, number, ALL, false));
    assert_eq!((cluster.features(), cluster.bucket_named(UPGRADE_MARKER)), (ALL, None));
}

#[test]
fn a_hold_and_the_last_restart_make_each_other_stale() {
    let before = founded(&[ALL, PREVIOUS]);
    let restart = proposal(&before, 2, ALL, false).unwrap();
    let marking = before.to_hold_upgrade(NOW).unwrap().command;
    for (first, second, end) in [(&marking, &restart, HELD), (&restart, &marking, Upgrade::Final)] {
        let mut cluster = before.clone();
        apply(&mut cluster, first.clone()).unwrap();
        assert_eq!(apply(&mut cluster, second.clone()), Err(Refusal::Stale));
        assert_eq!(cluster.upgrade(false), end);
    }
}

#[test]
fn a_node_that_has_missed_the_end_of_a_hold_cannot_acknowledge_that_hold() {
    let mut cluster = founded(&[PREVIOUS]);
    hold(&mut cluster);
    let late = cluster.to_hold_upgrade(NOW).unwrap();
    finalize(&mut cluster);
    assert_eq!(apply(&mut cluster, late.command), Err(Refusal::Stale));
}

#[test]
fn a_hold_outlasts_a_rescue_and_the_replacement_of_all_members() {
    let mut cluster = founded(&[ALL, PREVIOUS]);
    hold(&mut cluster);
    assert_eq!(cluster.rescued(NodeId(1), &[NodeId(2)]).upgrade(false), HELD);
    apply(&mut cluster, Command::Join(NodeId(3), member(3, ALL))).unwrap();
    run(&mut cluster, 3, ALL, false);
    for number in [2, 1] {
        apply(&mut cluster, Command::Remove(NodeId(number))).unwrap();
    }
    assert_eq!(cluster.upgrade(false), HELD);
}

/// Without a majority, the survivor could not take the new feature out of its record.
#[test]
fn a_rescue_makes_the_upgrade_final_only_if_no_survivor_holds_it() {
    let rescued = founded(&[ALL, PREVIOUS, PREVIOUS]).rescued(NodeId(1), &[NodeId(2), NodeId(3)]);
    for (upgrade_hold, expected) in [(true, HELD), (false, Upgrade::Final)] {
        let mut cluster = rescued.clone();
        run(&mut cluster, 1, ALL, upgrade_hold);
        assert_eq!(cluster.upgrade(false), expected);
    }
}

#[test]
fn an_ended_hold_waits_for_old_nodes_and_can_be_set_again_until_then() {
    let mut cluster = founded(&[PREVIOUS, PREVIOUS]);
    hold(&mut cluster);
    finalize(&mut cluster);
    run(&mut cluster, 1, ALL, true);
    assert_eq!(Vec::from_iter(cluster.not_upgraded().map(|(id, _)| id)), [NodeId(2)]);
    hold(&mut cluster);
    run(&mut cluster, 2, ALL, false);
    assert_eq!(cluster.upgrade(false), HELD);
}

#[test]
fn the_setting_holds_a_single_node_of_any_earlier_release_at_the_previous_one() {
    for features in [0, OF_0_3, PREVIOUS] {
        let mut cluster = founded(&[features]);
        run(&mut cluster, 1, ALL, true);
        run(&mut cluster, 1, ALL, false);
        assert_eq!((cluster.features(), cluster.upgrade(false)), (PREVIOUS, HELD));
        finalize(&mut cluster);
        run(&mut cluster, 1, ALL, true);
        assert_eq!(cluster.upgrade(true), Upgrade::Final);
    }
}

#[test]
fn the_first_start_ends_a_hold_of_the_earlier_upgrade() {
    let mut cluster = founded(&[OF_0_4]);
    let marker = Bucket {
        name: "upgrade-hold-0-5".into(),
        ..upgrade_marker(NOW)
    };
    let creation = cluster.to_create(marker, cluster.wanted_by_unused());
    apply(&mut cluster, creation).unwrap();
    run(&mut cluster, 1, ALL, false);
    assert_eq!(cluster.upgrade(false), Upgrade::Final);
    assert_eq!(cluster.bucket_named("upgrade-hold-0-5"), None);
}

#[test]
fn the_setting_holds_a_cluster_that_has_no_room_for_the_marker() {
    let buckets = (1..=BUCKETS_MAX as u32).map(|id| Bucket::consistent(BucketId(id), &format!("b{id}")));
    let mut cluster = Cluster::found(7, 16, vec![member(1, PREVIOUS)], buckets.collect());
    run(&mut cluster, 1, ALL, true);
    assert_eq!(cluster.upgrade(true), Upgrade::Held { since: None });
}

#[test]
fn an_imported_marker_and_a_users_bucket_of_that_name_are_ordinary_buckets() {
    for bucket in [upgrade_marker(NOW), Bucket::consistent(BucketId(0), UPGRADE_MARKER)] {
        let mut cluster = founded(&[ALL]);
        let command = cluster.to_create(bucket, cluster.wanted_by_unused());
        apply(&mut cluster, command).unwrap();
        run(&mut cluster, 1, ALL, false);
        assert!(!cluster.is_upgrade_marker(cluster.bucket_named(UPGRADE_MARKER).unwrap()));
    }
}

#[test]
fn a_marker_whose_limit_an_old_node_has_changed_still_holds_and_is_not_dropped() {
    let mut cluster = founded(&[PREVIOUS]);
    hold(&mut cluster);
    let mut changed = cluster.bucket_named(UPGRADE_MARKER).unwrap().clone();
    changed.value_bytes_max = 4_096;
    let command = cluster.to_adjust(changed, cluster.wanted_by_unused());
    apply(&mut cluster, command).unwrap();
    run(&mut cluster, 1, ALL, false);
    assert_eq!(cluster.upgrade(false), Upgrade::Held { since: None });
    let ending = cluster.to_finalize_upgrade(NOW).command;
    assert_eq!(apply(&mut cluster, ending), Err(Refusal::NameTaken));
}

#[test]
fn each_release_has_one_new_bit_and_its_own_marker() {
    let major = env!("CARGO_PKG_VERSION_MAJOR");
    let minor = env!("CARGO_PKG_VERSION_MINOR");
    assert_eq!(UPGRADE_MARKER, format!("upgrade-hold-{major}-{minor}"));
    assert_eq!(founded(&[ALL]).release_in_force(), format!("{major}.{minor}.0"));
    assert_eq!((ALL ^ PREVIOUS).count_ones(), 1);
}
