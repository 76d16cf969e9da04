//! Why a task of a backup, a verification or a restore has failed. No earlier backup and no bucket has changed.

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The folder or S3 has refused, or gave no answer.
    #[error("{0}")]
    Target(String),
    /// A file is missing, or is not what was written.
    #[error("the file {name} {flaw}")]
    Damaged { name: String, flaw: String },
    /// A bucket had no quorum for as long as the task waits.
    #[error("{0}")]
    Unavailable(String),
    /// The leader of a consistent bucket failed to read a record for as long as the task waits.
    #[error("its leader can't read a record")]
    Unreadable,
    /// A bucket was dropped meanwhile.
    #[error("a bucket was dropped meanwhile")]
    Dropped,
    /// A consistent bucket's change feed, its log of recent writes, no longer has all changes since the backup.
    #[error(
        "the change feed no longer reaches back to the backup: it is kept for `feed_seconds`, and neither on a full \
         disk nor over a rescue"
    )]
    FeedExpired,
    /// The request can't be carried out. The text says what to do instead.
    #[error("{0}")]
    Refused(String),
}

impl Error {
    pub(crate) fn damaged(name: &str, flaw: impl Into<String>) -> Self {
        let name = name.into();
        let flaw = flaw.into();
        Self::Damaged { name, flaw }
    }
}

/// The error for a stored plan or task result that this release can't make sense of.
#[must_use]
pub fn unknown_job() -> Error {
    Error::Refused("the job was begun by another release of Torc; begin it again".into())
}
