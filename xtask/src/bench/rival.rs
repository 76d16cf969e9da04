//! The other stores that Torc is compared with, from conda-forge.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use clap::ValueEnum;

use crate::server::Durability;
use crate::{children, packages};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Rival {
    Valkey,
    Redis,
    Kvrocks,
}

impl Rival {
    /// Installs it if need be. One on the path is not taken: it may be years old.
    pub fn program(self, root: &Path) -> anyhow::Result<PathBuf> {
        let (name, version) = match self {
            Self::Valkey => ("valkey-server", "9.1"),
            Self::Redis => ("redis-server", "8.8"),
            Self::Kvrocks => ("kvrocks", "2.14"),
        };
        let program = format!("bin/{name}");
        Ok(packages::from_conda_forge(root, &format!("{name}={version}"), &program)?.join(program))
    }

    /// Its name and the version that it reports.
    pub fn version(self, root: &Path) -> anyhow::Result<String> {
        let said = children::said(Command::new(self.program(root)?).arg("--version"))?;
        let word = said.split(' ').find(|word| word.contains('.'));
        let word = word.with_context(|| format!("no version in `{said}`"))?;
        Ok(format!("{self:?} {}", word.trim_start_matches("v=")))
    }

    /// The arguments that give it this durability.
    pub fn settings(self, durability: Durability) -> Vec<String> {
        let settings: &[&str] = match (self, durability) {
            (Self::Kvrocks, Durability::Always) => &["--rocksdb.write_options.sync", "yes"],
            (Self::Kvrocks, Durability::EverySecond) => &["--rocksdb.write_options.sync", "no"],
            // No snapshots: the append-only file alone makes writes durable, as Torc's WAL does.
            _ => &["--save", "", "--appendonly", "yes", "--appendfsync", durability.redis()],
        };
        settings.iter().map(|&word| word.to_owned()).collect()
    }
}
