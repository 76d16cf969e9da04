//! Consistent buckets: failover, snapshot transfer, membership changes, rescue and blocking commands.

mod damage;
mod deletions;
mod leaders;
mod memory;
mod quiescence;
mod rescues;
mod snapshots;
mod stale_reads;
mod stopping;
mod turns;
mod weather;

use torc_core::base::id::{BucketId, GroupId, NodeId, RequestId};
use torc_core::cluster;
use torc_core::cluster::group_view::{GroupView, MemberView};
use torc_core::consistent::NoRescue;
use torc_core::model::bucket::{TABLES_BUCKET_ID, language_of};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Cause, Certainty, Outcome};
use torc_core::model::storage::{DiskSpace, StoreHealth};
use torc_core::protocol::effect::Input;
use torc_redis::{Job, RedisJob, RedisReplies, Reply};

use crate::cluster::Cluster;

const STRONG: BucketId = BucketId(3);
const N1: NodeId = NodeId(1);

fn call(line: &str) -> Command {
    call_in(STRONG, line)
}

fn call_in(bucket: BucketId, line: &str) -> Command {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    Command::Call(Call {
        bucket,
        job: Job::of(&words),
        wait_ms: if line.starts_with("BLPOP") { u64::MAX } else { 0 },
        options: Options::default(),
    })
}

fn reply(outcome: Outcome) -> Result<Reply, Certainty> {
    match outcome {
        Outcome::Replies(replies, _) => Ok(replies.decode().expect("replies").remove(0)),
        Outcome::Failed(failure) => Err(failure.certainty),
        other => panic!("a call gave {other:?}"),
    }
}

impl Cluster {
    /// Nodes whose bucket has `a` = 1; the leader comes first.
    fn counting<const N: usize>() -> (Self, [NodeId; N]) {
        let mut cluster = Self::new(N);
        assert_eq!(cluster.call(N1, "INCR a"), Ok(Reply::Integer(1)));
        cluster.run_for_ms(1_000);
        let mut nodes = cluster.names.clone();
        nodes.sort_by_key(|node| cluster.view(N1).leader != Some(*node));
        (cluster, nodes.try_into().expect("N nodes"))
    }

    fn call(&mut self, node: NodeId, line: &str) -> Result<Reply, Certainty> {
        reply(self.ask(node, call(line)))
    }

    fn reply_to(&mut self, request: RequestId) -> Result<Reply, Certainty> {
        self.run_until(|cluster| cluster.is_answered(request));
        reply(self.outcome(request).expect("answered"))
    }

    fn view(&self, node: NodeId) -> GroupView {
        self.nodes[&node].groups().remove(0)
    }

    fn copy(&self, node: NodeId) -> MemberView {
        self.view(node).copy.expect("a member")
    }

    fn damage_a(&mut self, node: NodeId) {
        let disk = self.disks.get_mut(&node).expect("a disk");
        let names = disk.records.keys().filter(|key| key.as_bytes().ends_with(b"a"));
        disk.damaged = names.cloned().collect();
        assert!(!disk.damaged.is_empty());
    }

    /// Three nodes. The last one has missed more than the others' logs keep, and the second is lost for good.
    fn with_one_good_replica() -> (Self, [NodeId; 2]) {
        let (mut cluster, [good, lost, behind]) = Self::counting();
        cluster.nodes.values_mut().for_each(|node| node.set_log_bytes_max(100));
        cluster.cut(behind);
        let pairs: String = (0..1_500).map(|key| format!(" {key} v")).collect();
        for line in [&format!("MSET{pairs}"), "INCR b", "INCR b", "INCR b", "INCR b"] {
            cluster.call(good, line).expect("a majority is there");
        }
        cluster.decide(|_| cluster::Command::Remove(lost));
        cluster.cut(lost);
        (cluster, [good, behind])
    }

    /// Rescues the bucket, and returns the node whose replica survives.
    fn rescue(&mut self, at: NodeId) -> NodeId {
        self.run_for_ms(10_000);
        self.step(at, Input::PollGroups);
        self.deliver();
        assert_eq!(self.view(at).leader, None, "nobody serves");
        let rescue = self.nodes[&at]
            .bucket_rescue(GroupId::of(STRONG))
            .expect("no copy is whole and recent");
        self.decide(|_| rescue.command);
        self.run_for_ms(1_000);
        rescue.survivor
    }

