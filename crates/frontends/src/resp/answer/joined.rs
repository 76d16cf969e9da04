//! Joins consecutive updates of one key in a pipeline, so that they share a read and a commit. Single-field `HSET`s,
//! single-member `SADD`s and increments of one counter in one direction are *merged* into one update of that kind.
//! Others become the steps of a chain. If the update is refused for a cause that may lie with just one command, they
//! run one by one.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use torc_core::base::limits::CHAIN_STEPS_MAX;
use torc_core::model::command::{Command, UpdateKey};
use torc_core::model::keyspace::{Steps, Update, UpdateReply};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::{Answer, Next};
use crate::resp::wire::writer::Writer;

/// The longest field and value of a merged `HSET`, which so stays far below what a replica does in one step.
const PAIR_BYTES_MAX: usize = 1 << 10;
const MISFIT: &str = "a replica gave an answer that does not fit the command";

/// How the commands run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Form {
    Merged,
    Chain,
    OneByOne,
}

/// The joined commands that have no reply yet, and the replies of the others.
#[derive(Debug)]
pub(crate) struct Joined {
    commands: VecDeque<(UpdateKey, Answer)>,
    form: Form,
    replies: BytesMut,
}

impl Joined {
    /// The memory that each joined command takes beyond its arguments.
    pub(crate) const COMMAND_BYTES: usize = size_of::<(UpdateKey, Answer)>() + 2 * size_of::<(Bytes, Bytes)>();

    /// True for an update whose reply is one line.
    pub(crate) fn takes(command: &Command, answer: &Answer) -> bool {
        match answer {
            _ if !matches!(command, Command::Update(_)) => false,
            Answer::Gather(gather) => gather.is_one_part(),
            other => matches!(other, Answer::Integer | Answer::Ok),
        }
    }

    /// Joins `next` to `waiting`, which has not started, if they can run as one. Returns true if it did, and has then
    /// taken the answer of `next`.
    pub(crate) fn join(waiting: (&mut Command, &mut Answer), next: (&Command, &mut Answer)) -> bool {
        let is_open = matches!(waiting.1, Answer::Joined(_)) || Self::takes(waiting.0, waiting.1);
        if !is_open || !Self::takes(next.0, next.1) {
            return false;
        }
        let ((Command::Update(all), answer), (Command::Update(next), next_answer)) = (waiting, next) else {
            return false;
        };
        if all.target != next.target || all.options != next.options {
            return false;
        }
        let mut joined = match std::mem::replace(answer, Answer::Silent) {
            Answer::Joined(joined) => joined,
            first => Box::new(Self {
                commands: VecDeque::from([(all.clone(), first)]),
                form: Form::OneByOne,
                replies: BytesMut::new(),
            }),
        };
        let is_joined = joined.commands.len() < CHAIN_STEPS_MAX
            && (joined.merge(&mut all.update, &next.update) || joined.chain(&mut all.update, &next.update));
        if is_joined {
            let next_answer = std::mem::replace(next_answer, Answer::Silent);
            joined.commands.push_back((next.clone(), next_answer));
        }
        *answer = match joined.form {
            Form::OneByOne => joined.commands.pop_front().expect("the first command").1,
            Form::Merged | Form::Chain => Answer::Joined(joined),
        };
        is_joined
    }

    fn merge(&mut self, all: &mut Update, next: &Update) -> bool {
        match self.form {
            Form::Merged => extend(all, next),
            Form::OneByOne
                if let Some(mut merged) = as_merged(all)
                    && extend(&mut merged, next) =>
            {
                *all = merged;
                self.form = Form::Merged;
                true
            }
            Form::OneByOne | Form::Chain => false,
        }
    }

    fn chain(&mut self, all: &mut Update, next: &Update) -> bool {
        if !all.may_chain(next) {
            return false;
        }
        let mut steps = match all {
            Update::Chain(Steps(steps)) => std::mem::take(steps),
            _ => self.updates().cloned().collect(),
        };
        steps.push(next.clone());
        let mut chain = Update::Chain(Steps(steps));
        let fits = chain.fits_chain();
        if let (false, Update::Chain(Steps(steps))) = (fits, &mut chain) {
            steps.pop();
        }
        if fits || self.form == Form::Chain {
            *all = chain;
            self.form = Form::Chain;
        }
        fits
    }

