//! Runs [programs](super::program) at a key's coordinator. Their commands go through the usual handlers, whose requests
//! the key answers at once.

mod host;
mod scripts;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use torc_core::base::limits::PROGRAM_BYTES_MAX;
use torc_core::model::command::{Command, Put, PutAction, Ttl};
use torc_core::model::keyspace::program::{ProgramCall, ProgramKey, ProgramRunner};
use torc_core::model::keyspace::{ExpiryChange, Program, Update, Want};
use torc_core::model::outcome::{Answered, Cause, Failure, Outcome};
use torc_redis::interpreter::Interpreter;
use torc_redis::{RedisReplies as _, Replies, Reply, wire};

use crate::resp::answer::{Answer, AnswerContext, Next};
use crate::resp::commands::all;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::handlers::{handler_of, merging_handler_of};
use crate::resp::pipeline::PendingCommands;
use crate::resp::program::{CodeKind, CodeReader, Effect, effect_of, of_transaction};
use crate::resp::pubsub::channels::Channels;
use crate::resp::runner::host::KeyHost;
use crate::resp::session::Session;
use crate::resp::session::choice::BucketChoice;
use crate::resp::session::shared::Shared;
use crate::resp::table::CommandSpec;
use crate::resp::wire::args::{Args, OwnedArgs};
use crate::resp::wire::writer::{Protocol, Writer};

/// A command's own work, in microseconds, and how many bytes of its reply add another.
const COMMAND_WORK_US: usize = 2;
const REPLY_BYTES_PER_US: usize = 1 << 10;

/// A node's runner of Redis transactions and scripts on the keys of available buckets.
pub struct RedisPrograms {
    interpreter: Option<Rc<dyn Interpreter>>,
    /// What handlers need of a connection. No client has this one.
    session: RefCell<Session>,
}

impl RedisPrograms {
    /// Without an interpreter, it runs only transactions.
    #[must_use]
    pub fn new(interpreter: Option<Rc<dyn Interpreter>>) -> Self {
        let shared = Arc::new(Shared::new(Arc::new(Channels::new(0))));
        Self {
            interpreter,
            session: RefCell::new(Session::new(0, String::new(), shared)),
        }
    }

    /// The program of a transaction with these commands on one key; `None` if a program can't run one of them.
    #[must_use]
    pub fn transaction(commands: &[&[&str]]) -> Option<Program> {
        let owned = Vec::from_iter(commands.iter().map(|words| OwnedArgs::of_words(words)));
        let mut named = Vec::new();
        for args in owned.iter().map(OwnedArgs::args) {
            let spec = all::find(args.words().next()?).filter(|spec| spec.takes(args.len()))?;
            effect_of(spec.name, args)?;
            named.push((spec.name, args));
        }
        Some(of_transaction(named.into_iter()).0)
    }
}

impl std::fmt::Debug for RedisPrograms {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("RedisPrograms").finish_non_exhaustive()
    }
}

impl ProgramRunner for RedisPrograms {
    fn run(&self, code: &Bytes, call: &ProgramCall, key: &mut dyn ProgramKey) -> Result<Bytes, Cause> {
        let (kind, mut code) = CodeReader::new(code).ok_or_else(malformed)?;
        let bucket = call.catalog.bucket(call.target.bucket).ok_or(Cause::NoSuchBucket)?;
        let mut session = self.session.borrow_mut();
        session.keep_to(BucketChoice::Named(bucket.name.to_string()));
        let mut run = Run {
            kind,
            session: &mut session,
            host: KeyHost(call),
            key,
            ttl_seconds: bucket.ttl_seconds,
            reply_bytes: 0,
        };
        let replies = match (kind, &self.interpreter) {
            (CodeKind::Transaction, _) => run.transaction(&mut code)?,
            (_, Some(interpreter)) => vec![run.script(&**interpreter, code.words().ok_or_else(malformed)?)?],
            (_, None) => return Err(Cause::BadRequest("this node has no interpreter for scripts".into())),
        };
        let Replies(encoded) = Replies::of(&replies);
        if encoded.len() > PROGRAM_BYTES_MAX {
            return Err(too_large());
        }
        Ok(encoded)
    }
}

/// One run of a program.
struct Run<'a> {
    kind: CodeKind,
    session: &'a mut Session,
    host: KeyHost<'a>,
    key: &'a mut dyn ProgramKey,
    ttl_seconds: Option<u64>,
    /// The bytes of a transaction's replies so far.
    reply_bytes: usize,
}

