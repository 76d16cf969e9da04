//! Answers the change feed's [`Call`]s for a split bucket, so that watchers, backups and restores know nothing of
//! groups.
//!
//! A *mark*, a consistent point in the bucket's history, costs a transaction over all slots, so watchers make none. A
//! read merges the groups' feeds by revision, and returns the revisions that all groups have *closed*: no further
//! change will get one of them. A cursor for pages has the first slot of a group and a name, so it stays valid across
//! splits.

use std::rc::Rc;

use bytes::Bytes;

use crate::coordinator::checkpoints::{self, AlignError};
use crate::coordinator::commit::{CommitOutcome, Coordinator};
use crate::coordinator::routing::map::Map;
use crate::coordinator::task::{CoordinatorTask, Link, Report, TIMEOUT_MS};
use crate::model::codec::encode;
use crate::model::context::JobContext;
use crate::model::feed::calls::{BackupPoint, Call, CopiedPage, Refusal};
use crate::model::feed::cursor::PageCursor;
use crate::model::feed::entries::{continued, writes_in};
use crate::model::feed::moment::{GroupClock, Layout};
use crate::model::feed::records::{Position, Record, Records};
use crate::model::feed::window::Consumer;
use crate::model::job::{Job, Replies};
use crate::model::limits::NUMBER_MAX;
use crate::model::names::{self, Name, Owner};
use crate::model::role::Role;
use crate::model::root::Root;
use crate::model::slots::{SLOTS, SlotRange};
use crate::model::transfer::{are_shipped, is_shipped};
use crate::model::write_fence::WriteFence;
use crate::mutants::{Mutant, active};
use crate::protocol::effects::{Effects, RAISED};
use crate::protocol::locks::LockMode;
use crate::protocol::requests::{Reads, Reply, Request};
use crate::state::held_locks::{GroupGrant, HeldLocks};

/// The pause before a group is asked again, in milliseconds.
const AGAIN_MS: u64 = 5;
/// After a read has waited, it lets changes gather for this many milliseconds per group, because each read costs a log
/// entry in every group.
const GATHER_MS: u64 = 1;
const GATHER_MS_MAX: u64 = 100;

/// The reply to a call; `Ok(None)` if the call is to be tried again.
type Attempt = Result<Option<Vec<u8>>, Refusal>;

impl CoordinatorTask {
    /// Runs a job in the feed's language, which may wait for `wait_ms`. `since_ms` is as for [`Self::transaction`].
    pub fn feed(map: Rc<Map>, context: JobContext, job: Job, since_ms: Option<u64>, wait_ms: u64) -> Self {
        Self::new(map, context, async move |link| {
            let mut coordinator = Coordinator::new(link.clone(), since_ms);
            let waits_until_ms = link.now_ms().saturating_add(wait_ms);
            while !link.is_cancelled() {
                let attempt = match Call::of(&job) {
                    Some(Call::Mark { kept_ms }) => mark(&mut coordinator, kept_ms).await,
                    Some(Call::Watch { kept_ms }) => watch(&mut coordinator, kept_ms).await,
                    Some(Call::Open { kept_ms }) => open(&coordinator.link, kept_ms).await,
                    Some(Call::Rewind(revision)) => match checkpoints::rewind(&link, revision).await {
                        Ok(checkpoint) => encoded(|out| checkpoint.encode(out)),
                        Err(failure) => after_failure(failure),
                    },
                    Some(Call::Checkpoint) => {
                        _ = checkpoints::make_if_permitted(&link).await;
                        Ok(Some(Vec::new()))
                    }
                    Some(Call::Read(from)) => read(&link, Consumer::Backup, from, waits_until_ms).await,
                    Some(Call::Follow(from)) => read(&link, Consumer::Watcher, from, waits_until_ms).await,
                    Some(Call::Page(from)) => page(&link, &from, None).await,
                    Some(Call::PageBefore { from, end }) => page(&link, &from, Some(end)).await,
                    Some(Call::Raise(revision)) => raise(&mut coordinator, revision).await,
                    Some(Call::Close(fence)) => close(&mut coordinator, fence).await,
                    Some(Call::Load { stage, writes }) => load(&link, stage, &writes).await,
                    Some(Call::Finish { stage, mark, revision }) => finish(&link, stage, &mark, revision).await,
                    None => Err(Refusal::Malformed),
                };
                let mut replies = Vec::new();
                match attempt {
                    Ok(None) => link.sleep(AGAIN_MS).await,
                    Ok(Some(reply)) => replies = [&[0], &reply[..]].concat(),
                    Err(refusal) => refusal.encode(&mut replies),
                }
                if !replies.is_empty() {
                    return link.report(Report::Answer(Replies(replies.into())));
                }
            }
        })
    }
}

