//! Commands on keys of any type: existence, expiry and deletion.

use torc_core::model::keyspace::{ExpireIf, Position, Update, Want};

use crate::resp::answer::{AllFields, Answer, Fields, Gathering, TtlForm};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::expiry::{self, AT_MS, AT_SECONDS, IN_MS, IN_SECONDS, TimeForm};
use crate::resp::wire::refused::Refused;

/// `DEL key …`, `UNLINK key …`
pub(crate) fn del(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.args.len() == 2 {
        if call.scope()?.keeps_siblings {
            return call.get(Answer::DeleteFound);
        }
        return call.update(Update::Del, Answer::Integer);
    }
    let (command, answer) = call.gather(Gathering::Delete)?;
    Ok(CommandPlan::Barrier(command, answer))
}

/// `EXISTS key …`, `TOUCH key …`
pub(crate) fn exists(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.args.len() == 2 {
        return read_head(call, Answer::Exists);
    }
    let (command, answer) = call.gather(Gathering::Exists)?;
    Ok(CommandPlan::Barrier(command, answer))
}

/// `TYPE key`
pub(crate) fn kind(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    read_head(call, Answer::Kind)
}

/// Reads whether the key at word 1 exists and its type: from its record if the bucket keeps siblings, else from its
/// head.
fn read_head(call: &mut Call<'_>, answer: Answer) -> Result<CommandPlan, Refused> {
    if call.scope()?.keeps_siblings {
        return call.get(|_| answer);
    }
    call.view(Want::Head, answer)
}

/// `MEMORY USAGE key [SAMPLES count]`. It reads all fields.
pub(crate) fn memory(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    match call.args.len() {
        _ if !call.args.is(1, "usage") => return Err(call.unknown_subcommand()),
        2 => return Err(call.subcommand_arity()),
        3 => {}
        5 if call.args.is(3, "samples") => _ = call.args.integer(4)?,
        _ => return Err(Refused::SYNTAX),
    }
    let (command, answer) = AllFields::start(call.scope()?, call.args.bytes(2), Fields::Measured(0));
    Ok(CommandPlan::Key(command, answer))
}

/// `OBJECT ENCODING|FREQ|IDLETIME|REFCOUNT key`
pub(crate) fn object(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let answer = match call.args.at(1).to_ascii_lowercase().as_slice() {
        b"help" if call.args.len() == 2 => {
            let lines = [
                "OBJECT ENCODING <key>",
                "OBJECT FREQ <key>",
                "OBJECT IDLETIME <key>",
                "OBJECT REFCOUNT <key>",
            ];
            call.reply.array(lines.len());
            for line in lines {
                call.reply.simple(line);
            }
            return Ok(CommandPlan::Replied);
        }
        b"encoding" | b"refcount" | b"idletime" | b"freq" if call.args.len() != 3 => {
            return Err(call.subcommand_arity());
        }
        b"encoding" => {
            let want = Want::AllFields(Position::default());
            let command = call.scope()?.view(call.args.bytes(2), want);
            return Ok(CommandPlan::Key(command, Answer::Encoding));
        }
        b"refcount" => Answer::IfThere(1),
        b"idletime" => Answer::IfThere(0),
        b"freq" => {
            return Err(Refused::of(
                "ERR An LFU maxmemory policy is not selected, access frequency not tracked.",
            ));
        }
        _ => return Err(call.unknown_subcommand()),
    };
    let command = call.scope()?.view(call.args.bytes(2), Want::Head);
    Ok(CommandPlan::Key(command, answer))
}

/// `EXPIRE key seconds [NX | XX | GT | LT]`
pub(crate) fn expire(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    expire_at(call, IN_SECONDS)
}

/// `PEXPIRE key milliseconds [NX | XX | GT | LT]`
pub(crate) fn pexpire(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    expire_at(call, IN_MS)
}

/// `EXPIREAT key seconds [NX | XX | GT | LT]`
pub(crate) fn expireat(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    expire_at(call, AT_SECONDS)
}

/// `PEXPIREAT key milliseconds [NX | XX | GT | LT]`
pub(crate) fn pexpireat(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    expire_at(call, AT_MS)
}

#[derive(Default)]
struct ExpireOptions {
    if_none: bool,
    if_some: bool,
    if_later: bool,
    if_earlier: bool,
}

impl ExpireOptions {
    fn read(call: &Call<'_>) -> Result<Self, Refused> {
        let mut options = Self::default();
        for index in 3..call.args.len() {
            match call.args.at(index).to_ascii_lowercase().as_slice() {
                b"nx" => options.if_none = true,
                b"xx" => options.if_some = true,
                b"gt" => options.if_later = true,
                b"lt" => options.if_earlier = true,
                _ => {
                    return Err(Refused::of(format!(
                        "ERR Unsupported option {}",
                        call.args.shown(index)
                    )));
                }
            }
        }
        if options.if_none && (options.if_some || options.if_later || options.if_earlier) {
            let words = "ERR NX and XX, GT or LT options at the same time are not compatible";
            return Err(Refused::of(words));
        }
        if options.if_later && options.if_earlier {
            let words = "ERR GT and LT options at the same time are not compatible";
            return Err(Refused::of(words));
        }
        Ok(options)
    }
}

fn expire_at(call: &mut Call<'_>, form: TimeForm) -> Result<CommandPlan, Refused> {
    let options = ExpireOptions::read(call)?;
    let at = expiry::moment(call, 2, form)?;
    let condition = match options {
        ExpireOptions { if_none: true, .. } => ExpireIf::None,
        // GT never applies to a key without an expiry, so XX adds nothing to it.
        ExpireOptions { if_later: true, .. } => ExpireIf::Later,
        ExpireOptions {
            if_earlier: true,
            if_some: true,
            ..
        } => ExpireIf::SomeEarlier,
        ExpireOptions { if_earlier: true, .. } => ExpireIf::Earlier,
        ExpireOptions { if_some: true, .. } => ExpireIf::Some,
        ExpireOptions { .. } => ExpireIf::Always,
    };
    call.update(Update::Expire { at, condition }, Answer::Integer)
}

/// `PERSIST key`
pub(crate) fn persist(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.update(Update::Persist, Answer::Integer)
}

/// `TTL key`
pub(crate) fn ttl(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    shown_as(call, false, false)
}

/// `PTTL key`
pub(crate) fn pttl(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    shown_as(call, true, false)
}

/// `EXPIRETIME key`
pub(crate) fn expiretime(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    shown_as(call, false, true)
}

/// `PEXPIRETIME key`
pub(crate) fn pexpiretime(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    shown_as(call, true, true)
}

fn shown_as(call: &mut Call<'_>, in_ms: bool, is_absolute: bool) -> Result<CommandPlan, Refused> {
    call.view(Want::Head, Answer::Ttl(TtlForm { in_ms, is_absolute }))
}
