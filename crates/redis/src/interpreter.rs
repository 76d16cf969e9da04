//! The interface to the script interpreter. This crate stores scripts and runs their commands; `torc-scripts` runs Lua.

use bytes::Bytes;

use crate::limits::FUNCTION_NAME_BYTES_MAX;
use crate::protocol::caller::Caller;
use crate::protocol::reply::Reply;

/// Starts scripts.
pub trait Interpreter {
    /// `None` if the system has no memory for one more script.
    fn start(&self, task: Task) -> Option<Box<dyn Script>>;
}

/// A script that is under way. It may be dropped at any stop.
pub trait Script {
    /// Runs until the next stop, and says about how many microseconds that took. `reply` answers [`Stop::Command`].
    fn advance(&mut self, reply: Option<Reply>) -> Slice;

    #[doc(hidden)]
    #[deprecated = "use `Script::advance`"]
    fn go_on(&mut self, reply: Option<Reply>) -> (Stop, usize) {
        let Slice { stop, work_us } = self.advance(reply);
        (stop, work_us)
    }
}

/// One uninterrupted run of a script.
#[derive(Debug)]
pub struct Slice {
    /// Why it has ended.
    pub stop: Stop,
    /// About how long it took, estimated from the script's steps.
    pub work_us: usize,
}

/// What to do with a text.
#[derive(Debug, Default)]
pub struct Task {
    /// How far to go.
    pub goal: Goal,
    /// Lua. A shebang is cut off, but its line break is kept.
    pub text: Bytes,
    /// The SHA-1 of the script, or the name of the function.
    pub name: Bytes,
    /// `KEYS`
    pub keys: Vec<Bytes>,
    /// `ARGV`
    pub arguments: Vec<Bytes>,
    /// For `math.random`.
    pub seed: u64,
    /// For `redis.acl_check_cmd`. `None` may do everything.
    pub caller: Option<Caller>,
}

/// How far a task goes.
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
    /// It has worked for a while.
    Pause,
    /// It calls this command, which has at least a name.
    Command(Vec<Bytes>),
    /// It must not go on again.
    End(End),
}

/// How a script has ended.
#[derive(Debug)]
pub enum End {
    /// Its writes count, even if the reply is an error.
    Returned(Reply),
    /// The end of [`Goal::Register`].
    Registered(Vec<Function>),
    /// It raised this error or met a limit. The code comes first.
    Failed(String),
}

/// A function of a library.
#[derive(Debug)]
pub struct Function {
    /// It has passed [`check_name`].
    pub name: Bytes,
    /// For FUNCTION LIST.
    pub description: Option<Bytes>,
    /// What it declares.
    pub flags: Flags,
}

/// What a script or function declares about itself. Only `no-writes` has an effect.
#[derive(Clone, Copy, Debug, Default)]
pub struct Flags(pub(crate) u8);

impl Flags {
    /// By their bits, which are stored.
    const NAMES: [&str; 5] = [
        "no-writes",
        "allow-oom",
        "allow-stale",
        "no-cluster",
        "allow-cross-slot-keys",
    ];

    /// With one more flag; `None` if there is no flag of this name.
    pub fn with(self, name: &[u8]) -> Option<Self> {
        let bit = Self::NAMES
            .iter()
            .position(|known| name.eq_ignore_ascii_case(known.as_bytes()))?;
        Some(Self(self.0 | 1 << bit))
    }

    pub(crate) fn is_read_only(self) -> bool {
        self.0 & 1 == 1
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