fn encoded(encode: impl FnOnce(&mut Vec<u8>)) -> Attempt {
    let mut out = Vec::new();
    encode(&mut out);
    Ok(Some(out))
}

fn after_failure(failure: AlignError) -> Attempt {
    match failure {
        AlignError::Again => Ok(None),
        AlignError::Refused(refusal) => Err(refusal),
    }
}

async fn open(link: &Link, kept_ms: u64) -> Attempt {
    let opening = checkpoints::open(link, kept_ms).await;
    opening.map_or_else(after_failure, |opening| encoded(|out| opening.encode(out)))
}

/// Serves a watcher that began before the bucket was split.
async fn watch(coordinator: &mut Coordinator, kept_ms: u64) -> Attempt {
    match open(&coordinator.link, kept_ms).await? {
        Some(_) => mark(coordinator, 0).await,
        None => Ok(None),
    }
}

async fn raise(coordinator: &mut Coordinator, revision: u64) -> Attempt {
    let change = |effects: &mut Effects| {
        if revision > effects.revision {
            effects.revision = revision;
            effects.signals.push(RAISED);
        }
    };
    Ok(commit_everywhere(coordinator, change).await.map(|_| Vec::new()))
}

/// The locks wait for all transactions that began earlier, and keep any split from handing slots to a group without the
/// fence. The commit proves that they were held throughout.
async fn close(coordinator: &mut Coordinator, fence: WriteFence) -> Attempt {
    let Some(locks) = lock_everywhere(coordinator).await else {
        return Ok(None);
    };
    let requests = locks
        .grants
        .iter()
        .map(|granted| (granted.group, Request::Close(fence)));
    let replies = coordinator.link.call_all(requests).await;
    let is_committed = commit_empty(coordinator, &locks, |_| {}).await;
    if is_committed { all_done(replies) } else { Ok(None) }
}

/// Commits a transaction over all slots that writes no record. `change` makes each group's effects.
async fn commit_everywhere(coordinator: &mut Coordinator, change: impl Fn(&mut Effects)) -> Option<HeldLocks> {
    let locks = lock_everywhere(coordinator).await?;
    commit_empty(coordinator, &locks, change).await.then_some(locks)
}

async fn lock_everywhere(coordinator: &mut Coordinator) -> Option<HeldLocks> {
    let all = SlotRange::ALL.into();
    let reads = Reads::default();
    let locks = coordinator.lock(&all, LockMode::Exclusive, &reads).await?;
    (!coordinator.yields_to_reconciling(&locks).await).then_some(locks)
}

async fn commit_empty(coordinator: &mut Coordinator, locks: &HeldLocks, change: impl Fn(&mut Effects)) -> bool {
    let mut effects = locks.effects(&locks.root(0), Vec::new(), Vec::new());
    effects.iter_mut().for_each(change);
    let is_committed = coordinator.commit(locks, effects).await == CommitOutcome::Committed;
    // A read that follows must find the feed on.
    is_committed && coordinator.finish(locks).await
}

