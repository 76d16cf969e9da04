//! A file or folder that a start needs, and that is not in its place as the store has left it.

use std::path::PathBuf;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Missing {
    pub path: PathBuf,
    pub prospect: Prospect,
}

/// What can be done about a missing file, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Prospect {
    /// The store has the contents, in an open file or in memory.
    Savable,
    /// The contents are gone, but they are records, which other replicas may have.
    Repairable,
    /// The contents are gone, and only this node had them.
    Lost,
}

impl Missing {
    pub(crate) fn savable(path: PathBuf) -> Self {
        let prospect = Prospect::Savable;
        Self { path, prospect }
    }
}
