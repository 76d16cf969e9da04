//! Tests of the handshake: which node founds, which is admitted, and whose snapshot is believed.

use super::*;
use crate::access::tests::authority;
use crate::cluster::{Cluster, Command};
use crate::model::bucket::Bucket;

pub(crate) const CLUSTER_ID: u64 = 77;

pub(crate) fn joiner(number: u32) -> Hello {
    let member = Member {
        address: format!("10.0.0.{number}:7000").into(),
        features: features::PREVIOUS,
        ..Member::named(&format!("n{number}"))
    };
    Hello {
        cluster: "torc".into(),
        member,
        version: PROTOCOL,
        seals: Seals::public().fingerprint(),
        is_tls_only: false,
        process: number.into(),
        standing: None,
        to: None,
    }
}

pub(crate) fn member(number: u32, ring: u64, to: Option<u32>) -> Hello {
    let cluster = CLUSTER_ID;
    let node = NodeId(number);
    Hello {
        standing: Some(Standing { cluster, node, ring }),
        to: to.map(NodeId),
        ..joiner(number)
    }
}

/// Four founders, of which these were removed.
pub(crate) fn snapshot(id: u64, removed: &[u32]) -> Snapshot {
    let members = (1..=4).map(|number| joiner(number).member).collect();
    let mut cluster = Cluster::found(id, 2, members, Bucket::initial());
    for &node in removed {
        cluster
            .apply(cluster.epoch() + 1, Command::Remove(NodeId(node)))
            .expect("a member");
    }
    Snapshot::founding(cluster, NodeId(1), 1)
}

