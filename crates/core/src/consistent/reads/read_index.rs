//! Linearizable reads by ReadIndex (Ongaro, 2014, section 6.4), which need no log entry and no clock.
//!
//! The leader runs a read like any job, on its latest records. It then sends a heartbeat, and holds the answer back
//! until a majority has acknowledged that heartbeat and all earlier entries are committed (`leader/service.rs`). So no
//! other leader can have committed a write before the read ran. All reads of a round share one heartbeat.

use crate::consistent::raft_log::RaftLog;
use crate::site::Site;

/// The heartbeats by which a leader proves, during one term, that it still leads.
#[derive(Debug, Default)]
pub(crate) struct ReadIndex {
    /// The number of the last heartbeat that a majority has acknowledged.
    confirmed: u64,
}

impl ReadIndex {
    /// Sends a heartbeat for the reads that have run so far, and returns its number. The member must be the leader.
    pub(crate) fn send_heartbeat(raft_log: &mut RaftLog, site: &mut Site) -> u64 {
        let read = raft_log.act(site, |raft, _, out| raft.read(out));
        read.expect("it leads").heartbeat
    }

    /// A majority has acknowledged the heartbeat with this number.
    pub(crate) fn on_confirmed(&mut self, heartbeat: u64) {
        self.confirmed = self.confirmed.max(heartbeat);
    }

    /// True if a majority has acknowledged this heartbeat or a later one.
    pub(crate) fn is_confirmed(&self, heartbeat: u64) -> bool {
        heartbeat <= self.confirmed
    }
}
