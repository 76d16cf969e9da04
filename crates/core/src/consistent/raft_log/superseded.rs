//! A log is *superseded* when a rescue has founded its group anew from another member, the *survivor*. Log and records
//! stay until the survivor serves, since a further rescue needs them if it is lost first. Meanwhile the member takes no
//! part in Raft. Then a snapshot transfer replaces its records page by page. A member that is no longer to be a
//! replica gets no replacement, so it waits until the group has all its voters again.

use crate::cluster::Part;
use crate::consistent::placement::part_of;
use crate::consistent::raft_log::clock::GroupClock;
use crate::consistent::raft_log::{Awaited, RaftLog, draw_member_id};
use crate::consistent::records;
use crate::protocol::consistent::Status;
use crate::raft::{Ballot, HardState, is_too_far_ahead};
use crate::site::Site;

impl RaftLog {
    /// Takes the member out of Raft. The disk does not record that: after a restart the ring shows it again.
    pub(crate) fn supersede(&mut self, site: &mut Site) {
        if !self.is_superseded {
            self.is_superseded = true;
            self.reported_over_budget = false;
            self.restart_raft(&[], site);
        }
    }

    pub(crate) fn is_superseded(&self) -> bool {
        self.is_superseded
    }

    /// The log that replaces this one, if `status` is of a leader that serves the group's current era. One write drops
    /// the old entries and marks all records as lacking, so that no crash lets old records pass for current ones.
    pub(crate) fn successor(&self, status: &Status, site: &mut Site) -> Option<Self> {
        let era = site.routing.ring().cluster().descriptor(self.group)?.era;
        let start = status.start.clone()?;
        // Until the leader has applied an entry of its own term, `start` may name the voters of the old era.
        let serves = status.is_leading && status.era == era && start.at.term == status.term;
        let last = self.raft.last();
        let is_corrupt = is_too_far_ahead(start.at.index, last.index) || is_too_far_ahead(start.at.term, last.term);
        if !serves || is_corrupt {
            return None;
        }
        if is_needed_as_spare(part_of(self.group, site)?, start.voters.len(), site) {
            return None;
        }
        let applied = start.at.index;
        let hard_state = HardState {
            member_id: draw_member_id(site),
            ballot: Ballot {
                term: status.term,
                vote: None,
            },
            committed: applied,
            start,
        };
        let mut successor = Self {
            era,
            applied,
            stored: applied,
            clock: GroupClock::at(status.time, site.now.time),
            ..Self::of(self.group, hard_state, Vec::new(), site)?
        };
        successor.widen_missing_range(records::bounds(self.bucket()), true);
        successor.report_missing_range(site);
        successor.write(Awaited::MemberId, &[], site);
        Some(successor)
    }
}

/// True if this node is to delete its copy, but the group has fewer voters than replicas. The leader would dismiss it
/// at once, since the rescue has taken its vote. Removed nodes don't count: their replacement may wait for this node.
fn is_needed_as_spare(part: &Part, voters: usize, site: &Site) -> bool {
    let replicas = part.next_replicas();
    let stays = replicas.contains(&site.id) || part.wanted().contains(&site.id);
    let living = replicas.iter().filter(|node| site.peers.is_known(**node)).count();
    !stays && voters < living
}
