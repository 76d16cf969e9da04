//! Context monotonicity checker. A record's causal *context* says which writes it has seen, with an entry for each
//! *actor* (author). A node becomes a new actor, with a new *actor epoch*, after each crash.
//!
//! A context never shrinks, with two exceptions. A client's put may *prune* it: drop the entries of actors that have no
//! sibling (stored version) in the record. The node must report that. And a record that all replicas hold may be
//! *folded*: it loses the entries of finished actor epochs, when nothing that they replaced is left anywhere.

use std::collections::BTreeSet;

use torc_core::base::id::ActorId;
use torc_core::model::causality::{Context, Dot, Payload, Record, SiblingsRecord};
use torc_core::node::Node;

use crate::checkers::Violation;
use crate::checkers::tombstone_gc::{may_hold_replaced, may_keep_replaced};
use crate::history::History;
use crate::history::contexts::{covers, short};
use crate::history::puts::KeyId;
use crate::world::World;
use crate::world::disk::Changed;

/// How a record's context shrank.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Forgot {
    Nothing,
    /// A put has dropped some entries.
    Pruned,
    /// Entries of finished actor epochs were dropped without a put.
    Folded,
}

/// Judges one change in a store.
pub(crate) fn check(history: &History, host: usize, changed: &Changed, world: &World) -> Result<Forgot, Violation> {
    let Record::Siblings(after) = &*changed.after else {
        return Ok(Forgot::Nothing);
    };
    if let Some((dot, _)) = after.siblings.iter().find(|sibling| !covers(&after.seen, sibling.0)) {
        let words = format!(
            "host {host} holds {} of {:?} and has not seen it",
            short(*dot),
            changed.key
        );
        return Violation::new("forgetting", words);
    }
    let (Some(key), Some(Record::Siblings(before))) = (history.key_of(&changed.key), changed.before.as_deref()) else {
        return Ok(Forgot::Nothing);
    };
    let gone: BTreeSet<ActorId> = actors(&before.seen)
        .filter(|actor| actors(&after.seen).all(|kept| kept != *actor))
        .collect();
    if let Some(dot) = tops(&before.seen).find(|dot| !gone.contains(&dot.actor) && !covers(&after.seen, *dot)) {
        let words = format!("host {host} has forgotten {} of {:?}", short(dot), changed.key);
        return Violation::new("forgetting", words);
    }
    if gone.is_empty() {
        return Ok(Forgot::Nothing);
    }
    let is_put = after.siblings.iter().any(|sibling| !covers(&before.seen, sibling.0));
    if is_put {
        check_pruned(history, key, host, &gone)?;
        return Ok(Forgot::Pruned);
    }
    check_folded(history, key, host, (before, after), &gone, world)?;
    Ok(Forgot::Folded)
}

fn check_pruned(history: &History, key: KeyId, host: usize, gone: &BTreeSet<ActorId>) -> Result<(), Violation> {
    let key = &history.keys[key];
    let silent = gone.iter().find(|actor| !key.pruned.contains(&(host, **actor)));
    let Some(actor) = silent else { return Ok(()) };
    let words = format!(
        "host {host} has forgotten {actor:?} of {:?} in a put and told nobody",
        key.name
    );
    Violation::new("forgetting", words)
}

fn check_folded(
    history: &History,
    key: KeyId,
    host: usize,
    (before, after): (&SiblingsRecord, &SiblingsRecord),
    gone: &BTreeSet<ActorId>,
    world: &World,
) -> Result<(), Violation> {
    let key = &history.keys[key];
    let has_grown = tops(&after.seen).any(|dot| !covers(&before.seen, dot));
    if before.siblings != after.siblings || has_grown {
        let words = format!("host {host} has forgotten {gone:?} of {:?} in a merge", key.name);
        return Violation::new("forgetting", words);
    }
    for actor in gone {
        let node = world.hosts[world.index_of(actor.node)].node.as_ref();
        if node.map(Node::actor_epoch) == Some(actor.actor_epoch) {
            let words = format!(
                "host {host} has forgotten {actor:?} of {:?}, which is still in use",
                key.name
            );
            return Violation::new("forgetting", words);
        }
    }
    let revives = |record: &Record| match record {
        Record::Siblings(old) => old
            .siblings
            .iter()
            .any(|(dot, version)| gone.contains(&dot.actor) && matches!(version.payload, Payload::Value(_))),
        Record::Lww(_) => false,
    };
    for &replica in &key.replicas {
        if let Some(held) = world.current(replica, &key.name).filter(|held| revives(held))
            && !may_hold_replaced(key, replica, held, world)
        {
            let words = format!(
                "host {host} has forgotten {gone:?} of {:?}, of which replica {replica} still holds {held:?}",
                key.name
            );
            return Violation::new("forgetting", words);
        }
    }
    for &keeper in &key.fallbacks {
        if let Some(kept) = world.kept(keeper, &key.name).find(|kept| revives(kept))
            && !may_keep_replaced(key, keeper, world)
        {
            let words = format!(
                "host {host} has forgotten {gone:?} of {:?}, of which host {keeper} still keeps {kept:?} for a replica",
                key.name
            );
            return Violation::new("forgetting", words);
        }
    }
    Ok(())
}

fn actors(seen: &Context) -> impl Iterator<Item = ActorId> + '_ {
    tops(seen).map(|dot| dot.actor)
}

/// The highest dot (id of a write) of each actor in a context's version vector, and the context's single dots.
fn tops(seen: &Context) -> impl Iterator<Item = Dot> + '_ {
    let vector = seen.vector().iter().map(|&(actor, counter)| Dot { actor, counter });
    vector.chain(seen.dots().iter().copied())
}
