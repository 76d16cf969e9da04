//! The coordinator of a transaction, at the client's node: it locks, runs the job on records that it fetches, and ends
//! with a two-phase commit. It keeps nothing that others need. If it dies, locks lapse and prepared groups ask the
//! home.
//!
//! It asks all groups at once and without waiting. If one is busy, it keeps only the locks on lower slots and waits for
//! that one, so nothing deadlocks. Then it asks twice as many groups in each round, until the next is busy. It keeps
//! the lower locks too if a group has been split: a pool may split faster than all its groups can be locked.

mod copies;
mod surveys;

use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::Bytes;

use crate::answers::CallId;
use crate::database::Database;
use crate::error::Error;
use crate::groups::aligning::{self, Setback};
use crate::groups::directory::Plan;
use crate::groups::effects::Effects;
use crate::groups::fetcher::{Failure, Fetcher};
use crate::groups::granted::Granted;
use crate::groups::locks::{LAPSE_MS, Mode, PATIENCE_MS, PATIENCE_MS_MAX, Wanted};
use crate::groups::map::{GroupNumber, Map, Needs};
use crate::groups::recovery::tell_commit;
use crate::groups::requests::{Held, Reads, Reply, Request};
use crate::groups::routine::{Link, Report, Routine, TIMEOUT_MS};
use crate::groups::scope::{Need, Scope};
use crate::groups::turns::{self, Turn};
use crate::job::Job;
use crate::kv::ListedPage;
use crate::language::Languages;
use crate::limits::{ENVELOPE_BYTES, PIPELINE_BYTES};
use crate::mutants::{Mutant, active};
use crate::root::{Feed, Root};
use crate::scripts::{Misses, Script};
use crate::slots::{SLOTS, SlotRange, Slots};
use crate::step::{Done, Ending, Given, Moment, Step};

/// How often a transaction over all slots asks a busy group again while it keeps the locks that it has. If it released
/// them, younger transactions would take them, and it could starve.
const REPEATS_MAX: u32 = 3;

impl Routine {
    /// Runs one operation. It may wait for an element for `wait_ms`, and is stopped when it has run for `job_ms_max`.
    /// `since_ms` is when its client began, by the clock of [`Self::go_on`]: older jobs go first in the queues for
    /// locks.
    pub fn transaction(
        map: Rc<Map>,
        moment: Moment,
        languages: Languages,
        (job, mut needs): (Job, Needs),
        since_ms: Option<u64>,
        (wait_ms, job_ms_max): (u64, u64),
    ) -> Self {
        Self::new(map, moment, async move |link| {
            let mut reads = Reads::default();
            if let Some(language) = languages.find(job.language()) {
                language.declare(&job, &mut |named| {
                    reads.keys.extend(named.iter().map(|key| job.as_bytes().slice_ref(key)));
                    true
                });
            }
            let page = (languages.find(job.language())).and_then(|language| language.listed_page(&job));
            let page = page.filter(|_| moment.has_split_recovery);
            if page.is_some() {
                needs = Needs::default();
                needs.add(Need::Survey);
            }
            // If a group refuses the checkpoint, a watch from the listing begins at an earlier one.
            while page == Some(ListedPage::First)
                && !link.is_cancelled()
                && matches!(aligning::cover_all(&link).await, Err(Setback::Again))
            {}
            let mut transaction = Transaction {
                page,
                missed: Vec::new(),
                sought: BTreeSet::new(),
                waits_until_ms: link.now_ms().saturating_add(wait_ms),
                coordinator: Coordinator::new(link, since_ms),
                languages,
                job,
                reads,
                needs,
                job_ms_max,
            };
            while !transaction.coordinator.link.is_cancelled() && !transaction.attempt().await {}
            if let Some(turn) = transaction.coordinator.turn.take() {
                turn.give_up(&transaction.coordinator.link);
            }
        })
    }
}

/// Takes, keeps and ends the locks of one attempt after another.
pub(super) struct Coordinator {
    pub link: Link,
    /// Instead of the node's.
    map: Option<Rc<Map>>,
    refusals: u32,
    patience_ms: u64,
    /// When its client began, if it was told, and else when it first asked for locks. The job may have waited long in
    /// one group before it learnt that it needs others.
    since_ms: Option<u64>,
    renewed_ms: u64,
    /// What the last attempt has left to the next, if it has waited for an element.
    turn: Option<Turn>,
    /// Above the [round](Wanted::round) of each of its grants.
    next_round: u32,
}

