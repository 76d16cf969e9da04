//! Stale reads, which a follower answers from its own records.

use torc_core::base::id::NodeId;
use torc_core::base::limits::STALE_MS_MAX;
use torc_core::model::command::Command;
use torc_core::model::outcome::Certainty;
use torc_core::protocol::effect::Input;
use torc_redis::Reply;

use super::{call, reply};
use crate::cluster::Cluster;

fn stale(line: &str) -> Command {
    let Command::Call(mut call) = call(line) else {
        unreachable!("it is a call")
    };
    call.options.stale = true;
    Command::Call(call)
}

fn bulk(text: &'static str) -> Result<Reply, Certainty> {
    Ok(Reply::Bulk(text.into()))
}

impl Cluster {
    fn read_stale(&mut self, node: NodeId, line: &str) -> Result<Reply, Certainty> {
        let request = self.begin(node, stale(line));
        for _ in 0..100 {
            if self.is_answered(request) {
                break;
            }
            self.run_with(node, 100);
        }
        reply(self.outcome(request).expect("it ends by its deadline"))
    }

    /// Time passes, also for this node if it is cut off.
    fn run_with(&mut self, node: NodeId, ms: u64) {
        for _ in 0..ms / 20 {
            self.run_for_ms(20);
            self.step(node, Input::Tick);
        }
    }
}

#[test]
fn a_follower_answers_alone_until_its_records_are_too_old() {
    let (mut cluster, [leader, follower, _]) = Cluster::counting();
    cluster.cut(follower);
    assert_eq!(cluster.call(leader, "INCR a"), Ok(Reply::Integer(2)));
    assert_eq!(cluster.read_stale(follower, "GET a"), bulk("1"));
    assert_eq!(
        cluster.read_stale(follower, "KEYS *"),
        Ok(Reply::Array(vec![Reply::Bulk("a".into())]))
    );
    cluster.run_with(follower, STALE_MS_MAX);
    assert_eq!(cluster.read_stale(follower, "GET a"), Err(Certainty::NotApplied));
}

#[test]
fn the_leader_and_nodes_without_a_replica_show_the_last_write() {
    let (mut cluster, nodes) = Cluster::counting::<5>();
    let others = nodes.into_iter().filter(|node| cluster.view(*node).copy.is_none());
    let askers: Vec<NodeId> = others.chain([nodes[0]]).collect();
    assert_eq!(askers.len(), 3);
    for (node, count) in askers.into_iter().zip(["2", "3", "4"]) {
        cluster.call(nodes[0], "INCR a").expect("all are there");
        assert_eq!(cluster.read_stale(node, "GET a"), bulk(count));
    }
}

#[test]
fn a_leader_that_has_lost_its_followers_answers_once_it_has_stepped_down() {
    let (mut cluster, [leader, ..]) = Cluster::counting::<3>();
    cluster.cut(leader);
    assert_eq!(cluster.read_stale(leader, "GET a"), bulk("1"));
}

#[test]
fn a_write_goes_to_the_leader_whatever_it_asks_for() {
    let (mut cluster, [leader, follower, _]) = Cluster::counting();
    assert_eq!(reply(cluster.ask(follower, stale("INCR a"))), Ok(Reply::Integer(2)));
    assert_eq!(cluster.call(leader, "GET a"), bulk("2"));
}

#[test]
fn a_follower_that_has_missed_the_deletion_of_an_expired_key_does_not_show_it() {
    let (mut cluster, [leader, cut_off, follower]) = Cluster::counting();
    cluster.call(leader, "PEXPIRE a 1000").expect("all are there");
    cluster.run_for_ms(500);
    cluster.cut(cut_off);
    cluster.run_with(cut_off, 1_500);
    assert_eq!(cluster.read_stale(follower, "GET a"), Ok(Reply::Nil));
    assert_eq!(cluster.read_stale(cut_off, "GET b"), Ok(Reply::Nil), "it still serves");
    assert!(
        cluster.read_stale(cut_off, "GET a").is_err(),
        "only the leader can tell"
    );
}

#[test]
fn the_leader_answers_for_a_follower_whose_record_is_damaged() {
    let (mut cluster, [_, follower, _]) = Cluster::counting();
    cluster.damage_a(follower);
    assert_eq!(cluster.read_stale(follower, "GET a"), bulk("1"));
}

#[test]
fn a_leader_that_has_stood_still_does_not_take_its_records_for_recent() {
    let (mut cluster, [leader, ..]) = Cluster::counting::<3>();
    cluster.cut(leader);
    cluster.stand_still_for_ms(60_000);
    assert_eq!(cluster.read_stale(leader, "GET a"), Err(Certainty::NotApplied));
}
