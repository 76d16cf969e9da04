//! Increments in a merging bucket. Each answers the total that its quorum knows.

use torc_core::model::keyspace::{ExpiryChange, Update};

use crate::resp::answer::Answer;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::hashes::check_field;
use crate::resp::wire::refused::Refused;

/// `INCR key`, `INCRBY key step`
pub(crate) fn incr(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let by = step(call)?;
    add(call, by)
}

/// `DECR key`, `DECRBY key step`
pub(crate) fn decr(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let by = step(call)?.checked_neg();
    add(call, by.ok_or(Refused::of("ERR decrement would overflow"))?)
}

/// `HINCRBY key field step`
pub(crate) fn hincrby(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let field = call.args.bytes(2);
    let by = call.args.integer(3)?;
    check_field(&field)?;
    call.update(Update::HashIncr { field, by }, Answer::Integer)
}

fn step(call: &Call<'_>) -> Result<i64, Refused> {
    if call.args.len() > 2 {
        call.args.integer(2)
    } else {
        Ok(1)
    }
}

fn add(call: &mut Call<'_>, by: i64) -> Result<CommandPlan, Refused> {
    let expires_at = match call.default_expiry()? {
        ExpiryChange::At(at) => Some(at),
        ExpiryChange::Keep | ExpiryChange::Clear => None,
    };
    call.update(Update::Incr { by, expires_at }, Answer::Integer)
}
