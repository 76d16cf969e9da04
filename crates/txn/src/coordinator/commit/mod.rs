//! Two-phase commit at the client's node. The coordinator locks slots, runs the job on records that it fetches, and
//! commits. It keeps no state that others need: if it dies, its locks expire, and prepared groups ask the primary
//! participant (the first group, which decides) for the outcome.
//!
//! The coordinator first asks all groups for locks at once, without waiting. If one is busy, it keeps only the locks on
//! lower slots and waits for that group, so nothing deadlocks. Then it asks twice as many groups in each round, until
//! the next is busy. It also keeps the lower locks if a group has been split: the bucket of the DynamoDB tables may
//! split faster than all its groups can be locked.

pub(crate) mod blocking;
pub(crate) mod fetcher;
pub(crate) mod passing_locks;
pub(crate) mod script_copies;
pub(crate) mod transaction;

use std::rc::Rc;

use crate::coordinator::commit::blocking::InheritedLocks;
use crate::coordinator::routing::map::{Map, Run};
use crate::coordinator::task::{Link, Report, TIMEOUT_MS};
use crate::model::limits::PIPELINE_BYTES;
use crate::model::root::Feed;
use crate::model::slots::{SLOTS, SlotRange, SlotSet};
use crate::mutants::{Mutant, active};
use crate::protocol::blocking::QueuePosition;
use crate::protocol::effects::Effects;
use crate::protocol::locks::{
    GroupNumber, LOCK_EXPIRY_MS, LOCK_TIMEOUT_MS, LOCK_TIMEOUT_MS_MAX, LockHandle, LockMode, LockRequest, TxnId,
};
use crate::protocol::requests::{Reads, Reply, Request};
use crate::state::held_locks::{GroupGrant, HeldLocks};

/// How often a transaction over all slots asks a busy group again while it keeps the locks that it has. If it released
/// them, younger transactions would take them, and it could starve.
const REPEATS_MAX: u32 = 3;

/// Takes, keeps and ends the locks of one attempt after another.
pub(crate) struct Coordinator {
    pub link: Link,
    /// Overrides the node's map; see [`Self::within`].
    map: Option<Rc<Map>>,
    refusals: u32,
    lock_timeout_ms: u64,
    /// When the client's request began, if known, and else when the coordinator first asked for locks. The job may have
    /// waited long in one group before it learnt that it needs others.
    since_ms: Option<u64>,
    renewed_ms: u64,
    /// The locks that the next attempt inherits, if the last one has blocked on empty keys, as `BLPOP` does.
    inherited: Option<InheritedLocks>,
    /// The client's position in the groups' queues, if the job blocks to take an element.
    position: Option<QueuePosition>,
    /// Above the [round](LockRequest::round) of every grant so far.
    next_round: u32,
    /// `Some` if the job is a run, which makes only one attempt.
    run: Option<Run>,
}

/// The result of a two-phase commit.
#[derive(PartialEq)]
pub(crate) enum CommitOutcome {
    /// The primary participant has committed. The other groups have yet to be told.
    Committed,
    Aborted,
    /// The primary participant did not answer, so the transaction may or may not have committed.
    Unknown,
}

impl Coordinator {
    pub(crate) fn new(link: Link, since_ms: Option<u64>) -> Self {
        Self {
            link,
            map: None,
            refusals: 0,
            lock_timeout_ms: LOCK_TIMEOUT_MS,
            since_ms,
            renewed_ms: 0,
            inherited: None,
            position: None,
            next_round: 0,
            run: None,
        }
    }

    /// A coordinator that asks this group for all locks, whatever the node's map says.
    pub(crate) fn within(link: Link, group: GroupNumber) -> Self {
        Self {
            map: Some(Rc::new(Map::new([(0, group)], false))),
            ..Self::new(link, None)
        }
    }

    pub(crate) fn map(&self) -> Rc<Map> {
        self.map.clone().unwrap_or_else(|| self.link.map())
    }

