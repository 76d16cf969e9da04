//! Tests of membership changes and snapshot transfers: what the group may and may not do while they run. In the harness
//! (`world.rs`), `stand` starts an election, `talk` lets the given nodes exchange messages, and `wipe` replaces a
//! node's disk, which gives it a new member id. A *copy* is a snapshot transfer of the *records*, the state machine's
//! data.

use crate::raft::tests::traps::{is_append, settled};
use crate::raft::tests::world::{World, member_id};
use crate::raft::{Ack, Append, Content, Goal, Message, Position, Rpc};

const ALL: [usize; 3] = [0, 1, 2];

#[test]
fn a_member_that_was_removed_while_it_was_away_ends_no_term() {
    let mut world = settled();
    world.change(0, &[member_id(0), member_id(1)]);
    world.talk(&[0, 1]);
    assert_eq!(world.hosts[0].raft.voters().len(), 2);
    world.pass_ms(10_000, &[0, 1]);
    world.pass_ms(10_000, &ALL);
    assert_eq!(world.leaders.len(), 1, "{:?}", world.leaders);
    assert_eq!(world.leader(), Some(0));
}

/// One link is cut one way. The member asks for votes, and its log is as good as the others'.
#[test]
fn a_member_that_hears_no_leader_ends_no_term_while_others_hear_it() {
    let mut world = settled();
    let is_cut = |message: &Message| message.from == member_id(0) && message.to == member_id(2);
    world.pass_ms_of(10_000, &ALL, |message| !is_cut(message));
    // Nor does it bring a newer term when it is back.
    world.pass_ms(1_000, &ALL);
    assert_eq!(world.leaders.len(), 1, "{:?}", world.leaders);
}

#[test]
fn a_learner_counts_for_no_majority() {
    let mut world = World::new(5, 3);
    world.stand(0);
    world.talk(&ALL);
    let goal = Goal {
        voters: Vec::new(),
        learners: vec![member_id(3), member_id(4)],
    };
    world.act(0, |raft, now, out| raft.change(now, goal, out));
    world.talk(&[0, 3, 4]);
    world.propose(0, "for learners alone").expect("it leads");
    world.talk(&[0, 3, 4]);
    assert_eq!(world.hosts[3].raft.log.last().index, 2);
    assert_eq!(world.hosts[0].raft.commit, 1);
}

/// Voter 1 is down but wanted, and voter 4 has just answered for the last time. If voter 3 left first, only two of the
/// four that remain would answer.
#[test]
pub(crate) fn five_voters_shrink_to_three_without_the_vote_of_a_lost_one() {
    let mut world = World::new(5, 5);
    world.stand(0);
    world.talk(&[0, 1, 2, 3, 4]);
    world.pass_ms(500, &[0, 1, 2, 3, 4]);
    world.pass_ms(3_000, &[0, 2, 3, 4]);
    world.act(0, |raft, _, _| raft.set_lost_voters(vec![member_id(4)]));
    world.change(0, &ALL.map(member_id));
    world.pass_ms(5_000, &[0, 2, 3]);
    assert_eq!(world.hosts[0].raft.voters(), ALL.map(member_id));
    assert_eq!(world.hosts[0].raft.commit, world.hosts[0].raft.log.last().index);
}

/// Found in 2015 by the author of Raft: two leaders change the members, and neither knows of the other's change.
#[test]
pub(crate) fn a_leader_changes_no_members_before_an_entry_of_its_term_is_committed() {
    let mut world = World::new(5, 4);
    world.stand(0);
    world.talk(&[0, 1, 2, 3, 4]);
    let larger: Vec<_> = (0..5).map(member_id).collect();
    world.change(0, &larger);
    world.talk_of(&[0, 4], |_| true);
    world.pass_ms(300, &[0, 4]);
    world.stand(1);
    world.talk_of(&[1, 2, 3], |message| !is_append(message));
    assert_eq!(world.leader(), Some(1));
    // Those who are to stay answer its heartbeats, so nothing else holds the change back.
    world.change(1, &[member_id(1), member_id(2)]);
    world.pass_ms(600, &[1, 2]);
    assert_eq!(
        world.hosts[1].raft.voters().len(),
        4,
        "two of four can't commit, and two of three must not"
    );
    world.stand(0);
    world.talk(&[0, 3, 4]);
    world.pass_ms(10_000, &[0, 1, 2, 3, 4]);
    assert!(world.leader().is_some());
}

/// The leader has removed it, and forgot that when it restarted. No log but that of the removed one can lead.
#[test]
fn a_member_leads_until_its_removal_is_committed() {
    let mut world = World::new(2, 2);
    world.stand(0);
    world.talk(&[0, 1]);
    world.change(0, &[member_id(0)]);
    for message in std::mem::take(&mut world.sent) {
        world.deliver(message);
    }
    world.save(1);
    world.crash(0);
    world.pass_ms(20_000, &[0, 1]);
    let leader = world.leader().expect("somebody leads");
    assert_eq!(world.hosts[leader].raft.voters(), [member_id(0)]);
}

