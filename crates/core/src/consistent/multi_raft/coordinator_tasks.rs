//! Drives this node's coordinator tasks, which work on split buckets (those of several Raft groups) from outside their
//! groups: the transactions and change feed requests of its clients, and its background tasks. It makes their calls,
//! wakes them, and answers a client by its deadline. A *call* asks a group to run a *job*, a batch of commands.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use torc_txn::JobContext;
use torc_txn::feed::FEED_LANGUAGE;
use torc_txn::groups::{CoordinatorTask, Map, Needs, Outgoing, RecoveryAction, Report, Run};

use crate::base::id::{BucketId, GroupId, RequestId};
use crate::base::limits::{CALLS_MAX, JOB_MS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster;
use crate::cluster::group_view::SplitObstacle;
use crate::consistent::calls::{self, Request};
use crate::consistent::job_context::bucket_context;
use crate::consistent::multi_raft::Groups;
use crate::consistent::placement::{has_majority, part_of};
use crate::consistent::pubsub::{publish_from_job, report_unpublished};
use crate::model::bucket::language_of;
use crate::model::command::LeaderWait;
use crate::model::outcome::{Answered, Cause, Certainty, Failure, Outcome};
use crate::protocol::consistent::Publication;
use crate::site::Site;
use crate::site::local::Origin;

/// A transaction that holds no more bytes than this is never refused for lack of memory.
const SMALL_BYTES_MAX: u64 = 16 << 10;
/// The error text for a job that certainly had no effect.
const UNSERVED: &str = "nothing was applied: a group of the bucket has no leader, or its slots stayed locked. Try \
    again; `torc cluster status` names the groups that have stopped";

/// Work that a node does for a group that it leads. No two equal tasks run at the same time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum BackgroundTask {
    /// Finishes or cleans up what a transaction has left in the group.
    Recovery(GroupId, RecoveryAction),
    /// Splits the first group, the parent, and fills the second, the child.
    Split(GroupId, GroupId),
    /// Looks for the slot (class of keys, by hash) at which to split the group.
    Measure(GroupId),
}

#[derive(Debug)]
struct Client {
    origin: Origin,
    since: Time,
    deadline: Time,
    may_write: bool,
    /// The client's job may have taken effect.
    is_in_doubt: bool,
    /// The client has stopped waiting, and gets a result only if its job has taken effect.
    has_given_up: bool,
    /// If the job is a run of a pipeline: the request for all of that pipeline.
    pipeline: Option<Box<(Request, Run)>>,
}

#[derive(Debug)]
struct Running {
    task: CoordinatorTask,
    bucket: BucketId,
    /// `None` for a background task, and once the client has its answer.
    client: Option<Client>,
    background: Option<BackgroundTask>,
    /// When the task next runs; its key in the schedule.
    due: Time,
}

#[derive(Debug, Default)]
pub(crate) struct CoordinatorTasks {
    running: BTreeMap<u64, Running>,
    last_id: u64,
    schedule: BTreeSet<(Time, u64)>,
    /// The task of each blocking request (such as `BLPOP`), to be cancelled if its client goes away.
    blocking: BTreeMap<RequestId, u64>,
    background: BTreeSet<BackgroundTask>,
    /// The memory that all running tasks hold together.
    held_bytes: u64,
}

impl CoordinatorTasks {
    pub(crate) fn len(&self) -> usize {
        self.running.len()
    }

    pub(crate) fn due(&self) -> Time {
        self.schedule.first().map_or(Time::NEVER, |(due, _)| *due)
    }

    pub(crate) fn is_doing(&self, background: &BackgroundTask) -> bool {
        self.background.contains(background)
    }

    /// Sets the rate at which a `Split` or `Measure` task reads records. All such tasks share equally the background
    /// rate that clients' load leaves free. An operator's limit on transfers does not apply, since it could keep a task
    /// from ever ending.
    fn set_pace(&mut self, id: u64, site: &Site) {
        let is_paced = |background: &BackgroundTask| {
            !matches!(background, BackgroundTask::Recovery(..)) && !active(Mutant::SplitUnpaced)
        };
        let running = self.running.get_mut(&id);
        if let Some(running) = running.filter(|running| running.background.as_ref().is_some_and(is_paced)) {
            let sharers = self.background.iter().filter(|background| is_paced(background)).count();
            let share = site.background.transfers.share();
            running.task.set_pace(share / sharers.max(1) as u64);
        }
    }

