//! Tests with messages from a broken or lying peer: none crashes a node or makes it exceed a bound.

use bytes::Bytes;

use crate::base::limits::{RAFT_APPEND_BYTES_MAX, RAFT_IN_FLIGHT_BYTES_MAX, RAFT_UNCOMMITTED_BYTES_MAX};
use crate::base::random::Random;
use crate::raft::tests::traps::settled;
use crate::raft::tests::world::{World, member_id};
use crate::raft::{
    Ack, Append, Content, Effect, Election, Entry, Goal, LEAP_MAX, MemberId, Message, NUMBER_MAX, Position, Raft,
    Refusal, Role, Rpc, Start,
};

fn any_number(random: &mut Random) -> u64 {
    let near = random.below(8);
    [near, near, near, near, u64::MAX - near, 1 << 40][random.below(6) as usize]
}

fn any_member_id(random: &mut Random) -> MemberId {
    let mut member_id = member_id(random.below(4) as usize);
    member_id.number = random.below(8) / 7;
    member_id
}

fn any_position(random: &mut Random) -> Position {
    Position {
        term: any_number(random),
        index: any_number(random),
    }
}

fn any_entry(random: &mut Random) -> Entry {
    let content = match random.below(4) {
        0 => Content::Voters((0..random.below(4)).map(|_| any_member_id(random)).collect()),
        _ => Content::Data(Bytes::new()),
    };
    let term = any_number(random);
    Entry { term, content }
}

fn any_rpc(random: &mut Random) -> Rpc {
    let election = [Election::PreVote, Election::Real, Election::HandedOver][random.below(3) as usize];
    let last = any_position(random);
    match random.below(12) {
        0 => Rpc::RequestVote { election, last },
        1 => Rpc::Vote { election },
        2..7 => Rpc::Append(Append {
            previous: last,
            is_start: random.chance(1, 4),
            entries: (0..random.below(4)).map(|_| any_entry(random)).collect(),
            commit: any_number(random),
            heartbeat: any_number(random),
            keep_after: any_number(random),
        }),
        7 => Rpc::Ack(Ack {
            upto: any_number(random),
            heartbeat: any_number(random),
            copying: random.chance(1, 4).then(|| any_number(random)),
        }),
        8 => Rpc::Refuse {
            at: any_number(random),
            hint: last,
        },
        9 => Rpc::Newer,
        10 => Rpc::TimeoutNow,
        _ => Rpc::OtherMemberId,
    }
}

/// Lets a node do whatever it may do after such a message.
fn advance(raft: &mut Raft, random: &mut Random, saves: &mut u64) {
    let now = raft.deadline();
    let out = &mut Vec::new();
    match random.below(8) {
        0 => raft.on_time(now, out),
        1 => drop(raft.propose(Bytes::new(), out)),
        2 => drop(raft.read(&[], out)),
        3 => drop(raft.trim(any_number(random)).clone()),
        4 => {
            let voters = vec![any_member_id(random), member_id(0)];
            let learners = vec![any_member_id(random)];
            raft.change(now, Goal { voters, learners }, out);
        }
        5 => raft.hand_over(now, any_member_id(random), out),
        6 if random.chance(1, 8) => {
            let at = any_position(random);
            let voters = vec![member_id(0)];
            raft.copy(Start { at, voters }, out);
        }
        6 if random.chance(1, 2) => {
            let entries = (0..random.below(3)).map(|_| any_entry(random)).collect();
            raft.learn(any_number(random), entries, out);
        }
        _ => raft.on_saved(now, *saves, out),
    }
    for effect in out {
        if let Effect::Save(save) = effect {
            *saves = save.number;
        }
    }
}

#[test]
fn no_message_ends_a_node() {
    for seed in 0..400 {
        let mut random = Random::new(seed);
        let mut world = World::new(3, 3);
        world.stand(0);
        world.talk(&[0, 1, 2]);
        let mut raft = world.hosts[random.below(2) as usize].raft.clone();
        let mut saves = 10;
        for _ in 0..100 {
            let message = Message {
                from: any_member_id(&mut random),
                to: if random.chance(1, 20) {
                    any_member_id(&mut random)
                } else {
                    raft.member_id
                },
                term: raft
                    .ballot
                    .term
                    .saturating_add(random.below(8) / 6)
                    .max(any_number(&mut random) / 4),
                rpc: any_rpc(&mut random),
            };
            raft.on(raft.deadline(), message, &mut Vec::new());
            advance(&mut raft, &mut random, &mut saves);
        }
    }
}

