//! A coordinator task: a coroutine without a runtime that calls groups, and waits for their answers or for time.
//!
//! Its driver calls [`CoordinatorTask::advance`] at the start, after each answer and at [`CoordinatorTask::due_ms`],
//! and acts on the reports. It must give every call an answer or a failure by its timeout.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use crate::coordinator::routing::map::Map;
use crate::model::context::JobContext;
use crate::model::job::{Job, Replies};
use crate::model::names::mixed;
use crate::protocol::locks::GroupNumber;
use crate::protocol::requests::{Reply, Request};

/// The default timeout of a call, in milliseconds: enough for an election and a commit.
pub(crate) const TIMEOUT_MS: u64 = 5_000;
/// The longest pause between two pages of background work, in microseconds. Writers get ahead of a split meanwhile.
const PAUSE_US_MAX: u64 = 16_000;

/// A call that the driver is to send to a group.
#[derive(Debug)]
pub struct Outgoing {
    /// The number to pass to [`CoordinatorTask::on_answer`]; `None` if the task does not wait for the answer.
    pub number: Option<u32>,
    pub group: GroupNumber,
    pub job: Job,
    /// How long the job may wait for a signal at the leader. That does not count towards the timeout.
    pub wait_ms: u64,
    pub timeout_ms: u64,
    /// In the leader's queue of waiters, the call ranks by when the task's client began to wait, not by its own
    /// arrival.
    pub has_rank_of_client: bool,
    /// The task can do without the answer, so the call should fail at once if the group seems to be down.
    pub is_optional: bool,
}

/// What a task tells its driver.
#[derive(Debug)]
pub enum Report {
    Call(Outgoing),
    /// The group owns no slot from the given slot on, because it has been split. The node's map must follow.
    Narrowed(GroupNumber, u16),
    /// From now on the job may take effect (true), or it has turned out that it did not (false).
    InDoubt(bool),
    /// The replies for the client. The task may still have work to do.
    Answer(Replies),
    /// The job has published a message: the channel, and the message.
    Published(Bytes, Bytes),
    /// The job has messages, which are not published because nobody knows whether it has committed.
    Unpublished,
    /// The [run](crate::groups::Run) has had no effect, and is to be cut by groups instead.
    Declined,
    /// The group should be split at these slots, in this order.
    Cuts(Vec<u16>),
    /// No split would help: this slot has nearly all of the group's bytes.
    Indivisible(u16),
    /// The bucket has a size limit, and a split would leave one half with a far larger share of the bytes than of the
    /// slots.
    Uneven,
    /// The split is done: the new group serves its slots.
    Split,
}

pub struct CoordinatorTask {
    future: Option<Pin<Box<dyn Future<Output = ()>>>>,
    link: Link,
}

/// A task's link to its node: the clock, the map, and calls to groups.
#[derive(Clone)]
pub(crate) struct Link(Rc<RefCell<TaskState>>);

pub(crate) struct TaskState {
    /// The node's monotonic clock.
    pub now_ms: u64,
    pub map: Rc<Map>,
    /// The context as of the task's start. Only the wall clock is kept up to date.
    pub context: JobContext,
    /// The client has gone or was told of a failure, so nothing may be committed any more.
    pub is_cancelled: bool,
    reports: Vec<Report>,
    /// The calls that the task waits for, each with its reply or failure once there is one.
    answers: BTreeMap<u32, Option<Option<Reply>>>,
    /// What the task's job holds in memory.
    pub held_bytes: usize,
    calls: u32,
    draws: u64,
    due_ms: u64,
    /// The pace of background work, and when its last page was free to begin.
    bytes_per_second: u64,
    page_began_us: u64,
}

