//! The grant that each command needs at a secured node. `resp/access.rs` checks it.

/// What a row of the command table needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Needs {
    /// Even a stranger may.
    Nothing,
    /// A key, and no grant.
    Key,
    /// These three are about the connection's bucket.
    Read,
    Write,
    Manage,
    /// To read the bucket that it names.
    NamedBucket,
    /// The channel at word 1.
    Publish,
    /// Each of its channels.
    Subscribe,
    /// Each of its patterns.
    Patterns,
    Monitor,
    Admin,
}

impl Needs {
    pub(crate) fn of(need: torc_redis::Need) -> Self {
        match need {
            torc_redis::Need::Key => Self::Key,
            torc_redis::Need::Read => Self::Read,
            torc_redis::Need::Write => Self::Write,
            torc_redis::Need::Manage => Self::Manage,
            torc_redis::Need::Channel => Self::Publish,
        }
    }
}
