//! Wire format of the commands that a node forwards to a replica of their key: puts and updates. Every other command
//! runs where it was received. Each group of constants numbers the variants of one enum, for the `…_code` field of its
//! name.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::id::{BucketId, ClientRequestId};
use crate::base::time::Wall;
use crate::model::causality::{ClientContext, Value, token};
use crate::model::command::{Command, LeaderWait, Options, Put, PutAction, PutContext, Target, Ttl, UpdateKey};
use crate::model::keyspace::{ExpireIf, ExpiryChange, Program, Update};
use crate::model::quorum::{DcId, QuorumSize};
use crate::protocol::message::Forward;
use crate::protocol::wire::{EncodeError, WireError, forward, lists, v1};

const ACTION_VALUE: u32 = 1;
const ACTION_DELETE: u32 = 2;
const ACTION_CLEAR_PARTITION: u32 = 3;

const TTL_BUCKET_DEFAULT: u32 = 0;
const TTL_NEVER: u32 = 1;
const TTL_AFTER_MS: u32 = 2;
const TTL_AT: u32 = 3;
const TTL_COUNTED: u32 = 4;

const CONTEXT_SEEN: u32 = 1;
const CONTEXT_BLIND: u32 = 2;
const CONTEXT_READ_FIRST: u32 = 3;

const EXPIRY_KEEP: u32 = 0;
const EXPIRY_CLEAR: u32 = 1;
const EXPIRY_AT: u32 = 2;

const UPDATE_SET: u32 = 1;
const UPDATE_APPEND: u32 = 2;
const UPDATE_SET_RANGE: u32 = 3;
const UPDATE_GET_DEL: u32 = 4;
const UPDATE_GET_EX: u32 = 5;
const UPDATE_DEL: u32 = 6;
const UPDATE_EXPIRE: u32 = 7;
const UPDATE_PERSIST: u32 = 8;
const UPDATE_HASH_SET: u32 = 9;
const UPDATE_HASH_DEL: u32 = 10;
const UPDATE_HASH_SET_EACH: u32 = 11;
const UPDATE_INCR: u32 = 12;
const UPDATE_HASH_INCR: u32 = 13;
const UPDATE_SET_ADD: u32 = 14;
const UPDATE_SET_ADD_EACH: u32 = 15;
const UPDATE_SET_REMOVE: u32 = 16;
const UPDATE_CHAIN: u32 = 17;
const UPDATE_PROGRAM: u32 = 18;

/// The prost form of a forwarded command.
pub(super) fn pack(forward: &Forward) -> Result<v1::Forward, EncodeError> {
    let (target, options) = forward.command.write().ok_or(EncodeError::NeverForwarded)?;
    let command = match &forward.command {
        Command::Put(put) => v1::Command::Put(pack_put(put)),
        Command::Update(key) => v1::Command::Update(pack_update(&key.update)),
        _ => return Err(EncodeError::NeverForwarded),
    };
    Ok(v1::Forward {
        op: forward.op.0,
        number: forward.number,
        epoch: forward.epoch.0,
        deadline_ms: forward.deadline_ms,
        session: forward.session,
        is_retry: forward.retry,
        is_for_fallback: forward.fallback,
        target: Some(v1::Target {
            bucket: target.bucket.0,
            key: target.key.clone(),
            sort: target.sort.clone(),
        }),
        options: Some(v1::Options {
            read_code: pack_quorum(options.read),
            write_code: pack_quorum(options.write),
            is_strict: options.strict,
            timeout_ms: options.timeout_ms,
        }),
        command: Some(command),
    })
}

/// Reads a forwarded command. A kind that this version does not know is an unknown message.
pub(super) fn unpack(forward: v1::Forward) -> Result<Command, WireError> {
    let target = forward.target.ok_or(WireError::Malformed)?;
    let target = Target {
        bucket: BucketId(target.bucket),
        key: target.key,
        sort: target.sort,
    };
    let options = forward.options.ok_or(WireError::Malformed)?;
    let options = Options {
        is_sloppy: false,
        is_continued: false,
        needs_no_value: false,
        leader_wait: LeaderWait::Usual,
        // These three options are not sent. Only calls to consistent buckets can be stale, and they are not forwarded
        // as commands.
        stale: false,
        by_key: false,
        is_bulk: false,
        read: unpack_quorum(options.read_code)?,
        write: unpack_quorum(options.write_code)?,
        strict: options.is_strict,
        timeout_ms: options.timeout_ms,
    };
    match forward.command.ok_or(WireError::UnknownMessage)? {
        v1::Command::Put(put) => unpack_put(put, target, options).map(Command::Put),
        v1::Command::Update(update) => Ok(Command::Update(UpdateKey {
            target,
            update: unpack_update(update)?,
            options,
        })),
    }
}

