//! Tests of members that share a machine: replicas and voters are kept apart.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::base::features::ALL;
use crate::base::id::NodeId;
use crate::cluster::handshake::tests::joiner;
use crate::cluster::ring::Ring;
use crate::cluster::tests::PLACE;
use crate::cluster::{Arrival, Cluster, Command, LivenessView, Member, Part, Phase, Replicas};
use crate::gossip::member::Usage;
use crate::model::bucket::Bucket;

fn member(number: u32, machine: char) -> Member {
    Member {
        machine: Some(machine.to_string().into()),
        features: ALL,
        ..joiner(number).member
    }
}

/// A node for each letter, on the machine of that name.
fn cluster(machines: &str) -> Cluster {
    let members = (1..)
        .zip(machines.chars())
        .map(|(number, machine)| member(number, machine));
    Cluster::found(7, 64, members.collect(), Bucket::initial())
}

/// The letters of their machines, sorted.
fn machines_of<'a>(cluster: &Cluster, nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    let mut names = Vec::from_iter(nodes.into_iter().map(|node| &**cluster.members[node].machine()));
    names.sort_unstable();
    names.concat()
}

fn apply(cluster: &mut Cluster, command: Command) {
    cluster.apply(cluster.epoch() + 1, command).expect("it is sound");
}

#[test]
fn replicas_and_fallbacks_lie_on_distinct_machines_while_there_are_enough() {
    let three = cluster("aaabbbccc");
    let six = cluster("aabbccddeeff");
    for part in three.parts() {
        assert_eq!(machines_of(&three, &part.replicas), "abc");
        assert_eq!(machines_of(&three, &part.fallbacks), "abc");
    }
    for part in six.parts() {
        assert_eq!(machines_of(&six, part.replicas.iter().chain(&part.fallbacks)), "abcdef");
    }
    assert!(three.crowded_machines().is_empty());
    assert_eq!(cluster("aaab").crowded_machines(), BTreeSet::from(["a"]));
}

/// Otherwise the first plan after an upgrade would move data for nothing.
#[test]
fn a_cluster_that_names_no_machine_is_placed_as_it_always_was() {
    let places = ["a1", "a1", "a2", "b1", "b1", "b1", "a2"]
        .into_iter()
        .zip([1, 3, 2, 1, 1, 5, 1]);
    let members = (1..).zip(places).map(|(number, (place, capacity))| Member {
        dc: place[..1].into(),
        rack: place[1..].into(),
        capacity,
        ..joiner(number).member
    });
    let cluster = Cluster::found(7, 16, members.collect(), Bucket::initial());
    let digits = |part: &Part| String::from_iter(part.replicas.iter().map(|node| node.0.to_string()));
    assert_eq!(
        Vec::from_iter(cluster.parts().map(digits)).join(" "),
        "362 671 426 635 246 526 761 263 632 364 156 625 764 263 623 672"
    );
}

#[test]
fn no_machine_has_most_voters_unless_there_are_only_two() {
    for (machines, expected) in [
        ("aaabbbccc", "abc"),
        ("aaaaabc", "abc"),
        ("aabbccddee", "abcde"),
        ("aaabbb", "aaabb"),
        ("aaa", "aaa"),
    ] {
        let cluster = cluster(machines);
        let voters = cluster.voters(&[1, 2, 3].map(NodeId), |_| false, |_| false);
        assert_eq!(machines_of(&cluster, &voters), expected, "{machines}");
    }
}

#[test]
fn no_step_of_a_move_puts_two_replicas_on_a_machine() {
    let mut cluster = cluster("abcbad");
    let steps = |cluster: &Cluster, after: [u32; 3]| {
        let [before, after] = [[1, 2, 3], after].map(|nodes| Replicas::from_iter(nodes.map(NodeId)));
        let moves = cluster.pairs(PLACE, &before, &after);
        Vec::from_iter(
            moves
                .iter()
                .map(|next| machines_of(cluster, next.source.iter().chain(&next.target))),
        )
    };
    assert_eq!(steps(&cluster, [4, 5, 3]), ["aa", "bb"]);
    cluster.members.entry(NodeId(1)).and_modify(|lost| lost.is_gone = true);
    assert_eq!(steps(&cluster, [4, 6, 3]), ["ad", "bb"]);
}

#[test]
fn a_machine_may_stop_only_if_the_others_make_every_quorum() {
    let verdict = |machines: &str, away: &[u32]| {
        let cluster = cluster(machines);
        let ready = Usage {
            is_ready: true,
            ..Usage::default()
        };
        let liveness = LivenessView {
            usage: cluster.members().map(|(id, _)| (id, ready)).collect(),
            away: away.iter().copied().map(NodeId).collect(),
            ..LivenessView::default()
        };
        let nodes = cluster.nodes_beside(NodeId(1));
        let ring = Ring::of(Arc::new(cluster));
        liveness.may_stop(&nodes, &ring).map_err(|needed| needed.unfit)
    };
    assert_eq!(verdict("aabbcc", &[2]), Ok(()));
    assert_eq!(verdict("aabbcc", &[6]), Err(vec![NodeId(6)]));
    assert_eq!(verdict("aabb", &[]), Err(vec![]));
}

#[test]
fn a_member_that_names_another_machine_asks_for_a_plan() {
    let members = vec![member(1, 'x'), member(2, 'y')];
    let mut cluster = Cluster::found(7, 16, members, Bucket::initial());
    let Arrival::New(join) = cluster.admit(&member(3, 'z')) else {
        panic!("it is new");
    };
    apply(&mut cluster, join);
    let description =
        |cluster: &Cluster, number, machine| cluster.to_describe(NodeId(number), &member(number, machine), false);
    for (number, machine) in [(1, 'a'), (2, 'a'), (3, 'b'), (3, 'c')] {
        cluster.mark_settled();
        let command = description(&cluster, number, machine).expect("its machine is news");
        apply(&mut cluster, command);
        assert_eq!(cluster.phase(), Phase::Requested { awaited: 0 });
        assert_eq!(description(&cluster, number, machine), None);
    }
    assert_eq!(Cluster::from_bytes(&cluster.to_bytes()), Some(cluster));
}
