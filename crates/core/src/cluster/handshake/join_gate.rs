//! The join gate: a member's side of the handshake. Of two members, the one with the smaller id opens the link. The
//! other one dials too while there is none, to announce its current address and to learn whether it was removed. A
//! *snapshot* is the whole cluster state, which is sent to a caller that joins or is behind; a *ring* is one version of
//! that state.

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::cluster::handshake::{Hello, Origin, Rejection, Reply, Standing, check};
use crate::cluster::{Arrival, Cluster, Command, Member, Refusal, Snapshot};
use crate::model::seal::Seals;

/// The state from which a member decides on a caller.
#[derive(Clone, Copy, Debug)]
pub struct JoinGate<'a> {
    pub id: NodeId,
    /// This node's own hello.
    pub own: &'a Hello,
    /// The cluster state as this node knows it.
    pub cluster: &'a Cluster,
    /// This node's secrets, against which a caller's fingerprint is checked.
    pub seals: &'a Seals,
}

/// What to do with a caller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JoinDecision {
    /// The connection becomes the link to this member.
    Link(NodeId),
    /// Reply with this node's hello, and close the connection.
    Note,
    /// Send the caller the snapshot: it is behind, or was removed.
    Tell,
    /// Tell the caller that it was removed, without the snapshot.
    Dismiss,
    /// The caller has a newer cluster state, and this node's state does not list it yet. This node may call it back for
    /// the snapshot.
    Ahead,
    /// The caller is a member with an empty directory: send it the snapshot.
    Admit,
    /// The caller wants to join: propose this command, and judge the caller again.
    Propose(Box<Command>),
}

/// What a member concludes from the snapshot in a reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lesson {
    /// The snapshot is old, or its sender is not to be believed.
    Nothing,
    /// The snapshot is newer than this node's cluster state.
    News,
    /// This node is no member any more.
    Removed,
}

