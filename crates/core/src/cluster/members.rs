//! Cluster membership: joining, describing and removing members. An id is never reused, so a removed member never
//! returns.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::id::NodeId;
use crate::base::limits::{CLUSTER_MEMBERS_MAX, MEMBER_TEXT_BYTES_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Wall;
use crate::cluster::{Answer, Cluster, Command, Refusal, Upgrade};
use crate::model::quorum::DcId;

/// What becomes of a node that comes with an empty directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Arrival {
    /// A member has its name and its address: it asks a second time, or has lost its disk and will rebuild its
    /// replicas.
    Known(NodeId),
    /// This command makes it a member.
    New(Command),
    /// The node can't become a member.
    Refused(Refusal),
}

/// One node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// Its name, which no other member has.
    pub name: Arc<str>,
    /// Where others reach it: its host and base port.
    pub address: Arc<str>,
    /// Its data centre's name.
    pub dc: Arc<str>,
    /// Its rack's name.
    pub rack: Arc<str>,
    /// The machine that it shares with other members; see [`Member::machine`].
    pub machine: Option<Arc<str>>,
    /// Its share of the load, relative to the others. With 0 it is to hold nothing, so a leaving node hands over all
    /// that it has.
    pub capacity: u32,
    /// The feature flags of its release.
    pub features: u64,
    /// It was removed, and is listed only until no partition names it.
    pub is_gone: bool,
}

impl Member {
    /// A member of this name that has the defaults of the configuration, and its name for an address.
    #[must_use]
    pub fn named(name: &str) -> Self {
        Self {
            name: name.into(),
            address: name.into(),
            dc: "dc1".into(),
            rack: "rack1".into(),
            machine: None,
            capacity: 1,
            features: 0,
            is_gone: false,
        }
    }

    /// Whether it may be a replica or a fallback.
    #[must_use]
    pub fn may_hold(&self) -> bool {
        self.capacity > 0 && !self.is_gone
    }

    fn is_valid(&self) -> bool {
        let texts = [&self.name, &self.address, &self.dc, &self.rack, self.machine()];
        let is_text = |text: &&Arc<str>| (1..=MEMBER_TEXT_BYTES_MAX).contains(&text.len());
        texts.iter().all(is_text) && !self.is_gone
    }
}

impl Cluster {
    /// All members, by id.
    pub fn members(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members.iter().map(|(id, member)| (*id, member))
    }

    /// The members that were not removed.
    pub fn living(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members().filter(|(_, member)| !member.is_gone)
    }

