//! A replica's commits: asking the store for one, and answering the jobs that have waited for it. A *job* is one read
//! or write at the local replica.

use crate::available::replica::held::{CommitId, JobId};
use crate::available::replica::service::{Awaited, Committer, LocalReplica, ReplicaJob};
use crate::available::replica::writes::{Purpose, WriteJob, answer_write};
use crate::base::mutants::{Mutant, active};
use crate::model::bucket::Durability;
use crate::model::storage::{StoreOp, StoreReply, Write};
use crate::protocol::message::WriteResult;
use crate::site::backlog::{Charge, JOB_BYTES, bytes_of};
use crate::site::{Site, is_of_a_write};

impl LocalReplica {
    /// Asks the store to commit what a job wrote; the job is answered when that is done.
    pub(super) fn commit(
        &mut self,
        id: JobId,
        mut job: WriteJob,
        writes: Vec<Write>,
        durability: Durability,
        site: &mut Site,
    ) {
        job.charge = None;
        // Records copied in bulk by a rebuild or repair are *cold*: they stay out of the cache, or they would push out
        // those that clients use.
        let is_copy = job.purpose == Purpose::Merge && job.asker.is_some_and(|asker| !is_of_a_write(asker.attempt));
        let is_cold = job.purpose == Purpose::Rebuild || (is_copy && writes.len() > 1);
        let counted = if active(Mutant::GrowthUncharged) {
            [].iter()
        } else {
            writes.iter()
        };
        let bytes: usize = counted.map(|write| bytes_of(&write.key, write.record.as_deref())).sum();
        let charge = site.backlog.charge(job.purpose.account(), JOB_BYTES + bytes);
        self.ask_commit(Committer::Job(id), charge, writes, durability, is_cold, site);
        if active(Mutant::AcknowledgeBeforeDurable) {
            answer_write(job.asker.take(), job.result.clone(), site);
        }
        self.jobs.insert(id, ReplicaJob::Write(job));
    }

    pub(super) fn ask_commit(
        &mut self,
        committer: Committer,
        charge: Charge,
        writes: Vec<Write>,
        durability: Durability,
        is_cold: bool,
        site: &mut Site,
    ) {
        self.last_commit += 1;
        self.unanswered.insert(self.last_commit);
        site.recent_writes.on_commit(&writes, site.routing.partitions());
        site.expect_deaths(&writes);
        site.save_high_water_mark_before_commit(writes.iter().map(|write| write.class));
        let token = site.ask_store(StoreOp::Commit {
            writes,
            durability,
            is_cold,
        });
        self.awaited
            .insert(token, Awaited::Commit(self.last_commit, committer, charge));
        site.stats.commits += 1;
    }

    pub(super) fn on_committed(&mut self, commit: CommitId, committer: Committer, reply: &StoreReply, site: &mut Site) {
        if matches!(reply, StoreReply::Failed(_)) {
            site.on_commit_failed();
        }
        self.unanswered.remove(&commit);
        site.trees.on_answered(commit, !site.out_of_service);
        match committer {
            Committer::Job(id) => self.on_commit_reached(id, site),
            Committer::Batch(waiting) => self.on_batch_committed(waiting, site),
        }
        for waiting in self.waiting_for_commit.remove(&commit).unwrap_or_default() {
            self.on_commit_reached(waiting, site);
        }
    }

    fn on_commit_reached(&mut self, id: JobId, site: &mut Site) {
        match self.jobs.get(&id) {
            Some(ReplicaJob::Read(_)) => self.progress_read(id, site, |_| {}),
            Some(ReplicaJob::Write(_)) => {
                if let Some(ReplicaJob::Write(mut job)) = self.jobs.remove(&id) {
                    if site.out_of_service {
                        job.result = WriteResult::Failed;
                    }
                    self.complete(job, false, site);
                }
            }
            None => {}
        }
    }
}
