//! Commands on a whole available bucket: SCAN, KEYS, RANDOMKEY, DBSIZE and FLUSHDB.

use bytes::Bytes;
use torc_core::base::limits::PAGE_ITEMS_MAX;
use torc_core::model::command::{Clear, Command, KeysStart};
use torc_core::model::keyspace::KeyKind;
use torc_redis::options::{ScanOptions, Scanned, check_flush, scan_cursor};

use crate::resp::answer::{Answer, Count, Items, Keys, Scan, Walk};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::wire::refused::Refused;

/// The COUNT of a scan, within what one page may have.
pub(crate) fn page_count(options: &ScanOptions) -> u32 {
    options.count.min(PAGE_ITEMS_MAX.into()) as u32
}

/// The pattern of a scan's MATCH, unless it matches everything.
pub(crate) fn pattern(call: &Call<'_>, options: &ScanOptions) -> Option<Bytes> {
    let at = options.pattern_at.filter(|at| call.args.at(*at) != b"*")?;
    Some(call.args.bytes(at))
}

fn walk(call: &mut Call<'_>, start: KeysStart, keys: Keys) -> Result<CommandPlan, Refused> {
    let (command, answer) = Walk::start(call.scope()?, start, keys);
    Ok(CommandPlan::Barrier(command, answer))
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
pub(crate) fn scan(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let start = Scan::start_of(scan_cursor(call.args.at(1))?);
    let options = ScanOptions::parse(&call.args, Scanned::Keys)?;
    let kind = options.type_at.map(|at| match at {
        _ if call.args.is(at, "string") => Some(KeyKind::String),
        _ if call.args.is(at, "hash") => Some(KeyKind::Hash),
        _ if call.args.is(at, "set") => Some(KeyKind::Set),
        _ => None,
    });
    let scan = Scan {
        count: page_count(&options),
        pattern: pattern(call, &options),
        kind,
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

/// `FLUSHDB [ASYNC | SYNC]`
pub(crate) fn flush(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    check_flush(&call.args)?;
    let command = Clear {
        bucket: call.bucket()?.id,
        options: call.session.options,
    };
    Ok(CommandPlan::Barrier(Command::Clear(command), Answer::Ok))
}
