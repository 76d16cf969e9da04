//! Move checker: acknowledged writes survive a *move*, which hands a partition's replica to another node. As soon as
//! reads ask the new replicas, a write quorum (w) of these hold each such write. In the end every move is over.

use crate::checkers::Violation;
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::puts::{KeyId, WriteFate};
use crate::world::membership::Standing;
use crate::world::{World, data_centres};

/// Judges a key whose replicas have just changed.
pub(crate) fn check(history: &History, key: KeyId, world: &World) -> Result<(), Violation> {
    let key = &history.keys[key];
    for &id in &key.puts {
        let put = &history.puts[id];
        let is_at_replicas = put.strict || world.setup.is_about_the_ring();
        if put.fate != WriteFate::Acknowledged || !is_at_replicas || put.is_collected {
            continue;
        }
        // The change that moved the key may also have removed one of its replicas from the cluster. The history learns
        // of that loss only after this check, so the replica still counts.
        let removed = key.replicas.iter().filter(|replica| world.is_removed(**replica));
        let had_it =
            |replica: &&usize| history.holds(id, world.hosts[**replica].disk.believed(&key.name).map(AsRef::as_ref));
        let removed_holders = removed.filter(had_it).count();
        if removed_holders > 0 {
            world.coverage.excuse(Excuse::RemovedWithSwitch);
        }
        let holders = history.holders(id, world).len() + removed_holders;
        let stays = |replica: &&usize| world.hosts[**replica].standing == Standing::Wanted;
        let w = usize::from(data_centres::least(put.size, &key.replicas, world.setup.dcs));
        if holders < w.min(key.replicas.iter().filter(stays).count())
            && !put.may_be_gone(&world.coverage)
            && !(world.coverage).grants(Excuse::LossSinceWrite, key.has_loss_since(put.started_us))
            && !world.coverage.grants(Excuse::ContextPruned, history.was_pruned(id))
        {
            let words = format!(
                "put {id} of {:?} was acknowledged at w={}, and of its replicas {:?} only {holders} hold it",
                key.name,
                put.size.as_text(),
                key.replicas
            );
            return Violation::new("moving", words);
        }
    }
    Ok(())
}

/// Describes a move or a change of members that is not over; `None` if there is none.
#[must_use]
pub(crate) fn unrest(world: &World) -> Option<String> {
    let cluster = world.ring.cluster();
    let mut parts = world
        .ring
        .places()
        .filter_map(|place| Some((place, world.ring.part(place)?)));
    if let Some((place, part)) = parts.find(|(_, part)| !part.is_at_rest()) {
        return Some(format!("{place:?} is {part:?}"));
    }
    if world.setup.has_planner() && !cluster.is_settled() {
        return Some(format!("the change is {:?}", cluster.phase()));
    }
    let mut hosts = world.hosts.iter();
    let odd = hosts.position(|host| (host.standing == Standing::Wanted) != world.ring.member(host.id).is_some());
    odd.map(|host| format!("host {host} has yet to join or to be removed"))
}
