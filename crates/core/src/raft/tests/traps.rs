//! Known pitfalls of Raft implementations, each as a short test. Node 0 leads first. In the harness (`world.rs`),
//! `stand` starts an election, `talk` lets the given nodes exchange messages until none is left, and `save` finishes
//! one write to a disk.

use std::cell::Cell;

use crate::base::limits::RAFT_APPEND_BYTES_MAX;
use crate::base::time::Time;
use crate::raft::tests::world::{World, member_id};
use crate::raft::{Message, Refusal, Rpc};

const ALL: [usize; 3] = [0, 1, 2];

/// Three nodes that follow node 0.
pub(crate) fn settled() -> World {
    let mut world = World::new(3, 3);
    world.stand(0);
    world.talk(&ALL);
    world.propose(0, "first").expect("it leads");
    world.talk(&ALL);
    world.pass_ms(500, &ALL);
    assert_eq!(commits(&world), [2, 2, 2]);
    world
}

fn commits(world: &World) -> Vec<u64> {
    world.hosts.iter().map(|host| host.raft.commit).collect()
}

pub(crate) fn is_append(message: &Message) -> bool {
    matches!(message.rpc, Rpc::Append(_))
}

/// Figure 8 of the paper: an entry of an old term is on a majority, and is cut off nevertheless.
#[test]
pub(crate) fn an_entry_of_an_old_term_is_not_committed_by_counting() {
    let mut world = World::new(5, 5);
    world.stand(0);
    world.talk(&[0, 1, 2, 3, 4]);
    // The entry is so large that it travels alone.
    world
        .propose(0, vec![0; RAFT_APPEND_BYTES_MAX as usize])
        .expect("it leads");
    world.talk(&[0, 1]);
    world.stand(4);
    world.talk_of(&[2, 3, 4], |message| !is_append(message));
    assert_eq!(world.leader(), Some(4));
    world.stand(1);
    world.talk_of(&[0, 1, 2], |message| !is_append(message));
    world.stand(0);
    let is_new = |message: &Message| match &message.rpc {
        Rpc::Append(append) => append.entries.iter().any(|entry| entry.term > 1),
        _ => false,
    };
    world.talk_of(&[0, 1, 2], |message| !is_new(message));
    // A heartbeat shows who lacks what.
    world.act(0, |raft, _, out| raft.read(&[], out)).expect("it leads");
    world.talk_of(&[0, 1, 2], |message| !is_new(message));
    assert_eq!(world.leader(), Some(0));
    assert_eq!(
        world.hosts[2].raft.log.last().index,
        2,
        "the old entry is on three of five"
    );
    assert_eq!(commits(&world)[0], 1);
    // It learns of the newer terms, and then wins.
    for _ in 0..2 {
        world.stand(4);
        world.talk(&[2, 3, 4]);
    }
    world.pass_ms(5_000, &[0, 1, 2, 3, 4]);
    assert_eq!(
        world.hosts[0].raft.entry(2).map(|entry| entry.term),
        Some(2),
        "it was replaced"
    );
}

#[test]
fn a_member_that_restarts_before_its_vote_is_durable_has_not_voted() {
    let mut world = World::new(3, 3);
    world.stand(0);
    world.save(0);
    let asked = world.sent.pop().expect("it asks both");
    assert_eq!(asked.to, member_id(2));
    world.deliver(asked);
    let early = std::mem::take(&mut world.sent);
    world.crash(2);
    world.stand(1);
    world.talk(&[1, 2]);
    assert_eq!(world.leader(), Some(1));
    early.into_iter().for_each(|message| world.deliver(message));
}

/// It would stand again in the same term, and write other entries under the same positions.
#[test]
fn a_candidate_leads_no_term_of_which_its_disk_knows_nothing() {
    let mut world = World::new(3, 3);
    world.stand(0);
    for node in [1, 2, 0] {
        std::mem::take(&mut world.sent)
            .into_iter()
            .for_each(|message| world.deliver(message));
        if node != 0 {
            world.save(node);
        }
    }
    assert_eq!(world.leader(), None);
    world.crash(0);
    world.stand(0);
    world.talk(&ALL);
    assert_eq!(world.leader(), Some(0));
}

