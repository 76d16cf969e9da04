//! The description of one command: its arity, flags, key positions, required grant and handler.

use std::pin::Pin;

use bytes::Bytes;

use crate::execution::flags::{MAY_WRITE, NO_DATA, READ, WRITE};
use crate::execution::tx::Tx;
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;

// The usual values of `Spec::keys`.
pub(crate) const NONE: (i8, i8, i8) = (0, 0, 0);
pub(crate) const ONE: (i8, i8, i8) = (1, 1, 1);
pub(crate) const SECOND: (i8, i8, i8) = (2, 2, 1);
pub(crate) const TWO: (i8, i8, i8) = (1, 2, 1);
pub(crate) const ALL: (i8, i8, i8) = (1, -1, 1);
pub(crate) const PAIRS: (i8, i8, i8) = (1, -1, 2);

type Handler = for<'a> fn(&'a Tx, &'a [Bytes]) -> Pin<Box<dyn Future<Output = Result<Reply>> + 'a>>;
/// Reads from the words of a blocking command how many milliseconds it may wait.
type Wait = fn(&[Bytes]) -> Option<u64>;

/// What a client of a secured node needs for a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// The client must be authenticated with an access key, but needs no grant.
    Key,
    /// This and the next two are grants for the bucket.
    Read,
    Write,
    Manage,
    /// A grant for the channel that the first argument names.
    Channel,
}

impl Need {
    /// The need that follows from a command's flags. A row of the table whose flags imply none does not compile.
    pub(crate) const fn of(flags: u8) -> Self {
        if flags & (WRITE | MAY_WRITE) != 0 {
            Self::Write
        } else if flags & READ != 0 {
            Self::Read
        } else {
            assert!(
                flags & NO_DATA != 0,
                "a command says whether it reads, writes, or neither"
            );
            Self::Key
        }
    }
}

/// One row of the command table.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    /// In lower case.
    pub name: &'static str,
    /// The number of words, including the name. A negative arity means at least that many.
    pub arity: i8,
    /// See [`crate::flags`].
    pub flags: u8,
    pub need: Need,
    /// The positions of the first key and the last (negative: from the end), and the step between keys. All are zero if
    /// no key has a fixed position.
    pub keys: (i8, i8, i8),
    /// The command's group in Redis's documentation, such as `string`.
    pub group: &'static str,
    /// What the command does, in one line.
    pub summary: &'static str,
    pub(crate) handler: Handler,
    pub(crate) wait: Option<Wait>,
}

/// A row of the table. The handler is an `async fn(&Tx, &[Bytes]) -> Result<Reply>`. It gets what follows the summary
/// as further arguments.
macro_rules! spec {
    ($name:expr, $arity:expr, $flags:expr, $keys:expr, $group:expr, $run:expr,
        $summary:expr $(, $more:expr)* $(,)?) => {
        $crate::execution::spec::Spec {
            name: $name,
            arity: $arity,
            flags: $flags,
            need: const { $crate::execution::spec::Need::of($flags) },
            keys: $keys,
            group: $group,
            summary: $summary,
            handler: |tx, words| Box::pin($run(tx, words $(, $more)*)),
            wait: None,
        }
    };
}
pub(crate) use spec;

impl Spec {
    /// True if the command may have this many words, including its name.
    pub fn takes(&self, words: usize) -> bool {
        let arity = usize::from(self.arity.unsigned_abs());
        if self.arity < 0 { words >= arity } else { words == arity }
    }

    /// True if all the flags are set.
    pub fn has(&self, flags: u8) -> bool {
        self.flags & flags == flags
    }

    /// True if the command may have an effect, and so must not run twice.
    pub fn may_write(&self) -> bool {
        self.flags & (WRITE | MAY_WRITE) != 0
    }

    /// True if some form of the command can block.
    pub fn is_blocking(&self) -> bool {
        self.wait.is_some()
    }

    /// For a command that needs something other than its flags say.
    pub(crate) const fn needing(self, need: Need) -> Self {
        Self { need, ..self }
    }

    pub(crate) const fn blocking(self, wait: Wait) -> Self {
        Self {
            wait: Some(wait),
            ..self
        }
    }
}
