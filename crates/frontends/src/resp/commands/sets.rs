//! Set commands in a merging bucket. A set is a hash without values, so its members are read and written as fields are.

use torc_core::base::limits::SORT_KEY_BYTES_MAX;
use torc_core::model::keyspace::{KeyKind, Update};

use crate::resp::answer::{Answer, FieldPart, Fields, Gathering, HashPart, Items};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::hashes::{all_fields, in_parts, one_field, sample, scan};
use crate::resp::wire::refused::Refused;

/// `SADD key member …`
pub(crate) fn sadd(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    // All members are checked first, so that a write in parts is refused before any part is written.
    let mut lengths = call.args.words().skip(2).map(<[u8]>::len);
    if let Some(bytes) = lengths.find(|bytes| *bytes > SORT_KEY_BYTES_MAX) {
        return Err(Refused::of(format!(
            "TOOLARGE the member has {bytes} bytes; a merging bucket allows {SORT_KEY_BYTES_MAX}"
        )));
    }
    if call.args.len() > 3 {
        return in_parts(call, Gathering::AddMembers);
    }
    call.update(Update::SetAdd(call.words_from(2)), Answer::Integer)
}

/// `SREM key member …`
pub(crate) fn srem(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.args.len() > 3 {
        return in_parts(call, Gathering::RemoveMembers);
    }
    call.update(Update::SetRemove(call.words_from(2)), Answer::Integer)
}

/// `SISMEMBER key member`
pub(crate) fn sismember(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    one_field(call, KeyKind::Set, FieldPart::Exists)
}

/// `SMISMEMBER key member …`
pub(crate) fn smismember(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    in_parts(call, Gathering::FindMembers)
}

/// `SMEMBERS key`
pub(crate) fn smembers(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    all_fields(call, KeyKind::Set, Fields::Shown(HashPart::Names, Items::default()))
}

/// `SCARD key`
pub(crate) fn scard(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    all_fields(call, KeyKind::Set, Fields::Counted(0))
}

/// `SRANDMEMBER key [count]`
pub(crate) fn srandmember(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.args.len() > 3 {
        return Err(Refused::SYNTAX);
    }
    sample(call, KeyKind::Set)
}

/// `SSCAN key cursor [MATCH pattern] [COUNT count]`
pub(crate) fn sscan(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    scan(call, KeyKind::Set)
}