impl CoordinatorTask {
    pub(crate) fn new<F: Future<Output = ()> + 'static>(
        map: Rc<Map>,
        context: JobContext,
        run: impl FnOnce(Link) -> F,
    ) -> Self {
        let link = Link(Rc::new(RefCell::new(TaskState {
            now_ms: 0,
            map,
            context,
            is_cancelled: false,
            reports: Vec::new(),
            answers: BTreeMap::new(),
            held_bytes: 0,
            calls: 0,
            draws: 0,
            due_ms: 0,
            bytes_per_second: u64::MAX,
            page_began_us: 0,
        })));
        let future = Some(Box::pin(run(link.clone())) as _);
        Self { future, link }
    }

    /// Runs the task until it waits or ends. `now_ms` is the node's monotonic clock, and `wall_ms` its wall clock.
    pub fn advance(&mut self, now_ms: u64, wall_ms: u64, map: &Rc<Map>) -> Vec<Report> {
        {
            let state = &mut *self.link.state();
            state.now_ms = now_ms;
            state.context.wall_ms = wall_ms;
            state.due_ms = u64::MAX;
            state.map.clone_from(map);
        }
        let mut poll_context = Context::from_waker(Waker::noop());
        self.future
            .take_if(|future| future.as_mut().poll(&mut poll_context).is_ready());
        std::mem::take(&mut self.link.state().reports)
    }

    /// Delivers the replies to a call. `None` means that the call has failed; it may still take effect.
    pub fn on_answer(&mut self, number: u32, replies: Option<&Replies>) {
        if let Some(answer) = self.link.state().answers.get_mut(&number) {
            *answer = Some(replies.and_then(|replies| Reply::from_bytes(&replies.0)));
        }
    }

    /// Sets how fast a split or a measurement reads and copies. By default it takes no pause.
    pub fn set_pace(&mut self, bytes_per_second: u64) {
        self.link.state().bytes_per_second = bytes_per_second.max(1);
    }

    pub fn held_bytes(&self) -> usize {
        self.link.state().held_bytes
    }

    /// Cancels the task. Unless its job is [in doubt](Report::InDoubt), the job will not take effect.
    pub fn cancel(&mut self) {
        self.link.state().is_cancelled = true;
    }

    /// When the task must be advanced even if no answer has come.
    pub fn due_ms(&self) -> u64 {
        self.link.state().due_ms
    }

    pub fn is_over(&self) -> bool {
        self.future.is_none()
    }
}

impl fmt::Debug for CoordinatorTask {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("CoordinatorTask").finish_non_exhaustive()
    }
}

impl TaskState {
    fn has_answer(&self, number: u32) -> bool {
        self.answers.get(&number).is_some_and(Option::is_some)
    }
}