async fn mark(coordinator: &mut Coordinator, kept_ms: u64) -> Attempt {
    // The empty transaction also turns the feed on or renews it.
    let Some(locks) = commit_everywhere(coordinator, |effects| effects.feed_kept_ms = kept_ms).await else {
        return Ok(None);
    };
    let root = locks.root(0);
    if root.role == Role::Loading {
        return Err(Refusal::Unreadable);
    }
    let wall_ms = locks.wall_ms;
    let lowest = locks.grants.iter().map(|granted| granted.grant.revision).min();
    let running_ms = locks.grants.iter().map(|granted| granted.grant.running_ms()).max();
    let mark = BackupPoint {
        revision: match lowest {
            Some(lowest) if active(Mutant::MarkWithoutLocks) => lowest,
            _ => root.revision,
        },
        time_ms: running_ms.unwrap_or(0),
        wall_ms,
        root: root.encode(),
    };
    let clocks = locks.grants.iter().map(|GroupGrant { grant, .. }| GroupClock {
        slots: grant.slots.bounds(),
        time_ms: grant.time_ms,
        running_ms: grant.running_ms(),
        calendar_shift_ms: grant.appendix.calendar_shift_ms,
    });
    let layout = Layout {
        salt: coordinator.link.state().context.split.unwrap_or_default().salt,
        groups: clocks.collect(),
    };
    encoded(|out| {
        mark.encode(out);
        out.extend(encode(&layout));
    })
}

/// The feed records of all groups after some revision.
struct Tails {
    /// The highest revision of any group.
    revision: u64,
    closed: u64,
    records: Vec<Record>,
}

async fn read(link: &Link, consumer: Consumer, from: Position, waits_until_ms: u64) -> Attempt {
    let after = from.revision.checked_sub(1).ok_or(Refusal::TooOld { floor: 0 })?;
    let Some(mut all) = tails(link, consumer, after, 0).await? else {
        return Ok(None);
    };
    if all.revision < after {
        return Err(Refusal::TooNew { last: all.revision });
    }
    let wait_ms = waits_until_ms.saturating_sub(link.now_ms());
    if all.revision == after && wait_ms > 0 {
        let request = tail_request(link, consumer, after, after);
        let calls = Vec::from_iter(
            link.map()
                .ranges()
                .map(|(group, _)| link.send(group, &request, wait_ms, TIMEOUT_MS)),
        );
        link.any(&calls).await;
        link.sleep((GATHER_MS * calls.len() as u64).min(GATHER_MS_MAX)).await;
        let waits_until_ms = if link.is_cancelled() { 0 } else { link.now_ms() };
        return Box::pin(read(link, consumer, from, waits_until_ms)).await;
    }
    let target = all.revision;
    if all.closed < target {
        let Some(raised) = tails(link, consumer, after, target).await? else {
            return Ok(None);
        };
        all = raised;
    }
    if all.closed <= after && target > after {
        return Ok(None);
    }
    let closed = all.closed.max(after);
    all.records.retain(|record| record.position.revision <= closed);
    let records = Records {
        records: merged(all.records).ok_or(Refusal::Malformed)?,
        next: Position::after(closed),
        is_last: closed >= target,
    };
    encoded(|out| records.encode(out))
}

fn tail_request(link: &Link, consumer: Consumer, after: u64, revision_min: u64) -> Request {
    match consumer {
        Consumer::Watcher if link.state().context.has_release_0_6 => Request::Follow { after, revision_min },
        Consumer::Watcher | Consumer::Backup => Request::Tail { after, revision_min },
    }
}

async fn tails(link: &Link, consumer: Consumer, after: u64, revision_min: u64) -> Result<Option<Tails>, Refusal> {
    let groups = Vec::from_iter(link.map().ranges());
    let request = tail_request(link, consumer, after, revision_min);
    let replies = link.call_all(groups.iter().map(|(group, _)| (*group, request.clone())));
    let mut all = Tails {
        revision: 0,
        closed: u64::MAX,
        records: Vec::new(),
    };
    for ((group, mapped), reply) in groups.iter().zip(replies.await) {
        match reply {
            Some(Reply::Tail { slots, .. }) if slots != *mapped && !active(Mutant::ChildSkipped) => {
                link.on_moved(*group, slots.end).await;
                return Ok(None);
            }
            Some(Reply::Tail {
                revision,
                closed,
                records,
                ..
            }) if revision < NUMBER_MAX => {
                all.revision = all.revision.max(revision);
                all.closed = all.closed.min(closed);
                all.records.extend(records);
            }
            Some(Reply::Refused(refusal)) => return Err(refusal),
            _ => return Ok(None),
        }
    }
    Ok(Some(all))
}

