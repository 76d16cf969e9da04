//! Commands on a whole bucket: SCAN, KEYS, RANDOMKEY, DBSIZE and FLUSHDB.

use bytes::Bytes;
use torc_core::base::limits::PAGE_ITEMS_MAX;
use torc_core::model::command::{Clear, Command, KeysStart};
use torc_core::model::keyspace::KeyKind;
use torc_redis::number;

use crate::resp::answer::{Answer, Count, Items, Keys, Scan, Walk};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::wire::refused::Refused;

/// Keys of a page that names no COUNT, as in Redis.
const COUNT_DEFAULT: u32 = 10;

/// The arguments that SCAN and HSCAN have in common.
pub(crate) struct Page {
    pub cursor: u64,
    /// MATCH.
    pub pattern: Option<Bytes>,
    /// COUNT, within what one page may have.
    pub count: u32,
    /// TYPE. `Some(None)` is a type that no key of an available bucket has.
    pub kind: Option<Option<KeyKind>>,
}

impl Page {
    /// Reads the cursor at word `index`, and the options behind it.
    ///
    /// # Errors
    /// Redis's error text.
    pub(crate) fn read(call: &Call<'_>, index: usize, takes_type: bool) -> Result<Self, Refused> {
        let cursor = number::cursor(call.args.at(index)).ok_or_else(|| Refused::of("ERR invalid cursor"))?;
        let mut page = Self {
            cursor,
            pattern: None,
            count: COUNT_DEFAULT,
            kind: None,
        };
        let mut at = index + 1;
        while at < call.args.len() {
            if at + 1 >= call.args.len() {
                return Err(Refused::SYNTAX);
            }
            if call.args.is(at, "count") {
                let count = call.args.integer(at + 1)?;
                if count < 1 {
                    return Err(Refused::SYNTAX);
                }
                page.count = u32::try_from(count).unwrap_or(u32::MAX).min(PAGE_ITEMS_MAX);
            } else if call.args.is(at, "match") {
                let pattern = call.args.bytes(at + 1);
                page.pattern = (&pattern[..] != b"*").then_some(pattern);
            } else if takes_type && call.args.is(at, "type") {
                page.kind = Some(match call.args.at(at + 1).to_ascii_lowercase().as_slice() {
                    b"string" => Some(KeyKind::String),
                    b"hash" => Some(KeyKind::Hash),
                    _ => None,
                });
            } else {
                return Err(Refused::SYNTAX);
            }
            at += 2;
        }
        Ok(page)
    }
}

fn walk(call: &mut Call<'_>, start: KeysStart, keys: Keys) -> Result<CommandPlan, Refused> {
    let (command, answer) = Walk::start(call.scope()?, start, keys);
    Ok(CommandPlan::Barrier(command, answer))
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
pub(crate) fn scan(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let page = Page::read(call, 1, true)?;
    let start = Scan::start_of(page.cursor);
    let scan = Scan {
        count: page.count,
        pattern: page.pattern,
        kind: page.kind,
    };
    walk(call, start, Keys::Scanned(scan, Items::default()))
}

/// `KEYS pattern`
pub(crate) fn keys(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let pattern = call.args.bytes(1);
    walk(call, KeysStart::Beginning, Keys::Matching(pattern, Items::default()))
}

/// `RANDOMKEY`
pub(crate) fn randomkey(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let start = KeysStart::AboveHash(call.host.random());
    let is_from_beginning = false;
    walk(call, start, Keys::Any { is_from_beginning })
}

/// `DBSIZE`
pub(crate) fn dbsize(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let (command, answer) = Count::start(call.scope()?);
    Ok(CommandPlan::Barrier(command, answer))
}

/// `FLUSHDB [ASYNC | SYNC]`, `FLUSHALL [ASYNC | SYNC]`
pub(crate) fn flush(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    match call.args.len() {
        1 => {}
        2 if call.args.is(1, "async") || call.args.is(1, "sync") => {}
        _ => return Err(Refused::SYNTAX),
    }
    let command = Clear {
        bucket: call.bucket()?.id,
        options: call.session.options,
    };
    Ok(CommandPlan::Barrier(Command::Clear(command), Answer::Ok))
}
