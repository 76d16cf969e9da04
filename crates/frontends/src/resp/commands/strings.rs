//! String commands. A blind write writes only the key's head; a read-modify-write runs at a replica of the key.

use torc_core::model::command::Ttl;
use torc_core::model::keyspace::{ExpiryChange, Update};

use crate::resp::answer::{Answer, Gathering, StringPart};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::expiry::{self, IN_MS, IN_SECONDS, TimeForm};
use crate::resp::wire::refused::Refused;

/// Redis's bound on a string's length.
const STRING_BYTES_MAX: i64 = 512 << 20;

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

/// What SET was asked for besides the value.
#[derive(Default)]
struct SetOptions {
    expiry: Option<(TimeForm, usize)>,
    keeps_ttl: bool,
    returns_old: bool,
    condition: Option<&'static str>,
}

impl SetOptions {
    fn read(call: &Call<'_>) -> Result<Self, Refused> {
        let mut options = Self::default();
        let mut index = 3;
        while index < call.args.len() {
            let word = call.args.at(index);
            if word.eq_ignore_ascii_case(b"get") {
                options.returns_old = true;
            } else if word.eq_ignore_ascii_case(b"keepttl") && options.expiry.is_none() {
                options.keeps_ttl = true;
            } else if word.eq_ignore_ascii_case(b"nx") && options.condition != Some("set xx") {
                options.condition = Some("set nx");
            } else if word.eq_ignore_ascii_case(b"xx") && options.condition != Some("set nx") {
                options.condition = Some("set xx");
            } else if ["ifeq", "ifne", "ifdeq", "ifdne"]
                .iter()
                .any(|name| call.args.is(index, name))
                && index + 1 < call.args.len()
            {
                index += 1;
                options.condition = Some("set with a condition");
            } else if let Some(form) = expiry::form_of(word)
                && options.expiry.is_none()
                && !options.keeps_ttl
                && index + 1 < call.args.len()
            {
                index += 1;
                options.expiry = Some((form, index));
            } else {
                return Err(Refused::SYNTAX);
            }
            index += 1;
        }
        Ok(options)
    }
}

/// `SET key value [NX | XX] [GET] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL]`
pub(crate) fn set(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.args.len() == 3 {
        return set_until(call, 2, Ttl::BucketDefault);
    }
    let options = SetOptions::read(call)?;
    let at = match options.expiry {
        Some((form, index)) => Some(expiry::later(call, index, form)?),
        None => None,
    };
    if let Some(name) = options.condition {
        return Err(call.needs_agreement(name));
    }
    if !options.returns_old && !options.keeps_ttl {
        return set_until(call, 2, at.map_or(Ttl::BucketDefault, Ttl::At));
    }
    let change = match at {
        Some(at) => ExpiryChange::At(at),
        None if options.keeps_ttl => ExpiryChange::Keep,
        None => call.default_expiry()?,
    };
    let answer = if options.returns_old { Answer::Value } else { Answer::Ok };
    let update = Update::Set {
        value: call.args.bytes(2),
        expiry: change,
        return_old: options.returns_old,
    };
    call.update(update, answer)
}

fn set_until(call: &mut Call<'_>, value: usize, ttl: Ttl) -> Result<CommandPlan, Refused> {
    let (key, data) = (call.args.bytes(1), call.args.bytes(value));
    Ok(CommandPlan::Key(call.scope()?.set(key, data, ttl), Answer::Ok))
}

/// `SETEX key seconds value`
pub(crate) fn setex(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let at = expiry::later(call, 2, IN_SECONDS)?;
    set_until(call, 3, Ttl::At(at))
}

/// `PSETEX key milliseconds value`
pub(crate) fn psetex(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let at = expiry::later(call, 2, IN_MS)?;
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
    let change = match call.args.len() {
        2 => return get(call),
        3 if call.args.is(2, "persist") => ExpiryChange::Clear,
        4 => {
            let form = expiry::form_of(call.args.at(2)).ok_or(Refused::SYNTAX)?;
            ExpiryChange::At(expiry::later(call, 3, form)?)
        }
        _ => return Err(Refused::SYNTAX),
    };
    call.update(Update::GetEx(change), Answer::Value)
}

/// `APPEND key value`
pub(crate) fn append(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.update(Update::Append(call.args.bytes(2)), Answer::Integer)
}

/// `SETRANGE key offset value`
pub(crate) fn setrange(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let offset = call.args.integer(2)?;
    let data = call.args.bytes(3);
    if offset < 0 {
        return Err(Refused::of("ERR offset is out of range"));
    }
    // With nothing to write the length is answered, whatever the offset.
    let offset = if data.is_empty() { 0 } else { offset };
    if offset.saturating_add(data.len() as i64) > STRING_BYTES_MAX {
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