/// Encodes a context (the versions that a client has seen) in the form that nodes send to one another.
pub(super) fn pack_context(context: &ClientContext) -> Bytes {
    let mut raw = SmallVec::new();
    token::push_raw(context, &mut raw);
    Bytes::from(raw.into_vec())
}

fn pack_put(put: &Put) -> v1::Put {
    let mut packed = v1::Put {
        request: put.request.as_ref().map(|id| id.as_str().into()),
        ..v1::Put::default()
    };
    match &put.action {
        PutAction::Value(value, ttl) => {
            packed.action_code = ACTION_VALUE;
            packed.data = value.data.clone();
            packed.content_type = value.content_type.clone();
            (packed.ttl_code, packed.ttl_ms) = match ttl {
                Ttl::BucketDefault => (TTL_BUCKET_DEFAULT, 0),
                Ttl::Never => (TTL_NEVER, 0),
                Ttl::AfterMs(ms) => (TTL_AFTER_MS, *ms),
                Ttl::At(wall) => (TTL_AT, wall.0),
                Ttl::Counted { after_ms, at } => {
                    packed.ttl_after_ms = *after_ms;
                    (TTL_COUNTED, at.0)
                }
            };
        }
        PutAction::Delete => packed.action_code = ACTION_DELETE,
        PutAction::ClearPartition => packed.action_code = ACTION_CLEAR_PARTITION,
    }
    match &put.context {
        PutContext::Seen(context) => {
            packed.context_code = CONTEXT_SEEN;
            packed.context = pack_context(context);
        }
        PutContext::Blind => packed.context_code = CONTEXT_BLIND,
        PutContext::ReadFirst => packed.context_code = CONTEXT_READ_FIRST,
    }
    packed
}

fn unpack_put(put: v1::Put, target: Target, options: Options) -> Result<Put, WireError> {
    let ttl = match put.ttl_code {
        TTL_BUCKET_DEFAULT => Ttl::BucketDefault,
        TTL_NEVER => Ttl::Never,
        TTL_AFTER_MS => Ttl::AfterMs(put.ttl_ms),
        TTL_AT => Ttl::At(Wall(put.ttl_ms)),
        TTL_COUNTED => Ttl::Counted {
            after_ms: put.ttl_after_ms,
            at: Wall(put.ttl_ms),
        },
        _ => return Err(WireError::Malformed),
    };
    let action = match put.action_code {
        ACTION_VALUE => PutAction::Value(
            Value {
                data: put.data,
                content_type: put.content_type,
            },
            ttl,
        ),
        ACTION_DELETE => PutAction::Delete,
        ACTION_CLEAR_PARTITION => PutAction::ClearPartition,
        _ => return Err(WireError::Malformed),
    };
    let context = match put.context_code {
        CONTEXT_SEEN => PutContext::Seen(token::from_raw(&put.context)?),
        CONTEXT_BLIND => PutContext::Blind,
        CONTEXT_READ_FIRST => PutContext::ReadFirst,
        _ => return Err(WireError::Malformed),
    };
    let request = match put.request {
        Some(text) => Some(ClientRequestId::parse(&text).ok_or(WireError::Malformed)?),
        None => None,
    };
    Ok(Put {
        target,
        action,
        context,
        request,
        options,
    })
}

