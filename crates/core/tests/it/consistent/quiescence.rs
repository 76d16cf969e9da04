//! Idle groups of split buckets: they fall silent, and resume for whatever needs them.

use torc_core::base::id::{BucketId, NodeId};
use torc_core::cluster::group_view::GroupView;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::Command;
use torc_core::model::storage::{DiskSpace, StoreHealth};
use torc_core::protocol::effect::Input;
use torc_redis::Reply;

use super::{N1, call_in, reply};
use crate::cluster::Cluster;

struct Idle {
    cluster: Cluster,
    bucket: BucketId,
    leader: NodeId,
    followers: [NodeId; 2],
}

impl Idle {
    /// Three nodes with a split bucket of one group, which has run a command and is quiescent.
    fn after(line: &str) -> Self {
        let mut cluster = Cluster::new(3);
        let bucket = Bucket {
            groups: 1,
            ..Bucket::consistent(BucketId(0), "split")
        };
        let creation = cluster.ring().cluster().to_create(bucket, Wanted::Copies(3));
        cluster.decide(|_| creation);
        cluster.run_for_ms(1_000);
        let bucket = cluster.ring().cluster().bucket_named("split").expect("created").id;
        reply(cluster.ask(N1, call_in(bucket, line))).expect("all are there");
        let mut idle = Self {
            cluster,
            bucket,
            leader: N1,
            followers: [N1; 2],
        };
        idle.cluster.run_for_ms(4_000);
        assert_eq!(idle.quiescent(), 3);
        idle.leader = idle.view(N1).leader.expect("a leader");
        let others = idle.cluster.names.iter().copied().filter(|node| *node != idle.leader);
        idle.followers = Vec::from_iter(others).try_into().expect("two followers");
        idle
    }

    fn view(&self, node: NodeId) -> GroupView {
        let mut views = self.cluster.nodes[&node].groups().into_iter();
        views.find(|view| view.bucket == self.bucket).expect("a group")
    }

    fn quiescent(&self) -> usize {
        let copies = self.cluster.names.iter().filter_map(|node| self.view(*node).copy);
        copies.filter(|copy| copy.is_quiescent).count()
    }

    fn term_and_last(&self, node: NodeId) -> (u64, u64) {
        let copy = self.view(node).copy.expect("a member");
        (copy.term, copy.last)
    }

    fn fill_leaders_disk_and_see_it_replaced(&mut self) {
        let health = StoreHealth {
            space: DiskSpace::Scarce,
            ..StoreHealth::default()
        };
        self.cluster.step(self.leader, Input::StoreHealth(health));
        self.cluster.run_for_ms(1_500);
        assert!(self.view(N1).leader.is_some_and(|node| node != self.leader));
    }

    fn call(&mut self, node: NodeId, line: &str) -> Reply {
        reply(self.cluster.ask(node, call_in(self.bucket, line))).expect("a majority is there")
    }
}

#[test]
fn an_idle_group_notes_its_time_once_a_minute_and_holds_no_election() {
    let mut idle = Idle::after("SET a 1");
    let (term, last) = idle.term_and_last(N1);
    let mut awake_seconds = 0;
    for _ in 0..200 {
        // The console asks as often.
        idle.cluster.step(idle.followers[0], Input::PollGroups);
        idle.cluster.run_for_ms(1_000);
        awake_seconds += usize::from(idle.quiescent() < 3);
    }
    assert!(awake_seconds <= 6, "{awake_seconds}");
    assert_eq!(idle.term_and_last(N1), (term, last + 3));
    assert_eq!(idle.call(idle.followers[1], "INCR a"), Reply::Integer(2));
    idle.cluster.run_for_ms(300);
    assert_eq!((idle.quiescent(), idle.term_and_last(N1).0), (0, term));
}

#[test]
fn a_key_expires_in_a_quiescent_group() {
    let mut idle = Idle::after("SET a 1 PX 25000");
    let (term, last) = idle.term_and_last(N1);
    idle.cluster.run_for_ms(20_000);
    assert_eq!(idle.term_and_last(N1), (term, last));
    idle.cluster.run_for_ms(2_200);
    assert_eq!(idle.term_and_last(idle.followers[0]), (term, last + 1));
}

#[test]
fn a_quiescent_leader_that_dies_or_falls_silent_is_replaced_without_a_call() {
    for is_silent in [false, true] {
        let mut idle = Idle::after("SET a 1");
        let leader = idle.leader;
        if is_silent {
            idle.cluster
                .endure(15_000, 1_000, |from, to| from != leader && to != leader);
        } else {
            idle.cluster.cut(leader);
            idle.cluster.run_for_ms(1_000);
        }
        let successor = idle.view(idle.followers[0]).leader;
        assert!(successor.is_some_and(|node| node != leader), "{is_silent}");
        assert!(!is_silent || idle.view(leader).leader.is_none());
    }
}

#[test]
fn a_call_does_not_wait_until_a_silent_leader_is_suspected() {
    let mut idle = Idle::after("SET a 1");
    let leader = idle.leader;
    let request = idle.cluster.begin(idle.followers[0], call_in(idle.bucket, "INCR a"));
    idle.cluster
        .endure(3_100, 1_000, |from, to| from != leader && to != leader);
    assert_eq!(idle.cluster.outcome(request).map(reply), Some(Ok(Reply::Integer(2))));
}

#[test]
fn stale_reads_keep_their_follower_awake_and_need_no_leader() {
    let mut idle = Idle::after("SET a 1");
    let leader = idle.leader;
    let bucket = idle.bucket;
    let stale = || {
        let Command::Call(mut call) = call_in(bucket, "GET a") else {
            unreachable!()
        };
        call.options.stale = true;
        Command::Call(call)
    };
    let mut local = 0;
    for _ in 0..20 {
        let request = idle.cluster.begin(idle.followers[0], stale());
        idle.cluster.endure(50, 1_000, |_, to| to != leader);
        local += usize::from(idle.cluster.is_answered(request));
        idle.cluster.run_for_ms(1_400);
    }
    assert!(local >= 17, "{local}");
}

#[test]
fn a_quiescent_leader_whose_disk_fills_hands_over() {
    Idle::after("SET a 1").fill_leaders_disk_and_see_it_replaced();
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn so_does_one_that_was_about_to_be_quiescent() {
    for delay_ms in (1_500..2_600).step_by(100) {
        let mut idle = Idle::after("SET a 1");
        idle.call(idle.leader, "GET a");
        idle.cluster.run_for_ms(delay_ms);
        idle.fill_leaders_disk_and_see_it_replaced();
    }
}

#[test]
fn a_follower_that_alone_has_lost_its_quiescent_leader_does_not_depose_it() {
    let mut idle = Idle::after("SET a 1");
    let leader = idle.leader;
    let lonely = idle.followers[0];
    let term = idle.term_and_last(N1).0;
    let node = leader;
    let up = false;
    idle.cluster.step(lonely, Input::Peer { node, up });
    (idle.cluster).endure(3_000, 1_000, |from, to| {
        ![(leader, lonely), (lonely, leader)].contains(&(from, to))
    });
    assert_eq!(idle.term_and_last(idle.followers[1]).0, term);
}
