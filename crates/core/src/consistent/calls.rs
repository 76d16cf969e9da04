//! Client sessions: forwards the calls of this node's clients to one bucket's leader, and retries them without running
//! them twice.
//!
//! A *call* asks a group to run a *job*, a batch of commands. It takes a *lane* (a session with one call at a time) and
//! a sequence number. It is resent with the same number if the leader changes or stays silent. The group stores the
//! last answer of each lane, so a job runs once however often it is sent. A call that never left this node ends as not
//! applied; any other unanswered call ends as unknown.

use std::collections::{BTreeMap, VecDeque};

use torc_txn::groups::{Need, Needs, Redirect};
use torc_txn::slots::SlotRange;
use torc_txn::{CallId, Job};

use crate::base::id::{BucketId, NodeId, RequestId};
use crate::base::limits::{CALLS_MAX, WAITERS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::command::LeaderWait;
use crate::model::outcome::{Answered, Cause, Certainty, Failure, Outcome};
use crate::protocol::consistent::{Answer, CallRequest};
use crate::protocol::effect::Effect;
use crate::site::Site;
use crate::site::local::Origin;

/// An unanswered call is resent after this many milliseconds, since a message may be lost.
const RETRY_MS: u64 = 500;
/// The retry delay grows by [`RETRY_MS`] for each this many bytes of a job: a large job takes time to travel and to
/// run.
const RETRY_BYTES: usize = 4 << 20;
/// The delay grows with each retry, up to this.
const RETRY_MS_MAX: u64 = 2_000;
/// A node with a pending call resends it within this many milliseconds, so a longer silence means that it has none.
pub(crate) const SILENT_MS: u64 = RETRY_MS_MAX + RETRY_MS;
/// A job blocks at the leader for at most this many milliseconds; then a new call replaces it. So a leader soon drops a
/// blocked job that the calling node has forgotten.
pub(crate) const WAIT_MS_MAX: u64 = 10_000;

/// A call that was never sent ends once the node has known no leader for so many milliseconds, and reaches no majority.
const HOPELESS_MS: u64 = 3_000;
/// The moment of [`LeaderWait`]: long enough to ask who leads.
const BRIEF_WAIT_MS: u64 = 300;

/// A leader of a group. Later leaders compare greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Leader {
    /// Names the founding of the group under which it leads; terms compare only within an era.
    pub era: u64,
    pub term: u64,
    pub node: NodeId,
}

/// For how long a node has known no leader of a group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leaderless {
    pub ms: u64,
    /// The node reaches no majority of the voters.
    pub is_cut_off: bool,
}

/// A request to run a job. In a split bucket it may take several calls.
#[derive(Debug)]
pub(crate) struct Request {
    pub origin: Origin,
    pub bucket: BucketId,
    pub job: Job,
    /// What the job turned out to need, such as further slots, as reported by the groups that redirected it. The router
    /// uses that to route it again.
    pub needs: Needs,
    pub since: Time,
    /// A blocking command, such as `BLPOP`, may wait for data until then. It equals `since` for other commands.
    pub waits_until: Time,
    /// The request times out this many milliseconds after `waits_until`.
    pub timeout_ms: u64,
    /// The client accepts a stale read from a follower.
    pub is_stale: bool,
    pub leader_wait: LeaderWait,
}

#[derive(Debug)]
struct Pending {
    request: Request,
    number: u64,
    /// The job may block at the leader until then. If the client waits longer, a new call follows.
    wait_ends: Time,
    attempts: u64,
    /// The client has stopped waiting, and the job was replaced by an empty one ([`Calls::abandon`]).
    is_given_up: bool,
    /// When the call is resent; `None` if it is to be sent now.
    retry_at: Option<Time>,
    route: Route,
}

/// Who runs a call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Route {
    Leader,
    /// A stale read that goes to the leader, but is taken back once this node's replica can serve it.
    Anyone,
    /// A stale read that this node's member runs. It is not sent to the leader.
    Local,
}