/// What came of a two-phase commit.
#[derive(PartialEq)]
pub(super) enum Verdict {
    /// The other groups have yet to be told.
    Committed,
    Aborted,
    /// The home did not answer.
    Unknown,
}

impl Coordinator {
    pub(super) fn new(link: Link, since_ms: Option<u64>) -> Self {
        Self {
            link,
            map: None,
            refusals: 0,
            patience_ms: PATIENCE_MS,
            since_ms,
            renewed_ms: 0,
            turn: None,
            next_round: 0,
        }
    }

    /// It asks this group for all slots, whatever the node's map says.
    pub(super) fn within(link: Link, group: GroupNumber) -> Self {
        Self {
            map: Some(Rc::new(Map::new([(0, group)], false))),
            ..Self::new(link, None)
        }
    }

    fn map(&self) -> Rc<Map> {
        self.map.clone().unwrap_or_else(|| self.link.map())
    }

    /// `None` if it holds nothing, and may try again.
    pub(super) async fn lock(&mut self, slots: &Slots, mode: Mode, reads: &Reads) -> Option<Granted> {
        let link = self.link.clone();
        let holds_up_all = mode != Mode::Passing && slots.is_all() && self.map().ranges().count() > 1;
        let asks_first = holds_up_all && link.shared().moment.has_split_recovery;
        if asks_first && !surveys::all_answer(&link).await {
            return None;
        }
        let mut parts = self.map().share_out(slots);
        let (turn, began_ms) = (self.turn.take(), link.now_ms());
        let (txn, mut round) = (turn.as_ref()).map_or_else(|| (link.random(), 0), |turn| (turn.txn, turn.round));
        let mut granted = Granted {
            txn,
            mode,
            is_bucket: slots.is_all(),
            grants: Vec::new(),
            slack_ms: 0,
            wall_ms: 0,
        };
        let since_ms = *self.since_ms.get_or_insert(began_ms);
        self.renewed_ms = began_ms;
        let is_passing = mode == Mode::Passing;
        let mut at_once = if self.refusals == 0 || is_passing {
            parts.len()
        } else {
            1
        };
        // A slow link must not fail for ever.
        let timeout_ms = (PATIENCE_MS << self.refusals.min(2)).min(LAPSE_MS / 2);
        // All groups have just answered, so it is no dead group that keeps one busy.
        let (mut refusal, mut repeats) = (None, if asks_first { REPEATS_MAX } else { 0 });
        while let Some(asked) = parts.chunks(at_once).next() {
            let home = granted.grants.first().map_or(asked[0].0, |(group, _)| *group);
            // Whoever holds up nobody may wait anywhere.
            let is_patient = asked.len() == 1 || is_passing;
            let send = |(group, slots): &(GroupNumber, Slots)| {
                let reads = reads.within(slots, *group == home);
                let wanted = Wanted {
                    txn,
                    mode,
                    slots: slots.clone(),
                    age_ms: link.now_ms().saturating_sub(since_ms),
                    round,
                };
                let wait_ms = if is_patient { self.patience_ms } else { 0 };
                link.send(*group, &Request::Lock(wanted, reads), wait_ms, timeout_ms)
            };
            let replies = link.answers(asked.iter().map(send).collect()).await;
            let (mut has_gap, mut moved) = (false, Vec::new());
            for ((group, slots), reply) in asked.iter().zip(replies) {
                match reply {
                    Some(Reply::Granted(_)) if has_gap && active(Mutant::WaitsInAnyOrder) => {}
                    // Not `End`: a late copy of that would abort what this attempt prepares there later.
                    Some(Reply::Granted(grant)) if has_gap => {
                        let ticket = grant.ticket;
                        link.tell(*group, &Request::Confirm(Held { txn, ticket }));
                    }
                    Some(Reply::Granted(grant)) if grant.is_sound() && grant.slots == *slots => {
                        granted.grants.push((*group, *grant));
                    }
                    Some(Reply::Busy) if !is_patient => has_gap = true,
                    Some(Reply::Busy) if repeats > 0 => {
                        (repeats, has_gap) = (repeats - 1, true);
                        self.wait_longer();
                    }
                    Some(Reply::Moved(end)) => {
                        link.report(Report::Narrowed(*group, end));
                        moved.push((*group, slots.bounds().end - 1));
                        has_gap = true;
                    }
                    other => {
                        // It may have granted the lock, and then met a damaged record.
                        if let Some(Reply::Refused(_)) = other {
                            let is_committed = false;
                            link.tell(*group, &Request::End { txn, is_committed });
                        }
                        (refusal, has_gap) = (Some((*group, other)), true);
                    }
                }
            }
            if !moved.is_empty() {
                link.await_map().await;
            }
            let map = self.map();
            let is_map_behind = moved.iter().any(|(group, slot)| map.group_of(*slot) == *group);
            if refusal.is_some() || is_map_behind || link.is_cancelled() {
                break;
            }
            let first = (granted.grants.last()).map_or(0, |(_, grant)| grant.slots.bounds().end);
            parts = map.share_out(&slots.within(SlotRange { first, end: SLOTS }));
            at_once = if has_gap { 1 } else { 2 * at_once };
            round += 1;
            self.renew(&granted);
        }
        self.next_round = round;
        granted.slack_ms = link.now_ms() - began_ms + 1;
        if parts.is_empty() {
            let moment = link.shared().moment;
            let dates = granted.grants.iter().map(|(_, grant)| grant.wall_ms);
            let latest = dates.max().filter(|_| !active(Mutant::OwnDateOnly)).unwrap_or(0);
            granted.wall_ms = Feed {
                wall_ms: latest,
                ..Feed::default()
            }
            .date(&moment);
            return Some(granted);
        }
        self.release(&granted);
        if let Some(turn) = turn {
            turn.give_up(&link);
        }
        self.refusals += 1;
        match refusal {
            Some((_, Some(Reply::Busy))) => {
                self.wait_longer();
                link.sleep(1 + link.random() % 20).await;
            }
            // It waits for a group that is down while it holds nothing.
            Some((group, None)) => {
                let is_committed = false;
                link.call(group, &Request::End { txn, is_committed }).await;
                link.sleep(1 + link.random() % 20).await;
            }
            _ => link.sleep(1 + link.random() % 20).await,
        }
        None
    }

