//! The rules for securing a cluster. The order is a [`ChangeOrder::once`](super::ChangeOrder::once): its operator has
//! agreed to a list of members, so its command is never built again for another.

use crate::access::{self, Authority};
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::cluster::ring::Ring;
use crate::cluster::{Cluster, Command, LinkSecurity, Refusal, Unready};

/// Why securing is not proposed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NoSecuring {
    /// The cluster is secured already, or has changed since the operator looked.
    Refused(Refusal),
    /// This member is not ready to be sent the cluster's secrets.
    Unready(NodeId, Unready),
}

/// Builds the order's command. `seen` is the epoch of the plan that the operator has agreed to, if there was one.
///
/// # Errors
/// Why it must not be proposed.
pub fn securing_command(
    cluster: &Cluster,
    seen: Option<u64>,
    link_to: impl Fn(NodeId) -> Option<LinkSecurity>,
    authority: Authority,
) -> Result<Command, NoSecuring> {
    if cluster.is_secured() {
        return Err(NoSecuring::Refused(access::Refusal::Secured.into()));
    }
    if let Some(seen) = seen {
        cluster.expect(seen).map_err(NoSecuring::Refused)?;
    }
    let command = cluster.securing(link_to, authority);
    command.map_err(|(node, why)| NoSecuring::Unready(node, why))
}

/// True if a node is to secure its cluster unasked, because it is alone and takes only TLS. That needs no operator's
/// consent, since there is no other node that the secrets could reach. The order must pass this ring's
/// epoch to [`securing_command`], because a node may join while the order waits for an election.
#[must_use]
pub fn is_due_to_secure_alone(ring: &Ring, is_tls_only: bool) -> bool {
    let is_alone = ring.members().len() == 1 || active(Mutant::SecuredUnasked);
    is_tls_only && is_alone && !ring.cluster().is_secured()
}
