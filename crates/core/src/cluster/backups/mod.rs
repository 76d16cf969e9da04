//! Backups and restores as jobs of the cluster group (the Raft group that keeps the cluster state), one at a time. A
//! job is a list of *tasks* in *stages*. A node claims a task of the lowest unfinished stage, and reports its result. A
//! task whose node is away is claimed anew, so every task must be safe to run twice, also at the same time. The group
//! does not know what a task does. The *target* is where backups are stored.
//!
//! A restore fills *hidden* buckets, which already have their final names, but which no request finds. One entry
//! publishes them all. The end of the job drops those that are still hidden.

mod schedule;

use std::sync::Arc;

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::features;
use crate::base::id::{BucketId, NodeId};
use crate::base::limits::{BUCKETS_MAX, CLOCK_AHEAD_MS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::packed::{Packed, enums, structs};
use crate::cluster::ring::Wanted;
use crate::cluster::{Answer, Cluster, Command, Copies, Refusal};
use crate::model::bucket::{Bucket, Databases};

pub use schedule::Schedule;

/// These bounds keep a snapshot of the cluster state within one frame.
pub(crate) const PLAN_BYTES_MAX: usize = 4 << 20;
pub const TEXT_BYTES_MAX: usize = 8 << 10;
/// The error of a job that an operator has called off.
pub const CANCELLED: &str = "it was cancelled";
/// The end of the error of a backup that lacks only lost keys. The schedule does not retry it, since that can't help.
pub const LOSS_REMAINS: &str = "; all backups are partial until `torc admin scrub --drop-lost`";
const TASKS_MAX: usize = 4 * BUCKETS_MAX;
/// A task that checks another one is left to other nodes for this many milliseconds. After that, the node that ran the
/// checked task may claim it too.
const CHECK_WAITS_MS: u64 = 2_000;
/// A node whose backup settings differ from the job's fails the job if no node has taken a task for this many
/// milliseconds.
const UNCLAIMED_MS_MAX: u64 = 60_000;
/// A scheduled backup that has failed is tried again after this many milliseconds, if it is not due sooner.
const RETRY_MS: u64 = 30 * 60_000;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Backups {
    pub job: Option<Job>,
    /// The last job of each kind that has ended, with its error. Their plans and the contents of their results are
    /// dropped.
    pub ended: Vec<(Job, Option<Arc<str>>)>,
    /// The number of the last job that has begun.
    pub last_number: u64,
    /// The last backup that was whole and verified, and when it began.
    pub last_good: Option<(Arc<str>, u64)>,
    /// A file at the target is damaged, so the next backup must be a full one.
    pub needs_full: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JobKind {
    Backup,
    Verification,
    Restore,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Job {
    /// The index of the metadata log's entry that began the job.
    pub number: u64,
    pub kind: JobKind,
    /// The ID of the backup that it writes or reads.
    pub backup: Arc<str>,
    pub began_ms: u64,
    /// When the job's current stage began, or when the job ended.
    pub changed_ms: u64,
    /// A hash of the backup target and key. A node whose settings have another hash takes no task.
    pub settings: u64,
    /// What the tasks are to do, in a form that only the workers read.
    pub plan: Bytes,
    /// The tasks, sorted by stage. The last one is alone in its stage, and ends the job.
    pub tasks: Vec<Task>,
    /// A restore has published its buckets, and can't be cancelled.
    pub is_published: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Task {
    pub stage: u8,
    /// This task checks the one before it, so another node should run it.
    pub is_check: bool,
    pub worker: Option<NodeId>,
    pub progress: TaskProgress,
    pub result: Option<Bytes>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TaskProgress {
    pub records: u64,
    /// An estimate of the task's total; `None` while there is none.
    pub records_expected: Option<u64>,
    /// The bytes written to the target, or read from it.
    pub bytes: u64,
}

/// A change of the job that `Command::Job` names by its number. For `Begin` that is the number of the previous job, so
/// that a repeated `Begin` starts no second one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JobChange {
    Begin(Job),
    /// The node `to` takes a task. Refused unless `from` is its current worker.
    Claim {
        task: u32,
        from: Option<NodeId>,
        to: NodeId,
    },
    /// A worker's report on its task. If it has a result, the task is done.
    Report {
        task: u32,
        worker: NodeId,
        progress: TaskProgress,
        result: Option<Bytes>,
        at_ms: u64,
    },
    /// Ends the job. Without a worker it must have an error: no node can do the job.
    End {
        worker: Option<NodeId>,
        error: Option<Arc<str>>,
        at_ms: u64,
    },
    /// Refused once a restore has published its buckets.
    Cancel {
        at_ms: u64,
    },
    /// Makes the next backup a full one, because a file at the target is damaged.
    NeedFull,
    /// Creates a hidden bucket, unless there is one of this name.
    Hide {
        bucket: Bucket,
        wanted: Wanted,
        replicas: Vec<Copies>,
    },
    /// Makes the hidden buckets that `limits` names visible, each with the limits on values and siblings given there.
    /// With `replaces`, a visible bucket of the same name is dropped. `databases` maps Redis databases to buckets.
    Publish {
        limits: Vec<Bucket>,
        replaces: bool,
        databases: Databases,
    },
}

/// What a node is to do for a job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Duty {
    Wait,
    Work(usize),
    Propose(JobChange),
}

structs! {
    Backups { job ended last_number last_good needs_full }
    Job { number kind backup began_ms changed_ms settings plan tasks is_published }
    Task { stage is_check worker progress result }
    TaskProgress { records records_expected bytes }
}

enums! {
    JobKind { 1 Backup { } 2 Verification { } 3 Restore { } }
    JobChange {
        1 Begin { 0 job }
        2 Claim { task task from from to to }
        3 Report { task task worker worker progress progress result result at_ms at_ms }
        4 End { worker worker error error at_ms at_ms }
        5 NeedFull { }
        6 Hide { bucket bucket wanted wanted replicas replicas }
        7 Publish { limits limits replaces replaces databases databases }
        8 Cancel { at_ms at_ms }
    }
}

impl Backups {
    /// The last job of this kind that has ended, and its error.
    #[must_use]
    pub fn last(&self, kind: JobKind) -> Option<&(Job, Option<Arc<str>>)> {
        self.ended.iter().find(|(job, _)| job.kind == kind)
    }

    /// The last job of this kind and why it has failed, unless it succeeded or an operator cancelled it.
    #[must_use]
    pub fn failure(&self, kind: JobKind) -> Option<(&Job, &str)> {
        let (job, error) = self.last(kind)?;
        Some((job, error.as_deref().filter(|why| *why != CANCELLED)?))
    }

    /// True if a backup is to begin. If the last one lies in the future, a clock was wrong, and nobody knows its age.
    #[must_use]
    pub fn is_due(&self, every_ms: u64, now_ms: u64) -> bool {
        let is_over = |since_ms: u64, wait_ms: u64| {
            since_ms > now_ms.saturating_add(CLOCK_AHEAD_MS_MAX) || now_ms.saturating_sub(since_ms) >= wait_ms
        };
        let is_due = |(job, error): &(Job, Option<Arc<str>>)| match error {
            Some(why) if !why.ends_with(LOSS_REMAINS) => is_over(job.changed_ms, every_ms.min(RETRY_MS)),
            Some(_) | None => is_over(job.began_ms, every_ms),
        };
        every_ms > 0 && self.job.is_none() && self.last(JobKind::Backup).is_none_or(is_due)
    }
}

impl Job {
    /// The lowest stage with a task that is not done.
    #[must_use]
    pub fn stage(&self) -> u8 {
        let open = self.tasks.iter().find(|task| task.result.is_none());
        open.or(self.tasks.last()).map_or(0, |task| task.stage)
    }

    /// What a node with these settings does next. `idle_ms` is how long it has seen no task begin, end or lose
    /// its worker.
    pub fn duty(&self, me: NodeId, settings: u64, is_away: impl Fn(NodeId) -> bool, idle_ms: u64, at_ms: u64) -> Duty {
        let stage = self.stage();
        let is_open = |(_, task): &(usize, &Task)| task.stage == stage && task.result.is_none();
        let open = || self.tasks.iter().enumerate().filter(is_open);
        let is_free = |task: &Task| task.worker.is_none_or(|worker| worker != me && is_away(worker));
        let own = open().find(|(_, task)| task.worker == Some(me));
        if settings != self.settings && !active(Mutant::OtherSettingsClaim) {
            let is_stuck = idle_ms >= UNCLAIMED_MS_MAX && open().all(|(_, task)| is_free(task));
            if own.is_none() && !is_stuck {
                return Duty::Wait;
            }
            let error = "the nodes' settings in [backup] have changed, or differ; give all the same target and key";
            let worker = own.map(|_| me);
            let error = Some(error.into());
            return Duty::Propose(JobChange::End { worker, error, at_ms });
        }
        let is_mine_to_check = |at: usize| at > 0 && self.tasks[at - 1].worker == Some(me) && idle_ms < CHECK_WAITS_MS;
        let free =
            Vec::from_iter(open().filter(|(at, task)| is_free(task) && !(task.is_check && is_mine_to_check(*at))));
        // Nodes that choose at the same time choose different tasks.
        match (own, free.get(me.0 as usize % free.len().max(1))) {
            (Some((at, _)), _) => Duty::Work(at),
            (None, Some((at, task))) => Duty::Propose(JobChange::Claim {
                task: *at as u32,
                from: task.worker,
                to: me,
            }),
            (None, None) => Duty::Wait,
        }
    }

    /// The node that cleans up after the job, if that has failed. It is one that has worked on the job, and so is
    /// configured with the target, which the leader may not be.
    pub fn cleaner(&self, is_away: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        self.tasks
            .iter()
            .filter_map(|task| task.worker)
            .find(|worker| !is_away(*worker))
    }

    fn is_valid(&self) -> bool {
        let is_fresh = |task: &Task| task.worker.is_none() && task.result.is_none();
        let ends_alone = self
            .tasks
            .last_chunk()
            .is_none_or(|[before, last]| before.stage < last.stage);
        (1..=TASKS_MAX).contains(&self.tasks.len())
            && self.tasks.is_sorted_by_key(|task| task.stage)
            && self.tasks.iter().all(is_fresh)
            && ends_alone
            && self.plan.len() <= PLAN_BYTES_MAX
            && self.backup.len() <= TEXT_BYTES_MAX
    }

    /// The task with this number, if it is an unfinished one of the current stage and `worker` has claimed it.
    fn held(&mut self, task: u32, worker: Option<NodeId>) -> Result<&mut Task, Refusal> {
        let stage = self.stage();
        let is_any_worker = match worker {
            None => active(Mutant::LateClaimWins),
            Some(_) => active(Mutant::FormerWorkerReports),
        };
        let is_held =
            |task: &&mut Task| task.stage == stage && task.result.is_none() && (task.worker == worker || is_any_worker);
        self.tasks.get_mut(task as usize).filter(is_held).ok_or(Refusal::Stale)
    }
}

impl Cluster {
    #[must_use]
    pub fn backups(&self) -> &Backups {
        static NONE: Backups = Backups {
            job: None,
            ended: Vec::new(),
            last_number: 0,
            last_good: None,
            needs_full: false,
        };
        self.backups.as_deref().unwrap_or(&NONE)
    }

    /// The hidden bucket of this name.
    #[must_use]
    pub fn hidden(&self, name: &str) -> Option<&Bucket> {
        let mut buckets = self.buckets().map(|(bucket, _)| bucket);
        buckets.find(|bucket| bucket.is_hidden && *bucket.name == *name)
    }

    /// How many of the `wanted` replicas the current members could hold, at one for each node.
    #[must_use]
    pub fn copies_placed(&self, wanted: &Wanted) -> u8 {
        wanted.placed(&self.holders())
    }

    /// The change that creates a hidden bucket. It may have to place all partitions.
    #[must_use]
    pub fn to_hide(&self, bucket: Bucket, wanted: Wanted) -> JobChange {
        let Command::Create {
            bucket,
            wanted,
            replicas,
            ..
        } = self.to_create(bucket, wanted)
        else {
            unreachable!("that is what it makes")
        };
        JobChange::Hide {
            bucket,
            wanted,
            replicas,
        }
    }

    pub(super) fn change_job(&mut self, index: u64, number: u64, change: JobChange) -> Result<Answer, Refusal> {
        let mut backups = self.backups().clone();
        if !self.has_feature(features::FEED) {
            return Err(Refusal::TooOld);
        } else if number != backups.last_number && !active(Mutant::JobNumberUnchecked) {
            return Err(Refusal::Stale);
        }
        match (change, &mut backups.job) {
            (JobChange::NeedFull, _) => backups.needs_full = true,
            (JobChange::Begin(job), None) if job.is_valid() => {
                backups.job = Some(Job { number: index, ..job });
                backups.last_number = index;
            }
            (JobChange::Begin(_), None) => return Err(Refusal::Invalid),
            (JobChange::Begin(_), Some(_)) | (_, None) => return Err(Refusal::Stale),
            (JobChange::End { worker, error, at_ms }, Some(_)) => self.end_job(&mut backups, worker, error, at_ms)?,
            (JobChange::Cancel { .. }, Some(job)) if job.is_published => return Err(Refusal::Stale),
            (JobChange::Cancel { at_ms }, Some(_)) => {
                self.end_job(&mut backups, None, Some(CANCELLED.into()), at_ms)?
            }
            (change, Some(job)) => self.advance_job(index, job, change)?,
        }
        self.backups = Some(Box::new(backups));
        Ok(Answer::Done)
    }

    fn advance_job(&mut self, index: u64, job: &mut Job, change: JobChange) -> Result<(), Refusal> {
        match change {
            JobChange::Claim { task, from, to } => job.held(task, from)?.worker = Some(to),
            JobChange::Report {
                task,
                worker,
                progress,
                result,
                at_ms,
            } => {
                let stage = job.stage();
                let is_last = task as usize + 1 == job.tasks.len();
                if result
                    .as_ref()
                    .is_some_and(|result| is_last || result.len() > TEXT_BYTES_MAX)
                {
                    return Err(Refusal::Invalid);
                }
                let task = job.held(task, Some(worker))?;
                task.progress = progress;
                task.result = result;
                if job.stage() != stage {
                    job.changed_ms = at_ms;
                }
            }
            _ if job.kind != JobKind::Restore => return Err(Refusal::Invalid),
            _ if job.is_published => {}
            JobChange::Hide { bucket, .. } if self.hidden(&bucket.name).is_some() => {}
            JobChange::Hide {
                bucket,
                wanted,
                replicas,
            } => {
                let is_hidden = true;
                self.create(index, Bucket { is_hidden, ..bucket }, wanted, replicas)?;
            }
            JobChange::Publish {
                limits,
                replaces,
                databases,
            } => {
                if job.tasks.last().is_none_or(|last| last.stage != job.stage()) {
                    return Err(Refusal::Stale);
                }
                limits.iter().try_for_each(|limits| self.publish(limits, replaces))?;
                self.set_databases(index, databases)?;
                job.is_published = true;
            }
            JobChange::Begin(_) | JobChange::End { .. } | JobChange::Cancel { .. } | JobChange::NeedFull => {
                return Err(Refusal::Invalid);
            }
        }
        Ok(())
    }

    fn end_job(
        &mut self,
        backups: &mut Backups,
        worker: Option<NodeId>,
        error: Option<Arc<str>>,
        at_ms: u64,
    ) -> Result<(), Refusal> {
        let mut job = backups.job.take().ok_or(Refusal::Stale)?;
        let mut open = job.tasks.iter().filter(|task| task.result.is_none());
        let is_entitled = match (worker, &error) {
            (None, error) => error.is_some(),
            (Some(_), Some(_)) => open.any(|task| task.worker == worker),
            (Some(_), None) => open.map(|task| task.worker).eq([worker]),
        };
        if !is_entitled || error.as_ref().is_some_and(|error| error.len() > TEXT_BYTES_MAX) {
            return Err(Refusal::Stale);
        }
        let error = match error {
            Some(why) if job.is_published => {
                Some(format!("any buckets are restored, but not all the rest: {why}").into())
            }
            other => other,
        };
        if job.kind == JobKind::Backup && error.is_none() {
            backups.last_good = Some((job.backup.clone(), job.began_ms));
            backups.needs_full = false;
        }
        let hidden = self.buckets().filter(|(bucket, _)| bucket.is_hidden);
        for id in Vec::<BucketId>::from_iter(hidden.map(|(bucket, _)| bucket.id)) {
            self.drop_bucket(id)?;
        }
        job.plan = Bytes::new();
        job.changed_ms = at_ms;
        (job.tasks.iter_mut()).for_each(|task| task.result = task.result.take().map(|_| Bytes::new()));
        backups.ended.retain(|(other, _)| other.kind != job.kind);
        backups.ended.push((job, error));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