#[test]
fn a_leader_counts_itself_once_its_own_disk_has_the_entry() {
    let mut world = settled();
    let index = world.propose(0, "late").expect("it leads");
    for message in std::mem::take(&mut world.sent) {
        world.deliver(message);
    }
    world.save(1);
    let acks = std::mem::take(&mut world.sent);
    acks.into_iter().for_each(|message| world.deliver(message));
    assert_eq!(world.hosts[0].raft.commit, index - 1, "one disk of three has it");
    world.save(0);
    assert_eq!(world.hosts[0].raft.commit, index);
}

#[test]
fn a_leader_that_was_cut_off_answers_no_read() {
    let mut world = settled();
    world.read(0);
    world.talk(&ALL);
    assert_eq!(world.reads_done, 1);
    // The answer to an earlier heartbeat says nothing about what has happened since.
    world.act(0, |raft, _, out| raft.read(&[], out)).expect("it leads");
    world.talk_of(&ALL, is_append);
    world.act(0, |raft, _, out| raft.read(&[], out)).expect("it leads");
    let heartbeats = std::mem::take(&mut world.sent);
    heartbeats.into_iter().for_each(|message| world.deliver(message));
    let old_answers = std::mem::take(&mut world.sent);
    world.stand(1);
    world.talk(&[1, 2]);
    world.propose(1, "newer").expect("it leads");
    world.talk(&[1, 2]);
    world.read(0);
    old_answers.into_iter().for_each(|message| world.deliver(message));
    assert_eq!(world.reads_done, 1);
    world.talk(&ALL);
    assert!(world.hosts[0].reads.is_empty(), "it leads no more, and says so");
    assert_eq!(world.reads_done, 1);
}

/// It does not know yet what the last leader has told its clients.
#[test]
fn a_read_at_a_new_leader_waits_for_the_first_entry_of_its_term() {
    let mut world = settled();
    world
        .propose(0, "committed, and only the leader knows")
        .expect("it leads");
    world.talk_of(
        &ALL,
        |message| !matches!(&message.rpc, Rpc::Append(append) if append.commit > 2),
    );
    assert_eq!(commits(&world), [3, 2, 2]);
    world.stand(1);
    world.talk_of(&[1, 2], |message| !is_append(message));
    let read = world.act(1, |raft, _, out| raft.read(&[], out)).expect("it leads");
    assert!(read.index >= 3, "{read:?}");
}

/// A member that hears the leader refuses to vote, and the one that is ahead can't go back: without a message about the
/// newer term nothing would ever change.
#[test]
fn a_member_with_a_newer_term_finds_back_to_the_others() {
    let mut world = settled();
    world.stand(2);
    world.talk(&[2]);
    world.propose(0, "meanwhile").expect("it leads");
    world.talk(&[0, 1]);
    world.pass_ms(10_000, &ALL);
    let commits = commits(&world);
    assert!(
        commits[0] >= 3 && commits.iter().all(|commit| *commit == commits[0]),
        "{commits:?}"
    );
}

#[test]
fn a_late_refusal_makes_the_leader_say_nothing_twice() {
    let mut world = settled();
    world.propose(0, "lost").expect("it leads");
    world.talk(&[0, 1]);
    world.pass_ms(300, &[0, 1]);
    world.propose(0, "kept").expect("it leads");
    let is_refusal = |message: &Message| matches!(message.rpc, Rpc::Refuse { .. });
    let appends = std::mem::take(&mut world.sent);
    appends.into_iter().for_each(|message| world.deliver(message));
    let refusal = world
        .sent
        .iter()
        .find(|message| is_refusal(message))
        .cloned()
        .expect("node 2 lacks an entry");
    world.talk(&ALL);
    assert_eq!(world.hosts[2].raft.log.last(), world.hosts[0].raft.log.last());
    world.deliver(refusal);
    assert!(world.sent.is_empty(), "{:?}", world.sent);
}

