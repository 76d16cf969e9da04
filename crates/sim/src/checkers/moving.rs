//! Homes change, and what was acknowledged does not: as soon as reads ask other homes, w of these hold it. In the end every
//! change is over.

use crate::checkers::Violation;
use crate::history::{Fate, History, KeyId};
use crate::world::membership::Standing;
use crate::world::{World, data_centres};

/// Judges a key whose homes have just changed.
pub fn check(history: &History, key: KeyId, world: &World) -> Result<(), Violation> {
    let key = &history.keys[key];
    for &id in &key.puts {
        let put = &history.puts[id];
        let is_at_homes = put.strict || world.setup.is_about_the_ring();
        let is_unharmed = key.lost_at_us.is_none_or(|at| at < put.started_us) && !put.is_void;
        if put.fate != Fate::Acknowledged || !is_at_homes || !is_unharmed || history.was_pruned(id) {
            continue;
        }
        // The same ring may have removed a home. That loss is told only after the change.
        let removed = key.homes.iter().filter(|home| world.is_removed(**home));
        let had_it = |home: &&usize| history.holds(id, world.hosts[**home].disk.believed(&key.name).map(AsRef::as_ref));
        let holders = history.holders(id, world).len() + removed.filter(had_it).count();
        let stays = |home: &&usize| world.hosts[**home].standing == Standing::Wanted;
        if holders
            < usize::from(data_centres::least(put.size, &key.homes, world.setup.dcs))
                .min(key.homes.iter().filter(stays).count())
        {
            let words = format!(
                "put {id} of {:?} was acknowledged at w={}, and of its homes {:?} only {holders} hold it",
                key.name,
                put.size.as_text(),
                key.homes
            );
            return Violation::new("moving", words);
        }
    }
    Ok(())
}

/// What keeps the ring from being at rest, in words.
#[must_use]
pub fn unrest(world: &World) -> Option<String> {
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
