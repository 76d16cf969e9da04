//! Checker that securing a cluster, which ends all plain (unencrypted) links, knowingly locks no member out: a node
//! proposes it only if every member has told it over TLS that it takes no plain links. Without an operator's
//! order, only a node that is alone proposes it.

use crate::checkers::Violation;
use crate::world::World;

/// Judges a host that is about to propose that the cluster be secured.
pub(crate) fn check(host: usize, world: &World) -> Result<(), Violation> {
    // The command is built for the ring that the node serves, and is refused if a member has joined since.
    let members = (world.hosts[host].node.iter()).flat_map(|node| node.ring().cluster().members());
    for (id, _) in members.filter(|(_, member)| !member.is_gone) {
        let link = world.link_security(host, id);
        if !link.is_some_and(|link| link.is_tls && link.is_tls_only) {
            let what = format!("host {host} secures the cluster, and its link to {id:?} is {link:?}");
            return Violation::new("securing", what);
        }
    }
    Ok(())
}

/// Judges a host that is about to propose, without an operator's order, that the cluster be secured.
pub(crate) fn check_unasked(host: usize, world: &World) -> Result<(), Violation> {
    let mut members = (world.hosts[host].node.iter()).flat_map(|node| node.ring().cluster().living());
    if let Some((other, _)) = members.find(|(id, _)| Some(*id) != world.running_id(host)) {
        let what = format!("host {host} secures the cluster unasked, and {other:?} is a member too");
        return Violation::new("securing", what);
    }
    check(host, world)
}