/// What a refusal hints at may be in memory alone.
#[test]
fn a_refusal_acknowledges_nothing() {
    let mut world = settled();
    let lost = |message: &Message| message.to == member_id(2);
    for (data, is_heard) in [("third", true), ("fourth", false), ("fifth", true)] {
        world.propose(0, data).expect("it leads");
        for message in std::mem::take(&mut world.sent) {
            if is_heard && !lost(&message) {
                world.deliver(message);
            }
        }
    }
    let refusals = std::mem::take(&mut world.sent);
    assert!(refusals.iter().any(|message| matches!(message.rpc, Rpc::Refuse { .. })));
    refusals.into_iter().for_each(|message| world.deliver(message));
    while !world.hosts[0].saves.is_empty() {
        world.save(0);
    }
    assert_eq!(world.hosts[0].raft.commit, 2);
}

#[test]
pub(crate) fn a_late_message_cuts_off_nothing() {
    let mut world = settled();
    world.propose(0, "third").expect("it leads");
    let late = world.sent.clone();
    // Both are sent before the first is committed: followers skip what they know as committed.
    world.propose(0, "fourth").expect("it leads");
    world.talk(&ALL);
    late.into_iter().for_each(|message| world.deliver(message));
    assert_eq!(world.hosts[1].raft.log.last().index, 4);
    assert_eq!(world.hosts[2].raft.log.last().index, 4);
}

#[test]
fn a_leader_that_hears_nobody_gives_up() {
    let mut world = settled();
    world.pass_ms(1_000, &[0]);
    assert_eq!(world.leader(), Some(0));
    world.pass_ms(1_000, &[0]);
    assert_eq!(world.leader(), None);
    assert_eq!(world.propose(0, "in vain"), Err(Refusal::NotLeader(None)));
}

#[test]
fn a_leader_that_stood_still_reads_its_answers_before_it_gives_up() {
    let mut world = settled();
    world.now = world.now.plus_ms(2_000);
    world.act(0, |raft, now, out| raft.on_time(now, out));
    assert_eq!(world.leader(), Some(0));
}

/// Of five members, two candidates have two votes each. Left to their timeouts, both would wait for up to three
/// seconds.
#[test]
fn a_split_vote_is_repeated_soon_and_by_one_candidate() {
    let mut world = World::new(5, 5);
    for (candidate, voter) in [(0, 1), (2, 3)] {
        world.stand(candidate);
        world.save(candidate);
        let ask = world
            .sent
            .iter()
            .find(|ask| (ask.from, ask.to) == (member_id(candidate), member_id(voter)));
        world.deliver(ask.expect("it asks all").clone());
    }
    world.talk(&[0, 1, 2, 3]);
    assert_eq!(world.leader(), None);
    world.pass_ms(400, &[0, 1, 2, 3]);
    assert_eq!(world.leaders, [(2, member_id(2))].into());
}

/// All leaders send heartbeats at the same moments: the first one may come before any answer can.
#[test]
fn a_leader_gives_the_others_time_to_answer() {
    let mut world = World::new(3, 3);
    world.now = Time(10_249_000);
    world.stand(0);
    world.talk_of(&ALL, |message| !is_append(message));
    world.now = Time(10_250_000);
    world.act(0, |raft, now, out| raft.on_time(now, out));
    assert_eq!(world.leader(), Some(0));
}

#[test]
fn a_leader_hands_over_at_once() {
    let mut world = settled();
    world.act(0, |raft, now, out| raft.hand_over(now, member_id(2), out));
    assert_eq!(world.propose(0, "too late"), Err(Refusal::Busy));
    world.talk(&ALL);
    assert_eq!(world.leader(), Some(2));
    world.act(2, |raft, now, out| raft.hand_over(now, member_id(1), out));
    world.pass_ms(2_000, &[0, 2]);
    assert!(world.propose(2, "the heir is away").is_ok());
}

#[test]
fn a_member_that_is_alone_leads_at_once() {
    let mut world = World::new(1, 1);
    world.pass_ms(10, &[0]);
    assert_eq!(world.leader(), Some(0));
    world.propose(0, "its own").expect("it leads");
    world.read(0);
    world.talk(&[0]);
    assert_eq!((world.truth.len(), world.reads_done), (2, 1));
}