#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// Identifies this node's sessions at the leader. It is random, and differs with each boot.
    caller: u64,
    last_number: u64,
    lanes: Vec<Option<Pending>>,
    free: Vec<u32>,
    /// The lanes of blocking requests, such as `BLPOP`.
    blocking: BTreeMap<RequestId, u32>,
    /// Blocking requests that have ended, until they are removed from the index of all groups.
    pub unblocked: Vec<RequestId>,
    /// Requests that the group has redirected to other groups, until the router takes them.
    pub redirected: Vec<(Request, Redirect)>,
    /// Lanes whose calls may have to be sent.
    unsent: Vec<u32>,
    /// The stale reads that this node is to run, in order. Some may have ended.
    local: VecDeque<CallId>,
    /// The leader to which calls were last sent.
    sent_to: Option<Leader>,
}

impl Calls {
    pub(crate) fn new(caller: u64) -> Self {
        Self {
            caller,
            ..Self::default()
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.lanes.len() - self.free.len()
    }

    /// How many of the pending calls belong to coordinator tasks (such as transactions over several groups), or have
    /// nobody who awaits the answer.
    pub(crate) fn without_client(&self) -> usize {
        let origins = self.lanes.iter().flatten().map(|pending| pending.request.origin);
        origins
            .filter(|origin| matches!(origin, Origin::CoordinatorTask(..) | Origin::Nobody))
            .count()
    }

    /// True if this is a blocking request that has no outcome yet.
    pub(crate) fn is_blocking(&self, request: RequestId) -> bool {
        self.blocking.contains_key(&request)
    }

    /// Starts a client's call. `serves_stale` says whether this node can run a stale read now.
    pub(crate) fn begin(&mut self, request: Request, serves_stale: bool, site: &mut Site) {
        let is_full = match request.may_block() {
            false => self.len() - self.blocking.len() >= CALLS_MAX,
            true => self.blocking.len() >= WAITERS_MAX,
        };
        if is_full {
            site.stats.busy += 1;
            return refuse(request.origin, Cause::Busy { retry_after_ms: 100 }, site);
        }
        let lane = self.free.pop().unwrap_or_else(|| {
            self.lanes.push(None);
            self.lanes.len() as u32 - 1
        });
        if let (Origin::Client(id), true) = (request.origin, request.may_block()) {
            self.blocking.insert(id, lane);
        }
        let is_stale = request.is_stale && !request.may_block() && !request.job.may_write();
        let now = site.now.time;
        assert!(self.lanes[lane as usize].is_none(), "a lane has one call at a time");
        self.lanes[lane as usize] = Some(Pending {
            request,
            number: 0,
            wait_ends: now,
            attempts: 0,
            is_given_up: false,
            retry_at: None,
            route: if is_stale { Route::Anyone } else { Route::Leader },
        });
        self.renew(lane, now);
        if is_stale && serves_stale {
            self.unsent.pop();
            self.keep_local(lane);
        }
    }

    fn keep_local(&mut self, lane: u32) {
        if let Some(pending) = self.lanes[lane as usize]
            .as_mut()
            .filter(|pending| pending.route == Route::Anyone)
        {
            pending.route = Route::Local;
            let caller = self.caller;
            let number = pending.number;
            self.local.push_back(CallId { caller, lane, number });
        }
    }

    /// Takes the stale reads that wait for the leader back to this node, whose member can serve them now.
    pub(crate) fn take_back_stale(&mut self) {
        (0..self.lanes.len() as u32).for_each(|lane| self.keep_local(lane));
    }

    /// The next stale read for this node's member. It stays first in the queue until it ends or goes to the leader, so
    /// it survives if the member is replaced while running it.
    pub(crate) fn next_local(&mut self) -> Option<(CallId, &Job)> {
        loop {
            let call = *self.local.front()?;
            if self.local_pending(call).is_some() {
                return Some((call, &self.lanes[call.lane as usize].as_ref()?.request.job));
            }
            self.local.pop_front();
        }
    }

    /// Sends a stale read that has failed at this node to the leader, for good.
    pub(crate) fn send_to_leader(&mut self, call: CallId) {
        self.reroute(call, Route::Leader);
    }

    /// Sends all stale reads to the leader, because this node's member can't serve them for now.
    pub(crate) fn send_local_to_leader(&mut self) {
        while let Some(call) = self.local.pop_front() {
            self.reroute(call, Route::Anyone);
        }
    }

    fn reroute(&mut self, call: CallId, route: Route) {
        if let Some(pending) = self.local_pending(call) {
            pending.route = route;
            pending.retry_at = None;
            self.unsent.push(call.lane);
        }
    }

    fn local_pending(&mut self, call: CallId) -> Option<&mut Pending> {
        self.lanes[call.lane as usize]
            .as_mut()
            .filter(|pending| pending.number == call.number && pending.route == Route::Local)
    }

    /// Starts a new call, with the next sequence number, for the request in a lane.
    fn renew(&mut self, lane: u32, now: Time) {
        let Some(pending) = &mut self.lanes[lane as usize] else {
            return;
        };
        self.last_number += 1;
        pending.number = self.last_number;
        pending.attempts = 0;
        pending.retry_at = None;
        pending.wait_ends = pending.request.waits_until.min(now.plus_ms(WAIT_MS_MAX));
        self.unsent.push(lane);
    }

    /// True if `take_unsent` has something to send.
    pub(crate) fn has_unsent(&self, leader: Leader) -> bool {
        self.len() > 0 && (!self.unsent.is_empty() || self.sent_to != Some(leader))
    }

    /// Passes to `send` each call that is due to be sent. After a change of leader, all pending calls are due.
    pub(crate) fn take_unsent(&mut self, leader: Leader, now: Time, mut send: impl FnMut(CallRequest)) {
        if self.sent_to.replace(leader) != Some(leader) {
            self.lanes
                .iter_mut()
                .flatten()
                .for_each(|pending| pending.retry_at = None);
            self.unsent = (0..self.lanes.len() as u32).collect();
        }
        for lane in self.unsent.drain(..) {
            let is_due = |pending: &&mut Pending| {
                pending.retry_at.is_none() && pending.route != Route::Local && now < pending.deadline()
            };
            let Some(pending) = self.lanes[lane as usize].as_mut().filter(is_due) else {
                continue;
            };
            pending.attempts += 1;
            if active(Mutant::RunsAgain) {
                self.last_number += 1;
                pending.number = self.last_number;
            }
            let steps = pending.attempts + (pending.request.job.as_bytes().len() / RETRY_BYTES) as u64;
            pending.retry_at = Some(now.plus_ms(RETRY_MS_MAX.min(RETRY_MS * steps)));
            let caller = self.caller;
            let number = pending.number;
            send(CallRequest {
                call: CallId { caller, lane, number },
                job: pending.request.job.clone(),
                left_ms: now.ms_until(pending.deadline()) as u32,
                wait_ms: pending.wait_ends.0.saturating_sub(now.0).div_ceil(1_000) as u32,
                waited_ms: pending.request.since.ms_until(now),
            });
        }
    }

    /// The leader has answered.
    pub(crate) fn on_answer(&mut self, call: CallId, answer: Answer, answered: Answered, site: &mut Site) {
        let pending = self.lanes.get(call.lane as usize).and_then(Option::as_ref);
        let Some(pending) = pending.filter(|pending| {
            (pending.number == call.number || active(Mutant::EarlierCallCounts)) && call.caller == self.caller
        }) else {
            return;
        };
        // Replies are delivered even after the wait was given up: they may hold an element that was popped.
        if pending.is_given_up && !matches!(&answer, Answer::Done(replies) if !replies.0.is_empty()) {
            return self.end(call.lane, given_up(), site);
        }
        match answer {
            // Only the leader's limit on a wait has ended. The new call needs a new number, or it would get the stored
            // answer.
            Answer::TimedOut(_) if site.now.time < pending.request.waits_until && !active(Mutant::WaitEndsEarly) => {
                self.renew(call.lane, site.now.time)
            }
            Answer::Done(replies) | Answer::TimedOut(replies) => {
                self.end(call.lane, Outcome::Replies(replies, answered), site);
            }
            Answer::Redirected(redirect) => {
                let request = self.take(call.lane);
                self.redirected.extend(request.map(|request| (request, redirect)));
            }
        }
    }

    /// The connection to a node broke: what was sent there may be lost.
    pub(crate) fn on_broken(&mut self, node: NodeId) {
        self.sent_to.take_if(|leader| leader.node == node);
    }

    /// Postpones retries while the link to the leader's node lags: the calls or their answers may still be on their
    /// way.
    pub(crate) fn on_lag(&mut self, node: NodeId, now: Time) {
        if self.sent_to.is_some_and(|leader| leader.node == node) {
            let lanes = self.lanes.iter_mut().flatten();
            for retry_at in lanes.filter_map(|pending| pending.retry_at.as_mut()) {
                *retry_at = now.plus_ms(RETRY_MS).max(*retry_at);
            }
        }
    }

    /// Ends calls that have timed out, or have waited long enough for a leader. `reachable` says how many of the
    /// group's replicas this node reaches. Returns true if some call must be resent.
    pub(crate) fn check(&mut self, reachable: Answered, leaderless: Leaderless, site: &mut Site) -> bool {
        let now = site.now.time;
        let mut is_late = false;
        let Answered { answered, n, .. } = reachable;
        let needed = n / 2 + 1;
        self.unsent.clear();
        for lane in 0..self.lanes.len() as u32 {
            let Some(pending) = &mut self.lanes[lane as usize] else {
                continue;
            };
            if now >= pending.deadline() || pending.gives_up(leaderless) {
                let cause = match (pending.certainty(), answered < needed) {
                    (Certainty::NotApplied, true) => Cause::NotEnoughReplicas { needed, answered, n },
                    (Certainty::NotApplied, false) => Cause::NotEnoughReplicas { needed, answered: 0, n },
                    (Certainty::Unknown, _) => Cause::Deadline { needed, answered: 0, n },
                };
                self.fail(lane, cause, site);
                continue;
            }
            if pending.route == Route::Local {
                continue;
            }
            is_late |= pending.retry_at.take_if(|at| *at <= now).is_some();
            if pending.retry_at.is_none() {
                self.unsent.push(lane);
            }
        }
        is_late
    }

    /// The client of a blocking request has stopped waiting. Returns the call, and the node where it may be blocked.
    ///
    /// The job may have popped an element already, which must not be lost. So an empty job goes to the leader under the
    /// same number. It gets the stored answer if there is one. Otherwise its own empty answer is stored, and the first
    /// job can never run.
    pub(crate) fn abandon(&mut self, request: RequestId, site: &mut Site) -> Option<(NodeId, CallId)> {
        let lane = *self.blocking.get(&request)?;
        let pending = self.lanes[lane as usize].as_mut()?;
        let caller = self.caller;
        let number = pending.number;
        if pending.certainty() == Certainty::NotApplied {
            self.end(lane, given_up(), site);
        } else {
            pending.request.job = pending.request.job.emptied();
            pending.wait_ends = pending.wait_ends.min(site.now.time);
            pending.is_given_up = true;
            pending.retry_at = None;
            self.unsent.push(lane);
        }
        Some((self.sent_to?.node, CallId { caller, lane, number }))
    }

    /// Reroutes all calls of clients, even those that were sent. Only the simulator's deliberate bug
    /// [`Mutant::RepeatRerouted`] does that.
    pub(crate) fn redirect_all(&mut self, SlotRange { first, end }: SlotRange) {
        let is_of_client = |pending: &Pending| matches!(pending.request.origin, Origin::Client(_));
        for lane in 0..self.lanes.len() as u32 {
            if self.lanes[lane as usize].as_ref().is_some_and(is_of_client) {
                let request = self.take(lane);
                let need = Need::Slot(first);
                (self.redirected).extend(request.map(|request| (request, Redirect { need, end })));
            }
        }
    }

    /// Fails all calls, because their bucket was dropped.
    pub(crate) fn end_all(&mut self, site: &mut Site) {
        (0..self.lanes.len() as u32).for_each(|lane| self.fail(lane, Cause::NoSuchBucket, site));
    }

    fn fail(&mut self, lane: u32, cause: Cause, site: &mut Site) {
        if let Some(certainty) = self.lanes[lane as usize].as_ref().map(Pending::certainty) {
            self.end(lane, Outcome::Failed(Failure { cause, certainty }), site);
        }
    }

    fn end(&mut self, lane: u32, outcome: Outcome, site: &mut Site) {
        if let Some(request) = self.take(lane) {
            finish(request.origin, outcome, site);
        }
    }

    /// Frees a lane.
    fn take(&mut self, lane: u32) -> Option<Request> {
        let request = self.lanes[lane as usize].take()?.request;
        if let Origin::Client(id) = request.origin
            && self.blocking.remove(&id).is_some()
        {
            self.unblocked.push(id);
        }
        self.free.push(lane);
        Some(request)
    }
}

impl Request {
    pub(crate) fn may_block(&self) -> bool {
        self.waits_until > self.since
    }