fn pack_update(update: &Update) -> v1::Update {
    let mut packed = v1::Update::default();
    packed.update_code = match update {
        Update::Set {
            value,
            expiry,
            return_old,
        } => {
            packed.data = value.clone();
            (packed.expiry_code, packed.expires_at_ms) = pack_expiry(*expiry);
            packed.is_old_returned = *return_old;
            UPDATE_SET
        }
        Update::Append(data) => {
            packed.data = data.clone();
            UPDATE_APPEND
        }
        Update::SetRange { offset, data } => {
            packed.offset = *offset;
            packed.data = data.clone();
            UPDATE_SET_RANGE
        }
        Update::GetDel => UPDATE_GET_DEL,
        Update::GetEx(expiry) => {
            (packed.expiry_code, packed.expires_at_ms) = pack_expiry(*expiry);
            UPDATE_GET_EX
        }
        Update::Del => UPDATE_DEL,
        Update::Expire { at, condition } => {
            packed.expires_at_ms = at.0;
            packed.condition_code = pack_condition(*condition);
            UPDATE_EXPIRE
        }
        Update::Persist => UPDATE_PERSIST,
        Update::HashSet(pairs) => {
            packed.field_list = pack_pairs(pairs);
            UPDATE_HASH_SET
        }
        Update::HashSetEach(pairs) => {
            packed.field_list = pack_pairs(pairs);
            UPDATE_HASH_SET_EACH
        }
        Update::HashDel(fields) => {
            packed.field_list = pack_names(fields);
            UPDATE_HASH_DEL
        }
        Update::Incr { by, expires_at } => {
            packed.increment = *by;
            let expiry = expires_at.map_or(ExpiryChange::Keep, ExpiryChange::At);
            (packed.expiry_code, packed.expires_at_ms) = pack_expiry(expiry);
            UPDATE_INCR
        }
        Update::HashIncr { field, by } => {
            packed.data = field.clone();
            packed.increment = *by;
            UPDATE_HASH_INCR
        }
        Update::SetAdd(members) => {
            packed.field_list = pack_names(members);
            UPDATE_SET_ADD
        }
        Update::SetAddEach(members) => {
            packed.field_list = pack_names(members);
            UPDATE_SET_ADD_EACH
        }
        Update::SetRemove(members) => {
            packed.field_list = pack_names(members);
            UPDATE_SET_REMOVE
        }
        Update::Chain(steps) => {
            packed.data = forward::pack_steps(steps);
            UPDATE_CHAIN
        }
        Update::Program(program) => {
            packed.data = program.code.clone();
            packed.field_list = pack_names(&program.fields);
            let flags = [
                program.reads_all,
                program.counts,
                program.drains,
                program.deletes,
                program.adds,
            ];
            packed.program_flags = (0..).zip(flags).map(|(bit, is_set)| u32::from(is_set) << bit).sum();
            UPDATE_PROGRAM
        }
    };
    packed
}

fn unpack_update(update: v1::Update) -> Result<Update, WireError> {
    Ok(match update.update_code {
        UPDATE_SET => {
            let expiry = unpack_expiry(&update)?;
            Update::Set {
                value: update.data,
                expiry,
                return_old: update.is_old_returned,
            }
        }
        UPDATE_APPEND => Update::Append(update.data),
        UPDATE_SET_RANGE => Update::SetRange {
            offset: update.offset,
            data: update.data,
        },
        UPDATE_GET_DEL => Update::GetDel,
        UPDATE_GET_EX => Update::GetEx(unpack_expiry(&update)?),
        UPDATE_DEL => Update::Del,
        UPDATE_EXPIRE => Update::Expire {
            at: Wall(update.expires_at_ms),
            condition: unpack_condition(update.condition_code)?,
        },
        UPDATE_PERSIST => Update::Persist,
        UPDATE_HASH_SET => Update::HashSet(unpack_pairs(&update.field_list)?),
        UPDATE_HASH_SET_EACH => Update::HashSetEach(unpack_pairs(&update.field_list)?),
        UPDATE_HASH_DEL => Update::HashDel(lists::items(&update.field_list)?),
        UPDATE_INCR => Update::Incr {
            by: update.increment,
            expires_at: match unpack_expiry(&update)? {
                ExpiryChange::At(at) => Some(at),
                ExpiryChange::Keep | ExpiryChange::Clear => None,
            },
        },
        UPDATE_HASH_INCR => Update::HashIncr {
            field: update.data,
            by: update.increment,
        },
        UPDATE_SET_ADD => Update::SetAdd(lists::items(&update.field_list)?),
        UPDATE_SET_ADD_EACH => Update::SetAddEach(lists::items(&update.field_list)?),
        UPDATE_PROGRAM => {
            let [reads_all, counts, drains, deletes, adds] =
                std::array::from_fn(|bit| update.program_flags >> bit & 1 == 1);
            Update::Program(Box::new(Program {
                fields: lists::items(&update.field_list)?,
                code: update.data,
                reads_all,
                counts,
                drains,
                deletes,
                adds,
            }))
        }
        UPDATE_SET_REMOVE => Update::SetRemove(lists::items(&update.field_list)?),
        UPDATE_CHAIN if update.data.len() <= forward::FORWARD_BYTES_MAX => {
            Update::Chain(forward::unpack_steps(&update.data)?)
        }
        _ => return Err(WireError::Malformed),
    })
}

