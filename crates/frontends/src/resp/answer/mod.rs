//! An [`Answer`] is the state machine that turns the core's outcome of a command into its Redis reply, mostly for
//! available buckets. Most take one outcome; some submit further commands. An answer writes only when it is complete:
//! until then nothing of it may be in the output.
//!
//! The *host* is the node that serves the connection. A key's *head* is its main record: a string's value, or the
//! record under which a hash's fields lie. A *view* reads the head and some fields together.

mod context;
mod count;
mod encoding;
mod field;
mod flush_all;
mod gather;
mod grouped;
mod grouping;
mod hash;
mod hash_scan;
mod items;
mod joined;
mod keyspace;
mod named_fields;
mod programs;
mod random;
mod string;
mod transfer;
mod walk;

use std::borrow::Cow;

use torc_core::base::id::BucketId;
use torc_core::model::causality::{ClientContext, token};
use torc_core::model::command::{Command, Options, Put, PutAction, PutContext, Target, ViewKey};
use torc_core::model::keyspace::{KeyKind, KeyView, UpdateReply, Want};
use torc_core::model::outcome::{Answered, Found, Outcome};
use torc_core::model::seal::Seal;
use torc_redis::RedisReplies as _;

use crate::resp::consistent::job::JobRun;
use crate::resp::host::request::HostRequest;
use crate::resp::host::scope::Scope;
use crate::resp::session::Session;
use crate::resp::session::transaction::Transaction;
use crate::resp::wire::refused::{Refused, of_failure};
use crate::resp::wire::writer::Writer;

pub(crate) use context::AnswerContext;
pub(crate) use count::Count;
pub(crate) use encoding::Encoding;
pub(crate) use flush_all::FlushAll;
pub(crate) use gather::{Gather, Gathering};
pub(crate) use grouped::Grouped;
pub(crate) use grouping::{QueuedCommand, Role};
pub(crate) use hash::AllFields;
pub(crate) use hash::{Fields, HashPart};
pub(crate) use hash_scan::HashScan;
pub(crate) use items::Items;
pub(crate) use joined::Joined;
pub(crate) use keyspace::Keyspace;
pub(crate) use named_fields::{FieldPart, OneField};
pub(crate) use programs::RunningProgram;
pub(crate) use random::{RANDOM_FIELDS_MAX, RandomFields};
pub(crate) use string::StringPart;
pub(crate) use transfer::{Destination, Transfer};
pub(crate) use walk::Walk;
pub(crate) use walk::{Keys, Scan};

/// What follows after an answer has handled an outcome.
#[derive(Debug)]
pub(crate) enum Next {
    /// The reply is written.
    Done,
    /// Submit another command, and give its outcome to this answer.
    Ask(Command, Answer),
    /// Send a request to the host, and give its outcome to this answer.
    Send(HostRequest, Answer),
}

/// A time to live as a command shows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TtlForm {
    /// Milliseconds, not seconds.
    pub in_ms: bool,
    /// Since 1970, not from now.
    pub is_absolute: bool,
}

/// How a command's outcome becomes its reply.
#[derive(Debug)]
pub(crate) enum Answer {
    /// Nothing: the reply is written already.
    Silent,
    /// The replies of a consistent bucket.
    Job(Box<JobRun>),
    /// A request for the host, which is sent once all earlier commands are answered.
    HostRequest(Box<HostRequest>),
    /// Passes on the reply with which the host has answered a request.
    Told,
    /// The first poll of a bucket's changes for CLIENT TRACKING. It replies OK if `says_ok`, and otherwise nothing.
    Following { bucket: BucketId, says_ok: bool },
    /// MOVE, COPY, MIGRATE.
    Transfer(Box<Transfer>),
    /// FLUSHALL.
    FlushAll(Box<FlushAll>),
    /// WAIT, or with `is_of_disks` WAITAOF: how many further nodes hold the connection's last write.
    Holders { is_of_disks: bool },
    /// OK, if the write succeeded.
    Ok,
    /// 1, if the write succeeded.
    One,
    /// A number.
    Integer,
    /// A string or nil.
    Value,
    /// GET, STRLEN, GETRANGE: a part of a string, from a plain read of the key's head.
    String(StringPart, Box<Target>),
    /// As `String`, but from a view. The head was that of a hash or a set, and only a view tells whether any field
    /// is left.
    ViewedString(StringPart),
    /// Whether the key is there: 0 or 1.
    Exists,
    /// string, hash, set or none.
    Kind,
    /// OBJECT REFCOUNT and IDLETIME: this number if the key exists, or nil.
    IfThere(i64),
    /// TTL, PTTL, EXPIRETIME, PEXPIRETIME.
    Ttl(TtlForm),
    /// DEL in a bucket with siblings: deletes what was found.
    DeleteFound(Box<Target>),
    /// HGET, HEXISTS, HSTRLEN, SISMEMBER.
    OneField(Box<OneField>),
    /// HGETALL, HKEYS, HVALS, HLEN, HRANDFIELD, HSCAN, and the same for sets; MEMORY USAGE, OBJECT ENCODING.
    AllFields(Box<AllFields>),
    /// SCAN, KEYS, RANDOMKEY.
    Walk(Box<Walk>),
    /// DBSIZE.
    Count(Box<Count>),
    /// INFO.
    Keyspace(Box<Keyspace>),
    /// MGET, MSET, DEL, EXISTS; HMGET, SMISMEMBER; HSET, HDEL, SADD and SREM of several fields or members.
    Gather(Box<Gather>),
    /// Several updates of one key, each with a reply of its own.
    Joined(Box<Joined>),
    /// EVAL and EVALSHA in a merging bucket.
    Script(Box<RunningProgram>),
    /// EXEC in an available bucket, while it asks the bucket's quotas. The connection handles the outcome.
    Admitting(Box<Transaction>),
    /// A part of a transaction in an available bucket. The connection handles its outcomes.
    Grouped(Box<Grouped>),
    /// TORC.GET. The seal signs the causal context in the reply, so that it fits only this key.
    Siblings(Box<Seal>),
    /// TORC.PUT, whose reply is the new context, signed likewise.
    Context(Box<Seal>),
}