    /// Locks `slots` in all their groups. After `None` the coordinator holds no lock, and may try again.
    pub(crate) async fn lock(&mut self, slots: &SlotSet, mode: LockMode, reads: &Reads) -> Option<HeldLocks> {
        let link = self.link.clone();
        let holds_up_all = mode != LockMode::Passing && slots.is_all() && self.map().ranges().count() > 1;
        // If one group is down, locks on all the others would stop the whole bucket in vain.
        if holds_up_all && !passing_locks::all_answer(&link).await {
            return None;
        }
        let mut parts = self.map().share_out(slots);
        let inherited = self.inherited.take();
        let began_ms = link.now_ms();
        let (txn, mut round) =
            (inherited.as_ref()).map_or_else(|| (link.random(), 0), |inherited| (inherited.txn, inherited.round));
        let mut locks = HeldLocks {
            txn,
            mode,
            is_bucket: slots.is_all(),
            grants: Vec::new(),
            slack_ms: 0,
            wall_ms: 0,
        };
        let since_ms = *self.since_ms.get_or_insert(began_ms);
        self.renewed_ms = began_ms;
        let is_passing = mode == LockMode::Passing;
        // After a refusal another one is likely, so begin with the lowest group, where waiting is safe.
        let mut at_once = if self.refusals == 0 || is_passing {
            parts.len()
        } else {
            1
        };
        // The timeout grows with each refusal, so that a slow link does not fail for ever.
        let timeout_ms = (LOCK_TIMEOUT_MS << self.refusals.min(2)).min(LOCK_EXPIRY_MS / 2);
        // If all groups have just answered, a busy one is not stuck behind a dead one, so it is worth asking again.
        let mut repeats = if holds_up_all { REPEATS_MAX } else { 0 };
        let mut refusal = None;
        let gives_way = self.run == Some(Run::Short);
        while let Some(asked) = parts.chunks(at_once).next() {
            let primary = locks.grants.first().map_or(asked[0].0, |granted| granted.group);
            // Waiting can't deadlock for the lowest missing lock, nor for passing locks: those are for reads that need
            // no snapshot, and block nobody.
            let may_wait = (asked.len() == 1 || is_passing) && !gives_way;
            let send = |(group, slots): &(GroupNumber, SlotSet)| {
                let reads = reads.within(slots, *group == primary);
                let wanted = LockRequest {
                    txn,
                    mode,
                    slots: slots.clone(),
                    age_ms: link.now_ms().saturating_sub(since_ms),
                    round,
                };
                let wait_ms = if may_wait { self.lock_timeout_ms } else { 0 };
                let request = match &self.position {
                    Some(position) => position.request(wanted, reads, inherited.as_ref()),
                    None => Request::Lock(wanted, reads),
                };
                link.send(*group, &request, wait_ms, timeout_ms)
            };
            let replies = link.answers(asked.iter().map(send).collect()).await;
            let mut has_gap = false;
            let mut moved = Vec::new();
            for ((group, slots), reply) in asked.iter().zip(replies) {
                match reply {
                    Some(Reply::Granted(_)) if has_gap && active(Mutant::WaitsInAnyOrder) => {}
                    // A lower group has not granted its lock, so give this one back. Use `Confirm`, which ends only
                    // this grant: a delayed copy of `End` would abort what this attempt later prepares in the group.
                    Some(Reply::Granted(grant)) if has_gap => {
                        let ticket = grant.ticket;
                        link.tell(*group, &Request::Confirm(LockHandle { txn, ticket }));
                    }
                    Some(Reply::Granted(grant)) if grant.is_valid() && grant.slots == *slots => {
                        locks.grants.push(GroupGrant {
                            group: *group,
                            grant: *grant,
                        });
                    }
                    // The group was asked not to wait. The next round asks the lowest busy group alone, and waits.
                    Some(Reply::Busy) if !may_wait => has_gap = true,
                    Some(Reply::Busy) if repeats > 0 => {
                        repeats -= 1;
                        has_gap = true;
                        self.wait_longer();
                    }
                    Some(Reply::Moved(end)) => {
                        link.report(Report::Narrowed(*group, end));
                        moved.push((*group, slots.bounds().end - 1));
                        has_gap = true;
                    }
                    other => {
                        // The group may have granted the lock, and then met a damaged record.
                        if let Some(Reply::Refused(_)) = other {
                            let is_committed = false;
                            link.tell(*group, &Request::End { txn, is_committed });
                        }
                        refusal = Some((*group, other));
                        has_gap = true;
                    }
                }
            }
            if !moved.is_empty() {
                link.await_map().await;
            }
            let map = self.map();
            // A map that does not show the split yet would send the next round to the same group.
            let is_map_behind = moved.iter().any(|(group, slot)| map.group_of(*slot) == *group);
            if refusal.is_some() || is_map_behind || (has_gap && gives_way) || link.is_cancelled() {
                break;
            }
            let first = (locks.grants.last()).map_or(0, |granted| granted.grant.slots.bounds().end);
            parts = map.share_out(&slots.within(SlotRange { first, end: SLOTS }));
            at_once = if has_gap { 1 } else { 2 * at_once };
            round += 1;
            self.renew(&locks);
        }
        self.next_round = round;
        locks.slack_ms = link.now_ms() - began_ms + 1;
        if parts.is_empty() {
            let context = link.state().context;
            // The transaction's date must not precede an earlier commit in any of its groups, whatever this node's
            // clock says.
            let dates = locks.grants.iter().map(|granted| granted.grant.wall_ms);
            let latest = if active(Mutant::OwnDateOnly) {
                0
            } else {
                dates.max().unwrap_or(0)
            };
            locks.wall_ms = Feed {
                wall_ms: latest,
                ..Feed::default()
            }
            .date(&context);
            return Some(locks);
        }
        self.release(&locks);
        if let Some(inherited) = inherited {
            inherited.give_up(&link);
        }
        self.refusals += 1;
        match refusal {
            _ if self.run.is_some() => {}
            Some((_, Some(Reply::Busy))) => {
                self.wait_longer();
                link.sleep(1 + link.random() % 20).await;
            }
            Some((group, Some(Reply::NotFirstInQueue))) => self.queue_in(group, slots).await,
            // The group seems to be down. Wait for it here, while no lock is held.
            Some((group, None)) => {
                let is_committed = false;
                link.call(group, &Request::End { txn, is_committed }).await;
                link.sleep(1 + link.random() % 20).await;
            }
            _ => link.sleep(1 + link.random() % 20).await,
        }
        None
    }

