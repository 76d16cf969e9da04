//! What every part of the benchmarks is given: the options, the programs to measure and a folder for data.

use std::path::PathBuf;
use std::process::Command;

use super::measuring::load::{Disk, Generator};
use super::options::Options;
use super::rival::Rival;
use crate::children;
use crate::server::{self, Durability, Kind, Server};

/// How many keys both sides hold.
pub const KEYS: u64 = 100_000;

pub struct Bench {
    pub root: PathBuf,
    pub options: Options,
    pub program: PathBuf,
    /// An older `torc`.
    pub before: Option<PathBuf>,
    pub data: PathBuf,
    pub generator: Generator,
    pub pairs: usize,
}

impl Bench {
    /// The disk's rate, as `torc bench` measures it.
    pub fn disk(&self) -> anyhow::Result<Disk> {
        let server = Server::start(Kind::Torc, &self.program, &self.fresh("disk")?, Durability::Always)?;
        let generator = Generator {
            keys: 1,
            ..self.generator.clone()
        };
        generator.fill(&server)
    }

    /// The versions of Torc and of the rivals, which are installed if need be.
    pub fn versions(&self, rivals: &[Rival]) -> anyhow::Result<Vec<String>> {
        let torc = children::said(Command::new(&self.program).arg("--version"));
        let rivals = rivals.iter().map(|rival| rival.version(&self.root));
        std::iter::once(torc).chain(rivals).collect()
    }

    pub fn fresh(&self, name: &str) -> anyhow::Result<PathBuf> {
        server::emptied(self.data.join(name))
    }
}
