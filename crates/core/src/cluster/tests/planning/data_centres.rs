//! What the planner does when a further data centre joins.

use super::{World, names};
use crate::base::id::NodeId;
use crate::cluster::tests::member;
use crate::cluster::{Command, Member};

impl World {
    fn join_site(&mut self, dc: &str, nodes: u32) {
        for _ in 0..nodes {
            let number = self.group.cluster.last_node + 1;
            let dc = dc.into();
            let join = Command::Join(NodeId(number), Member { dc, ..member(number) });
            self.group.apply(join).expect("it is new");
        }
    }
}

#[test]
fn buckets_with_all_their_copies_stay_until_they_are_spread() {
    let mut world = World::new(3, 1);
    world.join_site("dc2", 3);
    assert_eq!(world.settle(), [16, 16, 16, 0, 0, 0]);
    assert_eq!(world.group.cluster.unused_data_centres(), ["dc2"]);
    world.join();
    assert_eq!(world.settle(), [12, 12, 12, 0, 0, 0, 12]);

    world
        .change_request(|request| request.spread = true)
        .expect("there is room");
    assert!(world.group.cluster.unused_data_centres().is_empty());
    assert!(world.settle().iter().all(|holds| (6..=7).contains(holds)));
}

#[test]
fn buckets_that_lack_a_copy_spread() {
    let mut world = World::new(2, 1);
    world.join_site("dc2", 2);
    assert_eq!(world.settle(), [12; 4]);
}

#[test]
fn a_lost_copy_is_replaced_in_its_data_centre_while_that_has_room() {
    let mut world = World::new(4, 1);
    world.join_site("dc2", 1);
    for (lost, held_far) in [(1, 0), (2, 16)] {
        world.settle();
        world.kill(lost);
        (world.change_request(|request| request.remove = names(&[lost]))).expect("it is dead");
        world.liveness.away.clear();
        assert_eq!(world.settle().last(), Some(&held_far));
    }
}

#[test]
fn a_raised_n_takes_no_bucket_to_another_data_centre() {
    let mut world = World::new(4, 1);
    world.join_site("dc2", 1);
    world.settle();
    world.group.resize(1, 4).expect("there is room");
    assert_eq!(world.settle().last(), Some(&0));
}

#[test]
fn buckets_follow_when_their_data_centre_leaves() {
    let mut world = World::new(3, 1);
    world.join_site("dc2", 3);
    world.settle();
    (world.change_request(|request| request.leave = names(&[1, 2, 3]))).expect("there is room");
    assert_eq!(world.settle(), [16; 3]);
}
