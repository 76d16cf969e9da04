//! The interface of Redis command handlers: a handler gets a [`Call`], and returns a [`CommandPlan`] that tells the
//! connection what to do next. A command's *words* are its name (word 0) and its arguments. An [`Answer`] turns the
//! core's outcome into the reply, and the *host* is the node that serves the connection.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::access::{Need, allows};
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, Target};
use torc_core::model::keyspace::{ExpiryChange, Update};
use torc_core::model::seal::Seal;

use crate::resp::access;
use crate::resp::answer::{Answer, Gather, Gathering, StringPart};
use crate::resp::consistent::job::JobRun;
use crate::resp::host::scope::{Scope, target};
use crate::resp::host::{Host, ServerFacts};
use crate::resp::pipeline::{OrderingKey, PendingCommands};
use crate::resp::session::transaction::Transaction;
use crate::resp::session::{Replying, Session};
use crate::resp::table::CommandSpec;
use crate::resp::wire::args::Args;
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::Writer;

/// Runs a command that is not sent to a consistent bucket's leader, and says what the connection does next.
pub(crate) type Handler = fn(&mut Call<'_>) -> Result<CommandPlan, Refused>;

/// Collecting the node's facts counts as this many steps of work, plus `CLIENT_STEPS` for each client. A connection
/// that has done many steps pauses for the others.
const FACTS_STEPS: usize = 8_192;
const CLIENT_STEPS: usize = 64;

/// What a handler sees: one command, and its connection's state.
pub(crate) struct Call<'a> {
    pub spec: &'static CommandSpec,
    pub args: Args<'a>,
    pub session: &'a mut Session,
    pub host: &'a mut dyn Host,
    /// The commands before this one that have no reply yet.
    pub pending: &'a PendingCommands,
    /// Where a handler writes its reply, if that needs nothing from the core.
    pub reply: Writer<'a>,
}

/// What the connection does with a command after its handler has run.
#[derive(Debug)]
pub(crate) enum CommandPlan {
    /// The handler wrote the answer.
    Replied,
    /// The handler wrote the answer; nothing is read after this command.
    RepliedLast,
    /// A command on one key. It waits for earlier commands on that key, and runs in parallel with the others.
    Key(Command, Answer),
    /// A command on many keys. It waits for all earlier commands, and all later ones wait for it.
    Barrier(Command, Answer),
    /// As `Barrier`, but nothing is asked of the core.
    Pause(Answer),
    /// EXEC in an available bucket: these commands as one barrier.
    Transaction(Transaction),
    /// A request to a consistent bucket's leader that is not batched with other commands.
    Job(JobRun),
    /// CLIENT REPLY.
    Replying(Replying),
}