/// Two voters of which one is lost for good can never agree on anything, not even on replacing it.
#[test]
fn no_change_begins_that_a_majority_could_not_commit() {
    let mut world = settled();
    world.wipe(2);
    world.pass_ms(2_000, &[0, 1]);
    world.change(0, &[member_id(0), member_id(2)]);
    world.pass_ms(500, &[0, 1]);
    assert_eq!(world.hosts[0].raft.voters().len(), 3, "it was heard, but not lately");
    // A new leader has not heard yet who is there.
    world.stand(0);
    world.talk(&[0, 1]);
    world.pass_ms(2_000, &ALL);
    assert_eq!(world.hosts[0].raft.voters(), [member_id(0), member_id(1), member_id(2)]);
    let new = world
        .replaced
        .pop()
        .expect("the node says that it has another member id");
    assert_eq!(new, world.hosts[2].member_id);
    world.change(0, &[member_id(0), new]);
    world.pass_ms(2_000, &ALL);
    assert_eq!(world.hosts[0].raft.voters(), [member_id(0), new]);
}

/// With both of its member ids among four voters, the loss of the node would leave no majority for good.
#[test]
fn a_wiped_node_never_has_two_of_four_votes_while_the_group_grows() {
    let mut world = World::new(5, 3);
    world.stand(0);
    world.talk(&ALL);
    world.wipe(2);
    world.pass_ms(2_000, &ALL);
    let new = world.hosts[2].member_id;
    world.change(0, &[member_id(0), member_id(1), new, member_id(3), member_id(4)]);
    world.pass_ms(2_000, &ALL);
    assert_eq!(world.hosts[0].raft.voters(), [member_id(0), member_id(1), new]);
    world.pass_ms(5_000, &[0, 1]);
    world.propose(0, "without the wiped node").expect("it leads");
    world.talk(&[0, 1]);
    assert_eq!(world.hosts[0].raft.commit, world.hosts[0].raft.log.last().index);
}

/// Nodes 0 and 1 have ten entries and have trimmed most of them. Node 2 has missed that, and begins a snapshot
/// transfer.
fn copying() -> (World, u64) {
    let mut world = settled();
    for _ in 0..8 {
        world.propose(0, "missed").expect("it leads");
        world.talk(&[0, 1]);
    }
    world.pass_ms(500, &[0, 1]);
    for node in [0, 1] {
        assert_eq!(world.act(node, |raft, _, _| raft.trim(8).at.index), 8);
    }
    world.pass_ms(1_000, &ALL);
    assert!(world.hosts[2].is_behind);
    world.propose(0, "in vain").expect("it leads");
    let is_for_it = |message: &Message| message.to == member_id(2) && is_append(message);
    assert!(!world.sent.iter().any(is_for_it), "it could not use it");
    world.talk(&[0, 1]);
    let start = world.hosts[0].raft.start_at(9).expect("it was not trimmed");
    world.act(2, |raft, _, out| raft.copy(start, out));
    world.pass_ms(500, &ALL);
    (world, 9)
}

/// If a disk is lost meanwhile, the records that are being copied may be on one disk only. The log after them must not
/// be.
#[test]
pub(crate) fn nobody_trims_what_a_copy_needs() {
    let (mut world, needed) = copying();
    let trim = |world: &mut World, node| world.act(node, |raft, _, _| raft.trim(u64::MAX).at.index);
    world.propose(0, "newer").expect("it leads");
    world.pass_ms(500, &ALL);
    assert_eq!(world.hosts[2].raft.commit, 12, "it takes part already");
    assert_eq!(ALL.map(|node| trim(&mut world, node)), [needed; 3]);
    // Late messages from before the transfer change nothing.
    let from = member_id(0);
    let to = member_id(1);
    let term = 1;
    let previous = Position { term, index: 12 };
    let ack = Ack {
        upto: 12,
        heartbeat: 1,
        copying: None,
    };
    let append = Append {
        previous,
        is_start: false,
        entries: Vec::new(),
        commit: 12,
        heartbeat: 1,
        keep_after: 12,
    };
    let rpc = Rpc::Append(append);
    world.deliver(Message { from, to, term, rpc });
    let from = member_id(2);
    let to = member_id(0);
    let rpc = Rpc::Ack(ack);
    world.deliver(Message { from, to, term, rpc });
    assert_eq!(ALL.map(|node| trim(&mut world, node)), [needed; 3]);
    // A new leader must first hear who is receiving a snapshot.
    world.stand(1);
    world.talk_of(&ALL, |message| !is_append(message));
    assert_eq!(trim(&mut world, 1), needed);
    world.pass_ms(500, &ALL);
    assert_eq!(ALL.map(|node| trim(&mut world, node)), [needed; 3]);
    world.host(2).raft.on_copied();
    world.pass_ms(500, &ALL);
    assert_eq!(ALL.map(|node| trim(&mut world, node)), [13; 3]);
}

