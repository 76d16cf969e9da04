//! Checker that nodes agree on the users: one *revision* (version of the access settings) has the same users, keys,
//! grants and certificate authorities at every node. After the faults have stopped the cluster is secured, and every
//! host is a member that has the newest revision.

use std::collections::BTreeMap;

use torc_core::access::Access;

use crate::checkers::Violation;
use crate::world::World;

#[derive(Debug, Default)]
pub(crate) struct Users {
    /// Each revision, as it was first seen.
    seen: BTreeMap<u64, Access>,
}

impl Users {
    /// Checks the users that a host has now.
    pub(crate) fn check(&mut self, host: usize, access: Option<&Access>) -> Result<(), Violation> {
        let Some(access) = access else { return Ok(()) };
        let first = self.seen.entry(access.revision()).or_insert_with(|| access.clone());
        if first != access {
            return Violation::new(
                "users",
                format!("host {host} has {access:?}, and another had {first:?}"),
            );
        }
        Ok(())
    }
}

pub(crate) fn check_rest(world: &World) -> Result<(), Violation> {
    let Some(newest) = world.ring.cluster().access() else {
        return Violation::new("users", "the cluster can't be secured".into());
    };
    for host in 0..world.hosts.len() {
        let access = world.cluster_at(host).and_then(|cluster| cluster.access());
        if access != Some(newest) {
            let has = access.map(|access| access.revision());
            let newest = newest.revision();
            return Violation::new("users", format!("host {host} stays at revision {has:?}, not {newest}"));
        }
    }
    Ok(())
}
