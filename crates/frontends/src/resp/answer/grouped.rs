//! Runs the [groups](super::grouping) of a transaction in an available bucket. The commands outside the groups then run
//! as in a pipeline.

use std::collections::VecDeque;

use torc_core::base::limits::{BATCH_ITEMS_MAX, STEP_RECORDS_MAX};
use torc_core::model::command::{Command, CommandBatch};
use torc_core::model::keyspace::KeyView;
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_redis::Reply;

use crate::resp::answer::grouping::{Group, QueuedCommand, groups_of};
use crate::resp::answer::programs::RunningProgram;
use crate::resp::host::scope::Scope;
use crate::resp::session::Session;
use crate::resp::wire::refused::of_failure;

/// So many groups that read run at a time. The memory for replies is checked in between.
const READING_GROUPS_MAX: usize = 64;

#[derive(Debug)]
pub(crate) struct Grouped {
    pub commands: Vec<QueuedCommand>,
    /// The groups without an outcome. The first `running` of them are under way.
    groups: VecDeque<Group>,
    running: usize,
    /// The bytes of the replies so far.
    pub reply_bytes: usize,
    pub since_us: u64,
}

impl Grouped {
    /// The groups of a run in a bucket with the read quorum `r`.
    ///
    /// # Errors
    /// The commands, if those on several keys must run alone.
    pub(crate) fn new(
        commands: Vec<QueuedCommand>,
        scope: Scope,
        r: QuorumSize,
        since_us: u64,
    ) -> Result<Self, Vec<QueuedCommand>> {
        let Some(groups) = groups_of(&commands, scope, r) else {
            return Err(commands);
        };
        let mut grouped = Self {
            commands,
            groups: VecDeque::new(),
            running: 0,
            reply_bytes: 0,
            since_us,
        };
        for group in groups {
            match group.program {
                Some(_) => grouped.groups.push_back(group),
                None => grouped.fail(&group, &too_large()),
            }
        }
        Ok(grouped)
    }

    /// The request that runs the next groups; `None` once all have their outcomes. Without `has_room` for further
    /// replies, no further group runs as one.
    pub(crate) fn next(&mut self, has_room: bool) -> Option<Command> {
        while !has_room && let Some(group) = self.groups.pop_front() {
            self.on_failure(&group, &Failure::refused(Cause::NoMemory));
        }
        let mut commands = Vec::new();
        let mut reading = 0;
        for group in self.groups.iter().take(BATCH_ITEMS_MAX) {
            reading += usize::from(group.reads);
            if reading > READING_GROUPS_MAX {
                break;
            }
            let program = || group.program.as_ref().map(RunningProgram::command);
            commands.extend(group.sizing.clone().or_else(program));
        }
        self.running = commands.len();
        match commands[..] {
            [] | [Command::Update(_)] => commands.pop(),
            _ => Some(Command::Batch(CommandBatch { commands })),
        }
    }

    /// Handles the outcome of the last request.
    pub(crate) fn on(&mut self, outcome: Outcome, session: &mut Session) {
        let outcomes = match outcome {
            Outcome::Batch(outcomes) if outcomes.len() == self.running => outcomes,
            of_all => vec![of_all; self.running],
        };
        for outcome in outcomes {
            let mut group = self.groups.pop_front().expect("each outcome has its group");
            if group.sizing.take().is_none() {
                self.on_program(group, outcome, session);
            } else if !is_of_large_key(&outcome) {
                self.groups.push_back(group);
            }
        }
    }

    fn on_program(&mut self, mut group: Group, outcome: Outcome, session: &mut Session) {
        if let Outcome::Updated(reply, _) = &outcome {
            self.reply_bytes += reply.value_bytes();
        }
        let written_at = session.last_written_at;
        let program = group.program.as_mut().expect("only groups with a program run");
        let replies = program.replies(outcome, group.members.len(), session);
        if !group.writes {
            session.last_written_at = written_at;
        }
        match replies {
            None => self.groups.push_back(group),
            Some(Err(failure)) => self.on_failure(&group, &failure),
            Some(Ok(replies)) => {
                for (member, reply) in group.members.iter().zip(replies) {
                    self.commands[member.command].replies.insert(member.key, reply);
                }
            }
        }
    }

    /// All commands of a group fail with it, unless it is only too large. Then they run one by one, if they may.
    fn on_failure(&mut self, group: &Group, failure: &Failure) {
        let is_refused = failure.certainty == Certainty::NotApplied;
        match failure.cause {
            Cause::ResultTooLarge { .. } | Cause::BadRequest(_) | Cause::NoMemory
                if is_refused && !group.is_indivisible => {}
            Cause::ResultTooLarge { .. } if is_refused => self.fail(group, &too_large()),
            _ => self.fail(group, &of_failure(failure)),
        }
    }

    fn fail(&mut self, group: &Group, error: &str) {
        for member in &group.members {
            let replies = &mut self.commands[member.command].replies;
            replies.insert(member.key, Reply::error(error));
        }
    }
}

/// True if the outcome of a count shows more fields than one step reads.
fn is_of_large_key(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Keys(page) => page.counted > u64::from(STEP_RECORDS_MAX),
        Outcome::View(view, _) => matches!(
            **view,
            KeyView::Hash { next: Some(_), .. } | KeyView::Set { next: Some(_), .. }
        ),
        _ => false,
    }
}

fn too_large() -> String {
    format!(
        "TOOLARGE the transaction resets what it reads of a key, so it must run as one update, and nothing was written \
         to that key. It may name {STEP_RECORDS_MAX} fields, read 4 MiB of them, and bring or return 8 MiB; work on \
         fewer fields at a time"
    )
}
