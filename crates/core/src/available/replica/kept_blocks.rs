//! Reads a range around a corrupt block that the only replica keeps until an operator accepts its loss. The store can't
//! scan through such a block, so the answer names its range as lost, and a backup can save what lies beyond it.

use bytes::Bytes;

use crate::available::replica::held::JobId;
use crate::available::replica::service::{LocalReplica, ReplicaJob};
use crate::base::id::BucketId;
use crate::base::time::Hlc;
use crate::model::key::RecordKey;
use crate::model::loss::LostRange;
use crate::model::storage::{Corruption, Range, Uncached};
use crate::site::Site;

impl LocalReplica {
    /// Goes on with a read whose scan has met corruption. False if no kept block explains that.
    pub(super) fn read_around_block(&mut self, id: JobId, site: &mut Site) -> bool {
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
        let blocks = site.losses.kept_blocks.iter();
        let met = blocks.filter_map(|block| Some((range_of(block, range.bucket).overlap(&range)?, block)));
        let Some((unread, block)) = met.min_by(|a, b| a.0.start.cmp(&b.0.start)) else {
            return false;
        };
        let edges = [&block.first, &block.last].map(|name| RecordKey::from_bytes(name));
        let Some(ReplicaJob::Read(mut job)) = self.jobs.remove(&id) else {
            return false;
        };
        if range.start < unread.start {
            let end = Some(unread.start);
            job.answer.complete_up_to.clone_from(&end);
            self.scan_page(id, &mut job, (Range { end, ..range }, size), site);
        } else {
            let mut edges = Vec::from_iter(edges.into_iter().flatten().filter(|key| unread.contains(key)));
            edges.dedup();
            for key in &edges {
                self.read_record(id, &mut job, key, site, &mut Uncached);
            }
            job.answer.complete_up_to = if unread.end == range.end {
                None
            } else {
                unread.end.clone()
            };
            job.answer.lost.add(LostRange {
                range: unread,
                found_at: site.clock.stamp(site.now.wall, Hlc::ZERO),
            });
        }
        self.jobs.insert(id, ReplicaJob::Read(job));
        self.progress_read(id, site, |_| {});
        true
    }
}

/// The names that no scan may touch. They begin below the last name of the block before, since a scan up to that name
/// reads the next block too.
fn range_of(block: &Corruption, bucket: BucketId) -> Range {
    let mut start = block.first.to_vec();
    if let Some(last @ 1..) = start.pop() {
        start.extend([last - 1, u8::MAX]);
    }
    Range {
        bucket,
        start: start.into(),
        end: Some(Bytes::from([&block.last[..], &[0]].concat())),
    }
}
