//! A transaction in a merging bucket. In each *run* of commands on one key each, those on the same key form a *group*,
//! which runs as one [program]. The commands outside the groups then run as in a pipeline.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use torc_core::base::limits::{PROGRAM_BYTES_MAX, STEP_RECORDS_MAX};
use torc_core::model::command::{Command, CommandBatch, UpdateKey};
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_redis::Reply;

use crate::resp::answer::programs::RunningProgram;
use crate::resp::host::scope::Scope;
use crate::resp::program::{self, CodeReader, Effect, effect_of};
use crate::resp::session::Session;
use crate::resp::table::CommandSpec;
use crate::resp::wire::args::OwnedArgs;
use crate::resp::wire::refused::of_failure;

/// So many groups run at a time. The memory for replies is checked in between.
const GROUPS_AT_ONCE: usize = 64;

/// A command of a run.
#[derive(Debug)]
pub(crate) struct QueuedCommand {
    pub spec: &'static CommandSpec,
    pub words: OwnedArgs,
    /// `None` until its group has run, and for good if it is to run alone.
    pub reply: Option<Reply>,
}

#[derive(Debug)]
struct Group {
    /// The indexes of its commands in the run.
    members: Vec<usize>,
    program: RunningProgram,
    /// It resets a value that it has read, so run one by one its commands could lose another client's write.
    drains: bool,
}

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
    pub(crate) fn new(commands: Vec<QueuedCommand>, scope: Scope, since_us: u64) -> Self {
        let mut by_key = BTreeMap::<Bytes, Vec<usize>>::new();
        for (index, command) in commands.iter().enumerate() {
            by_key.entry(command.words.args().bytes(1)).or_default().push(index);
        }
        let mut grouped = Self {
            commands,
            groups: VecDeque::new(),
            running: 0,
            reply_bytes: 0,
            since_us,
        };
        for (key, members) in by_key.into_iter().filter(|(_, members)| members.len() > 1) {
            grouped.add_group(key, members, scope);
        }
        grouped
    }

    fn add_group(&mut self, key: Bytes, members: Vec<usize>, scope: Scope) {
        let commands = members.iter().map(|&index| &self.commands[index]);
        let commands = commands.map(|command| (command.spec.name, command.words.args()));
        let mut effects = commands.clone().filter_map(|(name, args)| effect_of(name, args));
        if !effects.clone().any(Effect::writes) {
            return;
        }
        // A far too large group is not even looked at closely, since that would hold up the thread.
        let sizes = members.iter().map(|&index| &self.commands[index].words);
        let is_huge = sizes.clone().map(OwnedArgs::weight).sum::<usize>() > PROGRAM_BYTES_MAX
            || sizes.clone().any(|words| words.args().len() > CodeReader::WORDS_MAX);
        if is_huge {
            if effects.any(Effect::reads) && effects.any(Effect::resets) {
                self.fail(&members, &too_large());
            }
            return;
        }
        let (program, drains) = program::of_transaction(commands);
        // HLEN alone costs the same at any size, so only a drain is worth a read of all fields.
        if program.reads_all && !program.drains {
            return;
        }
        if program.fields.len() > STEP_RECORDS_MAX as usize {
            if drains {
                self.fail(&members, &too_large());
            }
            return;
        }
        let program = RunningProgram::new(UpdateKey {
            target: scope.target(key),
            update: Update::Program(Box::new(program)),
            options: scope.options,
        });
        self.groups.push_back(Group {
            members,
            program,
            drains,
        });
    }

    /// The request that runs the next groups; `None` once all have their outcomes. Without `has_room` for further
    /// replies, no further group runs as one.
    pub(crate) fn next(&mut self, has_room: bool) -> Option<Command> {
        while !has_room && let Some(group) = self.groups.pop_front() {
            self.on_failure(&group, &Failure::refused(Cause::NoMemory));
        }
        self.running = self.groups.len().min(GROUPS_AT_ONCE);
        let mut commands = Vec::from_iter(
            self.groups
                .iter()
                .take(self.running)
                .map(|group| group.program.command()),
        );
        match self.running {
            0 | 1 => commands.pop(),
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
            if let Outcome::Updated(reply, _) = &outcome {
                self.reply_bytes += reply.value_bytes();
            }
            match group.program.replies(outcome, group.members.len(), session) {
                None => self.groups.push_back(group),
                Some(Err(failure)) => self.on_failure(&group, &failure),
                Some(Ok(replies)) => {
                    for (&index, reply) in group.members.iter().zip(replies) {
                        self.commands[index].reply = Some(reply);
                    }
                }
            }
        }
    }

    /// The commands of a group that has done nothing run one by one, where each may still succeed. Those of a drain
    /// must not, and after a timeout the client would hear nothing until the last had timed out too.
    fn on_failure(&mut self, group: &Group, failure: &Failure) {
        let is_late = matches!(failure.cause, Cause::Deadline { .. } | Cause::Busy { .. });
        match failure.cause {
            Cause::ResultTooLarge { .. } if group.drains && failure.certainty == Certainty::NotApplied => {
                self.fail(&group.members, &too_large());
            }
            _ if group.drains || is_late || failure.certainty == Certainty::Unknown => {
                self.fail(&group.members, &of_failure(failure));
            }
            _ => {}
        }
    }

    fn fail(&mut self, members: &[usize], error: &str) {
        for &index in members {
            self.commands[index].reply = Some(Reply::error(error));
        }
    }
}

fn too_large() -> String {
    format!(
        "TOOLARGE the transaction resets what it reads of a key, so it must run as one update, and nothing was written \
         to that key. It may name {STEP_RECORDS_MAX} fields, read 4 MiB of them, and bring or return 8 MiB; work on \
         fewer fields at a time"
    )
}
