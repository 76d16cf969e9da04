//! The short forms that forwards and their replies have in a bundle. They cover the updates and puts that Redis's
//! commands make. Anything else takes [its prost form](super::command), which means the same.

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::{Epoch, OpId};
use crate::base::limits::{CHAIN_STEPS_MAX, STEP_RECORDS_MAX};
use crate::base::packed::{Packed, enums, structs};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{ClientContext, Value};
use crate::model::command::{Command, Options, Put, PutAction, PutContext, Target, Ttl, UpdateKey};
use crate::model::keyspace::{ExpireIf, ExpiryChange, Program, Steps, Update, UpdateReply};
use crate::model::outcome::{Answered, Outcome, Written};
use crate::model::quorum::QuorumSize;
use crate::protocol::message::{Forward, ForwardReply};
use crate::protocol::wire::command::{pack_quorum, unpack_quorum};

/// An empty field takes one byte here and many in memory, so a forward is read only this far. One that is bundled has
/// a few kilobytes.
pub(super) const FORWARD_BYTES_MAX: usize = 32 << 10;

// The first byte of a command, and of an outcome.
const UPDATE: u8 = 1;
const BLIND_PUT: u8 = 2;
const READ_FIRST_PUT: u8 = 3;
const UPDATED: u8 = 1;
const WRITTEN: u8 = 2;

structs! {
    Target { bucket key sort }
    Value { data content_type }
    Answered { answered n sloppy }
    Wall { 0 }
    Program { code fields reads_all counts drains deletes adds }
}

enums! {
    Ttl { 1 BucketDefault { } 2 Never { } 3 AfterMs { 0 ms } 4 At { 0 at } 5 Counted { after_ms after_ms at at } }
    PutAction { 1 Value { 0 value 1 ttl } 2 Delete { } 3 ClearPartition { } }
    ExpiryChange { 1 Keep { } 2 Clear { } 3 At { 0 at } }
    ExpireIf { 1 Always { } 2 None { } 3 Some { } 4 Later { } 5 Earlier { } 6 SomeEarlier { } }
    Update {
        1 Set { value value expiry expiry return_old return_old }
        2 Append { 0 data }
        3 SetRange { offset offset data data }
        4 GetDel { }
        5 GetEx { 0 expiry }
        6 Del { }
        7 Expire { at at condition condition }
        8 Persist { }
        9 HashSet { 0 fields }
        10 HashDel { 0 fields }
        11 HashSetEach { 0 fields }
        12 Incr { by by expires_at expires_at }
        13 HashIncr { field field by by }
        14 SetAdd { 0 members }
        15 SetAddEach { 0 members }
        16 SetRemove { 0 members }
        17 Chain { 0 steps }
        18 Program { 0 program }
    }
    UpdateReply { 1 Done { } 2 Integer { 0 number } 3 Value { 0 value } 17 Chain { 0 steps } }
}

/// The first byte of a chain, and of its reply.
const CHAIN: u8 = 17;

