//! What every part of the benchmarks is given: the options, the program to measure and a folder for data.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use super::measuring::load::Generator;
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
    pub data: PathBuf,
}

impl Bench {
    /// Finds or builds the program, and makes the folder for data.
    pub fn prepare(root: &Path, options: &Options) -> anyhow::Result<Self> {
        let program = match &options.program {
            Some(program) => program.canonicalize().with_context(|| program.display().to_string())?,
            None => server::build(root)?,
        };
        let data = options.dir.clone().unwrap_or_else(|| root.join("target/bench"));
        std::fs::create_dir_all(&data).with_context(|| format!("cannot make {}", data.display()))?;
        Ok(Self {
            root: root.to_owned(),
            options: options.clone(),
            program,
            data,
        })
    }

    /// Prints what all figures depend on. Fails if the folder for data is in memory.
    pub fn print_machine(&self) -> anyhow::Result<()> {
        let server = Server::start(Kind::Torc, &self.program, &self.fresh("disk")?, Durability::Always)?;
        let disk = self.generator(1).measure_disk(&server, &self.data)?;
        println!(
            "Servers and load generators share {} processors. The disk has {}, and does {:.0} syncs a second.",
            std::thread::available_parallelism()?,
            disk.file_system,
            disk.fdatasync_per_second
        );
        Ok(())
    }

    /// `torc bench` on this many keys, with values of 100 bytes.
    pub fn generator(&self, keys: u64) -> Generator {
        Generator {
            program: self.program.clone(),
            keys,
            value_bytes: 100,
        }
    }

    /// The versions of Torc and of the rivals, which are installed if need be.
    pub fn versions(&self, rivals: &[Rival]) -> anyhow::Result<String> {
        let mut versions = vec![children::said(Command::new(&self.program).arg("--version"))?];
        for rival in rivals {
            versions.push(rival.version(&self.root)?);
        }
        Ok(versions.join(", "))
    }

    pub fn fresh(&self, name: &str) -> anyhow::Result<PathBuf> {
        server::emptied(self.data.join(name))
    }
}
