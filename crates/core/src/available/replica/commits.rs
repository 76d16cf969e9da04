//! A replica's commits: asking the store for one, and answering the jobs that have waited for it. A *job* is one read
//! or write at the local replica.

use smallvec::SmallVec;

use crate::available::replica::held::{CommitId, JobId};
use crate::available::replica::service::{Awaited, LocalReplica, ReplicaJob};
use crate::available::replica::writes::{Purpose, WriteJob, answer_write};
use crate::base::id::Token;
use crate::base::mutants::{Mutant, active};
use crate::model::bucket::Durability;
use crate::model::storage::{StoreOp, StoreReply, Write};
use crate::protocol::message::WriteResult;
use crate::site::backlog::{JOB_BYTES, bytes_of};
use crate::site::open_commit::CommitKind;
use crate::site::{Site, is_of_a_write};

/// A commit that the store has not answered.
#[derive(Debug)]
pub(super) struct Commit {
    id: CommitId,
    jobs: Vec<WriteJob>,
    is_of_clients: bool,
}

/// The kind of commit that a client's write shares with others. `None` for any other write, which commits by itself.
pub(super) fn shared_kind(job: &WriteJob, site: &Site) -> Option<CommitKind> {
    let is_of_client = match job.purpose {
        Purpose::Stamp => true,
        Purpose::Merge => job.asker.is_some_and(|asker| is_of_a_write(asker.attempt)),
        Purpose::Repair | Purpose::Rebuild | Purpose::Gc => false,
    };
    let bucket = job.changes.first()?.0.bucket();
    if !is_of_client || job.changes.iter().any(|(key, _)| key.bucket() != bucket) {
        return None;
    }
    let bucket = site.catalog.bucket(bucket)?;
    Some((bucket.durability, bucket.storage))
}

impl LocalReplica {
    /// True if the store answers a commit of clients' writes under this token.
    pub(crate) fn is_commit_of_clients(&self, token: Token) -> bool {
        matches!(self.awaited.get(&token), Some(Awaited::Commit(commit)) if commit.is_of_clients)
    }

    /// The commit that writes made now will be in, given their [`shared_kind`].
    pub(super) fn next_commit(&self, shared: Option<CommitKind>, site: &Site) -> CommitId {
        // Every other commit closes the open one, so that is the last.
        if shared.is_some_and(|kind| site.has_open_commit(kind)) {
            self.last_commit
        } else {
            self.last_commit + 1
        }
    }

    /// Adds what a job wrote to the open commit; the job is answered when that is done.
    pub(super) fn share_commit(
        &mut self,
        mut job: WriteJob,
        writes: SmallVec<Write, 2>,
        kind: CommitKind,
        site: &mut Site,
    ) {
        let bytes = begin_waiting(&mut job, &writes, site);
        before_commit(&writes, site);
        let is_first = !site.has_open_commit(kind);
        let token = site.share_commit(kind, writes.into_iter(), bytes);
        if is_first {
            let commit = self.new_commit(job, true, site);
            self.awaited.insert(token, commit);
            return;
        }
        if active(Mutant::BatchAcknowledgedEarly) {
            answer_write(job.asker.take(), job.result.clone(), site);
        }
        match self.awaited.get_mut(&token) {
            Some(Awaited::Commit(commit)) => commit.jobs.push(job),
            _ => unreachable!("the first job of an open commit has registered it"),
        }
    }

    /// Asks the store to commit what a job wrote, and nothing else; the job is answered when that is done.
    pub(super) fn commit(&mut self, mut job: WriteJob, writes: Vec<Write>, durability: Durability, site: &mut Site) {
        // Records copied in bulk by a rebuild or repair are *cold*: they stay out of the cache, or they would push out
        // those that clients use.
        let is_copy = job.purpose == Purpose::Merge && job.asker.is_some_and(|asker| !is_of_a_write(asker.attempt));
        let is_cold = job.purpose == Purpose::Rebuild || (is_copy && writes.len() > 1);
        begin_waiting(&mut job, &writes, site);
        before_commit(&writes, site);
        let token = site.ask_store(StoreOp::Commit {
            writes,
            durability,
            is_cold,
        });
        let commit = self.new_commit(job, false, site);
        self.awaited.insert(token, commit);
    }

    fn new_commit(&mut self, first: WriteJob, is_of_clients: bool, site: &mut Site) -> Awaited {
        self.last_commit += 1;
        let id = self.last_commit;
        self.unanswered.insert(id);
        site.stats.commits += 1;
        Awaited::Commit(Commit {
            id,
            jobs: vec![first],
            is_of_clients,
        })
    }

    pub(super) fn on_committed(&mut self, Commit { id, jobs, .. }: Commit, reply: &StoreReply, site: &mut Site) {
        if matches!(reply, StoreReply::Failed(_)) {
            site.on_commit_failed();
        }
        self.unanswered.remove(&id);
        site.trees.on_answered(id, !site.out_of_service);
        for job in jobs {
            self.on_written(job, site);
        }
        for waiting in self.waiting_for_commit.remove(&id).unwrap_or_default() {
            self.on_commit_reached(waiting, site);
        }
    }

    fn on_commit_reached(&mut self, id: JobId, site: &mut Site) {
        match self.jobs.get(&id) {
            Some(ReplicaJob::Read(_)) => self.progress_read(id, site, |_| {}),
            Some(ReplicaJob::Write(_)) => {
                if let Some(ReplicaJob::Write(job)) = self.jobs.remove(&id) {
                    self.on_written(job, site);
                }
            }
            None => {}
        }
    }

    fn on_written(&mut self, mut job: WriteJob, site: &mut Site) {
        if site.out_of_service {
            job.result = WriteResult::Failed;
        }
        self.complete(job, false, site);
    }
}

/// Charges a job's writes to the backlog until their commit is answered, and returns their bytes.
fn begin_waiting(job: &mut WriteJob, writes: &[Write], site: &mut Site) -> usize {
    let bytes: usize = writes
        .iter()
        .map(|write| bytes_of(&write.key, write.record.as_deref()))
        .sum();
    let counted = if active(Mutant::GrowthUncharged) { 0 } else { bytes };
    job.charge = Some(site.backlog.charge(job.purpose.account(), JOB_BYTES + counted));
    if active(Mutant::AcknowledgeBeforeDurable) {
        answer_write(job.asker.take(), job.result.clone(), site);
    }
    bytes
}

/// Tells the parts of the node that follow its writes.
fn before_commit(writes: &[Write], site: &mut Site) {
    site.recent_writes.on_commit(writes, site.routing.partitions());
    site.expect_deaths(writes);
    writes.iter().for_each(|write| site.bookmarks.on_write(write));
    site.save_high_water_mark_before_commit(writes.iter().map(|write| write.class));
}
