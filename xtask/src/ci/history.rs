//! The outcomes of steps on one tree, kept between runs in `target/ci/outcomes/TREE.jsonl`.
//!
//! A line is appended as soon as a step ends, so an interrupted run keeps what it has done. The last line of a step
//! counts. Once the tree has changed under a run, nothing more is stored: it is unknown which tree those steps saw.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::bail;

use super::outcome::Record;
use super::tree::Tree;

pub struct History {
    root: PathBuf,
    /// The tree as it was when the run began.
    tree: Tree,
}

impl History {
    pub fn open(root: &Path) -> anyhow::Result<Self> {
        Ok(Self {
            root: root.to_owned(),
            tree: Tree::read(root)?,
        })
    }

    /// The records of earlier runs, oldest first. A line that a crash has torn is left out.
    pub fn read(&self) -> Vec<Record> {
        let text = std::fs::read_to_string(self.file()).unwrap_or_default();
        let records = text.lines().filter_map(|line| serde_json::from_str(line).ok());
        records
            .map(|record| Record {
                is_earlier: true,
                ..record
            })
            .collect()
    }

    /// Fails, and stores nothing, if the tree has changed.
    pub fn append(&self, record: &Record) -> anyhow::Result<()> {
        self.ensure_unchanged()?;
        std::fs::create_dir_all(self.folder())?;
        let mut file = File::options().create(true).append(true).open(self.file())?;
        // One write, since another run may append too. The leading newline ends a torn line.
        Ok(file.write_all(format!("\n{}", serde_json::to_string(record)?).as_bytes())?)
    }

    pub fn ensure_unchanged(&self) -> anyhow::Result<()> {
        if let Some(path) = self.tree.difference(&Tree::read(&self.root)?) {
            bail!("{path} has changed during the run");
        }
        Ok(())
    }

    pub fn forget(&self) -> std::io::Result<()> {
        match std::fs::remove_file(self.file()) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn folder(&self) -> PathBuf {
        self.root.join("target/ci/outcomes")
    }

    fn file(&self) -> PathBuf {
        self.folder().join(self.tree.id()).with_extension("jsonl")
    }
}
