//! A client's job as a transaction: one attempt after another locks what the job is known to need, and runs it.

use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::Bytes;

use crate::coordinator::checkpoints::{self, AlignError};
use crate::coordinator::commit::blocking::{self, InheritedLocks};
use crate::coordinator::commit::fetcher::{Failure, Fetcher};
use crate::coordinator::commit::{CommitOutcome, Coordinator, passing_locks, script_copies};
use crate::coordinator::routing::map::{Map, Needs};
use crate::coordinator::task::{CoordinatorTask, Report};
use crate::database::Database;
use crate::database::languages::Languages;
use crate::language::ListedPage;
use crate::model::access_plan::AccessPlan;
use crate::model::answers::CallId;
use crate::model::context::JobContext;
use crate::model::error::Error;
use crate::model::job::{Job, Replies};
use crate::model::redirect::Need;
use crate::model::root::Root;
use crate::model::script_records::Script;
use crate::model::slots::{SLOTS, SlotSet};
use crate::model::step::{Done, Ending, Given, Step};
use crate::mutants::{Mutant, active};
use crate::protocol::blocking::QueuePosition;
use crate::protocol::locks::{GroupNumber, LOCK_EXPIRY_MS, LockMode};
use crate::protocol::requests::{Reads, Reply, Request};
use crate::scripts::Misses;
use crate::state::held_locks::HeldLocks;
use crate::state::scope::Scope;

/// A run begins no further operation after this time. Each record that did not come with a grant costs a round trip.
const RUN_MS_MAX: u64 = 100;

impl CoordinatorTask {
    /// Runs one operation, or a [run](crate::groups::Run), as a transaction. It may block on empty keys, as `BLPOP`
    /// does, for `wait_ms`, and is stopped when it has run for `job_ms_max`. `since_ms` is when its client began, by
    /// the clock of [`Self::advance`]: older jobs go first in the lock queues.
    pub fn transaction(
        map: Rc<Map>,
        context: JobContext,
        languages: Languages,
        (job, mut needs): (Job, Needs),
        since_ms: Option<u64>,
        (wait_ms, job_ms_max): (u64, u64),
    ) -> Self {
        Self::new(map, context, async move |link| {
            let mut reads = Reads::default();
            if let Some(language) = languages.find(job.language()) {
                language.declare(&job, &mut |named| {
                    reads.keys.extend(named.iter().map(|key| job.as_bytes().slice_ref(key)));
                    true
                });
                reads.is_no_touch = context.has_release_0_6 && !language.uses_keys(&job);
            }
            let page = (languages.find(job.language())).and_then(|language| language.listed_page(&job));
            if page.is_some() {
                needs = Needs::default();
                needs.add(Need::AllGroups);
            }
            // If a group refuses the checkpoint, a watch from the listing begins at an earlier one.
            while page == Some(ListedPage::First)
                && !link.is_cancelled()
                && matches!(checkpoints::cover_all(&link).await, Err(AlignError::Again))
            {}
            let is_queued = wait_ms > 0 && job.may_write();
            let position = is_queued.then(|| QueuePosition::new(&link, since_ms));
            // The time that a client has spent blocked on empty keys must not move it ahead in the lock queues.
            let since_ms = if wait_ms == 0 { since_ms } else { None };
            let mut transaction = Transaction {
                page,
                missed: Vec::new(),
                sought: BTreeSet::new(),
                waits_until_ms: link.now_ms().saturating_add(wait_ms),
                coordinator: Coordinator {
                    position,
                    run: needs.run,
                    ..Coordinator::new(link, since_ms)
                },
                languages,
                job,
                reads,
                needs,
                job_ms_max,
            };
            let mut has_written = false;
            while !transaction.coordinator.link.is_cancelled() && !transaction.attempt().await {
                // A run that has found an expired key gets a second attempt, in which it may delete that.
                let must_write = transaction.needs.writes && !std::mem::replace(&mut has_written, true);
                if transaction.needs.run.is_some() && !must_write {
                    transaction.coordinator.link.report(Report::Declined);
                    break;
                }
            }
            transaction.coordinator.leave();
        })
    }
}

struct Transaction {
    coordinator: Coordinator,
    languages: Languages,
    job: Job,
    reads: Reads,
    needs: Needs,
    /// See [`Language::listed_page`](crate::Language::listed_page).
    page: Option<ListedPage>,
    /// The scripts (by SHA-1) that the last run did not find in its first group, the primary participant, and that have
    /// not yet been searched for in other groups on that group's behalf.
    missed: Vec<Bytes>,
    sought: BTreeSet<(GroupNumber, Bytes)>,
    waits_until_ms: u64,
    job_ms_max: u64,
}

