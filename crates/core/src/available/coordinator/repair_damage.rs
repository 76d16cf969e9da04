//! Repair of a corrupt local record: reads all replicas and, once every other one has answered, writes their merged
//! state here, which may be nothing. A silent replica may have acknowledged a version that the corrupt record also
//! held, so without its answer the record stays unknown and the repair is retried later. If no replica has a good
//! copy, the record is reported as lost.

use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::read_round::{ReadRound, Sources};
use crate::model::key::RecordKey;
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::site::Site;
use crate::site::damage::Repaired;
use crate::site::event::Event;

#[derive(Debug)]
pub(crate) struct Repair {
    key: RecordKey,
    round: ReadRound,
}

impl Repair {
    /// Asks the replicas; `None` if this node is no replica any more.
    pub(crate) fn start(meta: Meta, key: RecordKey, site: &mut Site) -> Option<Self> {
        let replicas = site.routing.replicas_of(&key);
        if replicas.iter().all(|replica| replica.node != site.id) {
            site.damage.on_repaired(&key, Repaired::Never, site.now.time);
            return None;
        }
        let want = ReadWant::records(vec![key.clone()]);
        let round = ReadRound::start(Sources::all(false), meta, &replicas, QuorumSize::All, want, site);
        Some(Self { key, round })
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let is_deadline = event == Event::Deadline;
        let _ = self.round.on(event, site);
        if !is_deadline && !self.round.is_complete() {
            return OperationProgress::Continue;
        }
        let repaired = if self.round.is_intact_at(site.id) {
            Repaired::Readable
        } else if self.round.may_repair(&self.key, site) {
            self.round.repair(site);
            Repaired::Sent
        } else if self.round.is_lost(&self.key, site) && site.damage.is_known(&self.key) {
            site.record_lost(&self.key);
            Repaired::Lost
        } else {
            Repaired::ReplicaMissing
        };
        site.damage.on_repaired(&self.key, repaired, site.now.time);
        OperationProgress::Done
    }
}
