//! Reads a range with a corrupt block that the only replica keeps until an operator accepts its loss. The answer names
//! the range as lost, and has the records that can still be read, so that a backup can save them.

use crate::available::replica::held::JobId;
use crate::available::replica::service::{Awaited, LocalReplica, ReplicaJob};
use crate::base::time::Hlc;
use crate::model::loss::LostRange;
use crate::model::storage::StoreOp;
use crate::site::Site;

impl LocalReplica {
    /// Goes on with a read whose scan has met corruption. False if no kept block explains that.
    pub(super) fn read_past_block(&mut self, id: JobId, site: &mut Site) -> bool {
        let Some(ReplicaJob::Read(job)) = self.jobs.get_mut(&id) else {
            return false;
        };
        let Some((range, size)) = job.first_try.take().map(|first| *first) else {
            return false;
        };
        // A kept file may also have corrupt blocks of which other replicas have good copies.
        if (site.routing.partitions().places(&range)).any(|place| site.routing.replicas(place).len() > 1) {
            return false;
        }
        let token = site.ask_store(StoreOp::ScanIntact(Box::new(range.clone()), size));
        self.awaited.insert(token, Awaited::ReadPage(id));
        let found_at = site.clock.stamp(site.now.wall, Hlc::ZERO);
        job.answer.lost.add(LostRange { range, found_at });
        true
    }
}
