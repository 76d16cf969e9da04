//! Rescues whose survivor fails before the other members have copied it. Their own records are all that is left then.

use torc_core::base::id::{GroupId, NodeId};
use torc_core::cluster::{Command, Copies, Step};
use torc_core::model::storage::BootState;
use torc_core::protocol::effect::Input;
use torc_redis::Reply;

use super::damage::written;
use super::{N1, STRONG};
use crate::cluster::Cluster;

/// A group whose members have all lost the same 2 of 60 keys, and the command of its rescue. The survivor comes first.
fn stopped() -> (Cluster, Command, [NodeId; 3]) {
    let (mut cluster, names) = written(3);
    for disk in cluster.disks.values_mut() {
        disk.damage_block(&names[5..7]);
    }
    cluster.scrub_all();
    cluster.run_for_ms(10_000);
    cluster.step(N1, Input::PollGroups);
    cluster.deliver();
    let rescue = cluster.nodes[&N1]
        .bucket_rescue(GroupId::of(STRONG))
        .expect("no copy is whole");
    let mut nodes = cluster.names.clone();
    nodes.sort_by_key(|node| *node != rescue.survivor);
    (cluster, rescue.command, nodes.try_into().expect("three nodes"))
}

/// Restarts a node for the first time. It is left cut off.
pub(super) fn restart(cluster: &mut Cluster, node: NodeId) {
    cluster.cut(node);
    let boot = BootState {
        incarnation: 2,
        lineage: vec![99 + u64::from(node.0), 7],
        logs: cluster.disks[&node].logs.values().cloned().collect(),
        replica_states: cluster.all_complete(node),
        ..BootState::default()
    };
    cluster.restart(node, boot);
}

fn assert_second_rescue_keeps_the_keys(mut cluster: Cluster, [survivor, a, b]: [NodeId; 3]) {
    // An operator's removal waits until the node is known to be dead.
    cluster.run_for_ms(15_000);
    cluster.decide(|_| Command::Remove(survivor));
    cluster.rescue(a);
    let keys: String = (0..60).map(|key| format!(" {key}k")).collect();
    cluster.until_equal(a, b);
    cluster.until_equal(b, a);
    assert!(matches!(cluster.call(a, &format!("EXISTS{keys}")), Ok(Reply::Error(_))));
    [a, b].into_iter().for_each(|node| cluster.step(node, Input::DropLost));
    assert_eq!(cluster.call(a, &format!("EXISTS{keys}")), Ok(Reply::Integer(58)));
}

#[test]
fn a_second_rescue_has_the_other_copies_if_the_survivor_dies_before_it_serves() {
    let (mut cluster, rescue, nodes @ [survivor, a, b]) = stopped();
    cluster.cut(survivor);
    cluster.decide(|_| rescue);
    cluster.run_for_ms(2_000);
    restart(&mut cluster, a);
    cluster.bring_back(a);
    cluster.run_for_ms(10_000);
    for node in [a, b] {
        let copy = cluster.copy(node);
        assert!(!copy.is_leading && !copy.is_voter, "the old era is over");
        assert_eq!(cluster.view(node).voters, [survivor]);
    }
    assert_second_rescue_keeps_the_keys(cluster, nodes);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_second_rescue_has_the_other_copies_if_the_survivor_can_read_no_snapshot() {
    let (mut cluster, rescue, nodes @ [survivor, a, b]) = stopped();
    let disk = cluster.disks.get_mut(&survivor).expect("a disk");
    disk.unreadable = disk.records.keys().cloned().collect();
    cluster.decide(|_| rescue);
    cluster.run_for_ms(5_000);
    assert!(!cluster.copy(a).is_caught_up && !cluster.copy(b).is_caught_up);
    cluster.cut(survivor);
    assert_second_rescue_keeps_the_keys(cluster, nodes);
}

#[test]
fn members_that_have_waited_for_the_survivor_vote_again_and_keep_no_record_that_it_lacks() {
    let (mut cluster, rescue, [survivor, a, b]) = stopped();
    cluster.cut(survivor);
    let records = &mut cluster.disks.get_mut(&survivor).expect("a disk").records;
    let name = records.keys().find(|key| key.as_bytes().ends_with(b"k")).cloned();
    records.remove(&name.expect("a key"));
    cluster.decide(|_| rescue);
    cluster.run_for_ms(2_000);
    cluster.bring_back(survivor);
    for node in [a, b] {
        cluster.until_equal(node, survivor);
        cluster.run_until(|cluster| cluster.copy(node).is_voter);
    }
}

#[test]
fn a_former_replica_keeps_its_copy_until_the_rescued_group_has_all_its_voters() {
    let (mut cluster, nodes) = Cluster::counting::<4>();
    let group = GroupId::of(STRONG);
    let place = cluster.ring().cluster().place_of_group(group).expect("placed");
    let part = |cluster: &Cluster| cluster.ring().cluster().part(place).expect("a partition").clone();
    let founding = cluster.ring().cluster().descriptor(group).expect("founded").clone();
    let survivor = founding.voters[0];
    let former = founding.voters[1].node;
    let mut replicas = part(&cluster).replicas;
    let absent = nodes
        .into_iter()
        .find(|node| !replicas.contains(node))
        .expect("a fourth node");

    // The ring replaces `former` by a node that has no records, as if that had lost its disk since.
    cluster.cut(absent);
    replicas.retain(|node| *node != former);
    replicas.push(absent);
    let copies = Copies {
        replicas,
        ..Copies::default()
    };
    let goals = vec![(place, copies)];
    cluster.decide(|expected| Command::Plan { expected, goals });
    let source = Some(former);
    let target = Some(absent);
    for step in [Step::Join { source, target }, Step::Switch] {
        let epoch = part(&cluster).epoch;
        cluster.decide(|_| Command::Steps(vec![(place, epoch, step)]));
    }
    cluster.run_until(|cluster| part(cluster).former.contains(&former));

    let after = founding.era;
    let voters = vec![survivor];
    cluster.decide(|_| Command::Found { group, after, voters });
    cluster.run_until(|cluster| cluster.view(former).voters.len() == 2);
    cluster.run_for_ms(5_000);
    assert_eq!(cluster.copy(former).era, founding.era);
    assert!(!cluster.disks[&former].records.is_empty());
    assert_eq!(cluster.call(former, "INCR a"), Ok(Reply::Integer(2)));

    cluster.bring_back(absent);
    cluster.come_to_rest();
    assert!(cluster.disks[&former].records.is_empty());
}
