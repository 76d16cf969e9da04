//! Merges single-field `HSET`s that wait in a pipeline for the same key. They run as one update, in their order. If
//! that update is refused for a cause that may lie with just one of them, they run one by one.

use bytes::{Bytes, BytesMut};
use torc_core::model::command::{Command, UpdateKey};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};

use crate::resp::answer::turn::Turn;
use crate::resp::answer::{Answer, Next, note_written};
use crate::resp::wire::refused::of_failure;
use crate::resp::wire::writer::Writer;

/// The limits of a merged update, which stay far below what a replica does in one step.
const FIELDS_MAX: usize = 32;
const PAIR_BYTES_MAX: usize = 1 << 10;
/// The error for an outcome of an unexpected form.
const MISFIT: &str = "UNKNOWN a replica gave an answer that does not fit the command";

/// The merged `HSET`s, kept so that they can be run one by one, and their replies so far.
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

    /// Merges `next` into `waiting`, which has not started, if both are single-field `HSET`s of the same key. Returns
    /// true if it did.
    pub(crate) fn join(waiting: (&mut Command, &mut Answer), next: (&Command, &Answer)) -> bool {
        let ((Command::Update(all), answer), (Command::Update(next), Answer::Integer)) = (waiting, next) else {
            return false;
        };
        let is_alike = all.target.bucket == next.target.bucket && all.target.key == next.target.key;
        let Some(pair) = only_pair(next).filter(|_| is_alike && all.options == next.options) else {
            return false;
        };
        if let (Answer::Integer, Some(first)) = (&answer, only_pair(all).cloned()) {
            *answer = Answer::Joined(Box::new(Self {
                commands: vec![all.clone()],
                alone: None,
                replies: BytesMut::new(),
            }));
            all.update = Update::HashSetEach(vec![first]);
        }
        match (answer, &mut all.update) {
            (Answer::Joined(joined), Update::HashSetEach(pairs)) if pairs.len() < FIELDS_MAX => {
                pairs.push(pair.clone());
                joined.commands.push(next.clone());
                true
            }
            _ => false,
        }
    }

    /// Handles the outcome of the merged update, or of the command that runs alone.
    pub(crate) fn on(mut self: Box<Self>, outcome: Outcome, turn: &mut Turn<'_>) -> Next {
        let count = if self.alone.is_some() { 1 } else { self.commands.len() };
        let (out, protocol) = (&mut self.replies, turn.reply.protocol);
        let mut reply = Writer { out, protocol };
        if let Outcome::Updated(_, answered) = &outcome {
            note_written(*answered, turn.session);
        }
        match (outcome, self.alone) {
            (Outcome::Failed(failure), None) if may_be_due_to_one(&failure) => return self.ask_alone(0),
            (Outcome::Failed(failure), _) => (0..count).for_each(|_| reply.error(&of_failure(&failure))),
            (Outcome::Updated(UpdateReply::Integer(added), _), Some(_)) => reply.integer(added),
            (Outcome::Updated(UpdateReply::Value(Some(added)), _), None) if added.len() == count => {
                added.iter().for_each(|added| reply.integer(i64::from(*added != 0)));
            }
            _ => (0..count).for_each(|_| reply.error(MISFIT)),
        }
        match self.alone {
            Some(at) if at + 1 < self.commands.len() => self.ask_alone(at + 1),
            _ => {
                turn.reply.out.extend_from_slice(&self.replies);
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
    is_of_size && failure.certainty == Certainty::NotApplied
}

fn only_pair(command: &UpdateKey) -> Option<&(Bytes, Bytes)> {
    match &command.update {
        Update::HashSet(pairs) if pairs.len() == 1 => pairs
            .first()
            .filter(|(field, value)| field.len() + value.len() <= PAIR_BYTES_MAX),
        _ => None,
    }
}