/// A chain within a chain is malformed, so reading one needs little stack.
impl<T: Packed> Packed for Steps<T> {
    fn pack(&self, out: &mut Vec<u8>) {
        self.0.pack(out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let count = from.count(1)?;
        if count > CHAIN_STEPS_MAX {
            return Err(Malformed);
        }
        let step = |_| match from.clone().u8()? {
            CHAIN => Err(Malformed),
            _ => T::unpack(from),
        };
        (0..count).map(step).collect::<Result<_, _>>().map(Self)
    }
}

/// The steps of a chain or of its reply, as their prost forms embed them.
pub(super) fn pack_steps<T: Packed>(steps: &Steps<T>) -> Bytes {
    let mut out = Vec::new();
    steps.pack(&mut out);
    out.into()
}

pub(super) fn unpack_steps<T: Packed>(packed: &[u8]) -> Result<Steps<T>, Malformed> {
    let mut from = Cursor::new(packed);
    let steps = Steps::unpack(&mut from)?;
    (from.left() == 0).then_some(steps).ok_or(Malformed)
}

pub(super) fn is_short(forward: &Forward) -> bool {
    match &forward.command {
        Command::Put(put) => {
            let has_type = matches!(&put.action, PutAction::Value(value, _) if !value.content_type.is_empty());
            put.request.is_none() && !matches!(put.context, PutContext::Seen(_)) && !has_type
        }
        Command::Update(update) => has_few_fields(&update.update),
        _ => false,
    }
}

fn has_few_fields(update: &Update) -> bool {
    update.fields_named() <= STEP_RECORDS_MAX as usize
}

/// Appends a [short](is_short) forward.
pub(super) fn push(forward: &Forward, out: &mut Vec<u8>) {
    out.extend_from_slice(&forward.op.0.to_le_bytes());
    forward.number.pack(out);
    forward.epoch.0.pack(out);
    forward.deadline_ms.pack(out);
    out.extend_from_slice(&forward.session.to_le_bytes());
    forward.retry.pack(out);
    forward.fallback.pack(out);
    let (target, options) = forward.command.write().expect("a short forward has a write");
    target.pack(out);
    pack_quorum(options.read).pack(out);
    pack_quorum(options.write).pack(out);
    options.strict.pack(out);
    options.timeout_ms.pack(out);
    match &forward.command {
        Command::Put(put) => {
            let is_blind = put.context == PutContext::Blind;
            out.push(if is_blind { BLIND_PUT } else { READ_FIRST_PUT });
            put.action.pack(out);
        }
        Command::Update(update) => {
            out.push(UPDATE);
            update.update.pack(out);
        }
        _ => unreachable!("only puts and updates are short"),
    }
}

/// Reads what follows the forward's `op`.
pub(super) fn read(op: OpId, from: &mut Cursor<'_>) -> Result<Forward, Malformed> {
    let mut item = Cursor::new(from.clone().take(from.left().min(FORWARD_BYTES_MAX))?);
    let forward = read_item(op, &mut item)?;
    from.take(item.at())?;
    Ok(forward)
}

fn read_item(op: OpId, from: &mut Cursor<'_>) -> Result<Forward, Malformed> {
    Ok(Forward {
        op,
        number: from.varint()?,
        epoch: Epoch(from.varint()?),
        deadline_ms: Packed::unpack(from)?,
        session: from.u64()?,
        retry: Packed::unpack(from)?,
        fallback: Packed::unpack(from)?,
        command: command(from)?,
    })
}

fn command(from: &mut Cursor<'_>) -> Result<Command, Malformed> {
    let target = Target::unpack(from)?;
    let options = Options {
        read: quorum(from)?,
        write: quorum(from)?,
        strict: Packed::unpack(from)?,
        timeout_ms: Packed::unpack(from)?,
        ..Options::default()
    };
    let context = match from.u8()? {
        UPDATE => {
            let update = Some(Update::unpack(from)?).filter(has_few_fields).ok_or(Malformed)?;
            return Ok(Command::Update(UpdateKey {
                target,
                update,
                options,
            }));
        }
        BLIND_PUT => PutContext::Blind,
        READ_FIRST_PUT => PutContext::ReadFirst,
        _ => return Err(Malformed),
    };
    Ok(Command::Put(Put {
        target,
        action: PutAction::unpack(from)?,
        context,
        request: None,
        options,
    }))
}

fn quorum(from: &mut Cursor<'_>) -> Result<Option<QuorumSize>, Malformed> {
    unpack_quorum(Packed::unpack(from)?).map_err(|_| Malformed)
}

pub(super) fn is_short_reply(reply: &ForwardReply) -> bool {
    match &reply.outcome {
        Outcome::Written(written) => matches!(written.context, ClientContext::Clock(_)),
        outcome => matches!(outcome, Outcome::Updated(..)),
    }
}

/// Appends a [short](is_short_reply) reply.
pub(super) fn push_reply(reply: &ForwardReply, out: &mut Vec<u8>) {
    out.extend_from_slice(&reply.op.0.to_le_bytes());
    match &reply.outcome {
        Outcome::Updated(update_reply, answered) => {
            out.push(UPDATED);
            update_reply.pack(out);
            answered.pack(out);
        }
        Outcome::Written(Written {
            context: ClientContext::Clock(hlc),
            answered,
        }) => {
            out.push(WRITTEN);
            out.extend_from_slice(&hlc.0.to_le_bytes());
            answered.pack(out);
        }
        _ => unreachable!("no other reply is short"),
    }
}

/// Reads what follows the reply's `op`.
pub(super) fn read_reply(op: OpId, from: &mut Cursor<'_>) -> Result<ForwardReply, Malformed> {
    let outcome = match from.u8()? {
        UPDATED => Outcome::Updated(Packed::unpack(from)?, Packed::unpack(from)?),
        WRITTEN => Outcome::Written(Written {
            context: ClientContext::Clock(Hlc(from.u64()?).possible()),
            answered: Packed::unpack(from)?,
        }),
        _ => return Err(Malformed),
    };
    Ok(ForwardReply { op, outcome })
}