impl JoinGate<'_> {
    /// True if this node may speak to others without TLS.
    #[must_use]
    pub fn takes_plain_links(&self) -> bool {
        !self.own.is_tls_only && !self.cluster.is_secured()
    }

    /// False if the cluster is secured and `other` still accepts links without TLS, over which it could leak secrets.
    #[must_use]
    pub fn may_share_with(&self, other: &Hello) -> bool {
        other.is_tls_only || !self.cluster.is_secured()
    }

    /// Judges a caller.
    ///
    /// # Errors
    /// Why the caller is turned away. It learns neither the cluster's id nor anything of the secret.
    pub fn judge(&self, caller: &Hello, origin: Origin) -> Result<JoinDecision, Rejection> {
        check(self.own, caller, self.seals, origin)?;
        let was_removed = caller.standing.is_some_and(|its| self.cluster.was_removed(its.node));
        if !self.may_share_with(caller) && !was_removed {
            return Err(Rejection::TakesPlain);
        }
        match caller.standing {
            Some(standing) => self.judge_member(caller, standing),
            None if caller.is_too_old_for(self.cluster) => Err(Rejection::TooOld),
            None => self.judge_joiner(&caller.member),
        }
    }

    fn judge_member(&self, caller: &Hello, standing: Standing) -> Result<JoinDecision, Rejection> {
        if standing.cluster != self.cluster.id() {
            return Err(Rejection::OtherCluster);
        }
        let is_too_old = caller.is_too_old_for(self.cluster);
        if self.cluster.was_removed(standing.node) {
            let has_secrets = self.cluster.is_secured() && !active(Mutant::RemovedGetsSnapshot);
            // A caller whose release is too old could not decode the snapshot.
            return Ok(if has_secrets || is_too_old {
                JoinDecision::Dismiss
            } else {
                JoinDecision::Tell
            });
        }
        if is_too_old {
            return Err(Rejection::TooOld);
        }
        if caller.process == self.own.process {
            return Ok(JoinDecision::Note);
        }
        if self.cluster.member(standing.node).is_none() && standing.ring > self.cluster.epoch() {
            let has_secret = self.seals.takes(caller.seals);
            return has_secret.then_some(JoinDecision::Ahead).ok_or(Rejection::OtherSecret);
        }
        let peer = self.peer(caller).ok_or(Rejection::OtherMember)?;
        Ok(match caller.to {
            Some(to) if to == self.id && peer < self.id => JoinDecision::Link(peer),
            None if standing.ring < self.cluster.epoch() => JoinDecision::Tell,
            Some(_) | None => JoinDecision::Note,
        })
    }

    fn judge_joiner(&self, member: &Member) -> Result<JoinDecision, Rejection> {
        match self.cluster.admit(member) {
            Arrival::Known(id) if id != self.id => Ok(JoinDecision::Admit),
            Arrival::New(command) => Ok(JoinDecision::Propose(Box::new(command))),
            Arrival::Known(_) | Arrival::Refused(Refusal::NameTaken) => {
                let holder = self.cluster.members().find(|(_, other)| other.name == member.name);
                let address = holder.map_or("", |(_, holder)| &holder.address);
                Err(Rejection::NameTaken(member.name.to_string(), address.to_owned()))
            }
            Arrival::Refused(_) => Err(Rejection::Invalid),
        }
    }

    /// The id of the hello's sender, if that is another current member of this cluster.
    #[must_use]
    pub fn peer(&self, hello: &Hello) -> Option<NodeId> {
        let Standing { cluster, node, .. } = hello.standing?;
        let member = self.cluster.member(node).filter(|member| !member.is_gone)?;
        (cluster == self.cluster.id() && node != self.id && member.name == hello.member.name).then_some(node)
    }

    /// Judges the snapshot of a node that this one has called.
    #[must_use]
    pub fn learn(&self, teller: &Hello, snapshot: &Snapshot) -> Lesson {
        if !self.believes(teller) || snapshot.cluster.id() != self.cluster.id() {
            Lesson::Nothing
        } else if snapshot.cluster.was_removed(self.id) {
            Lesson::Removed
        } else if snapshot.cluster.epoch() > self.cluster.epoch() && snapshot.cluster.member(self.id).is_some() {
            Lesson::News
        } else {
            Lesson::Nothing
        }
    }

    /// Whether to believe a node that this one has called, if it says that this one was removed.
    #[must_use]
    pub fn believes(&self, teller: &Hello) -> bool {
        // If both sides of a network cut have founded the cluster group anew (a rescue), each has removed the other.
        // Neither side may stop the other's nodes, so a removed node is not believed.
        let has_a_say = |its: Standing| its.cluster == self.cluster.id() && !self.cluster.was_removed(its.node);
        teller.standing.is_some_and(has_a_say)
    }

    /// True if this node is its cluster's only member.
    #[must_use]
    pub fn is_alone(&self) -> bool {
        self.cluster
            .members()
            .all(|(id, member)| id == self.id || member.is_gone)
    }

    /// The address of `join` that keeps this node from serving. A node that is alone while such an address answers for
    /// another cluster was meant to be in that one, and would grant its locks a second time. A cluster of several
    /// members is no such slip, and must not stop for one stale address.
    ///
    /// `round` has each address with its reply, if any. `earlier` has answered for another cluster before, and counts
    /// until it answers otherwise.
    #[must_use]
    pub fn other_cluster<'r>(&self, round: &'r [(String, Option<Reply>)], earlier: Option<&str>) -> Option<&'r str> {
        // A node without a cluster never refuses, and this node's cluster has no other member that could.
        let is_of_other = |(address, reply): &&(String, Option<Reply>)| match reply {
            Some(reply) => matches!(reply, Reply::Refused(_)),
            None => earlier == Some(address.as_str()),
        };
        let (address, _) = round.iter().find(is_of_other)?;
        self.is_alone().then_some(address.as_str())
    }

    /// True if this node is leaving and no partition needs it. Only then is its removal an orderly end.
    #[must_use]
    pub fn has_handed_over(&self) -> bool {
        let is_leaving = self.cluster.member(self.id).is_some_and(Member::is_leaving);
        is_leaving && !self.cluster.parts().any(|part| part.names(self.id))
    }
}