    fn until_equal(&mut self, a: NodeId, b: NodeId) {
        self.run_until(|cluster| {
            cluster.copy(a).is_caught_up && cluster.disks[&a].records == cluster.disks[&b].records
        });
    }
}

#[test]
fn every_node_counts_on_the_same_counter() {
    let (mut cluster, nodes) = Cluster::counting::<5>();
    cluster.repeats = true;
    for (count, node) in (2..).zip(nodes) {
        assert_eq!(cluster.call(node, "INCR a"), Ok(Reply::Integer(count)));
    }
}

#[test]
fn a_command_whose_leader_dies_before_it_answers_runs_once() {
    let (mut cluster, [leader, other, _]) = Cluster::counting();
    cluster.is_slow = true;
    let last = cluster.copy(other).last;
    let request = cluster.begin(other, call("INCR a"));
    cluster.run_until(|cluster| cluster.copy(other).last > last);
    cluster.cut(leader);
    assert!(!cluster.is_answered(request));
    assert_eq!(cluster.reply_to(request), Ok(Reply::Integer(2)));
    assert_eq!(cluster.call(other, "GET a"), Ok(Reply::bulk("2")));
}

#[test]
fn a_leader_that_is_cut_off_neither_reads_nor_writes() {
    let (mut cluster, [leader, other, _]) = Cluster::counting();
    cluster.cut(leader);
    assert_eq!(cluster.call(other, "INCR a"), Ok(Reply::Integer(2)));
    assert!(cluster.copy(leader).is_leading);
    for (line, ms) in [("GET a", 5_100), ("INCR a", 3_100), ("INCR a", 100)] {
        let request = cluster.begin(leader, call(line));
        for _ in 0..ms / 20 {
            cluster.run_for_ms(20);
            cluster.step(leader, Input::Tick);
        }
        assert_eq!(cluster.outcome(request).map(reply), Some(Err(Certainty::NotApplied)));
    }
    cluster.repair();
    cluster.run_for_ms(500);
    assert_eq!(cluster.call(leader, "GET a"), Ok(Reply::bulk("2")));
}

#[test]
fn a_member_that_has_missed_too_much_gets_a_snapshot_and_keeps_no_deleted_one() {
    let (mut cluster, [leader, away, _]) = Cluster::counting();
    cluster.nodes.values_mut().for_each(|node| node.set_log_bytes_max(100));
    cluster.cut(away);
    let pairs: String = (0..1_500).map(|key| format!(" {key} v")).collect();
    for line in ["DEL a", &format!("MSET{pairs}"), "INCR b", "INCR b", "INCR b", "INCR b"] {
        cluster.call(leader, line).expect("a majority is there");
    }
    cluster.repair();
    cluster.run_until(|cluster| !cluster.copy(away).is_caught_up);
    assert_eq!(cluster.call(away, "INCR b"), Ok(Reply::Integer(5)));
    cluster.until_equal(away, leader);
}

#[test]
fn a_leader_with_damaged_records_hands_over_and_its_client_sees_no_error() {
    let (mut cluster, [leader, other, _]) = Cluster::counting();
    cluster.damage_a(leader);
    assert_eq!(cluster.call(other, "INCR a"), Ok(Reply::Integer(2)));
    cluster.until_equal(leader, other);
    assert!(cluster.disks[&leader].damaged.is_empty());
}

#[test]
fn the_group_follows_the_ring_and_leaves_nothing_behind() {
    let (mut cluster, [first]) = Cluster::counting();
    let newcomers = [cluster.join(), cluster.join(), cluster.join()];
    cluster.rebalance();
    cluster.decide(|expected| cluster::Command::ChangeRequest {
        expected,
        capacities: vec![(first, 0)],
        removed: Vec::new(),
        awaited: 0,
    });
    cluster.rebalance();
    assert!(cluster.disks[&first].records.is_empty());
    cluster.cut(first);
    cluster.cut(newcomers[0]);
    assert_eq!(cluster.call(newcomers[1], "INCR a"), Ok(Reply::Integer(2)));
    assert_eq!(cluster.view(newcomers[1]).voters.len(), 3);
}