/// Asks n2, which knows that n4 was removed.
fn at_n2<T>(ask: impl FnOnce(JoinGate<'_>) -> T) -> T {
    ask(JoinGate {
        id: NodeId(2),
        own: &joiner(2),
        cluster: &snapshot(CLUSTER_ID, &[4]).cluster,
        seals: &Seals::public(),
    })
}

/// Like `at_n2`, in a secured cluster.
fn at_secured_n2<T>(ask: impl FnOnce(JoinGate<'_>) -> T) -> T {
    ask(JoinGate {
        id: NodeId(2),
        own: &tls_only(joiner(2)),
        cluster: &snapshot(CLUSTER_ID, &[4]).cluster.secured(authority(1), None),
        seals: &Seals::public(),
    })
}

pub(crate) fn tls_only(hello: Hello) -> Hello {
    Hello {
        is_tls_only: true,
        ..hello
    }
}

fn judge(mut caller: Hello, change: impl FnOnce(&mut Hello)) -> Result<JoinDecision, Rejection> {
    change(&mut caller);
    at_n2(|join_gate| join_gate.judge(&caller, Origin::Network))
}

/// One round of the node at `at`. Addresses beyond `nodes` don't answer.
fn round(nodes: &mut [Bootstrap], at: usize, list: &[usize]) -> Next {
    let reply = |node: &mut Bootstrap| node.reply(&joiner(9), &Seals::public(), Origin::Network);
    let ask = |&to: &usize| {
        (
            format!("place {to}"),
            nodes.get_mut(to).map(reply).ok_or("silent".to_owned()),
        )
    };
    let replies: Vec<_> = list.iter().map(ask).collect();
    nodes[at].on_round(&replies)
}

fn waits_for(next: &Next, words: &str) -> bool {
    matches!(next, Next::Wait(why) if why.contains(words))
}

#[test]
fn the_first_of_a_list_founds_with_all_others_once_they_follow_it() {
    let mut nodes = [1, 2, 3].map(joiner).map(Bootstrap::new);
    let list = [0, 1, 2, 1];
    assert!(waits_for(&round(&mut nodes, 1, &list), "no cluster yet"));
    assert!(waits_for(&round(&mut nodes, 0, &list), "place 2"));
    assert!(waits_for(&round(&mut nodes, 2, &list), "no cluster yet"));
    assert!(waits_for(&round(&mut nodes[..2], 0, &list), "place 2: silent"));
    let all = [1, 2, 3].map(|number| joiner(number).member).to_vec();
    assert_eq!(round(&mut nodes, 0, &list), Next::Found(all));
    // The snapshot of its last process may still be on its way to the others.
    nodes[0] = Bootstrap::new(Hello {
        process: 11,
        ..joiner(1)
    });
    assert!(waits_for(&round(&mut nodes, 0, &list), "place 1"));
}

#[test]
fn a_node_founds_alone_only_if_it_lists_nobody_else() {
    let mut nodes = [Bootstrap::new(joiner(1))];
    for list in [&[][..], &[0]] {
        assert_eq!(round(&mut nodes, 0, list), Next::Found(vec![joiner(1).member]));
    }
    assert!(waits_for(&round(&mut nodes, 0, &[1]), "silent"));
}

#[test]
fn a_member_with_the_secret_that_looks_for_a_peer_here_forbids_founding() {
    let mut bootstrap = Bootstrap::new(joiner(1));
    let caller = member(2, 1, Some(1));
    bootstrap.reply(&caller, &Seals::new("a long and secret text", ""), Origin::Network);
    assert!(matches!(bootstrap.on_round(&[]), Next::Found(_)));
    bootstrap.reply(&caller, &Seals::public(), Origin::Network);
    assert!(waits_for(&bootstrap.on_round(&[]), "'n2'"));
}

/// Otherwise a leaver that was removed by force would report that it had left, and its directory would be taken for
/// worthless.
#[test]
fn a_leaver_has_handed_over_only_if_no_partition_names_it() {
    let mut cluster = snapshot(CLUSTER_ID, &[]).cluster;
    cluster
        .apply(cluster.epoch() + 1, Command::Join(NodeId(5), joiner(5).member))
        .expect("a joining node");
    for (number, has_handed_over) in [(2, false), (5, true)] {
        let id = NodeId(number);
        let expected = cluster.epoch();
        let member = Member {
            capacity: 0,
            ..joiner(number).member
        };
        cluster
            .apply(expected + 1, Command::Describe { expected, id, member })
            .expect("a member");
        let cluster = &cluster;
        assert_eq!(
            at_n2(|join_gate| JoinGate {
                id,
                cluster,
                ..join_gate
            }
            .has_handed_over()),
            has_handed_over
        );
    }
}

#[test]
fn lists_in_different_orders_and_nodes_of_one_name_found_nothing() {
    let mut nodes = [1, 2].map(joiner).map(Bootstrap::new);
    for _ in 0..2 {
        assert!(waits_for(&round(&mut nodes, 0, &[0, 1]), "the same list"));
        assert!(waits_for(&round(&mut nodes, 1, &[1, 0]), "the same list"));
    }
    nodes[1] = Bootstrap::new(Hello {
        process: 2,
        ..joiner(1)
    });
    round(&mut nodes, 1, &[0, 1]);
    assert!(waits_for(&round(&mut nodes, 0, &[0, 1]), "its own --name"));
}

#[test]
fn a_snapshot_admits_only_a_node_that_it_names_and_beats_a_refusal() {
    let snapshot = Box::new(snapshot(CLUSTER_ID, &[]));
    let replies = [
        Reply::Refused("no".into()),
        Reply::Snapshot(member(2, 1, None), snapshot.clone()),
    ];
    let replies = replies.map(|reply| (String::new(), Ok(reply)));
    assert_eq!(
        Bootstrap::new(joiner(3)).on_round(&replies),
        Next::Join(NodeId(3), snapshot)
    );
    assert!(matches!(Bootstrap::new(joiner(5)).on_round(&replies), Next::GiveUp(_)));
}

#[test]
fn a_joiner_is_proposed_unless_something_about_it_is_wrong() {
    let changed = |change: fn(&mut Hello)| judge(joiner(5), change);
    assert!(matches!(changed(|_| {}), Ok(JoinDecision::Propose(_))));
    assert_eq!(changed(|it| *it = joiner(3)), Ok(JoinDecision::Admit));
    assert!(matches!(changed(|it| *it = joiner(2)), Err(Rejection::NameTaken(..))));
    assert!(matches!(
        changed(|it| it.member.name = "n3".into()),
        Err(Rejection::NameTaken(..))
    ));
    assert!(matches!(
        changed(|it| it.cluster.push('2')),
        Err(Rejection::OtherName(_))
    ));
    assert_eq!(changed(|it| it.seals += 1), Err(Rejection::OtherSecret));
    assert_eq!(changed(|it| it.version -= 1), Err(Rejection::TooOld));
    assert_eq!(changed(|it| it.member.features = 0), Err(Rejection::TooOld));
    assert_eq!(changed(|it| it.member.name = "a/b".into()), Err(Rejection::Invalid));
    assert_eq!(
        changed(|it| it.member.address = "a:65535".into()),
        Err(Rejection::Invalid)
    );
}

#[test]
fn the_previous_release_serves_beside_this_one_only_once_the_upgrade_to_it_is_final() {
    let verdicts = |in_force: u64, release: u64| {
        let mut snapshot = snapshot(CLUSTER_ID, &[]);
        snapshot.cluster.features = in_force;
        let mut hellos = [member(1, snapshot.cluster.epoch(), Some(2)), joiner(9)];
        hellos.iter_mut().for_each(|hello| hello.member.features = release);
        let cluster = &snapshot.cluster;
        let is_taken = |hello| at_n2(|gate| JoinGate { cluster, ..gate }.judge(hello, Origin::Network).is_ok());
        let [is_linked, may_join] = hellos.each_ref().map(is_taken);
        let reply = Reply::Snapshot(hellos[0].clone(), Box::new(snapshot));
        [is_linked, may_join, reply.clone().checked() == reply]
    };
    assert_eq!(verdicts(features::PREVIOUS, features::PREVIOUS), [true; 3]);
    assert_eq!(verdicts(features::OF_0_4, features::PREVIOUS), [false; 3]);
    assert_eq!(verdicts(features::OF_0_4, features::OF_0_4), [false; 3]);
    assert_eq!(verdicts(features::OF_0_4, features::ALL), [true; 3]);
    assert_eq!(verdicts(0, features::ALL), [true; 3]);
}

#[test]
fn a_loopback_address_at_either_end_does_only_on_one_machine() {
    for address in ["127.0.0.1:7000", "[::1]:7000", "localhost:7000"] {
        let mut local = joiner(1);
        let other = joiner(2);
        local.member.address = address.into();
        for (own, caller) in [(&local, &other), (&other, &local)] {
            let from = |origin| check(own, caller, &Seals::public(), origin);
            assert_eq!(
                from(Origin::Network),
                Err(Rejection::Loopback("n1".into(), address.into()))
            );
            assert_eq!(from(Origin::ThisMachine), Ok(()));
        }
    }
}

#[test]
fn only_a_member_with_a_smaller_id_gets_a_link() {
    let ring = at_n2(|join_gate| join_gate.cluster.epoch());
    for (caller, verdict) in [
        (member(1, ring, Some(2)), Ok(JoinDecision::Link(NodeId(1)))),
        (member(1, ring, Some(3)), Ok(JoinDecision::Note)),
        (member(3, ring, Some(2)), Ok(JoinDecision::Note)),
        (member(3, ring, None), Ok(JoinDecision::Note)),
        (member(3, ring - 1, None), Ok(JoinDecision::Tell)),
        (member(4, ring, Some(2)), Ok(JoinDecision::Tell)),
        (member(5, ring + 1, Some(2)), Ok(JoinDecision::Ahead)),
        (member(5, ring, Some(2)), Err(Rejection::OtherMember)),
    ] {
        assert_eq!(judge(caller.clone(), |_| {}), verdict, "{caller:?}");
    }
    let mut upgraded = snapshot(CLUSTER_ID, &[4]).cluster;
    upgraded.features = features::ALL;
    let removed_and_old = at_n2(|gate| {
        JoinGate {
            cluster: &upgraded,
            ..gate
        }
        .judge(&member(4, ring, Some(2)), Origin::Network)
    });
    assert_eq!(removed_and_old, Ok(JoinDecision::Dismiss));
    let elsewhere = |it: &mut Hello| it.standing.as_mut().expect("a member").cluster += 1;
    assert_eq!(judge(member(1, ring, Some(2)), elsewhere), Err(Rejection::OtherCluster));
    assert_eq!(
        judge(member(5, ring + 1, None), |it| it.seals += 1),
        Err(Rejection::OtherSecret)
    );
}

#[test]
fn a_removal_is_believed_only_of_the_own_cluster_and_not_from_a_removed_node() {
    let learn = |teller, snapshot: Snapshot| at_n2(|join_gate| join_gate.learn(&member(teller, 9, None), &snapshot));
    assert_eq!(learn(1, snapshot(CLUSTER_ID, &[4, 2])), Lesson::Removed);
    assert_eq!(learn(1, snapshot(CLUSTER_ID + 1, &[4, 2])), Lesson::Nothing);
    assert_eq!(learn(4, snapshot(CLUSTER_ID, &[3, 2])), Lesson::Nothing);
    assert_eq!(learn(5, snapshot(CLUSTER_ID, &[4, 3])), Lesson::News);
    assert_eq!(learn(1, snapshot(CLUSTER_ID, &[])), Lesson::Nothing);
}

#[test]
fn a_node_describes_its_release_and_leaves_its_capacity_alone() {
    let mut own = joiner(2);
    own.member.capacity = 9;
    assert_eq!(
        at_n2(|gate| gate.cluster.to_describe(gate.id, &own.member, false)),
        None
    );
    own.member.features = features::ALL;
    let Some(Command::Describe { member, .. }) = at_n2(|gate| gate.cluster.to_describe(gate.id, &own.member, false))
    else {
        panic!("nothing is proposed");
    };
    assert_eq!((member.features, member.capacity), (features::ALL, 1));
}

#[test]
fn a_secured_cluster_dismisses_a_removed_node_and_gives_its_snapshot_to_members() {
    let ring = at_secured_n2(|join_gate| join_gate.cluster.epoch());
    for (caller, verdict) in [
        (member(4, ring - 1, Some(2)), JoinDecision::Dismiss),
        (member(4, ring - 1, None), JoinDecision::Dismiss),
        (member(3, ring - 1, None), JoinDecision::Tell),
        (member(1, ring, Some(2)), JoinDecision::Link(NodeId(1))),
        (joiner(3), JoinDecision::Admit),
    ] {
        let caller = tls_only(caller);
        let judged = at_secured_n2(|join_gate| join_gate.judge(&caller, Origin::Network));
        assert_eq!(judged, Ok(verdict), "{caller:?}");
    }
}

#[test]
fn only_a_secured_cluster_turns_away_members_and_joiners_that_take_plain_links() {
    for caller in [member(1, 1, Some(2)), member(3, 1, None), joiner(3), joiner(5)] {
        let judged = at_secured_n2(|join_gate| join_gate.judge(&caller, Origin::Network));
        assert_eq!(judged, Err(Rejection::TakesPlain), "{caller:?}");
        assert!(judge(caller, |_| {}).is_ok());
    }
}

#[test]
fn a_node_takes_plain_links_only_if_its_settings_and_its_cluster_both_allow_it() {
    let plain = joiner(2);
    let strict = tls_only(joiner(2));
    let takes = |join_gate: JoinGate<'_>, own: &Hello| JoinGate { own, ..join_gate }.takes_plain_links();
    assert!(at_n2(|join_gate| takes(join_gate, &plain)));
    assert!(!at_n2(|join_gate| takes(join_gate, &strict)));
    assert!(!at_secured_n2(|join_gate| takes(join_gate, &plain)));
}

#[test]
fn a_dismissal_is_believed_of_members_old_and_new_and_of_nobody_else() {
    let believes = |teller: Hello| at_secured_n2(|join_gate| join_gate.believes(&tls_only(teller)));
    let mut foreign = member(1, 9, None);
    foreign.standing.as_mut().expect("a member").cluster += 1;
    assert!(believes(member(1, 9, None)) && believes(member(5, 9, None)));
    assert!(!believes(member(4, 9, None)), "it was removed itself");
    assert!(!believes(joiner(1)), "it has no cluster");
    assert!(!believes(foreign));
}

#[test]
fn only_a_sole_member_stops_for_another_cluster_and_silence_does_not_take_that_back() {
    let stops = |removed: &[u32], reply: Option<Reply>, earlier| {
        let gate = JoinGate {
            id: NodeId(1),
            own: &joiner(1),
            cluster: &snapshot(CLUSTER_ID, removed).cluster,
            seals: &Seals::public(),
        };
        let round = [("silent".to_owned(), None), ("there".to_owned(), reply)];
        gate.other_cluster(&round, earlier) == Some("there")
    };
    let refusal = Some(Reply::Refused(Rejection::OtherCluster.to_string()));
    assert!(stops(&[2, 3, 4], refusal.clone(), None));
    assert!(!stops(&[3, 4], refusal, None));
    assert!(stops(&[2, 3, 4], None, Some("there")));
    assert!(!stops(&[2, 3, 4], None, Some("no longer in `join`")));
    // A node without a cluster may be about to join this one, and so may one with the wrong cluster name.
    for cluster in ["torc", "other"] {
        let mut waiting = Bootstrap::new(Hello {
            cluster: cluster.into(),
            ..joiner(5)
        });
        let reply = waiting.reply(&member(1, 1, None), &Seals::public(), Origin::Network);
        assert!(!stops(&[2, 3, 4], Some(reply), Some("there")));
    }
}