impl Link {
    /// The borrow must not be held over an `await`.
    pub(crate) fn state(&self) -> RefMut<'_, TaskState> {
        self.0.borrow_mut()
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.state().now_ms
    }

    pub(crate) fn map(&self) -> Rc<Map> {
        self.state().map.clone()
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.state().is_cancelled
    }

    pub(crate) fn random(&self) -> u64 {
        let state = &mut *self.state();
        state.draws += 1;
        mixed(mixed(state.context.seed).wrapping_add(state.draws))
    }

    pub(crate) fn report(&self, report: Report) {
        self.state().reports.push(report);
    }

    /// Sends a call, and returns its number for [`Self::answer`].
    pub(crate) fn send(&self, group: GroupNumber, request: &Request, wait_ms: u64, timeout_ms: u64) -> u32 {
        self.begin_call(group, request, wait_ms, timeout_ms, false)
    }

    /// Like [`Self::send`], for an [optional](Outgoing::is_optional) call.
    pub(crate) fn send_optional(&self, group: GroupNumber, request: &Request, wait_ms: u64, timeout_ms: u64) -> u32 {
        self.begin_call(group, request, wait_ms, timeout_ms, true)
    }

    fn begin_call(
        &self,
        group: GroupNumber,
        request: &Request,
        wait_ms: u64,
        timeout_ms: u64,
        is_optional: bool,
    ) -> u32 {
        let state = &mut *self.state();
        state.calls = state.calls.wrapping_add(1);
        state.answers.insert(state.calls, None);
        state.reports.push(Report::Call(Outgoing {
            number: Some(state.calls),
            group,
            job: request.job(),
            wait_ms,
            timeout_ms,
            has_rank_of_client: matches!(request, Request::AwaitInQueue(..) | Request::LockInQueue { .. }),
            is_optional,
        }));
        state.calls
    }

    /// Makes a call whose answer does not matter.
    pub(crate) fn tell(&self, group: GroupNumber, request: &Request) {
        self.tell_all([group], request);
    }

    /// Like [`Self::tell`], for several groups. Their calls share the memory of one job.
    pub(crate) fn tell_all(&self, groups: impl IntoIterator<Item = GroupNumber>, request: &Request) {
        let job = request.job();
        for group in groups {
            self.report(Report::Call(Outgoing {
                number: None,
                group,
                job: job.clone(),
                wait_ms: 0,
                timeout_ms: TIMEOUT_MS,
                has_rank_of_client: false,
                is_optional: false,
            }));
        }
    }

    /// Waits for the reply to a call; `None` if the call has failed.
    pub(crate) async fn answer(&self, number: u32) -> Option<Reply> {
        self.until(|state| state.has_answer(number)).await;
        self.state().answers.remove(&number).flatten().flatten()
    }

    pub(crate) async fn call(&self, group: GroupNumber, request: &Request) -> Option<Reply> {
        self.answer(self.send(group, request, 0, TIMEOUT_MS)).await
    }

    /// Makes the calls at once. Their replies come in the same order.
    pub(crate) async fn call_all(&self, calls: impl IntoIterator<Item = (GroupNumber, Request)>) -> Vec<Option<Reply>> {
        let send = |(group, request)| self.send(group, &request, 0, TIMEOUT_MS);
        self.answers(Vec::from_iter(calls.into_iter().map(send))).await
    }

    pub(crate) async fn answers(&self, numbers: Vec<u32>) -> Vec<Option<Reply>> {
        let mut replies = Vec::with_capacity(numbers.len());
        for number in numbers {
            replies.push(self.answer(number).await);
        }
        replies
    }

    /// Waits until one of these calls has ended, or the task is cancelled. Their replies are dropped.
    pub(crate) async fn any(&self, numbers: &[u32]) {
        (self.until(|state| state.is_cancelled || numbers.iter().any(|number| state.has_answer(*number)))).await;
        numbers
            .iter()
            .for_each(|number| _ = self.state().answers.remove(number));
    }

    /// Waits until all these calls have ended (true), or until `ms` have passed (false).
    pub(crate) async fn end_within(&self, numbers: &[u32], ms: u64) -> bool {
        let until_ms = self.now_ms().saturating_add(ms);
        poll_fn(|_| {
            let state = &mut *self.state();
            let have_ended = numbers.iter().all(|number| state.has_answer(*number));
            if have_ended || state.now_ms >= until_ms {
                return Poll::Ready(have_ended);
            }
            state.due_ms = until_ms;
            Poll::Pending
        })
        .await
    }

    async fn until(&self, holds: impl Fn(&TaskState) -> bool) {
        poll_fn(|_| {
            if holds(&self.state()) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }

    /// Waits for `ms`. With 0 it only yields, so that the node can do other things.
    pub(crate) async fn sleep(&self, ms: u64) {
        let until_ms = self.now_ms().saturating_add(ms);
        let mut has_stopped = false;
        poll_fn(|_| {
            let state = &mut *self.state();
            if std::mem::replace(&mut has_stopped, true) && state.now_ms >= until_ms {
                return Poll::Ready(());
            }
            state.due_ms = until_ms;
            Poll::Pending
        })
        .await;
    }

    /// Waits until a page of `bytes` has taken its time at [the pace](CoordinatorTask::set_pace). No lock may be held.
    pub(crate) async fn keep_pace(&self, bytes: u64) {
        let pause_ms = {
            let state = &mut *self.state();
            let page_us = (bytes.saturating_mul(1_000_000) / state.bytes_per_second).min(PAUSE_US_MAX);
            state.page_began_us = (state.page_began_us + page_us).max(state.now_ms * 1_000);
            state.page_began_us / 1_000 - state.now_ms
        };
        if pause_ms > 0 {
            self.sleep(pause_ms).await;
        }
    }

    /// Reports that a group's slots end at `end`, and waits for the map to follow.
    pub(crate) async fn on_moved(&self, group: GroupNumber, end: u16) {
        self.report(Report::Narrowed(group, end));
        self.await_map().await;
    }

    /// After [`Report::Narrowed`] the map may take a moment to show who has the other slots.
    pub(crate) async fn await_map(&self) {
        self.sleep(2).await;
    }
}