impl Answer {
    /// Handles the outcome of the submitted command.
    pub(crate) fn on(self, outcome: Outcome, cx: &mut AnswerContext<'_>) -> Next {
        let written = match self.reply_to(outcome, cx) {
            Ok(next) => return next,
            Err(line) => line,
        };
        cx.reply.error(&written);
        Next::Done
    }

    /// The memory that the answer has gathered for its reply so far.
    pub(crate) fn held_bytes(&self) -> usize {
        match self {
            Self::AllFields(all) => all.held_bytes(),
            Self::Walk(walk) => walk.held_bytes(),
            Self::Gather(gather) => gather.held_bytes(),
            Self::Job(run) => run.held_bytes(),
            Self::Transfer(transfer) => transfer.held_bytes(),
            _ => 0,
        }
    }

    /// The bucket and quorums of a command that may run in several parts.
    pub(crate) fn scope(&self) -> Option<&Scope> {
        match self {
            Self::AllFields(all) => Some(all.scope()),
            Self::Walk(walk) => Some(walk.scope()),
            Self::Count(count) => Some(count.scope()),
            Self::Gather(gather) => Some(gather.scope()),
            _ => None,
        }
    }

    /// Writes the reply of an answer that needs nothing from the core.
    pub(crate) fn without_outcome(self, reply: &mut Writer<'_>, session: &Session) {
        match self {
            Self::Silent => {}
            Self::Holders { is_of_disks } => {
                if is_of_disks {
                    reply.array(2);
                    reply.integer(1);
                }
                reply.integer(i64::from(session.last_written_at.saturating_sub(1)));
            }
            other => reply.error(&format!("ERR {other:?} has no outcome")),
        }
    }