    /// Waits behind the earlier blocked clients of one group. The next attempt inherits the lock that this group then
    /// grants.
    async fn queue_in(&mut self, group: GroupNumber, slots: &SlotSet) {
        let mut parts = self.map().share_out(slots).into_iter();
        if let Some((position, (_, slots))) = self.position.as_ref().zip(parts.find(|part| part.0 == group)) {
            let wanted = LockRequest {
                txn: self.link.random(),
                mode: LockMode::Exclusive,
                slots,
                age_ms: 0,
                round: 0,
            };
            self.inherited = Some(position.queue(&self.link, group, wanted).await);
            // With its old age, the transaction would overtake those clients in the other groups' lock queues.
            self.refusals = 0;
            self.since_ms = None;
        }
    }

    /// Gives up the job's inherited locks and its claims (the keys that it has reserved against clients who blocked
    /// later), once the job stops blocking.
    fn leave(&mut self) {
        if let Some(inherited) = self.inherited.take() {
            inherited.give_up(&self.link);
        }
        if let Some(position) = self.position.take() {
            position.leave(&self.link);
        }
    }

    fn wait_longer(&mut self) {
        self.lock_timeout_ms = (2 * self.lock_timeout_ms).min(LOCK_TIMEOUT_MS_MAX);
    }

    /// Renews the locks if that is due, so that they don't expire.
    pub(crate) fn renew(&mut self, locks: &HeldLocks) {
        if self.link.now_ms() >= self.renewed_ms + LOCK_EXPIRY_MS / 4 {
            self.renewed_ms = self.link.now_ms();
            locks
                .groups()
                .for_each(|group| self.link.tell(group, &Request::Renew(locks.txn)));
        }
    }

