//! Where Torc 0.1.0 put each partition. It stored no placement, but computed it at each start: this is that
//! computation. The core's has come from it and gives other results, so no part is shared.

mod balance;
mod placement;
mod share;
mod spread;

use super::Member;
use spread::Topology;

/// The nodes for one partition, by their old ids.
#[derive(Debug)]
pub struct PreferenceList {
    pub replicas: Vec<u32>,
    /// Who may keep hints for them.
    pub fallbacks: Vec<u32>,
}

/// That of each partition for buckets that want `n` copies. `members` are sorted by id.
pub fn preference_lists(members: &[Member], partitions: u32, n: u8) -> Vec<PreferenceList> {
    let topology = Topology::new(members);
    let copies = usize::from(n).min(members.len());
    let replicas = placement::replicas(&topology, partitions, copies);
    // Fallbacks are the replicas of the following partitions. Going round backwards, each partition's replicas move to
    // the front; twice round, so that the last partition knows the first.
    let mut met: Vec<u32> = topology.nodes.iter().map(|node| node.id).collect();
    let mut lists = Vec::new();
    for replicas in replicas.iter().chain(&replicas).rev() {
        for &replica in replicas.iter().rev() {
            let at = met.iter().position(|&id| id == topology.nodes[replica].id);
            met[..=at.expect("every member is met")].rotate_right(1);
        }
        lists.push(PreferenceList {
            replicas: met[..copies].to_vec(),
            fallbacks: met[copies..members.len().min(2 * copies)].to_vec(),
        });
    }
    lists.reverse();
    lists.truncate(replicas.len());
    lists
}

#[cfg(test)]
mod tests {
    use twox_hash::XxHash3_64;

    use super::*;

    /// The digest is that of `Ring::preference_list` of Torc 0.1.0 for the same clusters.
    #[test]
    fn three_hundred_clusters_are_placed_as_the_old_release_placed_them() {
        let mut bytes = Vec::new();
        for case in 0..300_u32 {
            let draw = |what: u32, below: u32| {
                (XxHash3_64::oneshot(format!("{case}/{what}").as_bytes()) % u64::from(below)) as u32
            };
            let member = |at: u32| Member {
                name: format!("n{at}"),
                dc: format!("dc{}", draw(100 + at, 1 + draw(1, 3))),
                rack: format!("rack{}", draw(200 + at, 1 + draw(2, 4))),
                capacity: 1 + draw(300 + at, 1 + draw(3, 5)),
                ..Member::default()
            };
            let mut members: Vec<Member> = (0..=draw(0, 12)).map(member).collect();
            members.sort_by_key(Member::id);
            for list in preference_lists(&members, [16, 64, 100, 256][draw(4, 4) as usize], 1 + draw(5, 5) as u8) {
                bytes.extend(
                    list.replicas
                        .iter()
                        .chain(&list.fallbacks)
                        .flat_map(|id| id.to_be_bytes()),
                );
            }
        }
        assert_eq!(XxHash3_64::oneshot(&bytes), 0x5309_3761_dd1e_8fd0);
    }
}