    fn add(
        &mut self,
        task: CoordinatorTask,
        bucket: BucketId,
        client: Option<Client>,
        background: Option<BackgroundTask>,
        now: Time,
    ) {
        self.last_id += 1;
        self.background.extend(background.clone());
        self.schedule.insert((now, self.last_id));
        let running = Running {
            task,
            bucket,
            client,
            background,
            due: now,
        };
        self.running.insert(self.last_id, running);
    }

    /// True if some client's job may have taken effect, and is not answered yet.
    pub(super) fn is_any_in_doubt(&self) -> bool {
        let mut clients = self.running.values().filter_map(|running| running.client.as_ref());
        clients.any(|client| client.is_in_doubt)
    }

    fn wake_at(&mut self, id: u64, due: Time) {
        if let Some(running) = self.running.get_mut(&id) {
            self.schedule.remove(&(std::mem::replace(&mut running.due, due), id));
            self.schedule.extend((due != Time::NEVER).then_some((due, id)));
        }
    }

    fn answer(&mut self, id: u64, outcome: Outcome, site: &mut Site) {
        let Some(running) = self.running.get_mut(&id) else {
            return;
        };
        running.task.cancel();
        if let Some(client) = running.client.take() {
            if let Origin::Client(request) = client.origin {
                self.blocking.remove(&request);
            }
            calls::finish(client.origin, outcome, site);
        }
    }

    /// Answers the task's client with a failure, unless it has its answer already.
    fn fail(&mut self, id: u64, site: &mut Site) {
        let Some(Running {
            client: Some(client),
            bucket,
            ..
        }) = self.running.get(&id)
        else {
            return;
        };
        let is_unknown = client.is_in_doubt && client.may_write;
        let cause = match site
            .catalog
            .bucket(*bucket)
            .map(|bucket| (bucket.n / 2 + 1, 0, bucket.n))
        {
            Some((needed, answered, n)) if is_unknown => Cause::Deadline { needed, answered, n },
            Some(_) => Cause::Unavailable(UNSERVED.into()),
            None => Cause::NoSuchBucket,
        };
        let certainty = if is_unknown {
            Certainty::Unknown
        } else {
            Certainty::NotApplied
        };
        self.answer(id, Outcome::Failed(Failure { cause, certainty }), site);
    }

    /// The client of a blocking request has gone. If its job may have popped an element already, the result is still
    /// delivered.
    pub(crate) fn abandon(&mut self, request: RequestId, site: &mut Site) {
        let Some(&id) = self.blocking.get(&request) else { return };
        if let Some(running) = self.running.get_mut(&id) {
            running.task.cancel();
            running.client.iter_mut().for_each(|client| client.has_given_up = true);
        }
        self.wake_at(id, site.now.time);
    }
}

impl Groups {
    /// Begins a coordinator task for a client's job in a split bucket. If the job is a run, `pipeline` is the request
    /// from which it was taken.
    pub(super) fn begin_task(&mut self, request: Request, pipeline: Option<Box<(Request, Run)>>, site: &mut Site) {
        let now = site.now.time;
        let bucket = request.bucket;
        if self.tasks.len() >= CALLS_MAX {
            site.stats.busy += 1;
            return calls::refuse(request.origin, Cause::Busy { retry_after_ms: 100 }, site);
        }
        let Some((map, context)) = self.start_in(bucket, site) else {
            return calls::refuse(request.origin, Cause::NoSuchBucket, site);
        };
        let client = Client {
            origin: request.origin,
            since: request.since,
            deadline: request.deadline(),
            may_write: request.job.may_write(),
            is_in_doubt: false,
            has_given_up: false,
            pipeline,
        };
        if let (Origin::Client(id), true) = (request.origin, request.may_block()) {
            self.tasks.blocking.insert(id, self.tasks.last_id + 1);
        }
        let wait_ms = request.waits_until.0.saturating_sub(now.0).div_ceil(1_000);
        let since_ms = Some(request.since.0 / 1_000);
        let task = if request.job.language() == FEED_LANGUAGE {
            // The time that a client has waited for changes gives it no precedence for locks.
            let since_ms = if request.may_block() { None } else { since_ms };
            CoordinatorTask::feed(map, context, request.job, since_ms, wait_ms)
        } else {
            site.stats.transactions += 1;
            let languages = self.settings.languages.only(language_of(bucket));
            CoordinatorTask::transaction(
                map,
                context,
                languages,
                (request.job, request.needs),
                since_ms,
                (wait_ms, JOB_MS_MAX),
            )
        };
        self.tasks.add(task, bucket, Some(client), None, now);
    }

