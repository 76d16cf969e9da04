//! The replica status poll, for leader discovery, bootstrap and rescue. From the statuses that a group's nodes report,
//! decides who leads, who founds the group, and who founds it anew after a majority is lost. The cluster group commits
//! each founding, so there is one at a time. Each begins a new *era* of the group. A *member id* is a node's identity
//! in Raft.

use std::collections::BTreeMap;

use crate::base::id::{GroupId, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::{self, Part, Replicas};
use crate::consistent::calls::Leader;
use crate::consistent::placement::part_of;
use crate::protocol::consistent::Status;
use crate::raft::MemberId;
use crate::site::Site;

/// A founding uses no status older than this, in milliseconds.
const FRESH_MS: u64 = 2_000;

/// How a group that has lost its majority can go on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rescue {
    /// To be proposed to the cluster group.
    pub command: cluster::Command,
    /// The group goes on with the log and the records of this node.
    pub survivor: NodeId,
    /// The survivor's last entry. Later ones are lost.
    pub last: u64,
    /// False if the survivor also lacks some records.
    pub is_caught_up: bool,
}

/// Why a group is not rescued.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NoRescue {
    /// The group was never founded, or it can go on by itself.
    #[error("a majority of its voters is not lost: start those that are down")]
    NotNeeded,
    /// This node has not reported its status, and may have the longest log.
    #[error("a node that may have its data has not answered: start it, or remove it with `torc cluster remove`")]
    Unheard(NodeId),
}

#[derive(Debug, Default)]
pub(crate) struct StatusPoll {
    heard: BTreeMap<NodeId, (Status, Time)>,
}

/// The cluster members that may have a log of this partition's group.
pub(crate) fn holders(part: &Part, site: &Site) -> Replicas {
    let mut nodes: Replicas = [
        part.replicas.clone(),
        part.next_replicas(),
        part.wanted(),
        part.former.clone(),
    ]
    .into_iter()
    .flatten()
    .collect();
    nodes.retain(|node| *node == site.id || site.peers.is_known(*node));
    nodes.sort_unstable();
    nodes.dedup();
    nodes
}

impl StatusPoll {
    pub(crate) fn record(&mut self, node: NodeId, status: Status, now: Time) {
        self.heard.insert(node, (status, now));
    }

    pub(crate) fn forget(&mut self, node: NodeId) {
        self.heard.remove(&node);
    }

    /// The most recent leader among the other nodes that claim to lead.
    pub(crate) fn leader(&self, own: NodeId) -> Option<Leader> {
        let leaders = self
            .heard
            .iter()
            .filter(|(node, (status, _))| status.is_leading && **node != own);
        leaders
            .map(|(node, (status, _))| Leader {
                era: status.era,
                term: status.term,
                node: *node,
            })
            .max()
    }

    /// The voters according to the longest log.
    pub(crate) fn voters(&self) -> &[MemberId] {
        let longest = self.heard.values().max_by_key(|(status, _)| (status.era, status.last));
        longest.map_or(&[], |(status, _)| &status.voters)
    }

    /// True if a node has reported a log of this era or a later one.
    pub(crate) fn knows_era(&self, era: u64) -> bool {
        let mut statuses = self.heard.values();
        statuses.any(|(status, _)| status.era >= era && !status.voters.is_empty())
    }

    /// True if a node has just reported that it leads but lacks records, and so cannot serve.
    pub(crate) fn leads_without_records(&self, node: NodeId, now: Time) -> bool {
        self.fresh(node, now)
            .is_some_and(|status| status.is_leading && status.start.is_none())
    }

    fn fresh(&self, node: NodeId, now: Time) -> Option<&Status> {
        let (status, at) = self.heard.get(&node)?;
        (now < at.plus_ms(FRESH_MS)).then_some(status)
    }

    /// The command that founds the group, once the replicas have member ids: all of them, or a majority if `is_late`.
    ///
    /// A new group that takes over keys in a split waits for all replicas: in their old group those keys survive the
    /// loss of a node, and with only two voters they would not.
    pub(crate) fn founding(&self, group: GroupId, is_late: bool, site: &Site) -> Option<cluster::Command> {
        let mut replicas = part_of(group, site)?.replicas.clone();
        replicas.retain(|node| *node == site.id || site.peers.is_known(*node));
        let voters: Vec<MemberId> = replicas
            .iter()
            .filter_map(|node| self.fresh(*node, site.now.time)?.member_id)
            .collect();
        let takes_keys = site.routing.ring().cluster().takes_over_keys(group) && !active(Mutant::ChildLacksVoter);
        let needed = if is_late && !takes_keys {
            replicas.len() / 2 + 1
        } else {
            replicas.len().max(1)
        };
        (voters.len() >= needed).then_some(cluster::Command::Found {
            group,
            after: 0,
            voters,
        })
    }

    pub(crate) fn rescue(&self, group: GroupId, site: &Site) -> Result<Rescue, NoRescue> {
        let descriptor = site.routing.ring().cluster().descriptor(group);
        let (descriptor, part) = descriptor.zip(part_of(group, site)).ok_or(NoRescue::NotNeeded)?;
        let holders = holders(part, site);
        // A member that an earlier rescue has passed over keeps its log of the old era until the survivor serves.
        let is_superseded = |status: &Status| {
            let is_passed_over = status.member_id.is_some_and(|id| !descriptor.voters.contains(&id));
            status.era < descriptor.era && status.last.index > 0 && is_passed_over
        };
        let fresh = |node: NodeId| {
            self.fresh(node, site.now.time)
                .filter(|status| status.era == descriptor.era || is_superseded(status))
        };
        let all: Vec<(MemberId, &Status)> = holders
            .iter()
            .filter_map(|node| fresh(*node))
            .filter_map(|status| Some((status.member_id?, status)))
            .collect();
        if all
            .iter()
            .any(|(_, status)| status.is_leading && status.start.is_some())
        {
            return Err(NoRescue::NotNeeded);
        }
        if let Some(node) = holders
            .iter()
            .find(|node| all.iter().all(|(member_id, _)| member_id.node != **node))
        {
            return Err(NoRescue::Unheard(*node));
        }
        let is_caught_up = |status: &Status| status.start.is_some() && status.last.index > 0;
        let progress = |status: &Status| (status.last.index > 0, status.era, status.last);
        let (_, longest) = all
            .iter()
            .max_by_key(|(_, status)| progress(status))
            .ok_or(NoRescue::NotNeeded)?;
        // A recent replica with damaged records is preferred to an intact one that is behind the start of the longest
        // log: the latter has missed more than the former has lost.
        let is_recent = |status: &Status| status.era == longest.era && status.last.index >= longest.trimmed;
        let worth = |status: &Status| {
            let has_records = status.last.index > 0 && !status.is_refilling;
            (has_records, is_recent(status), is_caught_up(status), progress(status))
        };
        let (member_id, best) = all
            .iter()
            .max_by_key(|(_, status)| worth(status))
            .ok_or(NoRescue::NotNeeded)?;
        let left = all
            .iter()
            .filter(|(member_id, status)| status.era == descriptor.era && longest.voters.contains(member_id))
            .count();
        if left > longest.voters.len() / 2 && is_caught_up(best) && is_recent(best) {
            return Err(NoRescue::NotNeeded);
        }
        let after = descriptor.era;
        let voters = vec![*member_id];
        Ok(Rescue {
            command: cluster::Command::Found { group, after, voters },
            survivor: member_id.node,
            last: best.last.index,
            is_caught_up: is_caught_up(best),
        })
    }
}
