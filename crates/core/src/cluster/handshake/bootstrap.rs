//! Bootstrap of a node that has no cluster. It calls all its seed addresses, round after round, until a member admits
//! it or it may found a cluster.
//!
//! A node *follows* the process that answers at the first address of its list. A node founds only if it is that process
//! itself and all others on its list follow it. So lists that differ never make two clusters with a common member, and
//! a first node that has lost its disk founds nothing while another one knows the cluster or is silent.
//!
//! Nor does a node found once a cluster's member has called it in search of a peer: it calls that *seeker* like a seed.

use crate::base::id::NodeId;
use crate::cluster::handshake::{Hello, Origin, Reply, check, is_valid};
use crate::cluster::{Arrival, Member, Snapshot};
use crate::model::seal::Seals;

#[derive(Debug)]
pub struct Bootstrap {
    own: Hello,
    /// The [`Hello::process`] of the node that this one follows, once that has answered.
    follows: Option<u64>,
    seeker: Option<Member>,
}

/// What a node without a cluster does after a round of calls to its seeds.
#[derive(Clone, PartialEq, Debug)]
pub enum Next {
    /// The node was admitted: it joins the snapshot's cluster under this id.
    Join(NodeId, Box<Snapshot>),
    /// The node founds a cluster of these members, and is the first of them.
    Found(Vec<Member>),
    /// The node calls its seeds again. The text says what it waits for.
    Wait(String),
    /// The node was refused, and stops trying. The text says why.
    GiveUp(String),
}

impl Bootstrap {
    #[must_use]
    pub fn new(own: Hello) -> Self {
        Self {
            own,
            follows: None,
            seeker: None,
        }
    }

    /// The reply to a caller while this node has no cluster. It never refuses for good: without a cluster, nothing says
    /// which of the two nodes is misconfigured.
    pub fn reply(&mut self, caller: &Hello, seals: &Seals, origin: Origin) -> Reply {
        match check(&self.own, caller, seals, origin) {
            Err(rejection) => Reply::Wait(rejection.to_string()),
            Ok(()) if caller.standing.is_some() => {
                if caller.to.is_some() && seals.takes(caller.seals) {
                    self.seeker = Some(caller.member.clone());
                }
                Reply::Wait("it has not joined yet".into())
            }
            Ok(()) => Reply::NoCluster(self.own.clone(), self.follows),
        }
    }

    /// The last cluster member that has called this address in search of a peer. It is to be called after the seeds.
    #[must_use]
    pub fn seeker(&self) -> Option<&Member> {
        self.seeker.as_ref()
    }

    /// If a reply admits this node: the node's id, and the snapshot that lists it.
    #[must_use]
    pub fn admission<'a>(&self, reply: &'a Reply) -> Option<(NodeId, &'a Snapshot)> {
        let Reply::Snapshot(_, snapshot) = reply else {
            return None;
        };
        match snapshot.cluster.admit(&self.own.member) {
            Arrival::Known(id) => Some((id, snapshot)),
            Arrival::New(_) | Arrival::Refused(_) => None,
        }
    }

    /// Decides what follows a round of calls. `round` has each address in the order of the seed list, with its reply or
    /// with the reason why there is none.
    pub fn on_round(&mut self, round: &[(String, Result<Reply, String>)]) -> Next {
        let replies = || {
            round
                .iter()
                .filter_map(|(address, reply)| Some((address, reply.as_ref().ok()?)))
        };
        if let Some((id, snapshot)) = replies().find_map(|(_, reply)| self.admission(reply)) {
            return Next::Join(id, Box::new(snapshot.clone()));
        }
        self.follows = match round.first() {
            Some((_, Ok(Reply::NoCluster(first, _)))) => Some(first.process),
            Some(_) => None,
            None => Some(self.own.process),
        };
        // A refusal is not final while another seed says to wait: that member may have proposed this node already.
        let has_hope = replies().any(|(_, reply)| matches!(reply, Reply::Wait(_)));
        for (address, reply) in replies() {
            if let (Reply::Refused(why), false) = (reply, has_hope) {
                return Next::GiveUp(format!("{address} refuses this node: {why}"));
            }
        }
        let mut founders = vec![&self.own];
        let mut waits = Vec::new();
        for (address, reply) in round {
            if let Err(why) = self.count(reply, &mut founders) {
                waits.push(format!("{address}: {why}"));
            }
        }
        if let Some(Member { name, .. }) = &self.seeker {
            waits.push(format!("'{name}', whose cluster has a member at this node's address"));
        }
        if waits.is_empty() {
            Next::Found(founders.iter().map(|hello| hello.member.clone()).collect())
        } else {
            Next::Wait(waits.join("; "))
        }
    }

    /// Adds the node that sent `reply` to the founders, or says why this node can't found a cluster with it.
    fn count<'a>(&self, reply: &'a Result<Reply, String>, founders: &mut Vec<&'a Hello>) -> Result<(), String> {
        let (hello, follows) = match reply {
            Ok(Reply::NoCluster(hello, follows)) if is_valid(&hello.member) => (hello, *follows),
            Ok(Reply::Wait(why) | Reply::Refused(why)) | Err(why) => return Err(why.clone()),
            Ok(Reply::Linked(_) | Reply::Noted(_) | Reply::Snapshot(..) | Reply::Removed(_) | Reply::NoCluster(..)) => {
                return Err("its answer does not fit the question".into());
            }
        };
        if founders.iter().any(|other| other.process == hello.process) {
            return Ok(());
        }
        if self.follows != Some(self.own.process) {
            return Err("it has no cluster yet".into());
        }
        if follows != self.follows {
            return Err(
                "it has not called this node as the first of its `join` yet (if that lasts, see that all have \
                the same list)"
                    .into(),
            );
        }
        if let Some(other) = founders.iter().find(|other| other.member.name == hello.member.name) {
            let Member { name, address, .. } = &other.member;
            return Err(format!(
                "it is called '{name}', like the node at {address} (each needs its own --name)"
            ));
        }
        founders.push(hello);
        Ok(())
    }
}
