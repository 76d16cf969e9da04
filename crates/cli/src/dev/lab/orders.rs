//! What the lab (`torc dev --lab`, a console for breaking nodes) has the supervisor do to a node's process.

use std::fs;

use anyhow::{Context, ensure};
use rustix::process::Signal;

use crate::dev::by_hand;
use crate::dev::process::Process;

/// What stays of a node's directory when its disk is wiped. On a real machine these are elsewhere.
const NOT_DATA: [&str; 3] = ["torc.toml", "log", "stderr"];

#[derive(Debug)]
pub(crate) enum Order {
    /// One more node.
    Add,
    /// Something for the node of this name.
    Node(String, Act),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Act {
    Kill,
    Start,
    Pause,
    Resume,
    /// Kills it, deletes its data, and starts it.
    Wipe,
}

impl Act {
    pub(crate) fn of(word: &str) -> Option<Self> {
        Some(match word {
            "kill" => Self::Kill,
            "start" => Self::Start,
            "pause" => Self::Pause,
            "resume" => Self::Resume,
            "wipe" => Self::Wipe,
            _ => return None,
        })
    }

    /// # Errors
    /// The process is not the supervisor's child, or the system refuses.
    pub(crate) async fn apply(self, process: &mut Process) -> anyhow::Result<()> {
        let name = process.plan.name.clone();
        ensure!(
            by_hand::holder(&process.plan.dir).is_none() || process.child.is_some(),
            "{name} was started by hand, and the lab touches only what it has started; stop it first"
        );
        match self {
            Self::Kill => process.kill().await?,
            Self::Pause | Self::Resume => {
                ensure!(process.child.is_some(), "{name} is not running");
                process.is_paused = self == Self::Pause;
                process.signal(if process.is_paused { Signal::STOP } else { Signal::CONT });
            }
            Self::Start if process.child.is_some() => {}
            Self::Start => *process = Process::start(process.plan.clone())?,
            Self::Wipe => {
                process.kill().await?;
                wipe(process).with_context(|| format!("cannot empty {}", process.plan.dir.display()))?;
                *process = Process::start(process.plan.clone())?;
            }
        }
        Ok(())
    }
}

fn wipe(process: &Process) -> std::io::Result<()> {
    for entry in fs::read_dir(&process.plan.dir)? {
        let entry = entry?;
        if NOT_DATA.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
