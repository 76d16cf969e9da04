//! HSCAN and SSCAN in an available bucket. Fields are walked in the order of their names, and a page reads little more
//! than it shows.
//!
//! A cursor is a number and can't hold a name, so it is a digest of the next field's name. The node that gave it
//! remembers the name (`host/hash_cursors.rs`). Any other node searches the hash for that field. If it has been deleted
//! by then, the walk begins again: fields may be shown twice, as in Redis, and none is missed.

use std::borrow::Cow;

use bytes::Bytes;
use torc_core::base::limits::PAGE_BYTES_MAX;
use torc_core::model::keyspace::Position;

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::encoding::{COMPACT_FIELDS_MAX, is_short};
use crate::resp::answer::field::{Field, weight};
use crate::resp::host::hash_cursors::{HashCursors, Walked};
use crate::resp::matcher::keep_matching;

/// Where a page begins.
#[derive(Debug)]
enum Start {
    /// At the field of this name or, if there is none, at the next in order.
    At(Bytes),
    /// At the field whose digest is the cursor. It is searched for from this name on, and then from the first field.
    Sought(Bytes),
}

/// One page, under way.
#[derive(Debug)]
pub(crate) struct HashScan {
    hash: Walked,
    cursor: u64,
    /// MATCH.
    pattern: Option<Bytes>,
    /// COUNT.
    count: usize,
    /// NOVALUES, or the key is a set.
    omits_values: bool,
    start: Start,
    /// The fields of the page, and what they hold in memory.
    found: Vec<Field>,
    found_bytes: usize,
    /// The first field of the next page.
    next: Option<Bytes>,
    /// Each part reads twice as much as the one before, so that a long run of deleted fields is soon passed.
    growth: usize,
    /// True while the hash is small enough for Redis to keep it as a listpack, which Redis scans in one page.
    is_small: bool,
}

impl HashScan {
    pub(crate) fn new(
        hash: Walked,
        cursor: u64,
        pattern: Option<Bytes>,
        count: usize,
        omits_values: bool,
        known: Option<&HashCursors>,
    ) -> Self {
        let start = match known.and_then(|known| known.field(hash, cursor)) {
            _ if cursor == 0 => Start::At(Bytes::new()),
            Some(name) => Start::At(name),
            // A scan that alternates between nodes has advanced only a little since it was last at this one.
            None => Start::Sought(known.and_then(|known| known.last_field(hash)).unwrap_or_default()),
        };
        Self {
            hash,
            cursor,
            pattern,
            count,
            omits_values,
            start,
            found: Vec::new(),
            found_bytes: 0,
            next: None,
            growth: 1,
            is_small: cursor == 0,
        }
    }

    /// The first read. Even a later page begins with the hash's head, its main record, which says whether the hash and
    /// its fields still exist.
    pub(crate) fn first_part(&self) -> Position {
        Position::default().limited(if self.cursor == 0 { self.lacking() } else { 0 })
    }

    /// Adds the next fields that were read, in order.
    pub(crate) fn take(&mut self, part: Vec<Field>) {
        for field in part {
            match &self.start {
                Start::At(first) if field.0 < first => continue,
                Start::At(_) => {}
                Start::Sought(_) if self.hash.cursor(&field.0) != self.cursor => continue,
                Start::Sought(_) => self.start = Start::At(field.0.clone()),
            }
            self.is_small &= self.found.len() < COMPACT_FIELDS_MAX && is_short(&field);
            if !self.is_small && (self.found.len() >= self.count || self.found_bytes >= PAGE_BYTES_MAX) {
                let rest = self.found.split_off(self.count.min(self.found.len()));
                self.next = Some(rest.into_iter().next().unwrap_or(field).0);
                return;
            }
            self.found_bytes += weight(&field);
            self.found.push(field);
        }
    }

    /// What to read next, given where the hash goes on; `None` if the page is complete.
    pub(crate) fn next_part(&mut self, rest: Option<Position>) -> Option<Position> {
        if self.next.is_some() {
            return None;
        }
        let fields = self.lacking().saturating_mul(self.growth);
        self.growth = self.growth.saturating_mul(2);
        match (&self.start, rest) {
            (Start::At(name) | Start::Sought(name), Some(rest)) => Some(rest.skipping_to(name.clone()).limited(fields)),
            (Start::At(_), None) => None,
            (Start::Sought(from), None) => {
                // The cursor's field was not found: search again from the first field or, after that, restart the scan.
                let again = if from.is_empty() { Start::At } else { Start::Sought };
                self.start = again(Bytes::new());
                Some(self.first_part())
            }
        }
    }

    /// How many fields the page lacks, plus one that tells where the next page begins.
    fn lacking(&self) -> usize {
        let page = if self.is_small { COMPACT_FIELDS_MAX } else { self.count };
        (page + 1).saturating_sub(self.found.len())
    }

    /// The memory of the page's fields. Those of a small hash don't count against the budget: they are few and short,
    /// and it is not yet known whether they will be shown.
    pub(crate) fn held_bytes(&self) -> usize {
        if self.is_small { 0 } else { self.found_bytes }
    }

    /// Writes the reply: the next cursor and the fields.
    pub(crate) fn write(mut self, cx: &mut AnswerContext<'_>) -> Result<(), Cow<'static, str>> {
        if let (Some(next), Some(known)) = (&self.next, cx.host.hash_cursors()) {
            known.remember(self.hash, next);
        }
        let cursor = self.next.map_or(0, |next| self.hash.cursor(&next));
        if let Some(pattern) = &self.pattern {
            keep_matching(&mut self.found, |(name, _)| name, &[pattern], &mut cx.session.steps)?;
        }
        let reply = &mut cx.reply;
        let mut digits = itoa::Buffer::new();
        reply.array(2);
        reply.bulk(digits.format(cursor).as_bytes());
        reply.array(self.found.len() * if self.omits_values { 1 } else { 2 });
        for (name, value) in self.found {
            reply.bulk(&name);
            if !self.omits_values {
                reply.bulk(value.as_deref().unwrap_or_default());
            }
        }
        Ok(())
    }
}