fn pack_names(names: &[Bytes]) -> Bytes {
    lists::push_items(names.iter().map(|name| &name[..]))
}

fn pack_pairs(pairs: &[(Bytes, Bytes)]) -> Bytes {
    lists::push_items(pairs.iter().flat_map(|pair| [&pair.0[..], &pair.1[..]]))
}

fn unpack_pairs(list: &Bytes) -> Result<Vec<(Bytes, Bytes)>, WireError> {
    let items = lists::items(list)?;
    if items.len() % 2 != 0 {
        return Err(WireError::Malformed);
    }
    let (pairs, _) = items.as_chunks();
    Ok(pairs
        .iter()
        .map(|[first, second]| (first.clone(), second.clone()))
        .collect())
}

fn pack_expiry(expiry: ExpiryChange) -> (u32, u64) {
    match expiry {
        ExpiryChange::Keep => (EXPIRY_KEEP, 0),
        ExpiryChange::Clear => (EXPIRY_CLEAR, 0),
        ExpiryChange::At(wall) => (EXPIRY_AT, wall.0),
    }
}

fn unpack_expiry(update: &v1::Update) -> Result<ExpiryChange, WireError> {
    Ok(match update.expiry_code {
        EXPIRY_KEEP => ExpiryChange::Keep,
        EXPIRY_CLEAR => ExpiryChange::Clear,
        EXPIRY_AT => ExpiryChange::At(Wall(update.expires_at_ms)),
        _ => return Err(WireError::Malformed),
    })
}

fn pack_condition(condition: ExpireIf) -> u32 {
    match condition {
        ExpireIf::Always => 0,
        ExpireIf::None => 1,
        ExpireIf::Some => 2,
        ExpireIf::Later => 3,
        ExpireIf::Earlier => 4,
        ExpireIf::SomeEarlier => 5,
    }
}

fn unpack_condition(code: u32) -> Result<ExpireIf, WireError> {
    Ok(match code {
        0 => ExpireIf::Always,
        1 => ExpireIf::None,
        2 => ExpireIf::Some,
        3 => ExpireIf::Later,
        4 => ExpireIf::Earlier,
        5 => ExpireIf::SomeEarlier,
        _ => return Err(WireError::Malformed),
    })
}

/// The code of a quorum within one data centre has its kind in the upper 16 bits, and the data centre's number in the
/// lower.
const DC_MASK: u32 = 0xffff_0000;
const ONE_IN: u32 = 1 << 16;
const QUORUM_IN: u32 = 2 << 16;

pub(super) fn pack_quorum(size: Option<QuorumSize>) -> u32 {
    match size {
        None => 0,
        Some(QuorumSize::Count(count)) => u32::from(count),
        Some(QuorumSize::One) => 256,
        Some(QuorumSize::Quorum) => 257,
        Some(QuorumSize::All) => 258,
        Some(QuorumSize::LocalOne) => 259,
        Some(QuorumSize::LocalQuorum) => 260,
        Some(QuorumSize::EachQuorum) => 261,
        Some(QuorumSize::OneIn(dc)) => ONE_IN | u32::from(dc.0),
        Some(QuorumSize::QuorumIn(dc)) => QUORUM_IN | u32::from(dc.0),
    }
}

pub(super) fn unpack_quorum(code: u32) -> Result<Option<QuorumSize>, WireError> {
    Ok(match code {
        0 => None,
        1..=9 => Some(QuorumSize::Count(code as u8)),
        256 => Some(QuorumSize::One),
        257 => Some(QuorumSize::Quorum),
        258 => Some(QuorumSize::All),
        259 => Some(QuorumSize::LocalOne),
        260 => Some(QuorumSize::LocalQuorum),
        261 => Some(QuorumSize::EachQuorum),
        _ if code & DC_MASK == ONE_IN => Some(QuorumSize::OneIn(DcId(code as u16))),
        _ if code & DC_MASK == QUORUM_IN => Some(QuorumSize::QuorumIn(DcId(code as u16))),
        _ => return Err(WireError::Malformed),
    })
}