/// Sorts the records, and chains all that have the same revision into one entry. Unrelated jobs of two groups may share
/// a revision.
fn merged(mut records: Vec<Record>) -> Option<Vec<Record>> {
    records.sort_by_key(|record| (record.position.revision, record.position.is_of_transaction()));
    for equal in records.chunk_by_mut(|a, b| a.position.revision == b.position.revision) {
        let count = equal.len() as u32;
        for (part, record) in (0..).zip(equal) {
            record.position.part = part | (record.position.part & Position::OF_TRANSACTION);
            if part + 1 < count {
                record.payload = continued(&record.payload)?;
            }
        }
    }
    Some(records)
}

async fn page(link: &Link, cursor: &Bytes, end: Option<Name>) -> Attempt {
    let PageCursor { slots, name: from } = PageCursor::decode(cursor);
    if slots.is_none() && !from.is_empty() {
        // The cursor is of the unsplit bucket, so the pages begin again. A record may come twice, since the feed has
        // any change of it.
        let mut empty = CopiedPage::default();
        empty.page.next = PageCursor::at_group(0).map(|next| next.encode());
        return encoded(|out| empty.encode(out));
    }
    let first = slots.map_or(0, |slots| slots.first);
    if first >= SLOTS {
        return Err(Refusal::Malformed);
    }
    let group = link.map().group_of(first);
    let request = match end {
        Some(end) if link.state().context.has_release_0_6 => Request::RecordsBefore { first, from, end },
        Some(_) | None => Request::Records { first, from },
    };
    let (mut page, end, has_lost) = match link.call(group, &request).await {
        Some(Reply::Page(page, end)) => (page, end, false),
        Some(Reply::PageWithLoss(page, end)) => (page, end, true),
        Some(Reply::Moved(end)) => {
            link.on_moved(group, end).await;
            return Ok(None);
        }
        Some(Reply::Refused(refusal)) => return Err(refusal),
        _ => return Ok(None),
    };
    let slots = Some(SlotRange { first, end });
    let next = page.next.map(|name| PageCursor { slots, name });
    page.next = next.or(PageCursor::at_group(end)).map(|next| next.encode());
    encoded(|out| CopiedPage { page, has_lost }.encode(out))
}

/// The cluster splits a bucket that is being restored only at its creation, and the restore waits for that.
async fn load(link: &Link, stage: u64, writes: &Bytes) -> Attempt {
    let mut writes = writes_in(writes).ok_or(Refusal::Malformed)?;
    writes.retain(|(name, _)| is_shipped(name));
    if !are_shipped(&writes) || !(1..NUMBER_MAX).contains(&stage) {
        return Err(Refusal::Malformed);
    }
    let map = link.map();
    if map.is_changing {
        return Ok(None);
    }
    let share = |(group, slots): (_, SlotRange)| {
        let is_own = |name: &Name| !matches!(names::owner_of(name), Owner::Slot(slot) if !slots.contains(slot));
        let writes = Vec::from_iter(writes.iter().filter(|(name, _)| is_own(name)).cloned());
        (!writes.is_empty()).then_some((group, Request::Load { stage, writes }))
    };
    link.report(Report::InDoubt(true));
    all_done(link.call_all(map.ranges().filter_map(share)).await)
}

async fn finish(link: &Link, stage: u64, mark: &BackupPoint, revision: u64) -> Attempt {
    let root = Root::decode(&mark.root).ok_or(Refusal::Malformed)?;
    let request = Request::Finish {
        stage,
        flushes: root.flushes,
        revision: revision.max(root.revision).max(mark.revision),
    };
    while !link.map().is_changing && !link.is_cancelled() {
        link.report(Report::InDoubt(true));
        let replies = (link.call_all(link.map().ranges().map(|(group, _)| (group, request.clone())))).await;
        if !replies.iter().any(|reply| matches!(reply, Some(Reply::More(_)))) {
            return all_done(replies);
        }
    }
    Ok(None)
}

fn all_done(replies: Vec<Option<Reply>>) -> Attempt {
    for reply in replies {
        match reply {
            Some(Reply::Done) => {}
            Some(Reply::Refused(refusal)) => return Err(refusal),
            _ => return Ok(None),
        }
    }
    Ok(Some(Vec::new()))
}
