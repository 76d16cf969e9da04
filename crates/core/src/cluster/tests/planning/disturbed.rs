//! The planner under random joins, leaves, deaths and changes of buckets.

use std::collections::BTreeMap;

use super::{World, names};
use crate::base::id::{BucketId, NodeId};
use crate::cluster::Planner;
use crate::cluster::ring::Wanted;

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn any_change_requests_come_to_rest_while_nodes_are_away_and_settle_when_all_are_back() {
    for seed in 0..40 {
        let mut world = World::new(4, seed);
        world.lost_of_ten = 2;
        for _ in 0..12 {
            disturb(&mut world);
            let ms = world.random.below(6_000);
            world.pass_ms(ms);
        }
        let mut epochs = vec![0];
        while epochs.last() != Some(&world.group.cluster.epoch()) {
            assert!(epochs.len() < 20, "seed {seed}: plans chase one another: {epochs:?}");
            epochs.push(world.group.cluster.epoch());
            world.pass_ms(20_000);
        }
        world.liveness.away.clear();
        // Removals may have left too few for a leaver's copies.
        (0..3).for_each(|_| world.join());
        world.settle();
        assert!(
            world.group.cluster.members().all(|(_, member)| member.may_hold()),
            "seed {seed}"
        );
    }
}

fn disturb(world: &mut World) {
    let node = 1 + world.random.below(world.group.cluster.last_node.into()) as u32;
    let number = 1 + world.random.below(4) as u8;
    match world.random.below(10) {
        0..3 => world.join_in(&format!("rack{number}")),
        3 => drop(world.change_request(|change_request| change_request.leave = names(&[node]))),
        4 => drop(world.change_request(|change_request| {
            change_request.capacity = BTreeMap::from([(format!("n{node}"), number.into())])
        })),
        5 => {
            world.kill(node);
            drop(world.change_request(|change_request| change_request.remove = names(&[node])));
        }
        6 => world.liveness.away = [NodeId(node)].into(),
        7 => {
            let resize = world.group.cluster.to_resize(BucketId(1), Wanted::Copies(number));
            let _ = world.group.apply(resize.expect("it is a bucket"));
        }
        8 => assert!(world.group.call_off().is_ok()),
        _ => world.planner = Planner::default(),
    }
    let cluster = &world.group.cluster;
    world.liveness.away.retain(|node| !cluster.was_removed(*node));
}
