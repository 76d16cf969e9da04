//! Property tests of replica placement, checked against definitions that share no code with it.

mod least;

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use self::least::least_moves;
use torc_core::base::id::{NodeId, PartitionId};
use torc_core::cluster::ring::{Before, Placement, RingNode, Wanted};

fn member(index: usize, dc: u8, rack: u8, capacity: u32) -> RingNode {
    let name = format!("node-{index}");
    RingNode {
        id: NodeId((twox_hash::XxHash3_64::oneshot(name.as_bytes()) >> 32) as u32),
        name: name.as_str().into(),
        dc: format!("dc{dc}").as_str().into(),
        rack: format!("rack{rack}").as_str().into(),
        machine: name.as_str().into(),
        capacity,
    }
}

/// Members over one to four data centres and one to six racks in each; `flat`: one rack in all. In half of the clusters
/// most nodes share machines.
fn clusters(flat: bool) -> impl Strategy<Value = Vec<RingNode>> {
    let places = if flat {
        (1..=1_u8, 1..=1_u8)
    } else {
        (1..=4_u8, 1..=6_u8)
    };
    let machines = prop_oneof![Just(0_u8), 1..=5_u8];
    (places, machines, 1..=60_usize, any::<bool>()).prop_flat_map(|((dcs, racks), machines, count, equal)| {
        let capacity = if equal { 1..=1_u32 } else { 1..=8_u32 };
        proptest::collection::vec((0..dcs, 0..racks, 0..=machines, capacity), count..=count).prop_map(|places| {
            let placed = |(i, (dc, rack, machine, capacity))| {
                let mut member = member(i, dc, rack, capacity);
                if machine > 0 {
                    member.machine = format!("machine{machine}").into();
                }
                member
            };
            places.into_iter().enumerate().map(placed).collect()
        })
    })
}

fn partition_counts() -> impl Strategy<Value = u32> {
    prop_oneof![Just(16_u32), Just(64), Just(256), Just(1024)]
}

/// True if moving one replica from a fuller failure domain to one with a node to spare would make the counts more even.
fn could_be_more_even(counts: &[(usize, usize)]) -> bool {
    counts
        .iter()
        .any(|&(fuller, _)| counts.iter().any(|&(held, size)| held < size && fuller >= held + 2))
}

/// True if the replicas are spread evenly over the data centres, and in each over its racks.
fn is_even(replicas: &[&RingNode], members: &[RingNode]) -> bool {
    // For each rack, its replicas and its nodes.
    let mut dcs: BTreeMap<&str, BTreeMap<&str, (usize, usize)>> = BTreeMap::new();
    for member in members {
        let (held, size) = dcs.entry(&member.dc).or_default().entry(&member.rack).or_default();
        *held += replicas.iter().filter(|replica| replica.id == member.id).count();
        *size += 1;
    }
    let racks = Vec::from_iter(dcs.values().map(|racks| Vec::from_iter(racks.values().copied())));
    let sum = |racks: &Vec<(usize, usize)>| racks.iter().fold((0, 0), |sum, rack| (sum.0 + rack.0, sum.1 + rack.1));
    !could_be_more_even(&Vec::from_iter(racks.iter().map(sum))) && !racks.iter().any(|racks| could_be_more_even(racks))
}

/// True if a replica could go to an emptier machine, at no cost to the spread over data centres and racks.
fn could_share_less(replicas: &[&RingNode], members: &[RingNode]) -> bool {
    let beside = |node: &RingNode| {
        let is_beside =
            |other: &RingNode| other.machine == node.machine && other.rack == node.rack && other.dc == node.dc;
        replicas.iter().filter(|other| is_beside(other)).count()
    };
    let mut crowded = (0..replicas.len()).filter(|&at| beside(replicas[at]) > 1);
    crowded.any(|at| {
        let is_free = |node: &&RingNode| !replicas.contains(node) && beside(node) + 2 <= beside(replicas[at]);
        members.iter().filter(is_free).any(|free| {
            let mut swapped = replicas.to_vec();
            swapped[at] = free;
            is_even(&swapped, members)
        })
    })
}

