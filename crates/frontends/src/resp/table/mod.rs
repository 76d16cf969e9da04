//! What is known of each command: its name, arity, flags, keys and required grant (a user's right).
//! `commands/all.rs` lists the commands.

pub(crate) mod needs;
pub(crate) mod unsupported;
pub(crate) mod usage;

use torc_redis::{Spec, flags};

use crate::resp::table::needs::Needs;

/// Changes data.
pub(crate) const WRITE: u32 = flags::WRITE as u32;
/// Reads data.
pub(crate) const READ: u32 = flags::READ as u32;
/// Constant time.
pub(crate) const FAST: u32 = flags::FAST as u32;
/// Runs a script.
pub(crate) const SCRIPT: u32 = flags::SCRIPT as u32;
/// A data command: in a consistent bucket it goes into a *job*, a batch of commands for the bucket's leader.
pub(crate) const DATA: u32 = 1 << 8;
/// Inside a transaction the command goes into the job; outside, the connection runs it itself.
pub(crate) const IN_JOB: u32 = 1 << 9;
/// May block until another client writes.
pub(crate) const BLOCKING: u32 = 1 << 10;
/// Runs at once inside MULTI, instead of being queued.
pub(crate) const AT_ONCE: u32 = 1 << 11;
/// Not allowed inside MULTI.
pub(crate) const NO_MULTI: u32 = 1 << 12;
/// Starts only once all earlier commands of the connection are answered.
pub(crate) const IN_TURN: u32 = 1 << 13;
/// Allowed on a RESP2 connection that has subscriptions.
pub(crate) const SUBSCRIBED: u32 = 1 << 14;
/// COPY and FLUSHALL: the command may reach beyond its bucket, and then its handler runs it instead of a job.
pub(crate) const ACROSS: u32 = 1 << 16;

/// No command has this [number](CommandSpec::number) or a higher one.
pub(crate) const NUMBERS_END: usize = 320;

/// One row of the command table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandSpec {
    /// In lower case.
    pub name: &'static str,
    /// The command's index in the list of all commands.
    pub number: u16,
    /// Arguments including the name; negative: at least that many.
    pub arity: i8,
    /// The flags of this module, together with those of `torc_redis`.
    pub flags: u32,
    /// What a client of a secured node must have.
    pub needs: Needs,
    pub is_audited: bool,
    /// First key, last key (negative: from the end), step; zeros: none.
    pub keys: (i8, i8, i8),
    /// The command's group in Redis's documentation.
    pub group: &'static str,
    /// The one-line description for COMMAND DOCS.
    pub summary: &'static str,
}

impl CommandSpec {
    pub(crate) fn on_data(spec: &Spec) -> Self {
        Self {
            name: spec.name,
            number: 0,
            arity: spec.arity,
            flags: u32::from(spec.flags)
                | DATA
                | if matches!(spec.name, "copy" | "flushall") {
                    ACROSS
                } else {
                    0
                }
                | if spec.is_blocking() { BLOCKING } else { 0 },
            needs: Needs::of(spec.need),
            is_audited: false,
            keys: spec.keys,
            group: spec.group,
            summary: spec.summary,
        }
    }

    /// True if the arity allows this many words, including the name.
    pub(crate) fn takes(&self, words: usize) -> bool {
        let arity = usize::from(self.arity.unsigned_abs());
        if self.arity < 0 { words >= arity } else { words == arity }
    }

    /// True if the command is about the connection or the node, and not about data.
    pub(crate) fn is_own(&self) -> bool {
        !self.has(DATA) && self.keys == NONE
    }

    /// True if the command writes or may write, as a script or PUBLISH does.
    pub(crate) fn may_write(&self) -> bool {
        self.has(WRITE) || self.has(flags::MAY_WRITE.into())
    }

    /// True if the arguments may hold a secret key or a password, so that no other client may be shown them. Those of
    /// COMMAND may be any other command.
    pub(crate) fn may_hold_secret(&self) -> bool {
        self.needs == Needs::Nothing
            || matches!(
                self.name,
                "acl" | "command" | "config" | "migrate" | "module" | "sentinel"
            )
    }

    /// True if all the flags are set.
    pub(crate) fn has(&self, flags: u32) -> bool {
        self.flags & flags == flags
    }
}

/// The [`CommandSpec::keys`] of a command without keys.
pub(crate) const NONE: (i8, i8, i8) = (0, 0, 0);
