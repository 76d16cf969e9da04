//! Repair of a corrupt local record: reads all replicas and, once every other one has answered, writes their merged
//! state here, which may be nothing. A silent replica may have acknowledged a version that the corrupt record also
//! held, so without its answer the record stays unknown and the repair is retried later.

use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::read_round::ReadRound;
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
    /// Asks the replicas; `None` if there are no others, or this node is no replica any more.
    pub(crate) fn start(meta: Meta, key: RecordKey, site: &mut Site) -> Option<Self> {
        let replicas = site.routing.replicas_of(&key);
        if site.routing.living(&replicas) < 2 || replicas.iter().all(|replica| replica.node != site.id) {
            site.damage.on_repaired(&key, Repaired::Never, site.now.time);
            return None;
        }
        let want = ReadWant::records(vec![key.clone()]);
        let round = ReadRound::start(meta, &replicas, QuorumSize::All, want, false, site);
        Some(Self { key, round })
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let is_deadline = event == Event::Deadline;
        let _ = self.round.on(event, site);
        if !is_deadline && !self.round.is_complete() {
            return OperationProgress::Continue;
        }
        let answered = self.round.answered();
        let repaired = if self.round.has_counted(site.id) {
            Repaired::Readable
        } else if usize::from(answered.answered) + 1 == site.routing.living(&site.routing.replicas_of(&self.key)) {
            self.round.repair(site);
            Repaired::Sent
        } else {
            Repaired::ReplicaMissing
        };
        site.damage.on_repaired(&self.key, repaired, site.now.time);
        OperationProgress::Done
    }
}
