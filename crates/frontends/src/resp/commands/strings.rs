//! String commands in an available bucket. A plain SET writes the key's main record without a read, unless the bucket
//! keeps siblings. A read-modify-write, such as APPEND, runs at a replica of the key.

use torc_core::model::command::Ttl;
use torc_core::model::keyspace::{ExpiryChange, Update};
use torc_redis::options::{ExpiryOption, SetCondition, StringOptions, TimeUnit, setrange_offset};

use crate::resp::answer::{Answer, Gathering, StringPart};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::expiry;
use crate::resp::wire::refused::Refused;

/// Redis's bound on a string's length.
const STRING_BYTES_MAX: usize = 512 << 20;

/// `GET key`
pub(crate) fn get(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.string(StringPart::Whole)
}

/// `STRLEN key`
pub(crate) fn strlen(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.string(StringPart::Length)
}

/// `GETRANGE key start end`, `SUBSTR`
pub(crate) fn getrange(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let part = StringPart::Range(call.args.integer(2)?, call.args.integer(3)?);
    call.string(part)
}

/// `SET key value [NX | XX] [GET] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL]`
pub(crate) fn set(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.args.len() == 3 {
        return set_until(call, 2, Ttl::BucketDefault);
    }
    let options = StringOptions::parse(&call.args)?;
    let at = options.expiry.map(|option| expiry::later(call, option)).transpose()?;
    if let Some(condition) = options.condition {
        return Err(call.needs_agreement(match condition {
            SetCondition::Missing => "set nx",
            SetCondition::Exists => "set xx",
            SetCondition::Compares(..) => "set with a condition",
        }));
    }
    if !options.answers_old && !options.has_ttl_word {
        return set_until(call, 2, at.map_or(Ttl::BucketDefault, Ttl::At));
    }
    let change = match at {
        Some(at) => ExpiryChange::At(at),
        None if options.has_ttl_word => ExpiryChange::Keep,
        None => call.default_expiry()?,
    };
    let answer = if options.answers_old { Answer::Value } else { Answer::Ok };
    let update = Update::Set {
        value: call.args.bytes(2),
        expiry: change,
        return_old: options.answers_old,
    };
    call.update(update, answer)
}

/// Sets the key at argument 1 to the argument with the index `value`.
fn set_until(call: &mut Call<'_>, value: usize, ttl: Ttl) -> Result<CommandPlan, Refused> {
    let key = call.args.bytes(1);
    let data = call.args.bytes(value);
    Ok(CommandPlan::Key(call.scope()?.set(key, data, ttl), Answer::Ok))
}

/// `SETEX key seconds value`, `PSETEX key milliseconds value`
pub(crate) fn setex(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let unit = TimeUnit::of_command(call.args.at(0));
    let at = expiry::later(call, ExpiryOption { unit, at: 2 })?;
    set_until(call, 3, Ttl::At(at))
}

/// `GETSET key value`
pub(crate) fn getset(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let update = Update::Set {
        value: call.args.bytes(2),
        expiry: call.default_expiry()?,
        return_old: true,
    };
    call.update(update, Answer::Value)
}

/// `GETDEL key`
pub(crate) fn getdel(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.update(Update::GetDel, Answer::Value)
}

/// `GETEX key [EX s | PX ms | EXAT s | PXAT ms | PERSIST]`
pub(crate) fn getex(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let options = StringOptions::parse(&call.args)?;
    let change = match options.expiry {
        Some(option) => ExpiryChange::At(expiry::later(call, option)?),
        None if options.has_ttl_word => ExpiryChange::Clear,
        None => return get(call),
    };
    call.update(Update::GetEx(change), Answer::Value)
}

/// `APPEND key value`
pub(crate) fn append(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.update(Update::Append(call.args.bytes(2)), Answer::Integer)
}

/// `SETRANGE key offset value`
pub(crate) fn setrange(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let offset = setrange_offset(call.args.at(2))?;
    let data = call.args.bytes(3);
    // With nothing to write the length is answered, whatever the offset.
    let offset = if data.is_empty() { 0 } else { offset };
    if offset.saturating_add(data.len()) > STRING_BYTES_MAX {
        let words = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
        return Err(Refused::of(words));
    }
    let update = Update::SetRange {
        offset: offset as u32,
        data,
    };
    call.update(update, Answer::Integer)
}

/// `MGET key …`
pub(crate) fn mget(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let (command, answer) = call.gather(Gathering::Get)?;
    Ok(CommandPlan::Barrier(command, answer))
}

/// `MSET key value …`
pub(crate) fn mset(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.args.len().is_multiple_of(2) {
        return Err(Refused::arity(call.spec.name));
    }
    if call.args.len() == 3 {
        return set_until(call, 2, Ttl::BucketDefault);
    }
    let (command, answer) = call.gather(Gathering::Set)?;
    Ok(CommandPlan::Barrier(command, answer))
}
