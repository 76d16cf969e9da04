//! Causality checker: no put removes a sibling (a concurrent version of its key) that its client had not seen. Whenever
//! a store drops a value, a client must have read that value and then sent a put that may have been applied.

use torc_core::model::causality::Record;

use crate::checkers::Violation;
use crate::history::History;
use crate::history::contexts::{covers, short};
use crate::history::reads::payload_of;
use crate::world::World;
use crate::world::disk::Changed;

/// Judges one change in a store.
pub(crate) fn check(history: &History, host: usize, changed: &Changed, world: &World) -> Result<(), Violation> {
    let (Some(Record::Siblings(before)), Record::Siblings(after)) = (changed.before.as_deref(), &*changed.after) else {
        return Ok(());
    };
    for (dot, version) in &before.siblings {
        let Some(id) = payload_of(&version.payload) else {
            continue;
        };
        if after.siblings.iter().any(|sibling| sibling.0 == *dot) {
            continue;
        }
        let Some(put) = history.puts.get(id) else { continue };
        // Two replicas may each give a retried request a dot (a version's id). A merge then drops one of the two
        // versions.
        let is_repeated =
            put.request.is_some() && put.dots.iter().any(|other| other != dot && covers(&after.seen, *other));
        // A read does not show an expired value, but its context covers it, so the next put replaces it.
        if is_repeated || put.may_have_expired(world.now_us) || history.was_seen(id) {
            continue;
        }
        return Violation::new(
            "causality",
            format!(
                "host {host} dropped put {id} of {:?} ({}), which no later put had seen; it holds {:?} now",
                changed.key,
                short(*dot),
                after
                    .siblings
                    .iter()
                    .map(|sibling| (short(sibling.0), payload_of(&sibling.1.payload)))
                    .collect::<Vec<_>>()
            ),
        );
    }
    Ok(())
}