    fn reply_to(self, outcome: Outcome, cx: &mut AnswerContext<'_>) -> Result<Next, Cow<'static, str>> {
        if let Self::Gather(gather) = self {
            return gather.on(outcome, cx);
        }
        if let Self::Joined(joined) = self {
            return Ok(joined.on(outcome, cx));
        }
        if let Self::Script(script) = self {
            return script.on(outcome, cx);
        }
        if let Self::Count(count) = self {
            return count.on(outcome, cx);
        }
        if let Self::Keyspace(keyspace) = self {
            return keyspace.on(outcome, cx);
        }
        if let Self::Transfer(transfer) = self {
            return transfer.on(outcome, cx);
        }
        if let Self::FlushAll(flush) = self {
            return flush.on(outcome, cx);
        }
        if let Self::Following { bucket, says_ok } = self {
            cx.session.shared.tracker.begin(bucket, &outcome);
            if says_ok {
                cx.reply.ok();
            }
            return Ok(Next::Done);
        }
        match outcome {
            Outcome::Replies(replies, _) if let (Self::Told, Some([reply])) = (&self, replies.decode().as_deref()) => {
                cx.reply.reply(reply);
                Ok(Next::Done)
            }
            Outcome::Failed(failure) => Err(of_failure(&failure)),
            Outcome::Found(found) => self.on_found(*found, cx),
            Outcome::Written(written) => {
                record_written(written.answered, cx.session);
                match self {
                    Self::Ok => cx.reply.ok(),
                    Self::One => cx.reply.integer(1),
                    Self::Context(seal) => cx.reply.bulk(token::encode(&written.context, &seal).as_bytes()),
                    other => return Err(misfit(&other)),
                }
                Ok(Next::Done)
            }
            Outcome::Updated(reply, answered) => {
                record_written(answered, cx.session);
                match (self, reply) {
                    (Self::Ok, _) => cx.reply.ok(),
                    (_, UpdateReply::Integer(number)) => cx.reply.integer(number),
                    (_, UpdateReply::Value(value)) => cx.reply.bulk_or_nil(value.as_deref()),
                    (_, UpdateReply::Done) => cx.reply.ok(),
                    (other, UpdateReply::Chain(_)) => return Err(misfit(&other)),
                }
                Ok(Next::Done)
            }
            Outcome::View(view, _) => self.on_view(*view, cx),
            Outcome::Keys(page) => match self {
                Self::Walk(walk) => walk.on(*page, cx),
                // The replicas have agreed on the length of a hash or a set.
                Self::AllFields(_) => {
                    cx.reply.integer(page.counted as i64);
                    Ok(Next::Done)
                }
                other => Err(misfit(&other)),
            },
            Outcome::Listed(_)
            | Outcome::Batch(_)
            | Outcome::Inspected(_)
            | Outcome::Replies(..)
            | Outcome::Parts(_) => Err(misfit(&self)),
        }
    }

    fn on_found(self, found: Found, cx: &mut AnswerContext<'_>) -> Result<Next, Cow<'static, str>> {
        let is_there = !found.siblings.is_empty();
        match self {
            Self::String(part, target) if found.is_hash => {
                // The head alone does not say whether any field is left.
                let options = cx.session.options;
                let target = *target;
                let want = Want::Head;
                let view = ViewKey { target, want, options };
                return Ok(Next::Ask(Command::View(view), Self::ViewedString(part)));
            }
            Self::String(part, _) => match &found.siblings[..] {
                [] => part.write(None, &mut cx.reply),
                [sibling] => part.write(Some(&sibling.value.data[..]), &mut cx.reply),
                _ => return Err(Refused::SIBLINGS.0),
            },
            Self::Exists => cx.reply.integer(i64::from(is_there)),
            Self::Kind => cx.reply.simple(if is_there { "string" } else { "none" }),
            Self::DeleteFound(_) if !is_there => cx.reply.integer(0),
            Self::DeleteFound(target) => {
                let delete = delete_found(*target, found.context, cx.session.options);
                return Ok(Next::Ask(delete, Self::One));
            }
            Self::Siblings(_) if found.is_hash => return Err(Refused::WRONG_TYPE.0),
            Self::Siblings(seal) => {
                cx.reply.array(1 + found.siblings.len());
                let context = found.context.as_ref().map(|context| token::encode(context, &seal));
                cx.reply.bulk(context.unwrap_or_default().as_bytes());
                for sibling in &found.siblings {
                    cx.reply.bulk(&sibling.value.data);
                }
            }
            other => return Err(misfit(&other)),
        }
        Ok(Next::Done)
    }

    fn on_view(self, view: KeyView, cx: &mut AnswerContext<'_>) -> Result<Next, Cow<'static, str>> {
        if let Self::AllFields(all) = self {
            return all.on(view, cx);
        }
        if let Self::OneField(one) = self {
            return one.on(view, cx);
        }
        let kind = kind_of(&view);
        let reply = &mut cx.reply;
        match self {
            Self::Exists => reply.integer(i64::from(kind.is_some())),
            Self::Kind => reply.simple(match kind {
                None => "none",
                Some(KeyKind::String) => "string",
                Some(KeyKind::Hash) => "hash",
                Some(KeyKind::Set) => "set",
            }),
            Self::IfThere(_) if kind.is_none() => reply.nil(),
            Self::IfThere(number) => reply.integer(number),
            Self::Ttl(form) => {
                let now = cx.host.now();
                cx.reply.integer(walk::ttl(&view, form, now));
            }
            Self::ViewedString(part) => match view {
                KeyView::Absent => part.write(None, reply),
                KeyView::String { value, .. } => part.write(Some(&value[..]), reply),
                KeyView::Hash { .. } | KeyView::Set { .. } => return Err(Refused::WRONG_TYPE.0),
            },
            other => return Err(misfit(&other)),
        }
        Ok(Next::Done)
    }
}

/// Deletes exactly what was found: a sibling that came since stays.
fn delete_found(target: Target, context: Option<ClientContext>, options: Options) -> Command {
    Command::Put(Put {
        target,
        action: PutAction::Delete,
        context: context.map_or(PutContext::ReadFirst, PutContext::Seen),
        request: None,
        options,
    })
}

fn record_written(answered: Answered, session: &mut Session) {
    session.last_written_at = answered.answered;
}

fn kind_of(view: &KeyView) -> Option<KeyKind> {
    match view {
        KeyView::Absent => None,
        KeyView::String { .. } => Some(KeyKind::String),
        KeyView::Hash { .. } => Some(KeyKind::Hash),
        KeyView::Set { .. } => Some(KeyKind::Set),
    }
}

/// The error for an outcome that does not match its command.
fn misfit(answer: &Answer) -> Cow<'static, str> {
    format!("ERR the node gave no fitting answer to {answer:?}").into()
}
