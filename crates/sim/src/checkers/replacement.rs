//! Replacement checker: a replica on a restored disk deletes no record before its replacement is durable. So it never
//! deletes one that all other replicas hold, since that record is its own replacement.

use std::sync::Arc;

use torc_core::model::bucket::StorageClass;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;

use crate::checkers::Violation;
use crate::world::World;

/// Judges a record that a host has removed because its disk is an older copy.
pub(crate) fn check(host: usize, name: &RecordKey, record: &Arc<Record>, world: &World) -> Result<(), Violation> {
    let replicas = world.ring.replicas(world.ring.partitions().place_of(name));
    let hosts = Vec::from_iter(replicas.iter().map(|replica| world.index_of(replica.node)));
    let is_on_disk = (world.catalog.bucket(name.bucket())).is_some_and(|bucket| bucket.storage == StorageClass::Disk);
    let holds = |other: &usize| *other == host || world.believed(*other, name) == Some(record);
    if !is_on_disk || hosts.len() < 2 || !hosts.contains(&host) || !hosts.iter().all(holds) {
        return Ok(());
    }
    let what = format!("host {host} deletes {name:?} from its old disk, although all other replicas hold that record");
    Violation::new("replacement", what)
}