    /// Begins a background task, unless the same one is under way.
    pub(super) fn begin_background_task(
        &mut self,
        background: BackgroundTask,
        bucket: BucketId,
        site: &mut Site,
        make: impl FnOnce(Rc<Map>, JobContext) -> CoordinatorTask,
    ) {
        if !self.tasks.is_doing(&background)
            && let Some((map, context)) = self.start_in(bucket, site)
        {
            (self.tasks).add(make(map, context), bucket, None, Some(background), site.now.time);
        }
    }

    fn start_in(&self, bucket: BucketId, site: &mut Site) -> Option<(Rc<Map>, JobContext)> {
        let limits = self.settings.budget.job_limits();
        Some((self.router.map(bucket)?.clone(), bucket_context(bucket, limits, site)?))
    }

    /// Gives a task the outcome of one of its calls.
    pub(crate) fn on_task_call(&mut self, id: u64, call: u32, outcome: &Outcome, site: &mut Site) {
        let Some(running) = self.tasks.running.get_mut(&id) else {
            return;
        };
        let replies = if let Outcome::Replies(replies, _) = outcome {
            Some(replies)
        } else {
            None
        };
        running.task.on_answer(call, replies);
        self.tasks.wake_at(id, site.now.time);
    }

    /// Runs one step of each task that is due.
    pub(super) fn run_tasks(&mut self, site: &mut Site) {
        let due = self.tasks.schedule.iter().take_while(|(due, _)| *due <= site.now.time);
        for id in Vec::from_iter(due.map(|(_, id)| *id)) {
            self.run_task(id, site);
        }
    }

    fn run_task(&mut self, id: u64, site: &mut Site) {
        self.tasks.set_pace(id, site);
        let Some(running) = self.tasks.running.get_mut(&id) else {
            return;
        };
        let now = site.now.time;
        let bucket = running.bucket;
        let background = running.background.clone();
        let map = self.router.map(bucket);
        let held_before = running.task.held_bytes() as u64;
        let reports = map.map(|map| running.task.advance(now.0 / 1_000, site.cluster_wall().0, map));
        let is_over = reports.is_none() || running.task.is_over();
        let held = if is_over { 0 } else { running.task.held_bytes() as u64 };
        let others = self.tasks.held_bytes - held_before;
        self.tasks.held_bytes = others + held;
        // A single task may exceed the budget, as a single job at a leader may.
        let is_too_much = held > held_before.max(SMALL_BYTES_MAX) && others > self.settings.budget.jobs;
        let due = Time(running.task.due_ms().saturating_mul(1_000)).min(Time::NEVER);
        for report in reports.unwrap_or_default() {
            self.on_report(id, (bucket, background.as_ref()), report, site);
        }
        match self.tasks.running[&id].client {
            Some(Client {
                has_given_up: true,
                is_in_doubt: false,
                ..
            }) => self.tasks.answer(id, calls::given_up(), site),
            Some(Client {
                is_in_doubt: false,
                pipeline: Some(_),
                ..
            }) if is_too_much => self.cut_run(id, site),
            Some(Client { is_in_doubt: false, .. }) if is_too_much => {
                site.stats.busy += 1;
                let failure = Failure::refused(Cause::Busy { retry_after_ms: 100 });
                self.tasks.answer(id, Outcome::Failed(failure), site);
            }
            Some(Client { deadline, .. }) if is_over || deadline <= now => self.tasks.fail(id, site),
            Some(_) | None => {}
        }
        let deadline = self.tasks.running[&id].client.as_ref().map(|client| client.deadline);
        if is_over {
            self.tasks.wake_at(id, Time::NEVER);
            self.tasks.running.remove(&id);
            background.inspect(|background| _ = self.tasks.background.remove(background));
        } else {
            self.tasks.wake_at(id, due.min(deadline.unwrap_or(Time::NEVER)));
        }
    }

