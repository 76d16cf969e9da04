//! Forms the *groups* of a transaction in an available bucket. In each *run* of its commands, those on the same key are
//! a group, which runs as one [program]. A command on several keys gives each group a *piece*, such as the `GET a` of
//! `MGET a b`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::base::limits::{PROGRAM_BYTES_MAX, STEP_RECORDS_MAX};
use torc_core::model::command::{Command, UpdateKey};
use torc_core::model::keyspace::{KeyKind, Position, Update, Want};
use torc_core::model::quorum::QuorumSize;
use torc_redis::Reply;

use crate::resp::answer::programs::RunningProgram;
use crate::resp::host::scope::Scope;
use crate::resp::program::{self, CodeReader, Effect, effect_of};
use crate::resp::table::CommandSpec;
use crate::resp::wire::args::{Args, OwnedArgs};

/// A group of so many commands stays well within a program's bound on work.
const SURE_MEMBERS_MAX: usize = 1 << 10;

/// What a command is to the groups of its transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    OnKey(Effect),
    /// For each key it does what the command `name` does, with so many words.
    OnKeys {
        effect: Effect,
        name: &'static str,
        words: usize,
    },
    /// It concerns no key, and runs after the groups.
    Aside,
    /// It ends the run.
    Divides,
}

impl Role {
    pub(crate) fn of(spec: &CommandSpec, args: Args<'_>) -> Self {
        if let Some(effect) = effect_of(spec.name, args) {
            return Self::OnKey(effect);
        }
        let (effect, name, words) = match spec.name {
            "mget" => (Effect::Reads, "get", 1),
            "mset" if !args.len().is_multiple_of(2) => (Effect::Sets, "set", 2),
            "del" | "unlink" => (Effect::Deletes, "del", 1),
            "exists" | "touch" => (Effect::Asks, "exists", 1),
            // These change how the next commands run or reply.
            "select" | "torc.use" | "torc.quorum" | "hello" | "auth" => return Self::Divides,
            _ if spec.is_own() => return Self::Aside,
            _ => return Self::Divides,
        };
        Self::OnKeys { effect, name, words }
    }

    pub(crate) fn effect(self) -> Option<Effect> {
        match self {
            Self::OnKey(effect) | Self::OnKeys { effect, .. } => Some(effect),
            Self::Aside | Self::Divides => None,
        }
    }

    /// The indexes of the keys on which it has its effect.
    pub(crate) fn keys(self, args: Args<'_>) -> impl ExactSizeIterator<Item = usize> + use<> {
        match self {
            Self::OnKey(_) => (1..2).step_by(1),
            Self::OnKeys { words, .. } => (1..args.len()).step_by(words),
            Self::Aside | Self::Divides => (1..1).step_by(1),
        }
    }
}

/// A command of a run.
#[derive(Debug)]
pub(crate) struct QueuedCommand {
    pub spec: &'static CommandSpec,
    pub role: Role,
    pub words: OwnedArgs,
    /// Its reply from a group, or those of its pieces, by the index of the key. Empty if it is to run alone.
    pub replies: BTreeMap<usize, Reply>,
}

/// A command of a group, or a piece of one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Member {
    /// The command's index in the run.
    pub command: usize,
    /// The key's index in the command.
    pub key: usize,
}

#[derive(Debug)]
pub(super) struct Group {
    pub members: Vec<Member>,
    /// `None` if the group is too large for a program, and fails.
    pub program: Option<RunningProgram>,
    /// Its commands can't run one by one: it has pieces, or resets a value that it has read, and so could lose another
    /// client's write.
    pub is_indivisible: bool,
    pub reads: bool,
    pub writes: bool,
    /// The request for the key's length, if the program is worth running only on a small key.
    pub sizing: Option<Command>,
}

/// The groups of a run in a bucket with the read quorum `r`. `None` if a group with pieces may turn out too large, so
/// that the commands on several keys must run alone.
pub(super) fn groups_of(commands: &[QueuedCommand], scope: Scope, r: QuorumSize) -> Option<Vec<Group>> {
    let mut by_key = BTreeMap::<Bytes, Vec<Member>>::new();
    for (command, queued) in commands.iter().enumerate() {
        let args = queued.words.args();
        for key in queued.role.keys(args) {
            by_key.entry(args.bytes(key)).or_default().push(Member { command, key });
        }
    }
    // A command that shares one of its keys runs in groups on all of them.
    let mut shares_key = vec![false; commands.len()];
    for members in by_key.values() {
        if members.iter().any(|member| member.command != members[0].command) {
            members.iter().for_each(|member| shares_key[member.command] = true);
        }
    }
    by_key.retain(|_, members| shares_key[members[0].command]);
    let mut groups = Vec::new();
    for (key, members) in by_key {
        let is_piece = |member: &Member| matches!(commands[member.command].role, Role::OnKeys { .. });
        let has_pieces = members.iter().any(is_piece);
        match group_of(key, members, commands, scope, r) {
            Formed::Sure(mut group) => {
                group.is_indivisible |= has_pieces;
                groups.push(group);
            }
            Formed::Unsure(_) | Formed::OneByOne if has_pieces => return None,
            Formed::Unsure(group) => groups.push(group),
            Formed::OneByOne => {}
        }
    }
    Some(groups)
}