#[test]
fn a_survivor_goes_on_only_after_a_rescue_and_its_tokens_pass_those_that_it_missed() {
    let (mut cluster, [leader, other, survivor]) = Cluster::counting();
    cluster.cut(survivor);
    let Ok(Reply::Integer(missed)) = cluster.call(leader, "TORC.LOCK l 1000 x") else {
        panic!("no lock")
    };
    cluster.cut(leader);
    cluster.cut(other);
    cluster.bring_back(survivor);
    cluster.run_until(|cluster| cluster.nodes[&survivor].rescue_plan().is_ok());
    let rescue = |cluster: &mut Cluster| {
        cluster.step(survivor, Input::PollGroups);
        cluster.nodes[&survivor].bucket_rescue(GroupId::of(STRONG))
    };
    assert!(matches!(rescue(&mut cluster), Err(NoRescue::Unheard(_))));
    let lost = cluster.nodes[&survivor].rescue_plan().expect("no leader");
    cluster.step(survivor, Input::Rescue(lost));
    assert_eq!(cluster.call(survivor, "INCR a"), Err(Certainty::NotApplied));
    let command = rescue(&mut cluster).expect("the majority is lost").command;
    cluster.decide(|_| command);
    cluster.run_for_ms(100);
    assert!(matches!(cluster.call(survivor, "TORC.LOCK l 1000 y"), Ok(Reply::Integer(token)) if token > missed));
    assert_eq!(cluster.call(survivor, "INCR a"), Ok(Reply::Integer(2)));
}

#[test]
fn waiters_keep_their_order_over_a_change_of_leader_and_one_that_has_gone_takes_nothing() {
    let (mut cluster, [leader, a, b]) = Cluster::counting();
    let [gone, first, second] = [a, b, a].map(|node| {
        cluster.run_for_ms(7_000);
        cluster.begin(node, call("BLPOP q 0"))
    });
    cluster.cut(leader);
    cluster.run_for_ms(4_000);
    cluster.step(a, Input::Abandon(gone));
    cluster.deliver();
    assert_eq!(cluster.call(b, "RPUSH q x y z"), Ok(Reply::Integer(3)));
    let popped = |element: &'static str| Ok(Reply::Array(vec![Reply::bulk("q"), Reply::bulk(element)]));
    assert_eq!(
        [first, second].map(|request| cluster.reply_to(request)),
        [popped("x"), popped("y")]
    );
    assert_eq!(cluster.call(a, "LLEN q"), Ok(Reply::Integer(1)));
}

#[test]
fn a_bucket_that_is_dropped_ends_its_waits_and_leaves_no_record() {
    let (mut cluster, [_, other, _]) = Cluster::counting();
    let waiter = cluster.begin(other, call("BLPOP q 0"));
    cluster.decide(|_| cluster::Command::Drop(STRONG));
    assert!(cluster.reply_to(waiter).is_err());
    cluster.run_until(|cluster| cluster.disks.values().all(|disk| disk.records.is_empty()));
}

/// A learner must be promoted even if it never has the very last committed entry.
#[test]
fn a_learner_that_is_always_a_little_behind_gets_its_vote() {
    let (mut cluster, [first]) = Cluster::counting();
    cluster.join();
    cluster.is_slow = true;
    cluster.plan();
    for _ in 0..400 {
        cluster.begin(first, call("INCR a"));
        cluster.run_for_ms(20);
    }
    assert_eq!(cluster.view(first).voters.len(), 2);
}

/// Guards against a leader that keeps choosing the first voter with a complete log, and serves nobody meanwhile.
#[test]
fn a_leader_that_is_to_leave_does_not_hand_over_to_a_silent_member() {
    let (mut cluster, [leader, silent, other]) = Cluster::counting();
    cluster.join();
    cluster.down.push(silent);
    cluster.decide(|expected| cluster::Command::ChangeRequest {
        expected,
        capacities: vec![(leader, 0)],
        removed: Vec::new(),
        awaited: 0,
    });
    cluster.plan();
    cluster.run_until(|cluster| !cluster.copy(leader).is_leading);
    assert_eq!(cluster.call(other, "INCR a"), Ok(Reply::Integer(2)));
}