    fn updates(&self) -> impl DoubleEndedIterator<Item = &Update> {
        self.commands.iter().map(|(command, _)| &command.update)
    }

    /// Handles the outcome of the joined update, or of the command that runs alone.
    pub(crate) fn on(mut self: Box<Self>, outcome: Outcome, cx: &mut AnswerContext<'_>) -> Next {
        let outcomes = self.outcomes_of(outcome);
        if outcomes.is_empty() {
            self.form = Form::OneByOne;
        }
        for outcome in outcomes {
            let (command, answer) = self.commands.pop_front().expect("each outcome has its command");
            let mut own = AnswerContext {
                reply: Writer {
                    out: &mut self.replies,
                    protocol: cx.reply.protocol,
                },
                session: cx.session,
                host: cx.host,
                room: cx.room,
                over_budget: cx.over_budget,
            };
            // A command that runs alone may go on in parts.
            if let Next::Ask(part, answer) = answer.on(outcome, &mut own) {
                self.commands.push_front((command, answer));
                return Next::Ask(part, Answer::Joined(self));
            }
        }
        let Some((first, _)) = self.commands.front() else {
            cx.reply.out.extend_from_slice(&self.replies);
            return Next::Done;
        };
        let mut rest = first.clone();
        if self.form == Form::Chain {
            rest.update = Update::Chain(Steps(self.updates().cloned().collect()));
        }
        Next::Ask(Command::Update(rest), Answer::Joined(self))
    }

    /// The outcomes of the first commands. The others have not run.
    fn outcomes_of(&self, outcome: Outcome) -> Vec<Outcome> {
        let failure = match outcome {
            outcome if self.form == Form::OneByOne => return vec![outcome],
            Outcome::Updated(reply, answered) if let Some(replies) = self.replies_of(&reply) => {
                return Vec::from_iter(replies.into_iter().map(|reply| Outcome::Updated(reply, answered)));
            }
            Outcome::Failed(failure) if may_be_due_to_one(&failure, self.form) => return Vec::new(),
            Outcome::Failed(failure) => failure,
            _ => Failure {
                cause: Cause::Unavailable(MISFIT.into()),
                certainty: Certainty::Unknown,
            },
        };
        vec![Outcome::Failed(failure); self.commands.len()]
    }

    /// `None` if the reply does not fit the commands.
    fn replies_of(&self, reply: &UpdateReply) -> Option<Vec<UpdateReply>> {
        let count = self.commands.len();
        let is_of_increments = self.updates().all(Update::is_increment);
        match (self.form, reply) {
            (Form::Chain, UpdateReply::Chain(Steps(replies))) if replies.len() <= count => Some(replies.clone()),
            (Form::Merged, &UpdateReply::Integer(mut total)) if is_of_increments => {
                let mut replies = Vec::with_capacity(count);
                for update in self.updates().rev() {
                    replies.push(UpdateReply::Integer(total));
                    total = total.wrapping_sub(step_of(update));
                }
                replies.reverse();
                Some(replies)
            }
            (Form::Merged, UpdateReply::Value(Some(added))) if added.len() == count => Some(Vec::from_iter(
                added.iter().map(|added| UpdateReply::Integer(i64::from(*added != 0))),
            )),
            _ => None,
        }
    }
}

/// True if a single command may have caused the failure. A timeout is not retried command by command: the client would
/// hear nothing until the last had ended.
fn may_be_due_to_one(failure: &Failure, form: Form) -> bool {
    let is_of_one = match failure.cause {
        Cause::ValueTooLarge { .. } | Cause::KeyTooLarge { .. } | Cause::ResultTooLarge { .. } | Cause::NoMemory => {
            true
        }
        // An increment would overflow.
        Cause::BadRequest(_) => true,
        Cause::Deadline { .. } | Cause::Busy { .. } => false,
        // A step alone may suit the key's type, free space, need no damaged record, or count a fallback's answer.
        _ => form == Form::Chain,
    };
    is_of_one && failure.certainty == Certainty::NotApplied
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

/// By how much an update changes its counter.
fn step_of(update: &Update) -> i64 {
    match update {
        Update::Incr { by, .. } | Update::HashIncr { by, .. } => *by,
        _ => 0,
    }
}
