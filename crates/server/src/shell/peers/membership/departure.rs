//! Departure from the cluster. The file `DIR/removed` records how the membership ended, so the node never serves its
//! old data again.

use std::path::Path;
use std::process::ExitCode;

use crate::config::Config;
use crate::shell::peers::membership::remembered::replace_file;

const FILE: &str = "removed";

/// How a node ceased to be a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Departure {
    /// It has handed over all that it held.
    Left,
    /// The cluster gave it up.
    Removed,
}

impl Departure {
    /// What a data directory says.
    pub fn of(dir: &Path) -> Option<Self> {
        let text = std::fs::read_to_string(dir.join(FILE)).ok()?;
        Some(if text == Self::Left.line() {
            Self::Left
        } else {
            Self::Removed
        })
    }

    /// The directory is about to belong to a new member.
    pub(super) fn forget(dir: &Path) -> std::io::Result<()> {
        if Self::of(dir).is_some() {
            std::fs::remove_file(dir.join(FILE))?;
            std::fs::File::open(dir)?.sync_all()?;
        }
        Ok(())
    }

    /// Notes it in the directory, and tells the operator.
    ///
    /// # Errors
    /// The node was removed: why it ends, and what to do.
    pub fn tell(self, config: &Config) -> anyhow::Result<ExitCode> {
        if let Err(error) = replace_file(&config.dir, FILE, self.line()) {
            tracing::warn!(%error, "cannot note in the data directory that this node is no member");
        }
        let Config { name, cluster, .. } = config;
        let remedy = format!(
            "to join as a new member, empty {} and start the node with --join",
            config.dir.display()
        );
        match self {
            Self::Left => {
                crate::logging::last_words(format!(
                    "torc: node '{name}' has left cluster '{cluster}' and was removed from its members; {remedy}"
                ));
                Ok(ExitCode::SUCCESS)
            }
            Self::Removed => anyhow::bail!(
                "node '{name}' was removed from cluster '{cluster}': its data are out of date and could bring back \
                 what was deleted; {remedy}"
            ),
        }
    }

    fn line(self) -> &'static str {
        match self {
            Self::Left => "left\n",
            Self::Removed => "removed\n",
        }
    }
}