#[test]
fn a_damaged_record_in_the_only_replica_does_not_keep_the_others_from_being_transferred() {
    let (mut cluster, [first]) = Cluster::counting();
    cluster.damage_a(first);
    assert!(matches!(cluster.call(first, "INCR a"), Ok(Reply::Error(_))));
    assert_eq!(cluster.call(first, "INCR b"), Ok(Reply::Integer(1)));
    let second = cluster.join();
    cluster.rebalance();
    assert_eq!(cluster.call(second, "INCR b"), Ok(Reply::Integer(2)));
    assert_eq!(cluster.nodes[&first].stats().lost_records, 1);
}

/// Its connection stays open, so the leader could keep its waiter for ten seconds and give it the next job of a queue.
#[test]
fn a_waiter_at_a_node_that_hangs_takes_nothing() {
    let (mut cluster, [leader, hung, _]) = Cluster::counting();
    cluster.begin(hung, call("BLPOP q 0"));
    cluster.run_until(|cluster| cluster.view(leader).waiters == 1);
    cluster.down.push(hung);
    cluster.run_for_ms(3_000);
    assert_eq!(cluster.call(leader, "RPUSH q x"), Ok(Reply::Integer(1)));
    assert_eq!(cluster.call(leader, "LLEN q"), Ok(Reply::Integer(1)));
}

#[test]
fn a_leader_runs_no_part_of_a_malformed_job_nor_one_in_an_unknown_language() {
    let (mut cluster, [leader, follower, _]) = Cluster::counting();
    let valid = Job::of(&[b"INCR", b"a"]).as_bytes().clone();
    // The first is dropped by the leader. The second is never sent, since every node knows a bucket's language.
    let malformed = [&valid[..], b"\x09"].concat();
    let foreign = [b"\x80\x09", &valid[..]].concat();
    for (bytes, certainty) in [(malformed, Certainty::Unknown), (foreign, Certainty::NotApplied)] {
        let mut command = call("INCR a");
        if let Command::Call(call) = &mut command {
            call.job = Job::from_bytes(bytes.into()).expect("it has flags");
        }
        let request = cluster.begin(follower, command);
        assert_eq!(cluster.reply_to(request), Err(certainty));
    }
    assert_eq!(cluster.call(leader, "INCR a"), Ok(Reply::Integer(2)));
}

/// Otherwise all idle workers would reserve memory for one element at once.
#[test]
fn an_element_that_is_too_long_for_the_waiters_wakes_one_of_them_at_a_time() {
    let (mut cluster, [leader, _, _]) = Cluster::counting();
    let waiters = [(); 2].map(|()| {
        let mut pop = call("BLPOP q 0");
        if let Command::Call(pop) = &mut pop {
            pop.job.limit_replies(16);
        }
        cluster.begin(leader, pop)
    });
    cluster.run_for_ms(100);
    cluster.begin(leader, call("RPUSH q more-than-sixteen-bytes"));
    cluster.run_in_steps(1, 10);
    assert_eq!(waiters.map(|waiter| cluster.is_answered(waiter)), [true, false]);
    cluster.run_in_steps(1, 20);
    assert!(cluster.is_answered(waiters[1]), "the first did not come back");
}

/// Both logs are level. If the higher id won, the rescue could clear a replica that lacks one record, and keep one that
/// has hardly any.
#[test]
fn a_rescue_prefers_a_damaged_replica_to_one_that_is_still_being_filled() {
    let (mut cluster, [good, behind]) = Cluster::with_one_good_replica();
    let disk = cluster.disks.get_mut(&good).expect("a disk");
    let name = disk.records.keys().find(|key| key.as_bytes().ends_with(b"a")).cloned();
    disk.damage_block(name.as_slice());
    cluster.bring_back(behind);
    cluster.run_until(|cluster| !cluster.copy(good).is_caught_up && !cluster.copy(behind).is_caught_up);
    assert_eq!(cluster.rescue(behind), good);
    assert_eq!(cluster.call(behind, "GET b"), Ok(Reply::bulk("4")));
}

