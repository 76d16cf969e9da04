//! SCAN, KEYS and RANDOMKEY in an available bucket, which walk over its keys page by page in the order of their hashes;
//! and the reply of TTL. A SCAN cursor is the hash at which the walk continues.

use std::borrow::Cow;

use bytes::Bytes;
use torc_core::base::limits::{CURSOR_DROPPED_BITS, PAGE_ITEMS_MAX};
use torc_core::base::time::Wall;
use torc_core::model::command::{Command, KeysStart};
use torc_core::model::keyspace::{KeyKind, KeyView};
use torc_core::model::outcome::KeysPage;

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::items::Items;
use crate::resp::answer::{Answer, Next, TtlForm};
use crate::resp::host::scope::Scope;
use crate::resp::matcher::keep_matching;

/// The bit that marks a cursor. Clients keep cursors in doubles or signed integers, which can't hold a 64-bit hash, so
/// a cursor is this bit with only the hash's high bits below it. Any other number is taken for a whole hash.
const SHORT_CURSOR: u64 = 1 << (u64::BITS - CURSOR_DROPPED_BITS);

/// SCAN: how many keys a page has, and which of them are shown.
#[derive(Debug)]
pub(crate) struct Scan {
    /// COUNT.
    pub count: u32,
    /// MATCH.
    pub pattern: Option<Bytes>,
    /// TYPE. `Some(None)` is a type that no key of an available bucket has.
    pub kind: Option<Option<KeyKind>>,
}

impl Scan {
    /// Where the page of a cursor begins.
    pub(crate) fn start_of(cursor: u64) -> KeysStart {
        let above = if cursor / SHORT_CURSOR == 1 {
            (cursor << CURSOR_DROPPED_BITS).saturating_sub(1)
        } else {
            cursor
        };
        if above == 0 {
            KeysStart::Beginning
        } else {
            KeysStart::AboveHash(above)
        }
    }

    /// The cursor for a page's `next_hash`.
    fn cursor_of(above: u64) -> u64 {
        match above {
            0 => 0,
            _ => SHORT_CURSOR | ((above + 1) >> CURSOR_DROPPED_BITS),
        }
    }
}

/// What a command does with the keys of a bucket.
#[derive(Debug)]
pub(crate) enum Keys {
    /// SCAN: shows one page, or several if it takes more to reach a position that a cursor can express.
    Scanned(Scan, Items),
    /// KEYS: those that match a pattern are shown.
    Matching(Bytes, Items),
    /// RANDOMKEY: the first key from a random position on, or else from the beginning.
    Any {
        /// True once the search has wrapped around to the beginning.
        is_from_beginning: bool,
    },
}

/// A command about the keys of a bucket, under way: page after page.
#[derive(Debug)]
pub(crate) struct Walk {
    scope: Scope,
    keys: Keys,
}

impl Walk {
    /// Returns the core's command for the first page, and the `Answer` (a state machine) that submits the others.
    pub(crate) fn start(scope: Scope, start: KeysStart, keys: Keys) -> (Command, Answer) {
        let walk = Box::new(Self { scope, keys });
        (walk.page(start), Answer::Walk(walk))
    }

    fn page(&self, start: KeysStart) -> Command {
        let count = match &self.keys {
            Keys::Scanned(scan, _) => scan.count,
            Keys::Any { .. } => 1,
            Keys::Matching(..) => PAGE_ITEMS_MAX,
        };
        self.scope.keys(start, count)
    }

    pub(crate) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// The memory gathered for the reply.
    pub(crate) fn held_bytes(&self) -> usize {
        match &self.keys {
            Keys::Scanned(_, items) | Keys::Matching(_, items) => items.held_bytes(),
            Keys::Any { .. } => 0,
        }
    }

    /// Handles one page of keys.
    pub(crate) fn on(
        mut self: Box<Self>,
        mut page: KeysPage,
        cx: &mut AnswerContext<'_>,
    ) -> Result<Next, Cow<'static, str>> {
        let protocol = cx.reply.protocol;
        if let Keys::Scanned(
            Scan {
                pattern: Some(pattern), ..
            },
            _,
        )
        | Keys::Matching(pattern, _) = &self.keys
        {
            keep_matching(&mut page.items, |item| &item.key, &[pattern], &mut cx.session.steps)?;
        }
        match &mut self.keys {
            Keys::Scanned(scan, items) => {
                for item in page
                    .items
                    .iter()
                    .filter(|item| scan.kind.is_none_or(|wanted| wanted == Some(item.kind)))
                {
                    items.add(protocol, |writer| writer.bulk(&item.key))?;
                }
            }
            Keys::Matching(_, items) => {
                for item in &page.items {
                    items.add(protocol, |writer| writer.bulk(&item.key))?;
                }
            }
            Keys::Any { .. } => {
                if let Some(found) = page.items.first() {
                    cx.reply.bulk(&found.key);
                    return Ok(Next::Done);
                }
            }
        }
        let start = match (page.next, &mut self.keys) {
            (_, Keys::Scanned(..)) if page.next_hash.is_some() => None,
            (Some(next), _) => Some(KeysStart::At(next)),
            (None, Keys::Any { is_from_beginning }) if !*is_from_beginning => {
                *is_from_beginning = true;
                Some(KeysStart::Beginning)
            }
            (None, _) => None,
        };
        let Some(start) = start else {
            self.finish(Scan::cursor_of(page.next_hash.unwrap_or_default()), cx);
            return Ok(Next::Done);
        };
        Ok(Next::Ask(self.page(start), Answer::Walk(self)))
    }

    fn finish(self, cursor: u64, cx: &mut AnswerContext<'_>) {
        let reply = &mut cx.reply;
        match self.keys {
            Keys::Scanned(_, items) => {
                let mut digits = itoa::Buffer::new();
                reply.array(2);
                reply.bulk(digits.format(cursor).as_bytes());
                items.write(false, reply);
            }
            Keys::Matching(_, items) => items.write(false, reply),
            Keys::Any { .. } => reply.nil(),
        }
    }
}

/// The reply of TTL and its variants: −2 if there is no key, −1 if it has no expiry.
pub(crate) fn ttl(view: &KeyView, form: TtlForm, now: Wall) -> i64 {
    let at = match view {
        KeyView::Absent => return -2,
        KeyView::String { expires_at, .. } | KeyView::Hash { expires_at, .. } | KeyView::Set { expires_at, .. } => {
            *expires_at
        }
    };
    let Some(at) = at else {
        return -1;
    };
    let ms = if form.is_absolute {
        at.0
    } else {
        at.0.saturating_sub(now.0)
    };
    // Seconds are rounded as in Redis, so that TTL right after EXPIRE 10 says 10.
    let shown = if form.in_ms { ms } else { ms.saturating_add(500) / 1_000 };
    i64::try_from(shown).unwrap_or(i64::MAX)
}
