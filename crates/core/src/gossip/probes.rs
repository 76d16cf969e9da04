//! Outstanding liveness probes, each with its nonce and deadline. A node probes for itself, or on behalf of another
//! that asked for an indirect probe.

use crate::base::id::NodeId;
use crate::base::time::Time;

/// Most probes outstanding at once.
const PROBES_MAX: usize = 256;

/// Why a probe was sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ProbeReason {
    /// A probe for this node's own failure detector.
    Own,
    /// An indirect probe on behalf of the named node, with the nonce of its request.
    Other(NodeId, u64),
}

/// One outstanding probe.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Probe {
    /// Who should answer.
    pub node: NodeId,
    /// Who wants to know.
    pub asker: ProbeReason,
    pub nonce: u64,
    /// The deadline, after which the probe counts as failed.
    pub until: Time,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Probes {
    /// The outstanding probes, in the order of `until`.
    open: Vec<Probe>,
}

impl Probes {
    /// True if another probe may be sent.
    #[must_use]
    pub(crate) fn has_room(&self) -> bool {
        self.open.len() < PROBES_MAX
    }

    /// True if this node is probing `node` for `asker`.
    #[must_use]
    pub(crate) fn is_asking(&self, node: NodeId, asker: ProbeReason) -> bool {
        self.open.iter().any(|probe| probe.node == node && probe.asker == asker)
    }

    pub(crate) fn insert(&mut self, probe: Probe) {
        let at = self.open.partition_point(|other| other.until <= probe.until);
        self.open.insert(at, probe);
    }

    /// Removes an answered probe; `None` if it was not sent, or has timed out.
    pub(crate) fn on_reply(&mut self, node: NodeId, nonce: u64) -> Option<Probe> {
        let at = self
            .open
            .iter()
            .position(|probe| probe.node == node && probe.nonce == nonce)?;
        Some(self.open.remove(at))
    }

    /// Removes a probe that has timed out.
    pub(crate) fn pop_failed(&mut self, now: Time) -> Option<Probe> {
        let is_due = self.open.first().is_some_and(|probe| probe.until <= now);
        is_due.then(|| self.open.remove(0))
    }

    /// Drops all probes after a pause of this node: none of them counts as failed.
    pub(crate) fn forget(&mut self) {
        self.open.clear();
    }
}
