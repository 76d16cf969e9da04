//! The outcomes of [programs](crate::resp::program): of a script, and of a transaction's commands on one key.

use std::borrow::Cow;

use torc_core::model::command::{Command, UpdateKey};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_redis::{RedisReplies as _, Replies, Reply};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::{Answer, Next, record_written};
use crate::resp::session::Session;
use crate::resp::wire::refused::of_failure;

/// A program that has been sent, and may have to be sent once more.
#[derive(Debug)]
pub(crate) struct RunningProgram(UpdateKey);

impl RunningProgram {
    pub(crate) fn new(command: UpdateKey) -> Self {
        Self(command)
    }

    pub(crate) fn command(&self) -> Command {
        Command::Update(self.0.clone())
    }

    /// The program's replies, of which it must have `count`. `None` if it has not run, and is to be sent again.
    pub(crate) fn replies(
        &mut self,
        outcome: Outcome,
        count: usize,
        session: &mut Session,
    ) -> Option<Result<Vec<Reply>, Failure>> {
        match (outcome, &mut self.0.update) {
            (Outcome::Failed(failure), _) => return Some(Err(failure)),
            (Outcome::Updated(reply, _), Update::Program(program))
                if reply.steps().is_empty() && !program.reads_all =>
            {
                program.reads_all = true;
                return None;
            }
            (Outcome::Updated(UpdateReply::Value(Some(encoded)), answered), _) => {
                record_written(answered, session);
                if let Some(replies) = Replies(encoded).decode().filter(|replies| replies.len() == count) {
                    return Some(Ok(replies));
                }
            }
            _ => {}
        }
        Some(Err(Failure {
            cause: Cause::Unavailable("a replica gave an answer that does not fit the command".into()),
            certainty: Certainty::Unknown,
        }))
    }

    /// Handles the outcome of a script.
    pub(super) fn on(
        mut self: Box<Self>,
        outcome: Outcome,
        cx: &mut AnswerContext<'_>,
    ) -> Result<Next, Cow<'static, str>> {
        let Some(result) = self.replies(outcome, 1, cx.session) else {
            return Ok(Next::Ask(self.command(), Answer::Script(self)));
        };
        let replies = result.map_err(|failure| of_failure(&failure))?;
        cx.reply.reply(&replies[0]);
        Ok(Next::Done)
    }
}