impl Run<'_> {
    fn transaction(&mut self, code: &mut CodeReader<'_>) -> Result<Vec<Reply>, Cause> {
        let mut replies = Vec::new();
        while !code.is_empty() && !self.key.is_stopped() {
            let command = OwnedArgs::of_words(&code.words().ok_or_else(malformed)?);
            let args = command.args();
            let spec = all::find(args.at(0)).filter(|spec| spec.takes(args.len()));
            let spec = spec.filter(|spec| self.effect_on_key(spec, args).is_some());
            replies.push(self.command(spec.ok_or_else(malformed)?, args)?);
            // A reply that was cut off could lose what a later command deletes.
            if self.reply_bytes > PROGRAM_BYTES_MAX {
                return Err(too_large());
            }
        }
        Ok(replies)
    }

    /// `None` unless a program can run the command, and it names the program's key.
    fn effect_on_key(&self, spec: &CommandSpec, args: Args<'_>) -> Option<Effect> {
        effect_of(spec.name, args).filter(|_effect| args.at(1) == self.host.0.target.key)
    }

    /// Runs a command that has an effect on the key. Its own failure is its reply.
    fn command(&mut self, spec: &'static CommandSpec, args: Args<'_>) -> Result<Reply, Cause> {
        let handler = handler_of(spec)
            .or_else(|| merging_handler_of(spec))
            .ok_or_else(malformed)?;
        let mut out = BytesMut::new();
        let protocol = Protocol::Resp2;
        let mut call = Call {
            spec,
            args,
            session: self.session,
            host: &mut self.host,
            pending: &PendingCommands::default(),
            reply: Writer {
                out: &mut out,
                protocol,
            },
        };
        let mut next = match handler(&mut call) {
            // A later command could otherwise replace values that the client has not seen.
            Ok(CommandPlan::Key(_, Answer::String(..))) if self.key.has_siblings() => return Err(Cause::Siblings),
            // Only a view tells whether the head of a hash has any field left.
            Ok(CommandPlan::Key(_, Answer::String(part, _))) => {
                let scope = call.scope().map_err(|_| Cause::NoSuchBucket)?;
                Next::Ask(scope.view(args.bytes(1), Want::Head), Answer::ViewedString(part))
            }
            // In a bucket that keeps siblings, these commands would read the key's record.
            Ok(CommandPlan::Key(Command::Get(_), answer)) => {
                let scope = call.scope().map_err(|_| Cause::NoSuchBucket)?;
                match answer {
                    Answer::DeleteFound(_) => Next::Ask(scope.update(args.bytes(1), Update::Del), Answer::Integer),
                    answer => Next::Ask(scope.view(args.bytes(1), Want::Head), answer),
                }
            }
            Ok(CommandPlan::Key(command, answer)) => Next::Ask(command, answer),
            Ok(_) => Next::Done,
            Err(refused) => return Ok(Reply::error(refused.0)),
        };
        while let Next::Ask(command, answer) = next {
            let outcome = self.perform(command)?;
            if self.key.is_stopped() {
                return Ok(Reply::Nil);
            }
            let mut cx = AnswerContext {
                reply: Writer {
                    out: &mut out,
                    protocol,
                },
                session: self.session,
                host: &mut self.host,
                room: usize::MAX,
                over_budget: &mut 0,
            };
            next = answer.on(outcome, &mut cx);
        }
        self.reply_bytes += out.len();
        self.key.charge(COMMAND_WORK_US + out.len() / REPLY_BYTES_PER_US);
        let reply = wire::read_reply(&mut &out[..]).map_err(|_| too_large())?;
        Ok(typed(spec, reply))
    }

    fn perform(&mut self, command: Command) -> Result<Outcome, Cause> {
        let answered = Answered::default();
        let update = match command {
            Command::View(view) => return Ok(Outcome::View(Box::new(self.key.view(&view.want)), answered)),
            Command::Update(command) => command.update,
            Command::Put(Put {
                action: PutAction::Value(value, ttl),
                ..
            }) => Update::Set {
                value: value.data,
                expiry: self.expiry_of(ttl),
                return_old: false,
            },
            _ => return Err(malformed()),
        };
        self.check_in_script(&update)?;
        Ok(match self.key.update(&update) {
            Ok(reply) => Outcome::Updated(reply, answered),
            // Redis would have run the command, so the others must not run without it.
            Err(cause @ (Cause::ValueTooLarge { .. } | Cause::WrongMode(_))) => return Err(cause),
            Err(cause) => Outcome::Failed(Failure::refused(cause)),
        })
    }

    fn expiry_of(&self, ttl: Ttl) -> ExpiryChange {
        let at = ttl.fixed(self.ttl_seconds, self.host.0.now).moment();
        at.map_or(ExpiryChange::Clear, ExpiryChange::At)
    }
}

/// Gives a reply in RESP2 the type that it has in RESP3. A script turns that into RESP2's again, unless it asks not to.
fn typed(spec: &CommandSpec, reply: Reply) -> Reply {
    match (spec.name, reply) {
        ("smembers", Reply::Array(members)) => Reply::Set(members),
        ("hgetall", Reply::Array(words)) => {
            let mut words = words.into_iter();
            Reply::Map(std::iter::from_fn(|| words.next().zip(words.next())).collect())
        }
        (_, reply) => reply,
    }
}

fn malformed() -> Cause {
    Cause::BadRequest("a node has sent a program that this one can't read".into())
}

fn too_large() -> Cause {
    Cause::ResultTooLarge {
        limit: PROGRAM_BYTES_MAX as u64,
    }
}
