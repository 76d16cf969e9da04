//! HSCAN. The cursor is the hash of the last field shown: fields are walked in the order of their hashes, so one that is there
//! during the whole walk is shown exactly once. Every page reads the whole hash, and keeps the fields next to the cursor.

use std::borrow::Cow;

use bytes::Bytes;

use crate::resp::answer::Turn;
use crate::resp::answer::hash::{Field, weight};
use crate::resp::answer::items::fits;
use crate::resp::answer::string::{LISTPACK_FIELDS_MAX, is_short};
use crate::resp::matcher::keep_matching;

/// See the module.
#[derive(Debug)]
pub struct HashScan {
    cursor: u64,
    /// MATCH.
    pattern: Option<Bytes>,
    /// COUNT.
    count: usize,
    /// How many fields the hash has, as far as it was read.
    fields: usize,
    /// The first fields behind the cursor.
    found: Vec<(u64, Field)>,
    has_more: bool,
    /// Redis would keep the hash as a listpack, and scans one of these in one page.
    is_small: bool,
}

impl HashScan {
    /// Of which no field is known yet.
    pub fn new(cursor: u64, pattern: Option<Bytes>, count: usize) -> Self {
        Self {
            cursor,
            pattern,
            count,
            fields: 0,
            found: Vec::new(),
            has_more: false,
            is_small: true,
        }
    }

    /// Some of the fields.
    ///
    /// # Errors
    /// TOOLARGE.
    pub fn take(&mut self, part: Vec<Field>) -> Result<(), Cow<'static, str>> {
        self.fields += part.len();
        self.is_small &= self.fields <= LISTPACK_FIELDS_MAX && part.iter().all(is_short);
        let cursor = self.cursor;
        let placed = part.into_iter().map(|field| (place(&field.0), field));
        self.found
            .extend(placed.filter(|(place, _)| cursor == 0 || *place > cursor));
        if !self.is_small {
            self.keep(self.count);
        }
        fits(self.held_bytes())
    }

    /// What the fields hold that are to be shown. A few short ones may be there whatever others hold: nobody knows yet whether they
    /// are shown.
    pub fn held_bytes(&self) -> usize {
        if self.is_small {
            return 0;
        }
        self.found.iter().map(|(_, field)| weight(field)).sum()
    }

    /// The cursor and the fields.
    pub fn write(mut self, turn: &mut Turn<'_>) -> Result<(), Cow<'static, str>> {
        self.keep(if self.is_small { usize::MAX } else { self.count });
        let last = self.found.last().map_or(0, |entry| entry.0);
        let cursor = if self.has_more { last } else { 0 };
        if let Some(pattern) = &self.pattern {
            keep_matching(
                &mut self.found,
                |(_, (name, _))| name,
                &[pattern],
                &mut turn.session.steps,
            )?;
        }
        let reply = &mut turn.reply;
        let mut digits = itoa::Buffer::new();
        reply.array(2);
        reply.bulk(digits.format(cursor).as_bytes());
        reply.array(self.found.len() * 2);
        for (_, (name, value)) in self.found {
            reply.bulk(&name);
            reply.bulk(value.as_deref().unwrap_or_default());
        }
        Ok(())
    }

    /// Keeps the first `count` in order. Equal hashes are never split between two pages.
    fn keep(&mut self, count: usize) {
        self.found.sort_by_key(|entry| entry.0);
        let mut end = count.min(self.found.len());
        while end > 0 && end < self.found.len() && self.found[end].0 == self.found[end - 1].0 {
            end += 1;
        }
        self.has_more |= end < self.found.len();
        self.found.truncate(end);
    }
}

/// Where a field stands in a walk; never 0. Any node must give the same, so this is FNV-1a, finished by multiplication.
fn place(name: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for &byte in name {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    }
    hash = (hash ^ hash >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (hash ^ hash >> 29).max(1)
}