    pub(crate) fn deadline(&self) -> Time {
        self.waits_until.plus_ms(self.timeout_ms)
    }
}

impl Pending {
    fn deadline(&self) -> Time {
        self.wait_ends.plus_ms(self.request.timeout_ms)
    }

    fn gives_up(&self, Leaderless { ms, is_cut_off }: Leaderless) -> bool {
        match self.request.leader_wait {
            _ if self.route == Route::Local => false,
            LeaderWait::Brief if !active(Mutant::CutOffNodeHoldsCalls) => ms >= BRIEF_WAIT_MS,
            LeaderWait::UnlessCutOff => is_cut_off && ms >= BRIEF_WAIT_MS,
            // A write that was sent waits for its deadline, since a new leader may still know its outcome.
            _ => is_cut_off && ms >= HOPELESS_MS && self.certainty() == Certainty::NotApplied,
        }
    }

    fn certainty(&self) -> Certainty {
        if self.attempts > 0 && !active(Mutant::SilenceIsRefusal) && self.request.job.may_write() {
            Certainty::Unknown
        } else {
            Certainty::NotApplied
        }
    }
}

pub(crate) fn given_up() -> Outcome {
    Outcome::Failed(Failure::refused(Cause::Unavailable("the wait was given up".into())))
}

/// Ends a call that had no effect.
pub(crate) fn refuse(origin: Origin, cause: Cause, site: &mut Site) {
    finish(origin, Outcome::Failed(Failure::refused(cause)), site);
}

/// Delivers the outcome of a call. A client's reply goes out directly, since its calls bypass the node's admission
/// control: while they wait for a leader or are blocked, other requests need the capacity.
pub(crate) fn finish(origin: Origin, outcome: Outcome, site: &mut Site) {
    match origin {
        Origin::Client(request) => site.out.push(Effect::Reply { request, outcome }),
        Origin::Bulk(_)
        | Origin::Forwarder(..)
        | Origin::Child(..)
        | Origin::CoordinatorTask(..)
        | Origin::Part(..)
        | Origin::Nobody => site.finish(origin, outcome),
    }
}