    fn wait_longer(&mut self) {
        self.patience_ms = (2 * self.patience_ms).min(PATIENCE_MS_MAX);
    }

    /// Keeps the locks from lapsing.
    pub(super) fn renew(&mut self, granted: &Granted) {
        if self.link.now_ms() >= self.renewed_ms + LAPSE_MS / 4 {
            self.renewed_ms = self.link.now_ms();
            (granted.grants.iter()).for_each(|(group, _)| self.link.tell(*group, &Request::Renew(granted.txn)));
        }
    }

    /// For a transaction that is sure not to commit.
    pub(super) fn release(&self, granted: &Granted) {
        let (txn, is_committed) = (granted.txn, false);
        (granted.grants.iter()).for_each(|(group, _)| self.link.tell(*group, &Request::End { txn, is_committed }));
    }

    /// True if a group has yet to be reconciled. It has released the locks then, and has paused.
    pub(super) async fn yields_to_reconciling(&self, granted: &Granted) -> bool {
        let yields = granted.is_unaligned() && self.link.shared().moment.has_split_recovery;
        if yields {
            self.release(granted);
            self.link.sleep(PATIENCE_MS).await;
        }
        yields
    }

    /// `effects` has one for each grant.
    pub(super) async fn commit(&mut self, granted: &Granted, effects: Vec<Effects>) -> Verdict {
        let is_long = effects.iter().map(Effects::bytes).sum::<usize>() > PIPELINE_BYTES;
        let ((home, held), mut effects) = (granted.held(0), effects.into_iter());
        let own = effects.next().expect("a transaction has a home");
        let prepare = |(place, effects)| {
            let (group, held) = granted.held(place);
            (self.link).send(group, &Request::Prepare { held, home, effects }, 0, TIMEOUT_MS)
        };
        let numbers = Vec::from_iter((1..).zip(effects).map(prepare));
        // Long shares take time to log, in which the home's lock would lapse. A short one is late only if its group is
        // down, and then the lock should.
        while is_long && !self.link.end_within(&numbers, LAPSE_MS / 4).await {
            self.renew(granted);
        }
        let replies = self.link.answers(numbers).await;
        if replies.iter().any(|reply| *reply != Some(Reply::Done)) || self.link.is_cancelled() {
            self.release(granted);
            return Verdict::Aborted;
        }
        if is_long {
            self.link.tell(home, &Request::Renew(granted.txn));
        }
        self.link.report(Report::InDoubt(true));
        let (others, effects) = (others_of(granted), own);
        match self.link.call(home, &Request::Decide { held, others, effects }).await {
            Some(Reply::Done) => Verdict::Committed,
            Some(_) => {
                self.link.report(Report::InDoubt(false));
                self.release(granted);
                Verdict::Aborted
            }
            None => Verdict::Unknown,
        }
    }