fn check(placement: &Placement, members: &[RingNode], partitions: u32, n: u8) -> Result<(), TestCaseError> {
    let by_id: BTreeMap<NodeId, &RingNode> = members.iter().map(|member| (member.id, member)).collect();
    let copies = usize::from(n).min(members.len());
    let id = |&node: &u16| placement.nodes()[usize::from(node)];
    prop_assert_eq!(placement.partitions(), partitions);
    for partition in (0..partitions).map(|partition| PartitionId(partition as u16)) {
        let replicas: Vec<&RingNode> = placement
            .replicas(partition)
            .iter()
            .map(|&replica| by_id[&placement.nodes()[usize::from(replica)]])
            .collect();
        let distinct: BTreeSet<NodeId> = replicas.iter().map(|replica| replica.id).collect();
        prop_assert_eq!(distinct.len(), copies, "replicas are distinct");
        let fallbacks: BTreeSet<NodeId> = placement.fallbacks(partition).iter().map(id).collect();
        prop_assert_eq!(
            fallbacks.len(),
            copies.min(members.len() - copies),
            "each replica has a fallback"
        );
        prop_assert!(fallbacks.is_disjoint(&distinct), "no replica is a fallback");
        prop_assert!(is_even(&replicas, members), "data centres and racks of {:?}", replicas);
        // This search is slow, and every partition is placed by the same rule.
        if partition.0 < 16 {
            prop_assert!(!could_share_less(&replicas, members), "machines of {:?}", replicas);
        }
    }
    let shares = Placement::shares(members, partitions, &Wanted::Copies(n));
    let total: f64 = shares.iter().sum();
    prop_assert!(
        (total - f64::from(partitions) * copies as f64).abs() < 1e-3,
        "shares add up"
    );
    for (load, share) in placement.loads().into_iter().zip(&shares) {
        prop_assert!(
            (f64::from(load) - share).abs() < 1.0 + 1e-3,
            "load {} of share {}",
            load,
            share
        );
    }
    // Primary replicas: each node leads its part of the partitions that it holds.
    let mut leads = vec![0_u32; members.len()];
    for partition in (0..partitions).map(|partition| PartitionId(partition as u16)) {
        leads[usize::from(placement.replicas(partition)[0])] += 1;
    }
    for (lead, load) in leads.into_iter().zip(placement.loads()) {
        let share = f64::from(load) / copies as f64;
        prop_assert!(
            (f64::from(lead) - share).abs() < 1.0 + 1e-3,
            "leads {} of {}",
            lead,
            share
        );
    }
    Ok(())
}

/// The holders of each partition.
fn held(placement: &Placement) -> Vec<Before> {
    let id = |&replica: &u16| placement.nodes()[usize::from(replica)];
    let replicas = (0..placement.partitions()).map(|partition| placement.replicas(PartitionId(partition as u16)));
    let before = |replicas: &[u16]| Before {
        holders: replicas.iter().map(id).collect(),
        barred: Vec::new(),
    };
    replicas.map(before).collect()
}

/// Copies that are new.
fn moves(before: &[Before], after: &Placement) -> u32 {
    let pairs = before.iter().zip(held(after));
    let new = pairs.map(|(before, after)| {
        after
            .holders
            .iter()
            .filter(|&node| !before.holders.contains(node))
            .count()
    });
    new.sum::<usize>() as u32
}

