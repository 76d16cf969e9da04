//! Commands on keys of any type in an available bucket: existence, expiry and deletion. A key's *head* is its main
//! record, which has its type and expiry.

use torc_core::model::keyspace::{ExpireIf, Update, Want};
use torc_redis::options::{ExpireConditions, MemoryCommand, ObjectCommand};

use crate::resp::answer::{AllFields, Answer, Encoding, Fields, Gathering, TtlForm};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::expiry;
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

/// Reads whether the key at word 1 exists, and its type.
fn read_head(call: &mut Call<'_>, answer: Answer) -> Result<CommandPlan, Refused> {
    Ok(CommandPlan::Key(call.scope()?.existence(call.args.bytes(1)), answer))
}

/// `MEMORY USAGE key [SAMPLES count]`. It reads all fields.
pub(crate) fn memory(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if let MemoryCommand::Help = MemoryCommand::parse(&call.args)? {
        return Ok(help(call, MemoryCommand::HELP));
    }
    let (command, answer) = AllFields::start(call.scope()?, call.args.bytes(2), None, Fields::Measured(0));
    Ok(CommandPlan::Key(command, answer))
}

/// `OBJECT ENCODING|FREQ|IDLETIME|REFCOUNT key`
pub(crate) fn object(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let answer = match ObjectCommand::parse(&call.args)? {
        ObjectCommand::Help => {
            let lines = [
                "OBJECT ENCODING <key>",
                "OBJECT FREQ <key>",
                "OBJECT IDLETIME <key>",
                "OBJECT REFCOUNT <key>",
            ];
            return Ok(help(call, &lines));
        }
        ObjectCommand::Encoding => {
            let fields = Fields::Encoded(Encoding::default());
            let (command, answer) = AllFields::start(call.scope()?, call.args.bytes(2), None, fields);
            return Ok(CommandPlan::Key(command, answer));
        }
        ObjectCommand::RefCount => Answer::IfThere(1),
        ObjectCommand::IdleTime => Answer::IfThere(0),
        ObjectCommand::Frequency => {
            return Err(Refused::of(
                "ERR An LFU maxmemory policy is not selected, access frequency not tracked.",
            ));
        }
    };
    let command = call.scope()?.view(call.args.bytes(2), Want::Head);
    Ok(CommandPlan::Key(command, answer))
}

fn help(call: &mut Call<'_>, lines: &[&str]) -> CommandPlan {
    call.reply.array(lines.len());
    for line in lines {
        call.reply.simple(line);
    }
    CommandPlan::Replied
}

/// `EXPIRE key seconds [NX | XX | GT | LT]`, `PEXPIRE`, `EXPIREAT`, `PEXPIREAT`
pub(crate) fn expire(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let conditions = ExpireConditions::parse(&call.args, 3..call.args.len())?;
    let at = expiry::moment(call)?;
    let condition = match conditions {
        ExpireConditions { nx: true, .. } => ExpireIf::None,
        // GT never applies to a key without an expiry, so XX adds nothing to it.
        ExpireConditions { gt: true, .. } => ExpireIf::Later,
        ExpireConditions { lt: true, xx: true, .. } => ExpireIf::SomeEarlier,
        ExpireConditions { lt: true, .. } => ExpireIf::Earlier,
        ExpireConditions { xx: true, .. } => ExpireIf::Some,
        ExpireConditions { .. } => ExpireIf::Always,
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
    let command = call.scope()?.without_values().view(call.args.bytes(1), Want::Head);
    Ok(CommandPlan::Key(command, Answer::Ttl(TtlForm { in_ms, is_absolute })))
}