    /// The member with this id. One that was removed is there as long as a partition names it.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// The member of this name, unless it was removed.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<NodeId> {
        let found = self
            .members()
            .find(|(_, member)| *member.name == *name && !member.is_gone);
        found.map(|(id, _)| id)
    }

    /// True if this was a member, and is none any more.
    #[must_use]
    pub fn was_removed(&self, id: NodeId) -> bool {
        id.0 <= self.last_node && self.member(id).is_none_or(|member| member.is_gone)
    }

    /// The number of a member's data centre, which never changes.
    #[must_use]
    pub fn dc_of(&self, member: &Member) -> DcId {
        DcId(self.dcs.iter().take_while(|dc| **dc != member.dc).count() as u16)
    }

    /// For each data centre, how many of its members may hold replicas.
    pub(super) fn holders(&self) -> BTreeMap<&str, usize> {
        let mut sizes = BTreeMap::new();
        for member in self.members.values().filter(|member| member.may_hold()) {
            *sizes.entry(&*member.dc).or_default() += 1;
        }
        sizes
    }

    /// Decides what becomes of a node that comes with an empty directory.
    #[must_use]
    pub fn admit(&self, member: &Member) -> Arrival {
        if let Err(refusal) = self.check(member) {
            return Arrival::Refused(refusal);
        }
        match self.named(&member.name) {
            Some(id) if self.members[&id].address == member.address || active(Mutant::NameTaken) => Arrival::Known(id),
            Some(_) => Arrival::Refused(Refusal::NameTaken),
            None if self.members.len().max(self.dcs.len()) >= CLUSTER_MEMBERS_MAX => Arrival::Refused(Refusal::Invalid),
            None => Arrival::New(Command::Join(NodeId(self.last_node + 1), member.clone())),
        }
    }

    /// Adds a member. A node repeats its request until it hears that it is one, so only the first request counts.
    pub(super) fn join(&mut self, id: NodeId, member: Member) -> Result<Answer, Refusal> {
        match self.admit(&member) {
            Arrival::Known(_) => Err(Refusal::Stale),
            Arrival::Refused(refusal) => Err(refusal),
            Arrival::New(_) if id.0 != self.last_node + 1 && !active(Mutant::JoinIdUnchecked) => Err(Refusal::Stale),
            Arrival::New(_) => {
                self.add_member(member);
                self.raise_features();
                Ok(Answer::Done)
            }
        }
    }

    pub(super) fn add_member(&mut self, member: Member) {
        if !self.dcs.contains(&member.dc) {
            self.dcs.push(member.dc.clone());
        }
        self.want_plan();
        self.last_node += 1;
        self.members.insert(NodeId(self.last_node), member);
    }

    fn check(&self, member: &Member) -> Result<(), Refusal> {
        if !member.is_valid() {
            Err(Refusal::Invalid)
        } else if self.features & !member.features != 0 {
            Err(Refusal::TooOld)
        } else {
            Ok(())
        }
    }

    /// What the node `id` proposes next, so that the cluster state agrees with its configuration: `own`, and the
    /// setting `upgrade_hold`.
    #[must_use]
    pub fn own_proposal(&self, id: NodeId, own: &Member, upgrade_hold: bool, now: Wall) -> Option<Command> {
        let proposal = self.to_end_earlier_hold();
        let proposal = proposal.or_else(|| self.to_describe(id, own, upgrade_hold));
        proposal.or_else(|| self.to_maintain_marker(upgrade_hold, now))
    }

    /// What a node proposes if the cluster knows it by another address, machine or release.
    pub(crate) fn to_describe(&self, id: NodeId, own: &Member, upgrade_hold: bool) -> Option<Command> {
        let known = self.member(id).filter(|known| !known.is_gone)?;
        let mut member = Member {
            address: own.address.clone(),
            machine: own.machine.clone(),
            features: own.features,
            ..known.clone()
        };
        if matches!(self.upgrade(upgrade_hold), Upgrade::Held { .. }) && !active(Mutant::HoldIgnored) {
            member = member.held();
        }
        let expected = self.epoch;
        (member != *known).then_some(Command::Describe { expected, id, member })
    }

    pub(super) fn describe(&mut self, id: NodeId, member: Member) -> Result<Answer, Refusal> {
        self.check(&member)?;
        let known = self.members.get(&id).ok_or(Refusal::Unknown)?;
        let is_same = !known.is_gone && known.name == member.name && known.dc == member.dc && known.rack == member.rack;
        if !is_same {
            return Err(Refusal::Invalid);
        }
        if known.machine() != member.machine() && !active(Mutant::MachineUnplanned) {
            self.want_plan();
        }
        self.set_capacity(id, member.capacity)?;
        self.members.insert(id, member);
        self.raise_features();
        Ok(Answer::Done)
    }

    /// Turns on the features that all members have.
    pub(super) fn raise_features(&mut self) {
        let present = self.members.values().filter(|member| !member.is_gone);
        self.features |= present
            .map(|member| member.features)
            .reduce(|all, one| all & one)
            .unwrap_or(0);
    }

    pub(super) fn remove(&mut self, index: u64, ids: &[NodeId]) -> Result<Answer, Refusal> {
        if ids.iter().any(|id| self.member(*id).is_none()) {
            return Err(Refusal::Unknown);
        }
        self.mark_gone(index, ids);
        Ok(Answer::Done)
    }

    /// Marks members as removed, all in one step: whether a partition keeps a replica must not depend on their order.
    pub(super) fn mark_gone(&mut self, index: u64, ids: &[NodeId]) {
        for &id in ids {
            if !self.was_removed(id) {
                self.want_plan();
            }
            self.members.entry(id).and_modify(|member| member.is_gone = true);
        }
        self.raise_features();
        // The clone serves only to look up who was removed, which does not change below.
        let marked = self.clone();
        for &id in ids {
            self.change_parts(index, |part| part.forget(id, marked.is_orphan(part)));
        }
    }

    /// Forgets removed members once no partition names them. Until then they stay listed, so that other nodes know
    /// which replicas will never answer.
    pub(super) fn forget_gone(&mut self, index: u64) {
        let gone = self.members().filter(|(_, member)| member.is_gone);
        for id in gone.map(|(id, _)| id).collect::<Vec<_>>() {
            // A removed node will never report that it has cleaned up.
            self.change_parts(index, |part| part.former.retain(|former| *former != id));
            let mut parts = self.placements.values().flat_map(|placement| &placement.parts);
            if !parts.any(|part| part.names(id)) {
                self.members.remove(&id);
            }
        }
    }
}