/// Nobody can lead after the last term: one damaged number would end the group.
#[test]
fn a_term_from_nowhere_is_not_believed() {
    let mut world = World::new(3, 3);
    let message = Message {
        from: member_id(1),
        to: member_id(0),
        term: u64::MAX,
        rpc: Rpc::Newer,
    };
    world.deliver(message);
    assert_eq!(world.hosts[0].raft.ballot.term, 0);
}

#[test]
fn many_leaps_do_not_reach_the_last_term() {
    let mut raft = World::new(3, 3).hosts[0].raft.clone();
    for _ in 0..=u64::MAX / LEAP_MAX {
        let message = Message {
            from: member_id(1),
            to: member_id(0),
            term: raft.term().saturating_add(LEAP_MAX),
            rpc: Rpc::Newer,
        };
        raft.on(raft.deadline(), message, &mut Vec::new());
    }
    assert_eq!(raft.term(), NUMBER_MAX);
}

/// A member without memory for entries drops them before the append is checked. An index that wrapped around would
/// pass for a committed one.
#[test]
fn dropping_the_entries_of_an_append_does_not_overflow_its_index() {
    for (index, expected) in [(5, 7), (u64::MAX - 1, u64::MAX), (u64::MAX, u64::MAX)] {
        let content = Content::Data(Bytes::new());
        let mut append = Append {
            previous: Position { term: 1, index },
            is_start: false,
            entries: vec![Entry { term: 1, content }; 2],
            commit: 0,
            heartbeat: 0,
            keep_after: 0,
        };
        append.drop_entries();
        assert_eq!(append.previous.index, expected);
        assert!(append.entries.is_empty());
    }
}

/// A deposed leader of the cluster group may get a snapshot or entries before it hears of the new term. If it led on,
/// it would count its followers' acknowledgements for entries that it no longer has.
#[test]
fn a_leader_whose_entries_are_replaced_steps_down() {
    for is_snapshot in [true, false] {
        let mut world = World::new(3, 3);
        world.stand(0);
        world.talk(&[0, 1, 2]);
        let mut raft = world.hosts[0].raft.clone();
        let out = &mut Vec::new();
        for _ in 0..3 {
            raft.propose(Bytes::new(), out).expect("it leads");
        }
        if is_snapshot {
            let at = Position {
                term: raft.term() + 1,
                index: raft.committed() + 1,
            };
            let voters = raft.voters().to_vec();
            raft.copy(Start { at, voters }, out);
        } else {
            let entry = Entry {
                term: raft.term() - 1,
                content: Content::Data(Bytes::new()),
            };
            raft.learn(raft.committed(), vec![entry], out);
        }
        assert_eq!(raft.leader(), None);
    }
}

/// Sends an RPC from each of these nodes to node 0, which leads.
fn tell_leader(world: &mut World, nodes: &[usize], rpc: &Rpc) {
    for &node in nodes {
        let message = Message {
            from: member_id(node),
            to: member_id(0),
            term: 1,
            rpc: rpc.clone(),
        };
        world.deliver(message);
    }
}

#[test]
fn a_leader_believes_no_answer_to_what_it_has_not_said() {
    let mut world = settled();
    let ack = Ack {
        upto: 2,
        heartbeat: 0,
        copying: None,
    };
    tell_leader(&mut world, &[1, 2], &Rpc::Ack(Ack { upto: 1 << 40, ..ack }));
    assert_eq!(world.hosts[0].raft.commit, 2);
    tell_leader(
        &mut world,
        &[1],
        &Rpc::Ack(Ack {
            heartbeat: 1 << 40,
            ..ack
        }),
    );
    world.read(0);
    assert_eq!(world.reads_done, 0);
}

