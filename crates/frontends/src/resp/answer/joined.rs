//! Merges commands that wait in a pipeline for the same key: single-field `HSET`s, single-member `SADD`s, or increments
//! of one counter in one direction. They run as one update, in their order. If that update is refused for a cause that
//! may lie with just one of them, they run one by one.

use bytes::{Bytes, BytesMut};
use torc_core::model::command::{Command, UpdateKey};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::{Answer, Next, record_written};
use crate::resp::wire::refused::of_failure;
use crate::resp::wire::writer::Writer;

/// The limits of a merged update, which stay far below what a replica does in one step.
const COMMANDS_MAX: usize = 32;
const PAIR_BYTES_MAX: usize = 1 << 10;
/// The error for an outcome of an unexpected form.
const MISFIT: &str = "UNKNOWN a replica gave an answer that does not fit the command";

/// The merged commands, kept so that they can be run one by one, and their replies so far.
#[derive(Debug)]
pub(crate) struct Joined {
    commands: Vec<UpdateKey>,
    /// The index of the command that is running alone; `None` while they run together.
    alone: Option<usize>,
    replies: BytesMut,
}

impl Joined {
    /// The memory that each merged command takes beyond its arguments.
    pub(crate) const COMMAND_BYTES: usize = size_of::<UpdateKey>() + 2 * size_of::<(Bytes, Bytes)>();

    /// Merges `next` into `waiting`, which has not started, if they can run as one. Returns true if it did.
    pub(crate) fn join(waiting: (&mut Command, &mut Answer), next: (&Command, &Answer)) -> bool {
        let ((Command::Update(all), answer), (Command::Update(next), Answer::Integer)) = (waiting, next) else {
            return false;
        };
        let is_alike = all.target.bucket == next.target.bucket && all.target.key == next.target.key;
        if !is_alike || all.options != next.options {
            return false;
        }
        match answer {
            Answer::Integer => {
                let Some(mut update) = as_merged(&all.update) else {
                    return false;
                };
                if !extend(&mut update, &next.update) {
                    return false;
                }
                *answer = Answer::Joined(Box::new(Self {
                    commands: vec![all.clone(), next.clone()],
                    alone: None,
                    replies: BytesMut::new(),
                }));
                all.update = update;
            }
            Answer::Joined(joined) => {
                if joined.commands.len() >= COMMANDS_MAX || !extend(&mut all.update, &next.update) {
                    return false;
                }
                joined.commands.push(next.clone());
            }
            _ => return false,
        }
        true
    }

    /// Handles the outcome of the merged update, or of the command that runs alone.
    pub(crate) fn on(mut self: Box<Self>, outcome: Outcome, cx: &mut AnswerContext<'_>) -> Next {
        let count = if self.alone.is_some() { 1 } else { self.commands.len() };
        let out = &mut self.replies;
        let protocol = cx.reply.protocol;
        let mut reply = Writer { out, protocol };
        if let Outcome::Updated(_, answered) = &outcome {
            record_written(*answered, cx.session);
        }
        match (outcome, self.alone) {
            (Outcome::Failed(failure), None) if may_be_due_to_one(&failure) => return self.ask_alone(0),
            (Outcome::Failed(failure), _) => (0..count).for_each(|_| reply.error(&of_failure(&failure))),
            (Outcome::Updated(UpdateReply::Integer(number), _), Some(_)) => reply.integer(number),
            (Outcome::Updated(UpdateReply::Integer(total), _), None) if self.commands[0].update.is_increment() => {
                (1..=count).for_each(|done| reply.integer(total.wrapping_sub(sum_of(&self.commands[done..]))));
            }
            (Outcome::Updated(UpdateReply::Value(Some(added)), _), None) if added.len() == count => {
                added.iter().for_each(|added| reply.integer(i64::from(*added != 0)));
            }
            _ => (0..count).for_each(|_| reply.error(MISFIT)),
        }
        match self.alone {
            Some(at) if at + 1 < self.commands.len() => self.ask_alone(at + 1),
            _ => {
                cx.reply.out.extend_from_slice(&self.replies);
                Next::Done
            }
        }
    }

    fn ask_alone(mut self: Box<Self>, at: usize) -> Next {
        self.alone = Some(at);
        Next::Ask(Command::Update(self.commands[at].clone()), Answer::Joined(self))
    }
}

/// True if a single command may have caused the failure. A timeout is not retried command by command: the client would
/// hear nothing until the last had ended.
fn may_be_due_to_one(failure: &Failure) -> bool {
    let is_of_size = matches!(
        failure.cause,
        Cause::ValueTooLarge { .. } | Cause::KeyTooLarge { .. } | Cause::ResultTooLarge { .. } | Cause::NoMemory
    );
    // An increment that would overflow is a bad request.
    (is_of_size || matches!(failure.cause, Cause::BadRequest(_))) && failure.certainty == Certainty::NotApplied
}

/// The merged update that has only this command, if others may join it.
fn as_merged(first: &Update) -> Option<Update> {
    let mut merged = match first {
        Update::HashSet(_) => Update::HashSetEach(Vec::new()),
        Update::SetAdd(_) => Update::SetAddEach(Vec::new()),
        _ => return first.is_increment().then(|| first.clone()),
    };
    extend(&mut merged, first).then_some(merged)
}

/// Adds a command to a merged update, if it fits. Returns true if it did.
fn extend(merged: &mut Update, next: &Update) -> bool {
    let is_short = |(field, value): &(Bytes, Bytes)| field.len() + value.len() <= PAIR_BYTES_MAX;
    match (merged, next) {
        (Update::HashSetEach(pairs), Update::HashSet(more)) if more.len() == 1 && is_short(&more[0]) => {
            pairs.extend_from_slice(more);
        }
        (Update::SetAddEach(members), Update::SetAdd(more)) if more.len() == 1 => members.extend_from_slice(more),
        (Update::Incr { by: sum, .. }, Update::Incr { by, .. }) => return add_step(sum, *by),
        (Update::HashIncr { field: own, by: sum }, Update::HashIncr { field, by }) if own == field => {
            return add_step(sum, *by);
        }
        _ => return false,
    }
    true
}

/// Adds a step to a sum of steps in the same direction. Then each total in between lies between the counter's old total
/// and its new one, so none of them overflows unless the merged update does.
fn add_step(sum: &mut i64, by: i64) -> bool {
    let Some(added) = sum.checked_add(by) else {
        return false;
    };
    if (*sum < 0) != (by < 0) {
        return false;
    }
    *sum = added;
    true
}

/// By how much these commands change their counter.
fn sum_of(commands: &[UpdateKey]) -> i64 {
    let step = |command: &UpdateKey| match command.update {
        Update::Incr { by, .. } | Update::HashIncr { by, .. } => by,
        _ => 0,
    };
    commands.iter().map(step).sum()
}