impl Transaction {
    /// Locks, runs and commits once. False if that has had no effect, and is to be tried again.
    async fn attempt(&mut self) -> bool {
        let Some(AccessPlan { slots, names }) = self.plan().await else {
            return false;
        };
        self.reads.names = names;
        let (slots, mut mode) = self.needs.locks(&self.job, &self.reads, &slots);
        if self.page.is_some() && !self.needs.writes {
            mode = LockMode::Passing;
        }
        let Some(mut locks) = self.lock(&slots, mode).await else {
            return false;
        };
        if self.coordinator.yields_to_reconciling(&locks).await {
            return false;
        }
        // One group without room would refuse the writes of a run to all.
        if self.needs.run.is_some() && self.job.may_write() && (locks.is_full() || locks.is_out_of_room()) {
            self.coordinator.release(&locks);
            return false;
        }
        if mode == LockMode::Passing
            && self.page != Some(ListedPage::Statistics)
            && locks.differ_in_flushes()
            && !active(Mutant::ScanIgnoresFlush)
        {
            // A flush is under way, and the listing would miss the keys that the flush's transaction writes again.
            // Retry with shared locks, which wait for its end.
            self.page = None;
            self.needs.add(Need::Bucket);
            self.coordinator.release(&locks);
            return false;
        }
        let link = self.coordinator.link.clone();
        let ran = self.run(&mut locks).await;
        // The job has named a script that its first group lacks. Another group may have it, so this run does not count.
        if ran.is_some() && !self.missed.is_empty() {
            self.coordinator.release(&locks);
            self.seek_scripts(locks.primary()).await;
            return false;
        }
        let (done, root, replies) = match ran {
            Some((done, root)) => match done.ending.clone() {
                Ending::Answered(replies) | Ending::TimedOut(replies) => (done, root, replies),
                Ending::Waits(signals) => {
                    link.state().held_bytes = 0;
                    let mut position = self.coordinator.position.take();
                    let until_ms = self.waits_until_ms;
                    let groups = blocking::await_elements(&link, &locks, signals, position.as_mut(), until_ms).await;
                    let txn = locks.txn;
                    let round = self.coordinator.next_round;
                    let inherited = groups.map(|groups| InheritedLocks {
                        txn,
                        round,
                        groups,
                        follows_wait: true,
                    });
                    self.coordinator = Coordinator {
                        inherited,
                        position,
                        ..Coordinator::new(link, None)
                    };
                    return false;
                }
                other => {
                    // The job needs more slots. To wait for them while holding higher ones could deadlock, so the next
                    // attempt locks all of them in order.
                    if let Ending::Redirected(redirect) = other {
                        self.needs.add(redirect.need);
                    }
                    if !active(Mutant::WaitsInHeldGroup) {
                        self.coordinator.release(&locks);
                    }
                    return false;
                }
            },
            None => {
                self.coordinator.release(&locks);
                return false;
            }
        };
        if mode != LockMode::Exclusive {
            // Even a reader may write, as when it deletes an expired key. It then runs again with exclusive locks.
            self.needs.writes = !done.writes.is_empty();
            // The reads are a snapshot only if every group has kept its lock until now.
            let confirm = |index| (locks.group(index), Request::Confirm(locks.handle(index)));
            let all = (0..locks.grants.len()).map(confirm);
            let are_held = (link.call_all(all).await.iter()).all(|reply| *reply == Some(Reply::Done));
            let is_done = (are_held || active(Mutant::ReaderUnconfirmed)) && !self.needs.writes;
            if is_done {
                self.answer(replies, done.published);
            }
            return is_done;
        }
        let new = (done.writes.iter()).filter_map(|(name, record)| Script::in_write(name, record.as_ref()));
        let scripts = Vec::from_iter(new);
        let effects = locks.effects(&root, done.writes, done.signals);
        let outcome = self.coordinator.commit(&locks, effects).await;
        if outcome == CommitOutcome::Committed {
            let holders = Vec::from_iter(locks.groups());
            script_copies::spread(&link, &holders, scripts);
            // The client need not wait for the other groups: their slots stay locked until they have applied the
            // commit.
            self.answer(replies, done.published);
            self.coordinator.leave();
            self.coordinator.finish(&locks).await;
        } else if outcome == CommitOutcome::Unknown && !done.published.is_empty() {
            link.report(Report::Unpublished);
        }
        // After an unknown outcome, another attempt could apply the job twice.
        outcome != CommitOutcome::Aborted
    }

    async fn lock(&mut self, slots: &SlotSet, mode: LockMode) -> Option<HeldLocks> {
        let link = self.coordinator.link.clone();
        match (mode, self.page) {
            (LockMode::Passing, Some(page @ (ListedPage::Scan(_) | ListedPage::Statistics))) => {
                passing_locks::lock(&link, page).await
            }
            _ => self.coordinator.lock(slots, mode, &self.reads).await,
        }
    }

