//! Fetches the records of a transaction's job from the groups that have granted its locks.
//!
//! A job that reads a little in each group, such as a DynamoDB table's counts, blocks the whole bucket meanwhile. So as
//! it goes from one group to the next, the fetcher reads ahead in a growing number of groups at once.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::coordinator::task::Link;
use crate::model::feed::calls::Refusal;
use crate::model::names::{self, Name, Owner};
use crate::model::page::{Direction, Page, Range};
use crate::model::slots::SLOTS;
use crate::protocol::locks::{LOCK_EXPIRY_MS, LockMode};
use crate::protocol::requests::{Reply, Request};
use crate::state::held_locks::HeldLocks;

/// At most this many groups are asked for a page at once.
const GROUPS_MAX: usize = 32;
/// After a page that is longer than this, the fetcher does not read ahead.
const SHORT_PAGE_BYTES: usize = 4 << 10;

pub(crate) enum Failure {
    Unreadable,
    /// The lock was lost, or the call has failed.
    Lost,
}

pub(crate) struct Fetcher {
    link: Link,
    /// The records that came with the grants.
    heads: BTreeMap<Name, Option<Bytes>>,
    heads_bytes: usize,
    /// The pages that the job will probably ask for next.
    ahead: VecDeque<(Range, Page)>,
    /// Where the last page ended, if it was short and reached the end of its group.
    group_end: Option<Name>,
    /// How many groups were last asked at once.
    groups: usize,
}

impl Fetcher {
    pub(crate) fn new(link: Link, locks: &mut HeldLocks) -> Self {
        let heads = locks.take_heads();
        Self {
            link,
            heads_bytes: heads.values().flatten().map(Bytes::len).sum(),
            heads,
            ahead: VecDeque::new(),
            group_end: None,
            groups: 1,
        }
    }

    pub(crate) fn held_bytes(&self) -> usize {
        self.heads_bytes + self.ahead.iter().map(|(_, page)| bytes_in(page)).sum::<usize>()
    }

    pub(crate) async fn get(&self, locks: &HeldLocks, name: Name) -> Result<Option<Bytes>, Failure> {
        if let Some(record) = self.heads.get(&name) {
            return Ok(record.clone());
        }
        let index = locks.source_of(&name);
        let group = locks.group(index);
        let held = locks.handle(index);
        let number = (self.link).send(group, &Request::Get(held, name.clone()), 0, LOCK_EXPIRY_MS / 2);
        match self.link.answer(number).await {
            Some(Reply::Record(record)) => Ok(record.map(|record| locks.translated(index, &name, record))),
            other => Err(Failure::of(other)),
        }
    }

    pub(crate) async fn scan(&mut self, locks: &HeldLocks, range: Range) -> Result<Page, Failure> {
        let index = locks.source_of(&range.start);
        let group_end = self.group_end.take();
        let is_wanted = |(asked, page): &(Range, Page)| {
            (&asked.start, &asked.end, asked.direction) == (&range.start, &range.end, range.direction)
                && page.fits(&range)
        };
        let mut page = match self.ahead.pop_front().filter(is_wanted) {
            Some((_, page)) => page,
            None => {
                let continues = group_end.is_some_and(|end| end == range.start);
                self.groups = if continues {
                    (4 * self.groups).min(GROUPS_MAX)
                } else {
                    1
                };
                self.fetch_pages(locks, index, &range).await?
            }
        };
        let is_short = page.next.is_none() && bytes_in(&page) <= SHORT_PAGE_BYTES;
        self.group_end = range_of_group(locks, index, &range)
            .map(|whole| whole.end)
            .filter(|end| is_short && *end == range.end);
        for (name, record) in &mut page.records {
            *record = locks.translated(index, name, std::mem::take(record));
        }
        Ok(page)
    }

    /// Returns the page of this range, and reads ahead in the next groups.
    async fn fetch_pages(&mut self, locks: &HeldLocks, index: usize, range: &Range) -> Result<Page, Failure> {
        let next = (index + 1..index + self.groups).map_while(|index| range_of_group(locks, index, range));
        let ranges = Vec::from_iter([range.clone()].into_iter().chain(next));
        let send = |(index, range): (usize, &Range)| {
            let group = locks.group(index);
            let held = locks.handle(index);
            (self.link).send(group, &Request::Scan(held, range.clone()), 0, LOCK_EXPIRY_MS / 2)
        };
        let replies = self.link.answers((index..).zip(&ranges).map(send).collect()).await;
        let mut pages = ranges.into_iter().zip(replies).map(|(range, reply)| match reply {
            Some(Reply::Page(page, _)) if page.fits(&range) => Ok((range, page)),
            other => Err(Failure::of(other)),
        });
        let (_, page) = pages.next().expect("one group is always asked")?;
        self.ahead = pages.map_while(Result::ok).collect();
        Ok(page)
    }
}

impl Failure {
    fn of(reply: Option<Reply>) -> Self {
        match reply {
            Some(Reply::Refused(Refusal::Unreadable)) => Self::Unreadable,
            _ => Self::Lost,
        }
    }
}

/// The range of all names that one group has in the same key space (name prefix) as `like`. `None` for the last group,
/// where the job's range has its own end.
fn range_of_group(locks: &HeldLocks, index: usize, like: &Range) -> Option<Range> {
    let slots = locks.grants.get(index)?.grant.slots.bounds();
    let is_walk = (locks.is_bucket || locks.mode == LockMode::Passing) && like.direction == Direction::Forwards;
    (is_walk && slots.end < SLOTS && matches!(names::owner_of(&like.start), Owner::Slot(_))).then(|| {
        let [start, end] = [slots.first, slots.end].map(|slot| names::at_slot(&like.start, slot));
        Range::forwards(start, end, like.records_max)
    })
}

fn bytes_in(page: &Page) -> usize {
    page.records
        .iter()
        .map(|(name, record)| name.len() + record.len())
        .sum()
}