    /// The last step after [`Verdict::Committed`]. True if all groups have applied it.
    pub(super) async fn finish(&self, granted: &Granted) -> bool {
        tell_commit(&self.link, granted.txn, granted.held(0).0, &others_of(granted)).await
    }
}

fn others_of(granted: &Granted) -> Vec<GroupNumber> {
    granted.grants.iter().skip(1).map(|(group, _)| *group).collect()
}

struct Transaction {
    coordinator: Coordinator,
    languages: Languages,
    job: Job,
    reads: Reads,
    needs: Needs,
    /// See [`Language::listed_page`](crate::Language::listed_page).
    page: Option<ListedPage>,
    /// The scripts that the last run has missed, and that have not been sought for its home.
    missed: Vec<Bytes>,
    sought: BTreeSet<(GroupNumber, Bytes)>,
    waits_until_ms: u64,
    job_ms_max: u64,
}

impl Transaction {
    /// False if it has had no effect, and is to be tried again.
    async fn attempt(&mut self) -> bool {
        let Some(Plan { slots, names }) = self.plan().await else {
            return false;
        };
        self.reads.names = names;
        let (slots, mut mode) = self.needs.locks(&self.job, &self.reads, &slots);
        if self.page.is_some() && !self.needs.writes {
            mode = Mode::Passing;
        }
        let Some(mut granted) = self.lock(&slots, mode).await else {
            return false;
        };
        if self.coordinator.yields_to_reconciling(&granted).await {
            return false;
        }
        // Only beside a member of release 0.3.0, where nothing reconciles: the transaction aligns the groups itself.
        if granted.is_unaligned() && !granted.meets(Need::Alignment) {
            self.needs.add(Need::Alignment);
            self.coordinator.release(&granted);
            return false;
        }
        if mode == Mode::Passing && self.page != Some(ListedPage::Statistics) && granted.differ_in_flushes() {
            // It would miss the keys that the flush's transaction writes again. Shared locks wait for its end.
            self.page = None;
            self.needs.add(Need::Bucket);
            self.coordinator.release(&granted);
            return false;
        }
        let (link, ran) = (self.coordinator.link.clone(), self.run(&mut granted).await);
        if ran.is_some() && !self.missed.is_empty() {
            self.coordinator.release(&granted);
            self.seek_scripts(granted.held(0).0).await;
            return false;
        }
        let (done, root, replies) = match ran {
            Some((done, root)) => match done.ending.clone() {
                Ending::Answered(replies) | Ending::TimedOut(replies) => (done, root, replies),
                Ending::Waits(signals) => {
                    link.shared().held_bytes = 0;
                    let groups = turns::await_elements(&link, &granted, signals, self.waits_until_ms).await;
                    let (txn, round) = (granted.txn, self.coordinator.next_round);
                    let turn = groups.map(|groups| Turn { txn, round, groups });
                    self.coordinator = Coordinator {
                        turn,
                        ..Coordinator::new(link, None)
                    };
                    return false;
                }
                other => {
                    if let Ending::Redirected(redirect) = other {
                        self.needs.add(redirect.need);
                    }
                    if !active(Mutant::WaitsInHeldGroup) {
                        self.coordinator.release(&granted);
                    }
                    return false;
                }
            },
            None => {
                self.coordinator.release(&granted);
                return false;
            }
        };
        if mode != Mode::Exclusive {
            self.needs.writes = !done.writes.is_empty();
            let confirm = |(group, held)| (group, Request::Confirm(held));
            let all = (0..granted.grants.len()).map(|place| confirm(granted.held(place)));
            let are_held = (link.call_all(all).await.iter()).all(|reply| *reply == Some(Reply::Done));
            let is_done = (are_held || active(Mutant::ReaderUnconfirmed)) && !self.needs.writes;
            if is_done {
                self.answer(replies, done.published);
            }
            return is_done;
        }
        let new = (done.writes.iter()).filter_map(|(name, record)| Script::in_write(name, record.as_ref()));
        let scripts = Vec::from_iter(new);
        let effects = granted.effects(&root, done.writes, done.signals);
        let verdict = self.coordinator.commit(&granted, effects).await;
        if verdict == Verdict::Committed {
            let holders = Vec::from_iter(granted.grants.iter().map(|(group, _)| *group));
            copies::spread(&link, &holders, scripts);
            self.answer(replies, done.published);
            self.coordinator.finish(&granted).await;
        }
        verdict != Verdict::Aborted
    }

