//! Fetches the records of a transaction's job from the groups that have granted its locks.
//!
//! A job that reads a little in each group, such as a table's counts, holds up the whole bucket meanwhile. So while it
//! goes from one group to the next, ever more of the following ones are asked at once.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::coordinator::task::Link;
use crate::model::feed::calls::Refusal;
use crate::model::names::{self, Home, Name};
use crate::model::page::{Direction, Page, Range};
use crate::model::slots::SLOTS;
use crate::protocol::locks::{LAPSE_MS, Mode};
use crate::protocol::requests::{Reply, Request};
use crate::state::held_locks::Granted;

/// So many groups are asked for a page at once.
const GROUPS_MAX: usize = 32;
/// After a longer page, the next group is asked alone.
const SHORT_PAGE_BYTES: usize = 4 << 10;

pub(crate) enum Failure {
    Unreadable,
    /// The lock, or the call.
    Lost,
}

pub(crate) struct Fetcher {
    link: Link,
    /// They came with the grants.
    heads: BTreeMap<Name, Option<Bytes>>,
    heads_bytes: usize,
    /// The pages that the job will probably ask for next.
    ahead: VecDeque<(Range, Page)>,
    /// Where the last page ended, if it was short and a group's last.
    group_end: Option<Name>,
    /// How many were last asked at once.
    groups: usize,
}

impl Fetcher {
    pub(crate) fn new(link: Link, granted: &mut Granted) -> Self {
        let heads = granted.take_heads();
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

    pub(crate) async fn get(&self, granted: &Granted, name: Name) -> Result<Option<Bytes>, Failure> {
        if let Some(record) = self.heads.get(&name) {
            return Ok(record.clone());
        }
        let place = granted.source_of(&name);
        let (group, held) = granted.held(place);
        let number = (self.link).send(group, &Request::Get(held, name.clone()), 0, LAPSE_MS / 2);
        match self.link.answer(number).await {
            Some(Reply::Record(record)) => Ok(record.map(|record| granted.translated(place, &name, record))),
            other => Err(Failure::of(other)),
        }
    }

    pub(crate) async fn scan(&mut self, granted: &Granted, range: Range) -> Result<Page, Failure> {
        let (place, group_end) = (granted.source_of(&range.start), self.group_end.take());
        let is_wanted = |(asked, page): &(Range, Page)| {
            (&asked.start, &asked.end, asked.direction) == (&range.start, &range.end, range.direction)
                && page.fits(&range)
        };
        let mut page = match self.ahead.pop_front().filter(is_wanted) {
            Some((_, page)) => page,
            None => {
                let goes_on = group_end.is_some_and(|end| end == range.start);
                self.groups = if goes_on { (4 * self.groups).min(GROUPS_MAX) } else { 1 };
                self.fetch_pages(granted, place, &range).await?
            }
        };
        let is_short = page.next.is_none() && bytes_in(&page) <= SHORT_PAGE_BYTES;
        self.group_end = range_of_group(granted, place, &range)
            .map(|whole| whole.end)
            .filter(|end| is_short && *end == range.end);
        for (name, record) in &mut page.records {
            *record = granted.translated(place, name, std::mem::take(record));
        }
        Ok(page)
    }

    /// Answers the page of this range, and keeps those of the next groups.
    async fn fetch_pages(&mut self, granted: &Granted, place: usize, range: &Range) -> Result<Page, Failure> {
        let next = (place + 1..place + self.groups).map_while(|place| range_of_group(granted, place, range));
        let ranges = Vec::from_iter([range.clone()].into_iter().chain(next));
        let send = |(place, range): (usize, &Range)| {
            let (group, held) = granted.held(place);
            (self.link).send(group, &Request::Scan(held, range.clone()), 0, LAPSE_MS / 2)
        };
        let replies = self.link.answers((place..).zip(&ranges).map(send).collect()).await;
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

/// All names of one group in the space of `like`. `None` for the last group, where the job's range has its own end.
fn range_of_group(granted: &Granted, place: usize, like: &Range) -> Option<Range> {
    let slots = granted.grants.get(place)?.1.slots.bounds();
    let is_walk = (granted.is_bucket || granted.mode == Mode::Passing) && like.direction == Direction::Forwards;
    (is_walk && slots.end < SLOTS && matches!(names::home_of(&like.start), Home::Slot(_))).then(|| {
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
