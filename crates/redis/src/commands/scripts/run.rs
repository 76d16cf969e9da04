//! Drives a script, and runs the commands that it calls.

use bytes::Bytes;

use crate::commands::scripts::node_commands;
use crate::dispatch;
use crate::execution::flags::NO_SCRIPT;
use crate::execution::spec::Spec;
use crate::execution::tx::Tx;
use crate::interpreter::{End, Flags, Function, Goal, Slice, Stop, Task};
use crate::limits::REGISTER_WORK_MAX;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// Commands about a connection or a node. Scripts may not call them, since a script runs at the leader, far from both.
const NOT_OF_BUCKETS: &[&str] = &[
    "acl",
    "auth",
    "client",
    "cluster",
    "command",
    "config",
    "discard",
    "exec",
    "hello",
    "latency",
    "migrate",
    "module",
    "monitor",
    "move",
    "multi",
    "psubscribe",
    "quit",
    "reset",
    "slowlog",
    "subscribe",
    "swapdb",
    "unwatch",
    "wait",
    "watch",
];

/// The words of an EVAL, EVALSHA or FCALL: `COMMAND script numkeys key… argument…`.
pub(crate) struct Invocation<'a> {
    keys: &'a [Bytes],
    arguments: &'a [Bytes],
    is_read_only: bool,
}

impl<'a> Invocation<'a> {
    pub(crate) fn of(words: &'a [Bytes]) -> Result<Self> {
        let count =
            usize::try_from(words[2].integer()?).map_err(|_| Error::fixed("ERR Number of keys can't be negative"))?;
        let too_many = Error::fixed("ERR Number of keys can't be greater than number of args");
        let (keys, arguments) = words[3..].split_at_checked(count).ok_or(too_many)?;
        Ok(Self {
            keys,
            arguments,
            is_read_only: words[0].contains(&b'_'),
        })
    }

    pub(crate) fn first_key(&self) -> Option<&[u8]> {
        self.keys.first().map(|key| &key[..])
    }

    /// Runs the script or function. `flags` is `None` for a script without a shebang.
    pub(crate) async fn run(
        &self,
        tx: &Tx,
        goal: Goal,
        name: Bytes,
        text: Bytes,
        flags: Option<Flags>,
    ) -> Result<Reply> {
        let is_read_only = only_reads(flags, self.is_read_only)?;
        let task = Task {
            goal,
            text,
            name,
            keys: self.keys.to_vec(),
            arguments: self.arguments.to_vec(),
            seed: tx.random(),
            caller: tx.caller(),
        };
        tx.claim_extra_time();
        tx.may_exceed_size.set(flags.is_some_and(Flags::allows_oom));
        let finished = drive(tx, task, is_read_only).await;
        tx.may_exceed_size.set(false);
        Ok(finished?.reply)
    }
}

/// Whether a script may only read, by its flags or else by its command.
pub(crate) fn only_reads(flags: Option<Flags>, is_read_only_command: bool) -> Result<bool> {
    let is_read_only = flags.map_or(is_read_only_command, Flags::is_read_only);
    if is_read_only_command && !is_read_only {
        return Err(Error::fixed(
            "ERR Can not execute a script with write flag using *_ro command.",
        ));
    }
    Ok(is_read_only)
}

/// Compiles a script, or finds the functions of a library.
pub(crate) async fn examine(tx: &Tx, goal: Goal, text: Bytes) -> Result<Vec<Function>> {
    let task = Task {
        goal,
        text,
        ..Task::default()
    };
    Ok(drive(tx, task, true).await?.functions)
}

/// What a task has produced. Only [`Goal::Register`] produces functions, and its reply is nil.
struct Finished {
    reply: Reply,
    functions: Vec<Function>,
}

async fn drive(tx: &Tx, task: Task, is_read_only: bool) -> Result<Finished> {
    let work_max = if task.goal == Goal::Register {
        REGISTER_WORK_MAX
    } else {
        usize::MAX
    };
    let interpreter = tx
        .interpreter()
        .ok_or(Error::fixed("ERR this node has no interpreter for scripts"))?;
    let mut script = interpreter.start(task).ok_or(Error::fixed(
        "OOM the node has no memory for a script, so nothing was written; try again",
    ))?;
    let mut reply = None;
    let mut all_work = 0;
    while all_work < work_max {
        let Slice { stop, work_us } = script.advance(reply.take());
        all_work += work_us;
        tx.work(work_us).await;
        match stop {
            Stop::Pause => {}
            Stop::Command(words) if node_commands::takes(tx, &words[0]) => {
                reply = Some(node_commands::call(tx, &words).await.unwrap_or_else(Reply::from));
            }
            Stop::Command(words) => match admit(tx, &words, is_read_only) {
                Ok(spec) => {
                    let written_bytes = tx.written_bytes();
                    let answer = dispatch::call(tx, &words).await;
                    // A full bucket stops no script that has removed something.
                    if spec.may_write() && tx.written_bytes() != written_bytes {
                        tx.may_exceed_size.set(true);
                    }
                    reply = Some(answer);
                }
                Err(error) => reply = Some(error.into()),
            },
            Stop::End(End::Returned(reply)) => {
                return Ok(Finished {
                    reply,
                    functions: Vec::new(),
                });
            }
            Stop::End(End::Registered(functions)) => {
                return Ok(Finished {
                    reply: Reply::Nil,
                    functions,
                });
            }
            Stop::End(End::Failed(error)) => return Err(Error::new(error.replace(['\r', '\n'], " "))),
        }
    }
    Err(Error::new(format!(
        "ERR FUNCTION LOAD timeout: a library may work for about {} ms; move the work into its functions",
        work_max / 1000
    )))
}

fn admit(tx: &Tx, words: &[Bytes], is_read_only: bool) -> Result<&'static Spec> {
    const NOT_ALLOWED: Error = Error::fixed("ERR This Redis command is not allowed from script");
    Err(match tx.commands.find(&words[0]) {
        None if NOT_OF_BUCKETS.iter().any(|name| words[0].is(name)) => NOT_ALLOWED,
        None => Error::fixed("ERR Unknown Redis command called from script"),
        Some(spec) if !spec.takes(words.len()) => {
            Error::fixed("ERR Wrong number of args calling Redis command from script")
        }
        Some(spec) if spec.has(NO_SCRIPT) => NOT_ALLOWED,
        Some(spec) if is_read_only && spec.may_write() => {
            Error::fixed("ERR Write commands are not allowed from read-only scripts.")
        }
        Some(spec) => return Ok(spec),
    })
}