    /// Releases the locks of a transaction that is sure not to commit.
    pub(crate) fn release(&self, locks: &HeldLocks) {
        let txn = locks.txn;
        let is_committed = false;
        locks
            .groups()
            .for_each(|group| self.link.tell(group, &Request::End { txn, is_committed }));
    }

    /// If one of the groups has lost its majority, was refounded, and has yet to be reconciled with the others:
    /// releases the locks, pauses, and returns true.
    pub(crate) async fn yields_to_reconciling(&self, locks: &HeldLocks) -> bool {
        let yields = locks.is_unaligned();
        if yields {
            self.release(locks);
            self.link.sleep(LOCK_TIMEOUT_MS).await;
        }
        yields
    }

    /// Prepares all groups but the primary participant, and then asks that one to decide. `effects` has one item for
    /// each grant.
    pub(crate) async fn commit(&mut self, locks: &HeldLocks, effects: Vec<Effects>) -> CommitOutcome {
        let is_long = effects.iter().map(Effects::bytes).sum::<usize>() > PIPELINE_BYTES;
        let primary = locks.primary();
        let held = locks.handle(0);
        let mut effects = effects.into_iter();
        let own = effects.next().expect("a transaction has a primary participant");
        let prepare = |(index, effects)| {
            let group = locks.group(index);
            let held = locks.handle(index);
            (self.link).send(group, &Request::Prepare { held, primary, effects }, 0, TIMEOUT_MS)
        };
        let numbers = Vec::from_iter((1..).zip(effects).map(prepare));
        // Large effects take time to log, in which the primary's lock would expire. A small prepare is late only if its
        // group is down, and then the lock should expire.
        while is_long && !self.link.end_within(&numbers, LOCK_EXPIRY_MS / 4).await {
            self.renew(locks);
        }
        let replies = self.link.answers(numbers).await;
        // The primary has not been asked to decide, so an abort is safe even if a silent group has prepared.
        if replies.iter().any(|reply| *reply != Some(Reply::Done)) || self.link.is_cancelled() {
            self.release(locks);
            return CommitOutcome::Aborted;
        }
        if is_long {
            self.link.tell(primary, &Request::Renew(locks.txn));
        }
        // From here on the transaction may commit, so a client that times out must be told "unknown".
        self.link.report(Report::InDoubt(true));
        let others = others_of(locks);
        let effects = own;
        match self
            .link
            .call(primary, &Request::Decide { held, others, effects })
            .await
        {
            Some(Reply::Done) => CommitOutcome::Committed,
            Some(_) => {
                self.link.report(Report::InDoubt(false));
                self.release(locks);
                CommitOutcome::Aborted
            }
            // The locks stay: a release would abort prepared groups although the primary may have committed. They ask
            // the primary themselves.
            None => CommitOutcome::Unknown,
        }
    }

    /// Tells the other groups of a [committed](CommitOutcome::Committed) transaction. True if all have applied it.
    pub(crate) async fn finish(&self, locks: &HeldLocks) -> bool {
        tell_commit(&self.link, locks.txn, locks.primary(), &others_of(locks)).await
    }
}

fn others_of(locks: &HeldLocks) -> Vec<GroupNumber> {
    locks.groups().skip(1).collect()
}

/// Tells the other groups to commit; true if all have. Only then may the primary forget the decision: a group that
/// asked it afterwards would be told "aborted".
pub(crate) async fn tell_commit(link: &Link, txn: TxnId, primary: GroupNumber, others: &[GroupNumber]) -> bool {
    let is_committed = true;
    let replies = link.call_all(others.iter().map(|group| (*group, Request::End { txn, is_committed })));
    if active(Mutant::DecisionDroppedEarly) {
        link.tell(primary, &Request::Forget(txn));
    }
    let is_applied = replies.await.iter().all(|reply| *reply == Some(Reply::Done));
    if is_applied && !others.is_empty() {
        link.tell(primary, &Request::Forget(txn));
    }
    is_applied
}