#[test]
fn shares_are_proportional_to_capacity_where_nothing_stands_in_the_way() {
    let members: Vec<RingNode> = (0..6).map(|i| member(i, 0, 0, 1 + i as u32)).collect();
    let mut sorted = members.clone();
    sorted.sort_by_key(|member| member.id);
    for (share, member) in Placement::shares(&members, 256, &Wanted::Copies(3))
        .into_iter()
        .zip(&sorted)
    {
        assert!((share - 768.0 * f64::from(member.capacity) / 21.0).abs() < 1e-6);
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn no_node_of_an_even_cluster_holds_five_percent_more_than_its_ideal() {
    for count in 3..=60_usize {
        let members: Vec<RingNode> = (0..count).map(|i| member(i, 0, (i % 3) as u8, 1)).collect();
        let placement = Placement::new(&members, 1024, &Wanted::Copies(3));
        if count % 3 == 0 {
            let ideal = 3.0 * 1024.0 / count as f64;
            let most = f64::from(placement.loads().into_iter().max().expect("nodes"));
            assert!(
                most / ideal <= 1.05 || most - ideal < 1.0,
                "{count} nodes: {most} of {ideal}"
            );
        }
    }
}

#[test]
fn a_joining_node_changes_the_fallbacks_only_where_it_is_one() {
    let mut members: Vec<RingNode> = (0..20).map(|i| member(i, 0, 0, 1)).collect();
    let before = Placement::new(&members, 256, &Wanted::Copies(3));
    members.push(member(20, 0, 0, 1));
    let after = Placement::after(&held(&before), &members, &Wanted::Copies(3));
    let names = |placement: &Placement, indices: &[u16]| -> BTreeSet<NodeId> {
        indices
            .iter()
            .map(|&node| placement.nodes()[usize::from(node)])
            .collect()
    };
    let mut changed = 0;
    for partition in (0..256).map(PartitionId) {
        if names(&before, before.replicas(partition)) == names(&after, after.replicas(partition)) {
            let old = names(&before, before.fallbacks(partition));
            let new = names(&after, after.fallbacks(partition));
            assert!(new.difference(&old).all(|node| *node == members[20].id));
            changed += u32::from(old != new);
        }
    }
    assert!((20..60).contains(&changed), "it is a fallback for its share: {changed}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(if cfg!(debug_assertions) { 96 } else { 1_500 }))]

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
    fn a_new_placement_is_distinct_spread_and_balanced(
        members in clusters(false),
        partitions in partition_counts(),
        n in 1..=9_u8,
    ) {
        check(&Placement::new(&members, partitions, &Wanted::Copies(n)), &members, partitions, n)?;
    }

    #[test]
    #[ignore = "takes seconds: cargo xtask ci tests"]
    fn the_order_of_members_does_not_matter(members in clusters(false), n in 1..=5_u8, seed in any::<u64>()) {
        let mut shuffled = members.clone();
        let mut random = torc_core::base::random::Random::new(seed);
        for at in (1..shuffled.len()).rev() {
            shuffled.swap(at, random.below(at as u64 + 1) as usize);
        }
        prop_assert_eq!(Placement::new(&members, 64, &Wanted::Copies(n)),
            Placement::new(&shuffled, 64, &Wanted::Copies(n)));
    }

    #[test]
    #[ignore = "takes seconds: cargo xtask ci tests"]
    fn a_change_copies_no_more_than_it_must(
        mut members in clusters(false),
        partitions in 1..=8_u32,
        n in 1..=9_u8,
        other_n in 1..=9_u8,
        change in 0..4_u8,
        at in any::<proptest::sample::Index>(),
        joiners in clusters(false),
    ) {
        let before = held(&Placement::new(&members, partitions, &Wanted::Copies(n)));
        let at = at.index(members.len());
        match change {
            0 if members.len() > 1 => drop(members.remove(at)),
            1 => members[at].capacity = joiners[0].capacity,
            _ => members.extend(joiners.into_iter().take(if change == 3 { 4 } else { 1 }).enumerate().map(|(i,
                joiner)| RingNode {
                id: NodeId(i as u32),
                ..joiner
            })),
        }
        for n in [n, other_n] {
            let wanted = Wanted::Copies(n);
            let after = Placement::after(&before, &members, &wanted);
            check(&after, &members, partitions, n)?;
            prop_assert_eq!(moves(&before, &after), least_moves(&before, &members, &wanted));
        }
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
    fn the_same_members_move_nothing(members in clusters(false), partitions in partition_counts(), n in 1..=5_u8) {
        let before = Placement::new(&members, partitions, &Wanted::Copies(n));
        prop_assert_eq!(Placement::after(&held(&before), &members, &Wanted::Copies(n)), before);
    }
}
