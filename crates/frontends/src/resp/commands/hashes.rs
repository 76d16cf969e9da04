//! Hash commands in an available bucket. Each field is a record of its own. A consistent bucket runs these commands at
//! its leader instead (`torc_redis`). The commands of sets (`sets.rs`) share the functions that take a `KeyKind`.

use torc_core::base::limits::SORT_KEY_BYTES_MAX;
use torc_core::model::keyspace::{KeyKind, Update};
use torc_core::model::outcome::{Cause, Failure};
use torc_redis::options::{SampleOptions, ScanOptions, Scanned, scan_cursor};

use crate::resp::answer::{
    AllFields, Answer, FieldPart, Fields, Gathering, HashPart, HashScan, Items, OneField, RANDOM_FIELDS_MAX,
    RandomFields,
};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::scans;
use crate::resp::host::hash_cursors::Walked;
use crate::resp::wire::refused::{Refused, of_failure};

/// `HSET key field value …`, `HMSET`
pub(crate) fn hset(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if !call.args.len().is_multiple_of(2) {
        return Err(Refused::arity(call.spec.name));
    }
    let (what, answer) = if call.spec.name == "hmset" {
        (Gathering::SetFieldsOk, Answer::Ok)
    } else {
        (Gathering::SetFields, Answer::Integer)
    };
    if call.args.len() > 4 {
        check_sizes(call)?;
        return in_parts(call, what);
    }
    check_field(call.args.at(2))?;
    let field = (call.args.bytes(2), call.args.bytes(3));
    call.update(Update::HashSet(vec![field]), answer)
}

/// Several fields may be too many or too long for one request to the replicas. They go part after part, as one command
/// on the key.
pub(super) fn in_parts(call: &mut Call<'_>, what: Gathering) -> Result<CommandPlan, Refused> {
    let (command, answer) = call.gather(what)?;
    Ok(CommandPlan::Key(command, answer))
}

/// Checks the sizes of all fields first, so that a write in parts is refused before any part is written.
fn check_sizes(call: &mut Call<'_>) -> Result<(), Refused> {
    let limit = u64::from(call.bucket()?.value_bytes_max);
    for index in (2..call.args.len()).step_by(2) {
        check_field(call.args.at(index))?;
        let actual = call.args.at(index + 1).len() as u64;
        if actual > limit {
            return Err(Refused(of_failure(&Failure::refused(Cause::ValueTooLarge {
                limit,
                actual,
            }))));
        }
    }
    Ok(())
}

/// Refuses a field that is too long to be written. The coordinator would too, but its error speaks of a key.
pub(super) fn check_field(field: &[u8]) -> Result<(), Refused> {
    let bytes = field.len();
    if bytes > SORT_KEY_BYTES_MAX {
        return Err(Refused::of(format!(
            "TOOLARGE the field has {bytes} bytes; an available bucket allows {SORT_KEY_BYTES_MAX}"
        )));
    }
    Ok(())
}

/// `HDEL key field …`
pub(crate) fn hdel(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.args.len() > 3 {
        return in_parts(call, Gathering::DeleteFields);
    }
    call.update(Update::HashDel(call.words_from(2)), Answer::Integer)
}

/// `HGET key field`
pub(crate) fn hget(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    one_field(call, KeyKind::Hash, FieldPart::Value)
}

/// `HMGET key field …`
pub(crate) fn hmget(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    in_parts(call, Gathering::GetFields)
}

/// `HEXISTS key field`
pub(crate) fn hexists(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    one_field(call, KeyKind::Hash, FieldPart::Exists)
}

/// `HSTRLEN key field`
pub(crate) fn hstrlen(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    one_field(call, KeyKind::Hash, FieldPart::Length)
}

/// Reads the field at word 2 of the hash or set at word 1.
pub(super) fn one_field(call: &mut Call<'_>, kind: KeyKind, part: FieldPart) -> Result<CommandPlan, Refused> {
    let (command, answer) = OneField::start(call.scope()?, call.args.bytes(1), kind, call.args.bytes(2), part);
    Ok(CommandPlan::Key(command, answer))
}

/// `HGETALL key`
pub(crate) fn hgetall(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    all_fields(call, KeyKind::Hash, Fields::Shown(HashPart::Both, Items::default()))
}

/// `HKEYS key`
pub(crate) fn hkeys(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    all_fields(call, KeyKind::Hash, Fields::Shown(HashPart::Names, Items::default()))
}

/// `HVALS key`
pub(crate) fn hvals(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    all_fields(call, KeyKind::Hash, Fields::Shown(HashPart::Values, Items::default()))
}

/// `HLEN key`
pub(crate) fn hlen(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    all_fields(call, KeyKind::Hash, Fields::Counted(0))
}

/// Reads all fields of the hash or set at word 1, part by part.
pub(super) fn all_fields(call: &mut Call<'_>, kind: KeyKind, fields: Fields) -> Result<CommandPlan, Refused> {
    let (command, answer) = AllFields::start(call.scope()?, call.args.bytes(1), Some(kind), fields);
    Ok(CommandPlan::Key(command, answer))
}

/// `HRANDFIELD key [count [WITHVALUES]]`
pub(crate) fn hrandfield(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    sample(call, KeyKind::Hash)
}

/// Chooses random fields of the hash or set at word 1.
pub(super) fn sample(call: &mut Call<'_>, kind: KeyKind) -> Result<CommandPlan, Refused> {
    let SampleOptions { count, has_values } = SampleOptions::parse(&call.args, "withvalues")?;
    if count.is_some_and(|count| count < -(RANDOM_FIELDS_MAX as i64)) {
        return Err(Refused::of("ERR value is out of range"));
    }
    all_fields(call, kind, Fields::AtRandom(RandomFields::new(count, has_values)))
}

/// `HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]`
pub(crate) fn hscan(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    scan(call, KeyKind::Hash)
}

/// Reads a page of the hash or set at word 1.
pub(super) fn scan(call: &mut Call<'_>, kind: KeyKind) -> Result<CommandPlan, Refused> {
    let is_set = kind == KeyKind::Set;
    let cursor = scan_cursor(call.args.at(2))?;
    let options = ScanOptions::parse(&call.args, if is_set { Scanned::Members } else { Scanned::Fields })?;
    let pattern = scans::pattern(call, &options);
    let count = scans::page_count(&options) as usize;
    let scope = call.scope()?;
    let hash = Walked::of(scope.bucket, call.args.at(1));
    let known = call.host.hash_cursors();
    let scan = HashScan::new(hash, cursor, pattern, count, is_set || options.omits_values, known);
    let (command, answer) = AllFields::start(scope, call.args.bytes(1), Some(kind), Fields::Scanned(scan));
    // As with SCAN, this is a barrier (it runs alone in its pipeline), so that a connection matches patterns against
    // only one page at a time.
    Ok(CommandPlan::Barrier(command, answer))
}