    async fn lock(&mut self, slots: &Slots, mode: Mode) -> Option<Granted> {
        let link = self.coordinator.link.clone();
        match (mode, self.page) {
            (Mode::Passing, Some(page @ (ListedPage::Scan(_) | ListedPage::Statistics))) => {
                surveys::lock(&link, page).await
            }
            _ => self.coordinator.lock(slots, mode, &self.reads).await,
        }
    }

    async fn seek_scripts(&mut self, home: GroupNumber) {
        let (link, missed) = (&self.coordinator.link, std::mem::take(&mut self.missed));
        match copies::fetch(link, home, &missed).await {
            Some(()) => self.sought.extend(missed.into_iter().map(|sha| (home, sha))),
            None => link.sleep(1 + link.random() % 20).await,
        }
    }

    /// `None` if a group has not answered.
    async fn plan(&self) -> Option<Plan> {
        let (link, map) = (&self.coordinator.link, self.coordinator.link.map());
        let Some(language) = self.languages.find(self.job.language()).filter(|it| it.plans()) else {
            return Some(Plan::default());
        };
        let mut is_fresh = false;
        loop {
            match map.directory.plan(language, &self.job) {
                Ok(plan) if is_fresh || self.needs.are_in(&plan) => return Some(plan),
                Ok(plan) => {
                    map.directory.forget(&plan);
                    is_fresh = true;
                }
                Err(name) => {
                    let (group, peek) = (map.group_of(link.random() as u16 % SLOTS), Request::Peek(name.clone()));
                    let Some(Reply::Record(record)) = link.answer(link.send(group, &peek, 0, LAPSE_MS / 2)).await
                    else {
                        link.sleep(1 + link.random() % 20).await;
                        return None;
                    };
                    map.directory.insert(name, record);
                }
            }
        }
    }

    fn answer(&self, replies: crate::job::Replies, published: Vec<(Bytes, Bytes)>) {
        let link = &self.coordinator.link;
        (published.into_iter()).for_each(|(channel, message)| link.report(Report::Published(channel, message)));
        link.report(Report::Answer(replies));
    }

    /// Runs the job, and answers the root after it too. `None` if a lock is lost.
    async fn run(&mut self, granted: &mut Granted) -> Option<(Done, Root)> {
        let link = self.coordinator.link.clone();
        let mut fetcher = Fetcher::new(link.clone(), granted);
        let mut moment = Moment {
            time_ms: granted.time_ms(),
            seed: link.random(),
            is_full: granted.is_full(),
            may_wait: link.now_ms() < self.waits_until_ms,
            keeps_expired: granted.mode == Mode::Passing,
            ..link.shared().moment
        };
        let limits = &mut moment.limits;
        if !moment.has_split_recovery {
            // A group of release 0.3.0 does not tell of its feed, and takes no request that is longer than a job.
            limits.writes_bytes = (limits.writes_bytes / 2).min(limits.job_bytes - ENVELOPE_BYTES);
        } else if granted.has_feed() {
            limits.writes_bytes /= 2;
        }
        let mut database = Database::new(self.languages.clone());
        {
            let (state, root) = (&mut *database.tx.state(), granted.root(moment.split?.salt));
            (state.root, state.stored_root) = (root, Some(root));
            state.scope = Scope::Transaction(Box::new(granted.clone()));
        }
        database.begin(CallId::default(), &self.job, moment);
        database.tx.state().draft.is_new = true;
        database.tx.state().draft.is_out_of_room = granted.is_out_of_room();
        let (mut given, mut stop_ms) = (Given::Nothing, link.now_ms() + self.job_ms_max);
        while !link.is_cancelled() {
            self.coordinator.renew(granted);
            link.shared().held_bytes = {
                let draft = &database.tx.state().draft;
                fetcher.held_bytes() + draft.held_bytes + draft.written_bytes() + draft.replies.len()
            };
            if link.now_ms() >= stop_ms {
                (given, stop_ms) = (Given::Nothing, u64::MAX);
                let after_ms = self.job_ms_max;
                database.abort(Error::Stopped { after_ms });
            }
            let fetched = match database.go_on(std::mem::take(&mut given)) {
                Step::Get(name) => fetcher.get(granted, name).await.map(Given::Record),
                Step::Scan(range) => fetcher.scan(granted, range).await.map(Given::Page),
                Step::Pause => {
                    link.sleep(0).await;
                    continue;
                }
                Step::Done(done) => {
                    let (home, missed) = (granted.held(0).0, database.tx.memo::<Misses>().0.take());
                    let is_unsought = |sha: &Bytes| !self.sought.contains(&(home, sha.clone()));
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