#[test]
pub(crate) fn a_log_that_goes_on_is_kept_when_records_are_copied() {
    let mut world = settled();
    let start = world.hosts[0].raft.start_at(1).expect("it was not trimmed");
    world.act(2, |raft, _, out| raft.copy(start, out));
    assert_eq!(world.host(2).raft.trim(u64::MAX).at.index, 1, "the copy needs the rest");
    // Nor if the leader's heartbeats have not told yet what is committed.
    world.propose(0, "third").expect("it leads");
    world.talk_of(
        &ALL,
        |message| !matches!(&message.rpc, Rpc::Append(append) if append.commit > 2),
    );
    let start = world.hosts[0].raft.start_at(3).expect("it was not trimmed");
    world.act(2, |raft, _, out| raft.copy(start, out));
    assert_eq!(world.hosts[2].raft.log.start().at.index, 1);
    assert!(world.hosts[2].saves.is_empty());
}

#[test]
pub(crate) fn who_lacks_records_neither_joins_nor_leads() {
    let (mut world, _) = copying();
    // Node 2 leaves, and is to return before its transfer is complete.
    world.change(0, &[member_id(0), member_id(1)]);
    world.pass_ms(500, &ALL);
    world.change(0, &ALL.map(member_id));
    world.pass_ms(2_000, &ALL);
    assert_eq!(world.hosts[0].raft.voters(), [member_id(0), member_id(1)]);
    world.host(2).raft.on_copied();
    world.pass_ms(500, &ALL);
    assert_eq!(world.hosts[0].raft.voters().len(), 3);
    // Nor does it take over while it lacks some.
    let start = world.hosts[0].raft.start_at(9).expect("it was not trimmed");
    world.act(2, |raft, _, out| raft.copy(start.clone(), out));
    world.act(0, |raft, now, out| raft.hand_over(now, member_id(2), out));
    world.pass_ms(2_000, &ALL);
    assert_eq!(world.leaders.len(), 1, "{:?}", world.leaders);
    world.act(0, |raft, _, out| raft.copy(start, out));
    world.pass_ms(500, &ALL);
    assert!(
        world.leader().is_some_and(|leader| leader != 0),
        "it hands over to a whole one"
    );
}

/// One that stays is still receiving a snapshot, so the one that goes has the only records besides the leader's.
#[test]
fn no_member_leaves_while_those_who_stay_lack_records() {
    let (mut world, _) = copying();
    world.change(0, &[member_id(0), member_id(2)]);
    world.pass_ms(2_000, &ALL);
    assert_eq!(world.hosts[0].raft.voters().len(), 3);
    // A new leader must first hear who is receiving a snapshot.
    world.stand(0);
    world.talk(&[0, 1]);
    world.pass_ms(1_000, &[0, 1]);
    assert_eq!(world.hosts[0].raft.voters().len(), 3);
    world.host(2).raft.on_copied();
    world.pass_ms(500, &ALL);
    assert_eq!(world.hosts[0].raft.voters(), [member_id(0), member_id(2)]);
}

/// In an earlier term it may have reported a snapshot transfer.
#[test]
fn no_member_leaves_before_those_who_stay_were_heard() {
    let mut world = World::new(4, 4);
    world.stand(0);
    world.talk(&[0, 1, 3]);
    world.change(0, &[0, 2, 3].map(member_id));
    world.pass_ms(1_000, &[0, 1, 3]);
    assert_eq!(world.hosts[0].raft.voters().len(), 4);
    world.pass_ms(1_000, &[0, 1, 2, 3]);
    assert_eq!(world.hosts[0].raft.voters(), [0, 2, 3].map(member_id));
}

/// If the one that is there left first, the leader would be alone with one that never answers.
#[test]
fn of_those_who_leave_the_silent_one_goes_first() {
    let mut world = settled();
    world.stand(0);
    world.talk(&[0, 1]);
    world.change(0, &[member_id(0)]);
    world.pass_ms(1_000, &[0, 1]);
    assert_eq!(world.hosts[0].raft.voters(), [member_id(0)]);
}

