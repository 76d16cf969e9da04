//! The outcomes of steps, kept between runs in `target/ci/outcomes/HASH.jsonl`. The hash is that of the step's inputs.
//!
//! A line is appended as soon as a step ends, so an interrupted run keeps what it has done. The last line of a step
//! counts. Once a step's inputs have changed under a run, its outcomes are not stored: it is unknown what it saw.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::bail;

use super::inputs::{Inputs, SIMULATOR_FOLDER, Sources, simulator_sources};
use super::outcome::Record;
use super::tree::{Tree, hash_of};
use crate::children;

pub struct History {
    root: PathBuf,
    /// The tree as it was when the run began.
    tree: Tree,
    /// The compiler's version when the run began.
    compiler: String,
    /// `None` if they can't be told, as with a broken manifest. The whole tree then stands in for them.
    simulator_sources: Option<Sources>,
    /// The first change that was seen in each set of inputs. It counts even if it is undone later.
    changes: BTreeMap<Inputs, String>,
}

impl History {
    pub fn open(root: &Path) -> anyhow::Result<Self> {
        let tree = Tree::read(root)?;
        Ok(Self {
            root: root.to_owned(),
            compiler: compiler_version(root)?,
            simulator_sources: simulator_sources(root, &tree).ok(),
            tree,
            changes: BTreeMap::new(),
        })
    }

    /// The records of earlier runs on the same inputs, each step's oldest first. A line that a crash has torn is left
    /// out.
    pub fn read(&self) -> Vec<Record> {
        let texts = Inputs::ALL.map(|inputs| std::fs::read_to_string(self.file(inputs)).unwrap_or_default());
        let lines = texts.iter().flat_map(|text| text.lines());
        let records = lines.filter_map(|line| serde_json::from_str(line).ok());
        records
            .map(|record| Record {
                is_earlier: true,
                ..record
            })
            .collect()
    }

    /// Stores nothing if these inputs have changed.
    pub fn append(&mut self, inputs: Inputs, record: &Record) -> anyhow::Result<()> {
        self.look_for_changes()?;
        if self.changes.contains_key(&inputs) {
            return Ok(());
        }
        std::fs::create_dir_all(self.folder())?;
        let mut file = File::options().create(true).append(true).open(self.file(inputs))?;
        // One write, since another run may append too. The leading newline ends a torn line.
        Ok(file.write_all(format!("\n{}", serde_json::to_string(record)?).as_bytes())?)
    }

    pub fn ensure_unchanged(&mut self, wanted: &[Inputs]) -> anyhow::Result<()> {
        self.look_for_changes()?;
        if let Some(what) = wanted.iter().find_map(|inputs| self.changes.get(inputs)) {
            bail!("{what} has changed during the run");
        }
        Ok(())
    }

    /// Forgets every outcome that counts for this tree.
    pub fn forget(&self) -> std::io::Result<()> {
        for inputs in Inputs::ALL {
            match std::fs::remove_file(self.file(inputs)) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed?,
            }
        }
        Ok(())
    }

    fn look_for_changes(&mut self) -> anyhow::Result<()> {
        let tree = Tree::read(&self.root)?;
        let compiler = compiler_version(&self.root)?;
        for inputs in Inputs::ALL {
            let then = self.select(inputs, &self.tree);
            let now = self.select(inputs, &tree);
            let change = if compiler == self.compiler {
                then.difference(&now).cloned()
            } else {
                Some("the compiler".to_owned())
            };
            if let Some(what) = change
                && let Entry::Vacant(entry) = self.changes.entry(inputs)
            {
                let words = inputs.in_words();
                println!("== {what} has changed: steps that depend on {words} are no longer remembered");
                entry.insert(what);
            }
        }
        Ok(())
    }

    /// The files of `tree` that are among these inputs.
    fn select(&self, inputs: Inputs, tree: &Tree) -> Tree {
        match (inputs, &self.simulator_sources) {
            (Inputs::Simulator, Some(sources)) => sources.select(tree),
            (Inputs::Product, _) => tree.filter(|file| !file.starts_with(SIMULATOR_FOLDER)),
            (Inputs::Simulator, None) | (Inputs::Tree, _) => tree.clone(),
        }
    }

    fn folder(&self) -> PathBuf {
        self.root.join("target/ci/outcomes")
    }

    fn file(&self, inputs: Inputs) -> PathBuf {
        let hash = hash_of(&(inputs, &self.compiler, self.select(inputs, &self.tree)));
        self.folder().join(format!("{hash:016x}.jsonl"))
    }
}

fn compiler_version(root: &Path) -> anyhow::Result<String> {
    let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    children::said(rustc.current_dir(root).args(["--version", "--verbose"]))
}