#[test]
fn a_leader_follows_no_other_of_its_term() {
    let mut world = settled();
    let mut append = Append {
        previous: Position { term: 1, index: 2 },
        is_start: false,
        entries: Vec::new(),
        commit: 0,
        heartbeat: 0,
        keep_after: 0,
    };
    tell_leader(&mut world, &[1, 2], &Rpc::Append(append.clone()));
    tell_leader(&mut world, &[1, 2], &Rpc::TimeoutNow);
    assert_eq!(world.leader(), Some(0));
    assert_eq!(world.hosts[0].raft.ballot.term, 1);
    // Nor does a follower take entries of terms to come: nobody could lead without them.
    let content = Content::Data(Bytes::new());
    append.entries.push(Entry { term: 9, content });
    let message = Message {
        from: member_id(0),
        to: member_id(1),
        term: 1,
        rpc: Rpc::Append(append),
    };
    world.deliver(message);
    assert_eq!(world.hosts[1].raft.log.last().term, 1);
}

#[test]
fn votes_are_kept_once_and_only_of_voters() {
    let mut world = World::new(5, 5);
    world.stand(0);
    world.save(0);
    for number in 0..100 {
        let node = member_id(1).node;
        let message = Message {
            from: MemberId {
                node,
                number: number / 50,
            },
            to: member_id(0),
            term: 1,
            rpc: Rpc::Vote {
                election: Election::Real,
            },
        };
        world.deliver(message);
    }
    assert!(matches!(&world.hosts[0].raft.role, Role::Candidate { votes, .. } if votes.len() == 2));
}

#[test]
fn a_silent_member_is_sent_no_more_than_it_may_have_under_way() {
    let mut world = World::new(3, 3);
    world.stand(0);
    world.talk(&[0, 1, 2]);
    let data = vec![0; RAFT_APPEND_BYTES_MAX as usize / 2];
    let count = 2 * RAFT_UNCOMMITTED_BYTES_MAX / data.len() as u64;
    let results: Vec<_> = (0..count).map(|_| world.propose(0, data.clone())).collect();
    let (taken, refused): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
    assert!(
        refused.iter().all(|result| *result == Err(Refusal::Busy)),
        "{refused:?}"
    );
    let bytes_of = |entries: usize| (entries * data.len()) as u64;
    assert!(bytes_of(taken.len()) <= RAFT_UNCOMMITTED_BYTES_MAX);
    let entries_of = |message: &Message| match &message.rpc {
        Rpc::Append(append) if message.to == member_id(1) => append.entries.len(),
        _ => 0,
    };
    let sent = world.sent.iter().map(entries_of).sum();
    assert!(
        bytes_of(sent) <= RAFT_IN_FLIGHT_BYTES_MAX,
        "{sent} entries are under way"
    );
    assert!(taken.len() > sent, "both bounds were met");
}

/// What it needs next was trimmed meanwhile, so it needs a snapshot transfer first.
#[test]
fn a_silent_member_is_not_sent_what_it_could_not_use() {
    let mut world = settled();
    let mut bytes = 0;
    let data = vec![0; RAFT_APPEND_BYTES_MAX as usize / 2];
    for _ in 0..4 * RAFT_IN_FLIGHT_BYTES_MAX / data.len() as u64 {
        world.propose(0, data.clone()).expect("it leads");
        for message in &world.sent {
            if let (Rpc::Append(append), true) = (&message.rpc, message.to == member_id(1)) {
                bytes += append.entries.len() * data.len();
            }
        }
        world.talk(&[0, 2]);
        world.host(0).raft.trim(u64::MAX);
    }
    assert!(bytes as u64 <= RAFT_IN_FLIGHT_BYTES_MAX, "{bytes} bytes were sent");
}

/// The member was away for long. Once the leader knows where its log ends, it still must not send everything at once.
#[test]
fn a_member_that_lacks_much_gets_it_in_portions() {
    let mut world = settled();
    let data = vec![0; RAFT_APPEND_BYTES_MAX as usize / 2];
    for _ in 0..4 * RAFT_IN_FLIGHT_BYTES_MAX / data.len() as u64 {
        world.propose(0, data.clone()).expect("it leads");
        world.talk(&[0, 1]);
    }
    world.stand(1);
    world.talk(&[0, 1]);
    world.read(1);
    let mut entries = 0;
    while !world.sent.is_empty() {
        for message in std::mem::take(&mut world.sent) {
            match &message.rpc {
                Rpc::Append(append) if !append.entries.is_empty() => entries += append.entries.len(),
                _ => world.deliver(message),
            }
        }
    }
    let bytes = (entries * data.len()) as u64;
    assert!(
        bytes > 0 && bytes <= RAFT_IN_FLIGHT_BYTES_MAX,
        "{bytes} bytes were sent"
    );
}