/// A majority is up, and one replica has all its records. But that one can never get the log, so nothing is served and
/// the rescue must not be refused.
#[test]
fn a_rescue_prefers_a_damaged_replica_to_an_intact_one_that_is_far_behind() {
    let (mut cluster, [good, behind]) = Cluster::with_one_good_replica();
    cluster.damage_a(good);
    cluster.begin(good, call("GET a"));
    cluster.run_until(|cluster| !cluster.copy(good).is_caught_up);
    cluster.bring_back(behind);
    assert_eq!(cluster.rescue(behind), good);
    assert_eq!(cluster.call(behind, "GET b"), Ok(Reply::bulk("4")));
}

/// With a level log it could be elected, and the group's time would go back by as long as it was down.
#[test]
fn a_member_that_was_away_from_an_idle_group_lacks_an_entry() {
    let (mut cluster, [leader, away, _]) = Cluster::counting();
    cluster.cut(away);
    cluster.run_for_ms(11_000);
    assert!(cluster.copy(away).last < cluster.copy(leader).committed);
}

/// Otherwise each bucket could keep 64 MiB for a node that is down, and there may be 256 buckets.
#[test]
fn the_groups_of_a_node_share_the_memory_for_entries_that_a_member_lacks() {
    const BYTES_MAX: u64 = 20_000;
    let (mut cluster, [node, _, away]) = Cluster::counting();
    cluster.consistent_buckets(6);
    let write = |cluster: &mut Cluster| {
        for group in cluster.nodes[&node].groups() {
            let set = call_in(group.bucket, &format!("SET k {}", "v".repeat(1_000)));
            reply(cluster.ask(node, set)).expect("a majority is there");
        }
    };
    write(&mut cluster);
    cluster
        .nodes
        .values_mut()
        .for_each(|node| node.set_log_bytes_max(BYTES_MAX));
    cluster.cut(away);
    (0..30).for_each(|_| write(&mut cluster));
    cluster.run_for_ms(11_000);
    let copies = cluster.nodes[&node].groups().into_iter().filter_map(|group| group.copy);
    let bytes: u64 = copies.map(|copy| copy.log_bytes).sum();
    assert!((BYTES_MAX / 2..2 * BYTES_MAX).contains(&bytes), "{bytes}");
}

/// The leader's entry for the group's time could not be committed, and every read would wait behind it.
#[test]
fn reads_go_on_while_no_follower_has_disk_space_for_an_entry() {
    let (mut cluster, [leader, a, b]) = Cluster::counting();
    for node in [a, b] {
        let room = DiskSpace::Gone;
        cluster.step(
            node,
            Input::StoreHealth(StoreHealth {
                space: room,
                ..StoreHealth::default()
            }),
        );
    }
    cluster.run_for_ms(11_000);
    assert_eq!(cluster.call(leader, "GET a"), Ok(Reply::bulk("1")));
}

/// These nodes have only the language of Redis.
#[test]
fn a_call_in_another_language_than_its_bucket_or_its_node_has_is_refused() {
    let mut cluster = Cluster::new(1);
    let of_tables = |bucket| {
        let job = torc_txn::JobWriter::new(language_of(TABLES_BUCKET_ID)).finish();
        Command::Call(Call {
            bucket,
            job,
            wait_ms: 0,
            options: Options::default(),
        })
    };
    let mut cause = |command| match cluster.ask(N1, command) {
        Outcome::Failed(failure) if failure.certainty == Certainty::NotApplied => failure.cause,
        other => panic!("a call gave {other:?}"),
    };
    assert!(
        matches!(cause(call_in(TABLES_BUCKET_ID, "FLUSHDB")), Cause::WrongMode(text) if text.contains("DynamoDB port"))
    );
    assert!(matches!(cause(of_tables(STRONG)), Cause::WrongMode(_)));
    assert!(matches!(cause(of_tables(TABLES_BUCKET_ID)), Cause::Unavailable(_)));
}