#[test]
fn a_member_joins_once_the_log_is_on_its_disk() {
    let mut world = World::new(4, 3);
    world.stand(0);
    world.talk(&ALL);
    world.change(0, &[0, 1, 2, 3].map(member_id));
    for _ in 0..10 {
        world.read(0);
        let sent = std::mem::take(&mut world.sent);
        sent.into_iter().for_each(|message| world.deliver(message));
    }
    assert_eq!(world.hosts[3].raft.log.last().index, 1);
    assert_eq!(world.hosts[0].raft.voters().len(), 3);
    world.pass_ms(500, &[0, 1, 2, 3]);
    assert_eq!(world.hosts[0].raft.voters().len(), 4);
}

#[test]
pub(crate) fn no_change_begins_before_the_last_one_is_committed() {
    let mut world = World::new(3, 3);
    world.stand(0);
    world.talk(&ALL);
    world.change(0, &[member_id(0)]);
    world.pass_ms(500, &[0]);
    assert_eq!(world.hosts[0].raft.voters().len(), 2);
}

#[test]
fn a_member_is_replaced_by_adding_the_other_first() {
    let mut world = World::new(4, 3);
    world.stand(0);
    world.talk(&ALL);
    world.change(0, &[0, 1, 3].map(member_id));
    world.pass_ms(1_000, &[0, 1, 2, 3]);
    assert_eq!(world.hosts[0].raft.voters(), [0, 1, 3].map(member_id));
    let voters = world.truth.iter().filter_map(|(entry, _)| match &entry.content {
        Content::Voters(voters) => Some(voters.len()),
        Content::Data(_) => None,
    });
    assert_eq!(voters.collect::<Vec<_>>(), [3, 4, 3]);
}

/// It was wanted, and lost its disk before it had a vote. Nobody asked for its new member id, so it never joined.
#[test]
fn a_member_that_loses_its_disk_before_it_joins_is_replaced_too() {
    let mut world = World::new(4, 3);
    world.stand(0);
    world.talk(&ALL);
    world.change(0, &[0, 1, 2, 3].map(member_id));
    world.wipe(3);
    world.pass_ms(500, &[0, 1, 2, 3]);
    assert_eq!(world.replaced.pop(), Some(world.hosts[3].member_id));
}

/// If the old member id stayed until every other voter had answered, it would count for ever beside one dead node, as a
/// second one.
#[test]
fn the_member_id_of_a_lost_disk_goes_although_another_voter_is_down() {
    let mut world = World::new(5, 5);
    let up = [0, 1, 2, 3];
    world.stand(0);
    world.talk(&up);
    world.wipe(3);
    world.pass_ms(1_000, &up);
    let wanted = [
        member_id(0),
        member_id(1),
        member_id(2),
        member_id(4),
        world.hosts[3].member_id,
    ];
    world.change(0, &wanted);
    world.pass_ms(2_000, &up);
    assert_eq!(world.hosts[0].raft.voters(), wanted);
}

/// If the new member id were added first and its node took yet another one just then, two of four voters would be gone
/// for good.
#[test]
fn a_node_never_has_two_member_ids_among_three_copies() {
    let mut world = settled();
    world.wipe(2);
    world.pass_ms(1_000, &ALL);
    let wanted = [member_id(0), member_id(1), world.hosts[2].member_id];
    world.change(0, &wanted);
    world.pass_ms(2_000, &ALL);
    let log = &world.hosts[0].raft.log;
    let sizes = (1..=log.last().index).filter_map(|index| match &world.hosts[0].raft.entry(index)?.content {
        Content::Voters(voters) => Some(voters.len()),
        Content::Data(_) => None,
    });
    assert_eq!((sizes.max(), log.voters()), (Some(3), &wanted[..]));
}

#[test]
fn a_leader_that_is_to_leave_hands_over_once_its_node_lets_it() {
    let mut world = settled();
    world.act(0, |raft, now, out| raft.delay_abdication(now, true, out));
    world.change(0, &[1, 2].map(member_id));
    world.pass_ms(5_000, &ALL);
    assert_eq!(world.leader(), Some(0));
    world.act(0, |raft, now, out| raft.delay_abdication(now, false, out));
    world.talk(&ALL);
    assert_eq!(world.leader(), Some(1));
}

/// A membership entry would leave the transfer target's log short. It would end the term and lose its election, and the
/// others would wait 1.5 s.
#[test]
fn a_leader_that_hands_over_changes_no_members() {
    let mut world = World::new(4, 3);
    world.stand(0);
    world.talk(&ALL);
    world.change(0, &[1, 2, 3].map(member_id));
    world.talk(&ALL);
    world.act(0, |raft, now, out| raft.hand_over(now, member_id(1), out));
    std::mem::take(&mut world.sent)
        .into_iter()
        .for_each(|message| world.deliver(message));
    // The transfer target's disk takes a while for its vote.
    world.pass_ms(300, &[0, 2, 3]);
    world.talk(&[0, 1, 2, 3]);
    assert_eq!(world.leader(), Some(1));
}
