//! Departure from the cluster. The file `DIR/removed` records how the membership ended, so the node never serves its
//! old data again.

use std::path::Path;

use crate::files::durable::replace_file;

const FILE: &str = "removed";

/// How a node ceased to be a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Departure {
    /// The node left after handing over all its data.
    Left,
    /// The cluster removed the node as lost.
    Removed,
}

impl Departure {
    /// Reads the marker in a data directory; `None` if there is none.
    pub fn of(dir: &Path) -> Option<Self> {
        let text = std::fs::read_to_string(dir.join(FILE)).ok()?;
        Some(if text == Self::Left.line() {
            Self::Left
        } else {
            Self::Removed
        })
    }

    /// Deletes the marker, because the directory is about to belong to a new member.
    pub fn forget(dir: &Path) -> std::io::Result<()> {
        if Self::of(dir).is_some() {
            std::fs::remove_file(dir.join(FILE))?;
            std::fs::File::open(dir)?.sync_all()?;
        }
        Ok(())
    }

    /// Writes the marker into a data directory.
    pub fn record(self, dir: &Path) -> std::io::Result<()> {
        replace_file(dir, FILE, self.line())
    }

    fn line(self) -> &'static str {
        match self {
            Self::Left => "left\n",
            Self::Removed => "removed\n",
        }
    }
}
