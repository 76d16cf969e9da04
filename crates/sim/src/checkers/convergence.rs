//! Convergence checker: once faults and clients have stopped, each record is on exactly its replicas, as the same
//! bytes. After every key was read at all replicas, nothing is damaged.

use std::collections::BTreeSet;

use torc_core::model::causality::codec;
use torc_core::model::key::RecordKey;

use crate::checkers::Violation;
use crate::history::History;
use crate::world::World;

/// Judges a cluster whose every key was read.
pub(crate) fn check_repaired(history: &History, world: &World) -> Result<(), Violation> {
    for key in &history.keys {
        if let Some(replica) = key
            .replicas
            .iter()
            .find(|&&replica| world.hosts[replica].disk.is_damaged(&key.name))
        {
            let words = format!("{:?} is damaged at host {replica} after it was read", key.name);
            return Violation::new("convergence", words);
        }
    }
    check(world)
}

/// Judges a cluster that has come to rest.
pub(crate) fn check(world: &World) -> Result<(), Violation> {
    let names: BTreeSet<RecordKey> = world.hosts.iter().flat_map(|host| host.disk.all_names()).collect();
    for name in names {
        let replicas = world.ring.replicas(world.ring.partitions().place_of(&name));
        let replicas: Vec<usize> = replicas.iter().map(|replica| world.index_of(replica.node)).collect();
        are_equal(&name, &replicas, world)?;
    }
    Ok(())
}

fn are_equal(name: &RecordKey, replicas: &[usize], world: &World) -> Result<(), Violation> {
    let others = (0..world.hosts.len()).filter(|host| !replicas.contains(host));
    if let Some(other) = others.into_iter().find(|host| world.current(*host, name).is_some()) {
        let words = format!("host {other} holds {name:?}, whose replicas are {replicas:?}");
        return Violation::new("convergence", words);
    }
    let mut first: Option<(usize, Vec<u8>)> = None;
    // No node knows of a damaged record until it is read or scrubbed.
    let readable = |replica: &&usize| !world.hosts[**replica].disk.is_damaged(name);
    for &replica in replicas.iter().filter(readable) {
        let bytes = world
            .current(replica, name)
            .map_or_else(Vec::new, |record| codec::encode(record));
        match &first {
            None => first = Some((replica, bytes)),
            Some((other, expected)) if *expected != bytes => {
                return Violation::new(
                    "convergence",
                    format!(
                        "hosts {other} and {replica} hold different records of {name:?}:\n  {:?}\n  {:?}",
                        world.current(*other, name),
                        world.current(replica, name)
                    ),
                );
            }
            Some(_) => {}
        }
    }
    Ok(())
}
