//! The writes to other data centres that some replica has not acknowledged. An operation ends with its quorum, but a
//! link or a relay that fails afterwards leaves a whole data centre without the write. So replicas that stay silent are
//! noted as having [missed](super::missed) it, and anti-entropy sends them the record as it is by then.

use smallvec::SmallVec;

use crate::base::id::{NodeId, OpId};
use crate::base::map::{FastMap, tighten};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::key::RecordKey;
use crate::protocol::message::{Attempt, Records};
use crate::site::Site;

/// A replica that has not acknowledged a write for so long has missed it.
const SILENT_MS: u64 = 2_000;
/// While so many records wait, about 10 MB of names, writes go to each replica directly.
const RECORDS_MAX: usize = 1 << 16;

#[derive(Debug, Default)]
pub(crate) struct RemoteWrites {
    /// By operation and attempt.
    writes: FastMap<(OpId, u16), RemoteWrite>,
    records: usize,
}

#[derive(Debug)]
struct RemoteWrite {
    sent_at: Time,
    silent: SmallVec<NodeId, 4>,
    /// The name and the weight of each record.
    records: SmallVec<(RecordKey, usize), 1>,
}

impl RemoteWrites {
    #[must_use]
    pub(crate) fn is_full(&self) -> bool {
        self.records >= RECORDS_MAX
    }

    pub(super) fn on_sent(&mut self, attempt: Attempt, receivers: &[NodeId], records: &Records, now: Time) {
        let write = self.writes.entry((attempt.op, attempt.number)).or_insert_with(|| {
            self.records += records.len();
            RemoteWrite {
                sent_at: now,
                silent: SmallVec::new(),
                records: records
                    .iter()
                    .map(|(key, record)| (key.clone(), record.weight()))
                    .collect(),
            }
        });
        write.silent.extend_from_slice_copy(receivers);
    }

    /// Each write that a replica has yet to acknowledge: the replica, one of the records, and when it was sent.
    pub(super) fn unacknowledged(&self) -> impl Iterator<Item = (NodeId, &RecordKey, Time)> {
        let writes = self.writes.values().filter(|write| !write.records.is_empty());
        writes.flat_map(|write| (write.silent.iter()).map(|node| (*node, &write.records[0].0, write.sent_at)))
    }

    /// A replica holds a write of this node durably.
    pub(crate) fn on_acknowledged(&mut self, replica: NodeId, op: OpId, attempt: u16) {
        let Some(write) = self.writes.get_mut(&(op, attempt)) else {
            return;
        };
        write.silent.retain(|node| *node != replica);
        if write.silent.is_empty() {
            self.records -= write.records.len();
            self.writes.remove(&(op, attempt));
        }
    }
}

impl Site {
    /// Call this when records are sent to these replicas directly.
    #[inline]
    pub(crate) fn watch_remote_writes(&mut self, attempt: Attempt, to: &[NodeId], records: &Records) {
        let own_dc = self.routing.own_dc();
        let remote = to.iter().copied().filter(|node| self.routing.dc_of(*node) != own_dc);
        let remote = SmallVec::<_, 4>::from_iter(remote);
        if remote.is_empty() || !self.has_site_copies(records[0].0.bucket()) {
            return;
        }
        if !self.remote_writes.is_full() {
            return self.remote_writes.on_sent(attempt, &remote, records, self.now.time);
        }
        let place = self.routing.place_of(&records[0].0);
        for replica in remote {
            self.record_lag(replica, place, self.now.time);
        }
    }

    /// Notes the writes that have been unacknowledged for too long as missed.
    pub(super) fn note_overdue_remote_writes(&mut self) {
        let now = self.now.time;
        let writes = &mut self.remote_writes.writes;
        let overdue = Vec::from_iter(writes.extract_if(|_, write| write.sent_at.ms_until(now) >= SILENT_MS));
        tighten(writes);
        for (
            _,
            RemoteWrite {
                silent,
                records,
                sent_at,
            },
        ) in overdue
        {
            self.remote_writes.records -= records.len();
            if active(Mutant::UnrelayedWritesUnnoted) {
                continue;
            }
            for (key, weight) in &records {
                let (partition, bucket) = self.routing.place_of(key);
                for &replica in &silent {
                    self.dirty.push((partition, bucket, replica));
                    self.record_missed(replica, key, *weight);
                    self.record_lag(replica, (partition, bucket), sent_at);
                }
            }
        }
    }
}
