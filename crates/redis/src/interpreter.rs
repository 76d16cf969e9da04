//! The interface to the script interpreter. This crate stores scripts and runs their commands; `torc-scripts` runs Lua.

use bytes::Bytes;
use torc_txn::Size;

use crate::limits::FUNCTION_NAME_BYTES_MAX;
use crate::protocol::caller::Caller;
use crate::protocol::channels::SubscriptionKind;
use crate::protocol::reply::Reply;

/// Starts scripts.
pub trait Interpreter {
    /// Prepares a script for this task; `None` if the system has no memory for one more.
    fn start(&self, task: Task) -> Option<Box<dyn Script>>;

    /// The node at which the scripts run. Without one, they can't call INFO or PUBSUB, and PUBLISH answers 0.
    fn node(&self) -> Option<&dyn NodeView> {
        None
    }
}

/// The commands that a script may call although they are not commands of its bucket. They need no grant.
pub const NODE_COMMANDS: [&str; 3] = ["info", "pubsub", "select"];

/// What a script may learn of the node that runs it.
pub trait NodeView {
    /// The text of INFO with these arguments, without the section `Keyspace`. `size` is that of the script's bucket.
    fn info(&self, sections: &[Bytes], size: Size) -> String;
    /// The channels or patterns that have subscribers at any node.
    fn subscribed(&self, kind: SubscriptionKind) -> Vec<Bytes>;
    /// How many subscribers a channel has at all nodes.
    fn subscribers(&self, kind: SubscriptionKind, name: &[u8]) -> usize;
    /// How many subscriptions at all nodes get a message on this channel. The work of matching is added to `steps`.
    fn receivers(&self, kind: SubscriptionKind, channel: &[u8], steps: &mut usize) -> usize;
    /// True if FLUSHALL in this database would have to empty or search others, which a script can't do.
    fn flushall_reaches_further(&self, database: Option<i64>) -> bool;
}

/// A running script. It may be dropped whenever it has stopped.
pub trait Script {
    /// Runs the script until its next stop. After [`Stop::Command`], `reply` must be that command's reply.
    fn advance(&mut self, reply: Option<Reply>) -> Slice;
}

/// One uninterrupted run of a script.
#[derive(Debug)]
pub struct Slice {
    /// Why the script has stopped.
    pub stop: Stop,
    /// About how long it took, estimated from the script's steps.
    pub work_us: usize,
}

/// A script or library, and what the interpreter is to do with it.
#[derive(Debug, Default)]
pub struct Task {
    pub goal: Goal,
    /// The Lua source. A shebang is cut off, but its line break is kept, so that line numbers stay right.
    pub text: Bytes,
    /// The SHA-1 of the script, or the name of the function.
    pub name: Bytes,
    /// `KEYS`
    pub keys: Vec<Bytes>,
    /// `ARGV`
    pub arguments: Vec<Bytes>,
    /// The seed of `math.random`.
    pub seed: u64,
    /// The rights that `redis.acl_check_cmd` reports. With `None`, everything is allowed.
    pub caller: Option<Caller>,
}

/// What a task does with its text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Goal {
    /// Compile a script.
    #[default]
    Check,
    /// Run a script.
    Eval,
    /// Find the functions of a library.
    Register,
    /// Call a function of a library.
    Call,
}

/// Why a script has stopped.
#[derive(Debug)]
pub enum Stop {
    /// The script has used up a slice of work, and its caller may let the node do other work before the next.
    Pause,
    /// The script calls this command, which has at least a name, and waits for the reply.
    Command(Vec<Bytes>),
    /// The script has ended, and must not be advanced again.
    End(End),
}

/// How a script has ended.
#[derive(Debug)]
pub enum End {
    /// The script has returned this reply. Its writes are kept, even if the reply is an error.
    Returned(Reply),
    /// The library has registered these functions. Only [`Goal::Register`] ends so.
    Registered(Vec<Function>),
    /// The script raised an error or met a limit. The text begins with an error code such as `ERR`.
    Failed(String),
}

/// A function of a library.
#[derive(Debug)]
pub struct Function {
    /// The name, which has passed [`check_name`].
    pub name: Bytes,
    /// The description that FUNCTION LIST shows.
    pub description: Option<Bytes>,
    /// The flags with which it was registered.
    pub flags: Flags,
}

/// What a script or function declares about itself. Only `no-writes` and `allow-oom` have an effect.
#[derive(Clone, Copy, Debug, Default)]
pub struct Flags(pub(crate) u8);

impl Flags {
    /// The names of the flags, from the lowest bit up. The bits are stored, so the order must not change.
    const NAMES: [&str; 5] = [
        "no-writes",
        "allow-oom",
        "allow-stale",
        "no-cluster",
        "allow-cross-slot-keys",
    ];

    /// These flags and the named one; `None` if there is no flag of this name.
    pub fn with(self, name: &[u8]) -> Option<Self> {
        let bit = Self::NAMES
            .iter()
            .position(|known| name.eq_ignore_ascii_case(known.as_bytes()))?;
        Some(Self(self.0 | 1 << bit))
    }

    pub(crate) fn is_read_only(self) -> bool {
        self.0 & 1 == 1
    }

    pub(crate) fn allows_oom(self) -> bool {
        self.0 & 2 == 2
    }

    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
        (0..)
            .zip(Self::NAMES)
            .filter_map(move |(bit, name)| (self.0 >> bit & 1 == 1).then_some(name))
    }
}

/// Says what is wrong with the name of a library or function, without an error code.
pub fn check_name(name: &[u8]) -> Result<(), String> {
    if name.len() > FUNCTION_NAME_BYTES_MAX {
        Err(format!(
            "the name of a library or function may have {FUNCTION_NAME_BYTES_MAX} bytes; use a shorter one"
        ))
    } else if name.is_empty() || !name.iter().all(|&byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        Err(
            "Library names can only contain letters, numbers, or underscores(_) and must be at least one character \
            long"
                .to_owned(),
        )
    } else {
        Ok(())
    }
}
