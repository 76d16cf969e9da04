//! Ranges of records, read a page at a time and in either direction.

use std::cmp::Ordering;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::names::{Name, is_name};

/// The order in which a range is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// From the lowest name up.
    Forwards,
    /// From the highest name down.
    Backwards,
}

/// Asks for records in the order of their names. The bounds are the same in both directions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    /// The lowest name.
    pub start: Bytes,
    /// The first name above the range.
    pub end: Bytes,
    /// At least 1.
    pub records_max: u32,
    pub direction: Direction,
}

/// The first records of a range. A page may be short, or empty, before the range ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// All records of the range below `next`, in order. Backwards: all from `next` up, the highest first.
    pub records: Vec<(Name, Bytes)>,
    /// The `start` of the rest of the range, or backwards its `end`; `None` if there is no rest.
    pub next: Option<Bytes>,
}

/// What a read of heads needs: only the first [`FRONT_BYTES`](crate::limits::FRONT_BYTES) of each record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fronts {
    /// The page may leave out the records whose names lack these bytes.
    pub infix: Bytes,
}

/// A record's name, and its value unless it is deleted.
pub type Write = (Name, Option<Bytes>);

impl Direction {
    /// `Less` if `a` is read before `b`.
    #[inline]
    pub fn order<T: Ord + ?Sized>(self, a: &T, b: &T) -> Ordering {
        match self {
            Self::Forwards => a.cmp(b),
            Self::Backwards => b.cmp(a),
        }
    }

    /// Ascending items in this order.
    #[inline]
    pub fn over<I: DoubleEndedIterator>(self, mut items: I) -> impl Iterator<Item = I::Item> {
        std::iter::from_fn(move || match self {
            Self::Forwards => items.next(),
            Self::Backwards => items.next_back(),
        })
    }
}

impl Range {
    pub fn forwards(start: Bytes, end: Bytes, records_max: u32) -> Self {
        Self {
            start,
            end,
            records_max,
            direction: Direction::Forwards,
        }
    }

    pub fn backwards(start: Bytes, end: Bytes, records_max: u32) -> Self {
        Self {
            start,
            end,
            records_max,
            direction: Direction::Backwards,
        }
    }

    /// The range of names, in the form that a map's `range` takes.
    pub fn names(&self) -> std::ops::Range<&Name> {
        &self.start..(&self.end).max(&self.start)
    }

    /// Shrinks the range to what remains after a page with this [`Page::next`].
    pub fn advance(&mut self, next: Option<Bytes>) {
        match (next, self.direction) {
            (Some(next), Direction::Forwards) => self.start = next,
            (Some(next), Direction::Backwards) => self.end = next,
            (None, _) => self.start = self.end.clone(),
        }
    }
}

impl Page {
    /// The first page of a range, of at most `records_max` of these records, which come in its direction.
    pub(crate) fn first(records: impl Iterator<Item = (Name, Bytes)>, records_max: u32, direction: Direction) -> Page {
        let records_max = records_max.max(1) as usize;
        let records = records.take(records_max.saturating_add(1)).collect();
        Page { records, next: None }.cut(records_max, direction)
    }

    /// The page with newer writes applied; `None` is a deletion. The writes lie in the range, and come in its
    /// direction.
    pub fn overlaid<'a>(self, range: &Range, newer: impl Iterator<Item = (&'a Name, Option<Bytes>)>) -> Page {
        let direction = range.direction;
        let records_max = range.records_max.max(1) as usize;
        let next = self.next;
        let is_covered = |name: &Name| match (&next, direction) {
            (Some(next), Direction::Forwards) => name < next,
            (Some(next), Direction::Backwards) => name >= next,
            (None, _) => true,
        };
        let mut records = Vec::with_capacity(self.records.len());
        let mut older = self.records.into_iter().peekable();
        for (name, value) in newer.take_while(|(name, _)| is_covered(name)) {
            let is_earlier = |(old, _): &(Name, Bytes)| direction.order(old, name).is_lt();
            records.extend(std::iter::from_fn(|| older.next_if(is_earlier)));
            older.next_if(|(old, _)| old == name);
            records.extend(value.map(|value| (name.clone(), value)));
            if records.len() > records_max {
                break;
            }
        }
        records.extend(older);
        Page { records, next }.cut(records_max, direction)
    }

    /// True if the page is a valid answer for the range. It checks pages that another node has sent.
    pub(crate) fn fits(&self, range: &Range) -> bool {
        let is_inside = |name: &Name| is_name(name) && range.names().contains(&name);
        let continues = |next: &Name| (&range.start..=&range.end).contains(&next);
        self.records.len() <= range.records_max as usize
            && self.records.iter().all(|(name, _)| is_inside(name))
            && self.next.as_ref().is_none_or(continues)
    }

    fn cut(mut self, records_max: usize, direction: Direction) -> Page {
        if self.records.len() > records_max {
            let border = match direction {
                Direction::Forwards => records_max,
                Direction::Backwards => records_max - 1,
            };
            self.next = Some(self.records[border].0.clone());
            self.records.truncate(records_max);
        }
        self
    }
}