/// How the commands on one key run.
enum Formed {
    /// As one, or not at all.
    Sure(Group),
    /// One by one, if the group turns out too large.
    Unsure(Group),
    OneByOne,
}

fn group_of(key: Bytes, members: Vec<Member>, commands: &[QueuedCommand], mut scope: Scope, r: QuorumSize) -> Formed {
    let named = Vec::from_iter(members.iter().map(|member| words_of(*member, commands)));
    let effects = Vec::from_iter(members.iter().filter_map(|it| commands[it.command].role.effect()));
    let mut group = Group {
        members,
        program: None,
        is_indivisible: true,
        reads: effects.iter().any(|effect| effect.reads()),
        writes: effects.iter().any(|effect| effect.writes()),
        sizing: None,
    };
    // A far too large group is not even looked at closely, since that would hold up the thread.
    let is_huge = named.iter().map(|(_, words)| words.weight()).sum::<usize>() > PROGRAM_BYTES_MAX
        || (named.iter()).any(|(_, words)| words.args().len() > CodeReader::WORDS_MAX);
    if is_huge {
        let after_read = effects.iter().skip_while(|effect| !effect.reads());
        let drains = after_read.skip(1).any(|effect| effect.resets());
        return if drains { Formed::Sure(group) } else { Formed::OneByOne };
    }
    let (program, drains) = program::of_transaction(named.iter().map(|(name, words)| (*name, words.args())));
    if program.fields.len() > STEP_RECORDS_MAX as usize {
        return if drains { Formed::Sure(group) } else { Formed::OneByOne };
    }
    // HLEN alone costs the same at any size, but in a program it reads all fields.
    let counted = named.iter().find_map(|(name, _)| match *name {
        "hlen" => Some(KeyKind::Hash),
        "scard" => Some(KeyKind::Set),
        _ => None,
    });
    let count = |kind| scope.view(key.clone(), Want::AllFields(Position::for_count(kind)));
    group.sizing = if program.drains { None } else { counted.map(count) };
    // Reads need no more replicas in a group than alone.
    if !group.writes {
        scope.options.write = scope.options.read.or(Some(r));
    }
    let is_sure = drains || (!program.reads_all && named.len() <= SURE_MEMBERS_MAX);
    group.is_indivisible = drains;
    group.program = Some(RunningProgram::new(UpdateKey {
        target: scope.target(key),
        update: Update::Program(Box::new(program)),
        options: scope.options,
    }));
    if is_sure {
        Formed::Sure(group)
    } else {
        Formed::Unsure(group)
    }
}

/// The name and the words of a member, as a command on one key.
fn words_of(member: Member, commands: &[QueuedCommand]) -> (&'static str, Cow<'_, OwnedArgs>) {
    let command = &commands[member.command];
    let Role::OnKeys { name, words, .. } = command.role else {
        return (command.spec.name, Cow::Borrowed(&command.words));
    };
    let mut piece = vec![name.as_bytes()];
    piece.extend((member.key..member.key + words).map(|index| command.words.args().at(index)));
    (name, Cow::Owned(OwnedArgs::of_words(&piece)))
}

impl QueuedCommand {
    /// Takes its reply, once all groups have run; `None` if it is to run alone.
    pub(crate) fn take_reply(&mut self) -> Option<Reply> {
        let mut replies = Vec::from_iter(std::mem::take(&mut self.replies).into_values());
        let (Role::OnKeys { effect, .. }, false) = (self.role, replies.is_empty()) else {
            return replies.pop();
        };
        // MGET takes a key of another type for absent.
        for reply in &mut replies {
            if matches!(reply, Reply::Error(line) if line.starts_with(b"WRONGTYPE")) {
                *reply = Reply::Nil;
            }
        }
        let number = |reply: &Reply| match reply {
            Reply::Integer(number) => *number,
            _ => 0,
        };
        let done = replies.iter().filter(|reply| !matches!(reply, Reply::Error(_))).count();
        Some(
            match (replies.iter().find(|it| matches!(it, Reply::Error(_))), effect) {
                (Some(Reply::Error(line)), _) if effect.writes() && done > 0 => {
                    let line = String::from_utf8_lossy(line);
                    let why = line.strip_prefix("UNKNOWN ").unwrap_or(&line);
                    Reply::error(format!("UNKNOWN {why}; {done} of {} keys were written", replies.len()))
                }
                (Some(error), _) => {
                    let is_unknown = |it: &&Reply| matches!(it, Reply::Error(line) if line.starts_with(b"UNKNOWN"));
                    replies.iter().find(is_unknown).unwrap_or(error).clone()
                }
                (None, Effect::Reads) => Reply::Array(replies),
                (None, Effect::Sets) => replies.swap_remove(0),
                (None, _) => Reply::Integer(replies.iter().map(number).sum()),
            },
        )
    }
}
