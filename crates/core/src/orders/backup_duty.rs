//! A node's wait for its next task of a backup, a verification or a restore. Meanwhile the node proposes what
//! [`Job::duty`] asks for: to claim a free task, or to end a job that no node can do.

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Time, Wall};
use crate::cluster::Command;
use crate::cluster::backups::{Duty, Job};
use crate::orders::proposal::PROPOSE_EVERY_MS;
use crate::orders::{Action, Order, OrderContext, Step};

/// Reports the index of a task that this node has claimed; `None` if the job has ended, or the node is draining.
#[derive(Debug)]
pub struct BackupDuty<F> {
    number: u64,
    settings: u64,
    wall: F,
    /// For each task, its worker and whether it is done.
    tasks: Vec<(Option<NodeId>, bool)>,
    /// How many unfinished tasks had a worker that was away, at the last check.
    abandoned: usize,
    /// When a task was last claimed, finished or abandoned.
    changed_at: Time,
    /// Unless a task changes first, the duty is next checked then.
    next_at: Time,
}

impl<F: Fn() -> Wall> BackupDuty<F> {
    /// `number` is the job's, and `settings` is this node's hash of the backup target and key. `wall` gives the date.
    pub fn new(number: u64, settings: u64, wall: F) -> Self {
        Self {
            number,
            settings,
            wall,
            tasks: Vec::new(),
            abandoned: 0,
            changed_at: Time(0),
            next_at: Time(0),
        }
    }

    fn follow_tasks(&mut self, job: &Job, now: Time) {
        let tasks = job.tasks.iter().map(|task| (task.worker, task.result.is_some()));
        if !tasks.clone().eq(self.tasks.iter().copied()) {
            if self.tasks.is_empty() || !active(Mutant::IdleSinceJobBegan) {
                self.changed_at = now;
            }
            self.tasks = tasks.collect();
            self.next_at = now;
        }
    }

    /// A task is free only since its worker went away, however long that node had it. Others need time to claim it.
    fn follow_workers(&mut self, is_away: impl Fn(NodeId) -> bool, now: Time) {
        let unfinished = self.tasks.iter().filter(|(_, is_done)| !is_done);
        let abandoned = unfinished.filter(|(worker, _)| worker.is_some_and(&is_away)).count();
        if abandoned > self.abandoned && !active(Mutant::DeadWorkerFailsJob) {
            self.changed_at = now;
        }
        self.abandoned = abandoned;
    }
}

impl<F: Fn() -> Wall> Order for BackupDuty<F> {
    type Event = Option<usize>;

    fn advance(&mut self, context: OrderContext<'_>) -> Step<Option<usize>> {
        let cluster = context.node.ring().cluster();
        let number = self.number;
        let is_draining = context.is_draining && !active(Mutant::DrainingNodeClaims);
        let job = match &cluster.backups().job {
            Some(job) if (job.number == number || active(Mutant::DutyOutlastsJob)) && !is_draining => job,
            _ => return Step::Report(None),
        };
        self.follow_tasks(job, context.now);
        if context.now < self.next_at {
            return Step::Wait;
        }
        self.next_at = context.now.plus_ms(PROPOSE_EVERY_MS);
        if active(Mutant::TaskClaimedOnce) {
            self.next_at = Time::NEVER;
        }
        let dead = context.node.liveness_view().dead;
        let is_away = |node| {
            let is_dead = dead.contains(&node) && !active(Mutant::DeadWorkerKeepsTask);
            let is_removed = cluster.was_removed(node) && !active(Mutant::RemovedWorkerKeepsTask);
            is_dead || is_removed || active(Mutant::LiveWorkerLosesTask)
        };
        self.follow_workers(is_away, context.now);
        let idle_ms = self.changed_at.ms_until(context.now);
        match job.duty(context.node.id(), self.settings, is_away, idle_ms, (self.wall)().0) {
            Duty::Wait => Step::Wait,
            Duty::Propose(change) => Step::Act(Action::Propose(Command::Job { number, change })),
            Duty::Work(task) => Step::Report(Some(task)),
        }
    }
}