    /// Ends the transaction of a run that has had no effect, and routes its pipeline group by group.
    fn cut_run(&mut self, id: u64, site: &Site) {
        let Some(running) = self.tasks.running.get_mut(&id) else {
            return;
        };
        running.task.cancel();
        if let Some(pipeline) = running.client.take().and_then(|client| client.pipeline) {
            let (pipeline, run) = *pipeline;
            self.router.on_declined(pipeline, run, site.now.time);
        }
    }

    fn on_report(
        &mut self,
        id: u64,
        (bucket, background): (BucketId, Option<&BackgroundTask>),
        report: Report,
        site: &mut Site,
    ) {
        match (report, background) {
            (Report::Call(outgoing), _) => self.call_for(id, bucket, outgoing, site),
            (Report::Narrowed(group, end), _) => {
                (self.router).on_narrowed(GroupId(group), end, site.routing.ring().cluster());
            }
            (Report::InDoubt(is_in_doubt), _) => {
                let client = self
                    .tasks
                    .running
                    .get_mut(&id)
                    .and_then(|running| running.client.as_mut());
                client.into_iter().for_each(|client| client.is_in_doubt = is_in_doubt);
            }
            (Report::Answer(replies), _) => {
                let n = part_of(GroupId::of(bucket), site).map_or(1, |part| part.replicas.len() as u8);
                let answered = Answered {
                    answered: n / 2 + 1,
                    n,
                    ..Answered::default()
                };
                self.tasks.answer(id, Outcome::Replies(replies, answered), site);
            }
            (Report::Published(channel, message), _) => {
                publish_from_job(Publication::of_job(bucket, channel, message), site);
            }
            (Report::Unpublished, _) => report_unpublished(site),
            (Report::Declined, _) => self.cut_run(id, site),
            (Report::Cuts(cuts), Some(&BackgroundTask::Measure(group))) => self.growth.on_measured(group, Ok(cuts)),
            (Report::Indivisible(slot), Some(&BackgroundTask::Measure(group))) => {
                self.growth.on_measured(group, Err(SplitObstacle::Slot(slot)));
            }
            (Report::Uneven, Some(&BackgroundTask::Measure(group))) => {
                self.growth.on_measured(group, Err(SplitObstacle::Uneven));
            }
            (Report::Split, Some(&BackgroundTask::Split(_, child))) => {
                self.proposals.push(cluster::Command::SplitDone(child))
            }
            (Report::Cuts(_) | Report::Indivisible(_) | Report::Uneven | Report::Split, _) => {
                unreachable!("only background tasks report that")
            }
        }
    }

    fn call_for(&mut self, id: u64, bucket: BucketId, outgoing: Outgoing, site: &mut Site) {
        let now = site.now.time;
        let group = GroupId(outgoing.group);
        let origin = outgoing
            .number
            .map_or(Origin::Nobody, |call| Origin::CoordinatorTask(id, call));
        // Another node may have named a group that this one has yet to hear of.
        if (site.routing.ring().cluster().slot_group(group)).is_none_or(|group| group.bucket != bucket) {
            return calls::refuse(origin, Cause::NoSuchBucket, site);
        }
        if outgoing.is_optional && !has_majority(group, site) {
            return calls::refuse(origin, Cause::Unavailable(UNSERVED.into()), site);
        }
        let client = (self.tasks.running.get(&id)).and_then(|running| running.client.as_ref());
        let ranked = if outgoing.has_rank_of_client { client } else { None };
        let request = Request {
            origin,
            bucket,
            job: outgoing.job,
            needs: Needs::default(),
            since: ranked.map_or(now, |client| client.since),
            waits_until: now.plus_ms(outgoing.wait_ms),
            timeout_ms: outgoing.timeout_ms,
            is_stale: false,
            leader_wait: LeaderWait::Usual,
        };
        self.begin(group, request, site);
    }
}