    async fn seek_scripts(&mut self, primary: GroupNumber) {
        let link = &self.coordinator.link;
        let missed = std::mem::take(&mut self.missed);
        match script_copies::fetch(link, primary, &missed).await {
            Some(()) => self.sought.extend(missed.into_iter().map(|sha| (primary, sha))),
            None => link.sleep(1 + link.random() % 20).await,
        }
    }

    /// Plans the job, and fetches the shared records that the plan needs. `None` if a group has not answered.
    async fn plan(&self) -> Option<AccessPlan> {
        let link = &self.coordinator.link;
        let map = self.coordinator.link.map();
        let Some(language) = self.languages.find(self.job.language()).filter(|it| it.plans()) else {
            return Some(AccessPlan::default());
        };
        let mut is_fresh = false;
        loop {
            match map.directory.plan(language, &self.job) {
                Ok(plan) if is_fresh || self.needs.are_in(&plan) => return Some(plan),
                // The job has needed more than its plan names, so the cached records behind the plan may be stale.
                Ok(plan) => {
                    map.directory.forget(&plan);
                    is_fresh = true;
                }
                Err(name) => {
                    let group = map.group_of(link.random() as u16 % SLOTS);
                    let peek = Request::Peek(name.clone());
                    let Some(Reply::Record(record)) = link.answer(link.send(group, &peek, 0, LOCK_EXPIRY_MS / 2)).await
                    else {
                        link.sleep(1 + link.random() % 20).await;
                        return None;
                    };
                    map.directory.insert(name, record);
                }
            }
        }
    }

    fn answer(&self, replies: Replies, published: Vec<(Bytes, Bytes)>) {
        let link = &self.coordinator.link;
        (published.into_iter()).for_each(|(channel, message)| link.report(Report::Published(channel, message)));
        link.report(Report::Answer(replies));
    }

    /// Runs the job on a temporary database, and returns its result and the bucket's counters (the root) after it.
    /// `None` if a lock was lost.
    async fn run(&mut self, locks: &mut HeldLocks) -> Option<(Done, Root)> {
        let link = self.coordinator.link.clone();
        let mut fetcher = Fetcher::new(link.clone(), locks);
        let mut context = JobContext {
            time_ms: locks.time_ms(),
            seed: link.random(),
            is_full: locks.is_full(),
            may_wait: link.now_ms() < self.waits_until_ms,
            is_unlogged: locks.mode == LockMode::Passing,
            ..link.state().context
        };
        if !active(Mutant::TransactionIgnoresFence) {
            context.fence = context.fence.max(locks.fence());
        }
        if locks.has_feed() {
            // The change feed logs each write a second time.
            context.limits.writes_bytes /= 2;
        }
        let mut database = Database::new(self.languages.clone());
        {
            let state = &mut *database.tx.state();
            let root = locks.root(context.split?.salt);
            state.root = root;
            state.stored_root = Some(root);
            state.scope = Scope::Transaction(Box::new(locks.clone()));
        }
        database.begin(CallId::default(), &self.job, context);
        database.tx.state().write_set.is_new = true;
        database.tx.state().write_set.room.is_exhausted = locks.is_out_of_room();
        let mut given = Given::Nothing;
        let mut stop_ms = link.now_ms() + self.job_ms_max;
        let last_operation_ms = self.needs.run.map_or(0, |_| link.now_ms() + RUN_MS_MAX);
        while !link.is_cancelled() {
            self.coordinator.renew(locks);
            let is_late = link.now_ms() >= last_operation_ms;
            link.state().held_bytes = {
                let write_set = &mut database.tx.state().write_set;
                write_set.is_last_operation = is_late;
                fetcher.held_bytes() + write_set.held_bytes + write_set.written_bytes() + write_set.replies.len()
            };
            if link.now_ms() >= stop_ms {
                given = Given::Nothing;
                stop_ms = u64::MAX;
                let after_ms = self.job_ms_max;
                database.abort(Error::Stopped { after_ms });
            }
            let fetched = match database.advance(std::mem::take(&mut given)) {
                Step::Get(name) => fetcher.get(locks, name).await.map(Given::Record),
                Step::Scan(range) => fetcher.scan(locks, range).await.map(Given::Page),
                Step::Pause => {
                    link.sleep(0).await;
                    continue;
                }
                Step::Done(done) => {
                    let primary = locks.primary();
                    let missed = database.tx.memo::<Misses>().0.take();
                    let is_unsought = |sha: &Bytes| !self.sought.contains(&(primary, sha.clone()));
                    self.missed = missed.into_iter().filter(is_unsought).collect();
                    return Some((done, database.tx.state().root));
                }
            };
            match fetched {
                Ok(fetched) => given = fetched,
                Err(Failure::Unreadable) => database.abort(Error::Unreadable),
                Err(Failure::Lost) => return None,
            }
        }
        None
    }
}