impl Call<'_> {
    /// The connection's bucket.
    ///
    /// # Errors
    /// NOBUCKET.
    pub(crate) fn bucket(&mut self) -> Result<&Arc<Bucket>, Refused> {
        self.session.bucket(self.host.catalog())
    }

    /// The connection's bucket, if it exists and this client has the right to see it in listings.
    pub(crate) fn visible_bucket(&mut self) -> Option<Arc<Bucket>> {
        self.session.visible_bucket(self.host).cloned()
    }

    /// The connection's bucket, if it is consistent and the client may read it.
    pub(crate) fn consistent_bucket(&mut self) -> Option<BucketId> {
        self.session.readable_consistent_bucket(self.host)
    }

    /// What the node says about itself.
    pub(crate) fn facts(&mut self) -> ServerFacts {
        let facts = self.host.facts();
        self.session.steps += FACTS_STEPS + CLIENT_STEPS * facts.clients.len();
        facts
    }

    /// The error for a command that only a consistent bucket supports.
    pub(crate) fn needs_agreement(&mut self, what: &str) -> Refused {
        self.session.needs_agreement(what, self.host)
    }

    /// Checks a further grant, for arguments that need more than the command table says.
    ///
    /// # Errors
    /// NOPERM.
    pub(crate) fn need(&mut self, need: Need<'_>) -> Result<(), Refused> {
        let decided = allows(&self.host.identity().rights, need);
        decided
            .map(drop)
            .map_err(|denied| access::refusal(self.spec, &denied, self.host))
    }

    /// The key in word `index` of the connection's bucket.
    ///
    /// # Errors
    /// NOBUCKET.
    pub(crate) fn target(&mut self, index: usize) -> Result<Target, Refused> {
        let key = self.args.bytes(index);
        Ok(target(self.bucket()?.id, key))
    }

    /// The seal (a keyed checksum) that ties a causal context to the key at word 1.
    ///
    /// # Errors
    /// NOBUCKET.
    pub(crate) fn seal(&mut self) -> Result<Seal, Refused> {
        let bucket = Arc::clone(self.bucket()?);
        Ok(self
            .host
            .seals()
            .of_key(&bucket.sealed_name(), self.args.at(1))
            .over(b""))
    }

    /// The bucket and options with which the command runs.
    ///
    /// # Errors
    /// NOBUCKET.
    pub(crate) fn scope(&mut self) -> Result<Scope, Refused> {
        let bucket = self.bucket()?;
        let keeps_siblings = bucket.conflict == Conflict::Siblings;
        let bucket = bucket.id;
        Ok(Scope {
            bucket,
            keeps_siblings,
            options: self.session.options,
            command: self.spec.name,
            since: self.host.now(),
        })
    }

    /// A read of the record at word 1.
    ///
    /// # Errors
    /// NOBUCKET.
    pub(crate) fn get(&mut self, answer: impl FnOnce(Box<Target>) -> Answer) -> Result<CommandPlan, Refused> {
        let scope = self.scope()?;
        let key = self.args.bytes(1);
        let answer = answer(Box::new(scope.target(key.clone())));
        Ok(CommandPlan::Key(scope.get(key), answer))
    }

    /// A read of a part of the string at word 1. It is answered inline if the node has it in memory and no earlier
    /// command on the key is still running.
    ///
    /// # Errors
    /// NOBUCKET.
    pub(crate) fn string(&mut self, part: StringPart) -> Result<CommandPlan, Refused> {
        let bucket = self.bucket()?.id;
        let key = self.args.at(1);
        if self.pending.may_start(OrderingKey::of_key(bucket, key)) {
            let reply = &mut self.reply;
            let mut show = |value: Option<&[u8]>| part.write(value, reply);
            if self.host.show_now(bucket, key, &self.session.options, &mut show) {
                return Ok(CommandPlan::Replied);
            }
        }
        self.get(|target| Answer::String(part, target))
    }

    /// A read-modify-write of the key at word 1.
    ///
    /// # Errors
    /// NOBUCKET.
    pub(crate) fn update(&mut self, update: Update, answer: Answer) -> Result<CommandPlan, Refused> {
        let command = self.scope()?.update(self.args.bytes(1), update);
        Ok(CommandPlan::Key(command, answer))
    }

    /// The first part of a command on several keys or fields, and the answer that runs the other parts.
    ///
    /// # Errors
    /// NOBUCKET.
    pub(crate) fn gather(&mut self, what: Gathering) -> Result<(Command, Answer), Refused> {
        let scope = self.scope()?;
        Ok(Gather::start(what, scope, self.args))
    }

    /// The expiry of a write that names none.
    ///
    /// # Errors
    /// NOBUCKET.
    pub(crate) fn default_expiry(&mut self) -> Result<ExpiryChange, Refused> {
        let seconds = self.bucket()?.ttl_seconds;
        Ok(seconds.map_or(ExpiryChange::Clear, |seconds| {
            let now = self.host.now();
            ExpiryChange::At(Wall(now.0.saturating_add(seconds.saturating_mul(1_000))))
        }))
    }

    /// The words from `first` on, each sharing the frame's memory.
    pub(crate) fn words_from(&self, first: usize) -> Vec<Bytes> {
        (first..self.args.len()).map(|index| self.args.bytes(index)).collect()
    }

    /// Redis's error for an unknown subcommand.
    pub(crate) fn unknown_subcommand(&self) -> Refused {
        let name = self.spec.name.to_uppercase();
        let word = self.args.shown(1);
        Refused::of(format!("ERR unknown subcommand '{word}'. Try {name} HELP."))
    }

    /// Redis's error for a subcommand with the wrong number of arguments.
    pub(crate) fn subcommand_arity(&self) -> Refused {
        let word = self.args.shown(1).to_lowercase();
        Refused::arity(&format!("{}|{word}", self.spec.name))
    }
}
