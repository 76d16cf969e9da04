//! What a store tells of files that another program has deleted, renamed, replaced or cut while it was open.

use std::fmt;
use std::path::PathBuf;
use std::time::Instant;

/// The last time that files were missing which a start needs.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct MissingFiles {
    /// The file or folder that is the worst off.
    pub example: PathBuf,
    pub count: usize,
    /// When they were last seen to be missing.
    pub seen_at: Instant,
    pub state: FilesState,
}

/// What has become of missing files. Only in the state `Saved` could the store be opened again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FilesState {
    /// The files are being put back. Commits wait.
    Saving,
    /// All files are back, or are not needed any more.
    Saved,
    /// The files can't be put back, for this reason. The store keeps trying, and writes nothing.
    Unsaved(String),
    /// Records are gone, and were reported as corrupt. Clients' values are refused until they are repaired.
    AwaitingRepair,
    /// A part of the log or of the node's metadata is gone. The store writes nothing.
    Lost,
}

impl fmt::Display for MissingFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let example = self.example.display();
        match self.count {
            0 | 1 => write!(f, "{example} was")?,
            count => write!(f, "{example} and {} more of the store's files were", count - 1)?,
        }
        f.write_str(" deleted, moved or changed while the node ran; ")?;
        let why = match &self.state {
            FilesState::Saved => return f.write_str("all that a start needs is saved"),
            FilesState::Saving => "writes wait until the files are saved",
            FilesState::Unsaved(why) => &format!("nothing is written while the files can't be saved: {why}"),
            FilesState::AwaitingRepair => {
                "values are refused until other replicas have replaced what is gone; if that lasts, use `--rebuild`"
            }
            FilesState::Lost => "nothing is written: the contents are gone, so it needs `--rebuild` or a backup",
        };
        write!(f, "the node could not start again, and {why}")
    }
}
