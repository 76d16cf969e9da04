//! A replica's summary of a range: a digest of its records, perhaps with their keys or their count, by which a key scan
//! finds that replicas agree. Like any read, it is answered once all that it shows is durable.

use crate::available::replica::held::{CommitId, JobId};
use crate::available::replica::reads::ReadJob;
use crate::available::replica::service::{LocalReplica, ReplicaJob};
use crate::base::id::PartitionId;
use crate::base::limits::{RECORD_BYTES_EXPECTED, SUMMARY_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::read::AnswerLimit;
use crate::model::storage::Range;
use crate::model::summary::{Detail, Summarize};
use crate::site::Site;

/// Builds the store request for a summary. `job.answer.cleared` must already list the FLUSHDB clocks of the range's
/// partitions, since the summary leaves out what they hide.
pub(super) fn summarize(job: &mut ReadJob, range: Range, records_max: u32, detail: Detail, site: &Site) -> Summarize {
    let partitions = site.routing.partitions();
    let mut clears = Vec::new();
    for &(partition, _, at) in &job.answer.cleared {
        clears.push((partitions.first_hash(partition), at));
        let next = partition.0.checked_add(1).map(PartitionId);
        let next = next.filter(|next| partitions.has(*next));
        clears.extend(next.map(|next| (partitions.first_hash(next), Hlc::ZERO)));
    }
    let records_max = records_max.min(SUMMARY_RECORDS_MAX);
    job.charge.add(records_max as usize * RECORD_BYTES_EXPECTED);
    // An answer that was cut would not match its digest.
    job.limit = AnswerLimit::Each(usize::MAX);
    job.summarized = Some(range.clone());
    Summarize {
        class: site.class_of(range.bucket),
        range,
        records_max,
        detail,
        clears,
    }
}

impl LocalReplica {
    /// The last commit under way within the page that a job summarizes, which ends before `next`.
    pub(super) fn commit_in_summary(&self, id: JobId, next: Option<&[u8]>) -> Option<CommitId> {
        let Some(ReplicaJob::Read(job)) = self.jobs.get(&id) else {
            return None;
        };
        let range = job.summarized.as_ref()?;
        if active(Mutant::SummaryUndurable) {
            return None;
        }
        let end = next.or(range.end.as_deref());
        let is_within = |name: &[u8]| name >= &range.start[..] && end.is_none_or(|end| name < end);
        let held = self.held.iter();
        let within = held.filter(|(key, _)| key.bucket() == range.bucket && is_within(key.as_bytes()));
        within.filter_map(|(_, held)| self.unanswered_commit_of(held)).max()
    }
}
