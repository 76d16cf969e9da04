//! Acknowledged means there: when a put is answered, w homes have said that they hold it durably (in buffered and memory
//! buckets: that they applied it), and what they said is so as far as their disks can be believed. Unless the put was
//! strict, a node that keeps it durably for a home stands in for that home. Where a quorum counts by data centre, so does this.

use std::collections::BTreeSet;

use crate::checkers::Violation;
use crate::history::{History, PutId};
use crate::world::{World, data_centres};

/// Judges a put that the host `asked` has just acknowledged. If it was a part of a batch, `part_n` is the n that its answer names.
pub fn check(history: &History, id: PutId, asked: usize, part_n: Option<u8>, world: &World) -> Result<(), Violation> {
    let put = &history.puts[id];
    let key = &history.keys[put.key];
    if key.lost_at_us.is_some_and(|at| at >= put.started_us) {
        return Ok(());
    }
    let held = |home: usize| {
        let disk = &world.hosts[home].disk;
        disk.is_damaged(&key.name) || history.holds(id, world.vouched_for(home, &key.name).map(AsRef::as_ref))
    };
    // What was replaced and pruned before its client heard of it does not show any more.
    if history.was_pruned(id) {
        return Ok(());
    }
    let dcs = world.setup.dcs;
    // Any home that took part would have refused an old ring. Without one, nobody can tell a node that the key has more homes now.
    let is_without_homes = !put.strict && !key.homes.iter().any(|home| held(*home));
    let known = key
        .homes_known_to(asked, world)
        .filter(|known| is_without_homes && known.len() < key.homes.len());
    // A batch is answered when its last part ends. This part may have ended before the key got more homes.
    let mut grown = key.grown.iter().filter(|grown| grown.0 >= put.started_us);
    let then = grown
        .find(|grown| Some(grown.1.len() as u8) == part_n)
        .map(|grown| &grown.1);
    let asks = data_centres::asks(put.size, then.or(known.as_ref()).unwrap_or(&key.homes), asked, dcs);
    if asks.is_empty() {
        let what = format!(
            "put {id} of {:?} was acknowledged by host {asked}, where no copy is",
            key.name
        );
        return Violation::new("acknowledged", what);
    }
    for (dc, count) in asks {
        let is_there = |host: &usize| dc.is_none_or(|dc| data_centres::dc_of(*host, dcs) == dc);
        // By the end of such a batch the key may have fewer homes than the part needed. Then each of them must hold it.
        let left = key.homes.iter().filter(|home| is_there(home)).count() as u8;
        let count = if then.is_some() { count.min(left) } else { count };
        let homes = key.homes.iter().filter(|home| is_there(home) && held(**home)).count();
        // By data centre, who stands in counts for a home of its own alone.
        let fallbacks = history.keepers_for(id, world, |home| is_there(&home));
        // By the end of a batch a fallback for a removed home may have handed the put to the others.
        let earlier = key
            .handed_over
            .iter()
            .filter(|(host, hint)| !key.homes.contains(host) && history.holds(id, Some(hint)));
        let fallbacks = BTreeSet::from_iter(fallbacks.chain(earlier.map(|hint| hint.0)));
        let holders = homes + fallbacks.iter().filter(|host| !put.strict && is_there(host)).count();
        if holders < usize::from(count) {
            return Violation::new(
                "acknowledged",
                format!(
                    "put {id} of {:?} was acknowledged by host {asked} at w={} but {holders} nodes hold it, of {dc:?} where \
                     {count} should",
                    key.name,
                    put.size.as_text()
                ),
            );
        }
    }
    Ok(())
}