#[test]
fn a_successor_leads_once_it_has_the_whole_log() {
    let mut world = settled();
    world.propose(0, "on its way").expect("it leads");
    let on_its_way = std::mem::take(&mut world.sent);
    world.act(0, |raft, now, out| raft.hand_over(now, member_id(2), out));
    assert!(world.sent.is_empty(), "{:?}", world.sent);
    on_its_way.into_iter().for_each(|message| world.deliver(message));
    world.talk(&ALL);
    assert_eq!(world.leader(), Some(2));
}

#[test]
fn a_leader_whose_connections_break_is_replaced_in_half_a_second() {
    let mut world = settled();
    let now = world.now;
    for node in [1, 2] {
        world.host(node).raft.on_broken(now, member_id(0).node);
    }
    world.pass_ms(500, &[1, 2]);
    assert!(world.leader().is_some_and(|leader| leader != 0));
}

/// A candidate's vote and a voter's take longer together than the longest election timeout.
#[test]
fn a_leader_is_elected_although_every_sync_takes_seconds() {
    let mut world = settled();
    let mut saved_at = [world.now; 3];
    let until = world.now.plus_ms(60_000);
    while world.now < until && world.leaders.len() == 1 {
        world.now = world.now.plus_ms(10);
        for node in [1, 2] {
            world.act(node, |raft, now, out| raft.on_time(now, out));
            if world.hosts[node].saves.is_empty() {
                saved_at[node] = world.now.plus_ms(2_000);
            } else if saved_at[node] <= world.now {
                saved_at[node] = world.now.plus_ms(2_000);
                world.save(node);
            }
        }
        let sent = std::mem::take(&mut world.sent);
        for message in sent.into_iter().filter(|message| message.to != member_id(0)) {
            world.deliver(message);
        }
    }
    assert_eq!(world.leaders.len(), 2, "{:?}", world.leaders);
}

/// Otherwise slow voters would undo each transfer of leadership to a member with a quick disk.
#[test]
fn a_voter_starts_no_election_while_its_vote_waits_for_the_disk() {
    let mut world = settled();
    world.act(0, |raft, now, out| raft.hand_over(now, member_id(2), out));
    while world.hosts[1].saves.is_empty() {
        world.save(2);
        let sent = std::mem::take(&mut world.sent);
        assert!(!sent.is_empty(), "the transfer has stalled");
        sent.into_iter().for_each(|message| world.deliver(message));
    }
    world.now = world.now.plus_ms(10_000);
    world.act(1, |raft, now, out| raft.on_time(now, out));
    assert!(world.sent.is_empty(), "{:?}", world.sent);
    world.talk(&ALL);
    assert_eq!(world.leader(), Some(2));
}

/// Every message behind the lost one is refused. To begin anew for each refusal would multiply what is sent.
#[test]
fn what_was_lost_is_sent_once_more() {
    let mut world = settled();
    let sent = Cell::new(0);
    let count = |message: &Message| {
        if let (Rpc::Append(append), true) = (&message.rpc, message.to == member_id(2)) {
            sent.set(sent.get() + append.entries.len());
        }
        true
    };
    for _ in 0..50 {
        world.propose(0, "one of many").expect("it leads");
    }
    let lost = world
        .sent
        .iter()
        .position(|message| message.to == member_id(2))
        .expect("it is sent all");
    world.sent.remove(lost);
    world.talk_of(&ALL, count);
    assert_eq!(world.hosts[2].raft.log.last().index, 52);
    assert!(sent.get() <= 100, "{} entries were sent for 50", sent.get());
}

/// Whole terms are skipped, not single entries.
#[test]
fn logs_that_differ_are_brought_together_in_a_few_messages() {
    let mut world = settled();
    for _ in 0..500 {
        world.propose(0, "for nobody").expect("it leads");
        world.talk(&[0]);
    }
    world.stand(1);
    world.talk(&[1, 2]);
    for _ in 0..500 {
        world.propose(1, "for both").expect("it leads");
        world.talk(&[1, 2]);
    }
    let refusals = Cell::new(0);
    world.read(1);
    world.talk_of(&ALL, |message| {
        refusals.set(refusals.get() + usize::from(matches!(message.rpc, Rpc::Refuse { .. })));
        true
    });
    assert_eq!(world.hosts[0].raft.log.last(), world.hosts[1].raft.log.last());
    assert!(refusals.get() <= 3, "{} refusals", refusals.get());
}
