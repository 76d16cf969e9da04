//! The files that a step's outcome depends on.
//!
//! The simulator's sources are derived from the manifests and the code, so that no list of crates can drift. A file too
//! many only makes steps run again; a file too few lets an outdated outcome count.

use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::Context;
use toml::{Table, Value};

use super::tree::Tree;

pub const SIMULATOR_FOLDER: &str = "crates/sim";
/// What configures every build. Some of these need not exist.
const BUILD_SETTINGS: [&str; 5] = [
    "Cargo.toml",
    "Cargo.lock",
    "rust-toolchain",
    "rust-toolchain.toml",
    ".cargo",
];
/// The files that give the simulator's steps their arguments.
const STEP_FILES: [&str; 5] = [
    "xtask/src/ci/aside.rs",
    "xtask/src/ci/builds.rs",
    "xtask/src/ci/test_steps.rs",
    "xtask/src/ci/simulation.rs",
    "xtask/src/simulator.rs",
];
/// Dev-dependencies count, because the step `raft` builds tests.
const DEPENDENCY_TABLES: [&str; 3] = ["dependencies", "dev-dependencies", "build-dependencies"];

/// What a step depends on, besides the compiler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Inputs {
    /// Every file.
    Tree,
    /// The files of [`simulator_sources`].
    Simulator,
    /// Every file outside the simulator's own folder. No program that is shipped depends on that.
    Product,
}

impl Inputs {
    pub const ALL: [Self; 3] = [Self::Tree, Self::Simulator, Self::Product];

    pub fn in_words(self) -> &'static str {
        match self {
            Self::Tree => "the whole tree",
            Self::Simulator => "the simulator's sources",
            Self::Product => "the tree without the simulator",
        }
    }
}

/// A choice of files, by paths that are relative to the root.
pub struct Sources {
    /// Files and folders.
    paths: Vec<PathBuf>,
    /// Folders within `paths` whose files count only if `paths` names them one by one.
    left_out: Vec<PathBuf>,
}

impl Sources {
    pub fn select(&self, tree: &Tree) -> Tree {
        let is_in = |file: &Path, paths: &[PathBuf]| paths.iter().any(|path| file.starts_with(path));
        let is_named = |file: &Path| self.paths.iter().any(|path| path == file);
        tree.filter(|file| is_named(file) || (is_in(file, &self.paths) && !is_in(file, &self.left_out)))
    }
}

/// The files that decide what the simulator does. Fails if they can't be told.
///
/// Files that are read at run time are not found, so they must lie in a crate's folder, as `mutant_seeds.txt` does.
pub fn simulator_sources(root: &Path, tree: &Tree) -> anyhow::Result<Sources> {
    let paths = crate_folders(root)?;
    // Integration tests are programs of their own, which none of the simulator's steps builds.
    let left_out = paths.iter().map(|folder| folder.join("tests")).collect();
    let mut sources = Sources { paths, left_out };
    for file in sources.select(tree).files() {
        if file.extension().is_some_and(|extension| extension == "rs") {
            sources.paths.extend(included_files(root, file)?);
        }
    }
    sources.paths.extend(BUILD_SETTINGS.map(PathBuf::from));
    sources.paths.extend(STEP_FILES.map(PathBuf::from));
    Ok(sources)
}

/// The folders of the simulator and of all crates in the tree that it depends on, directly or not.
fn crate_folders(root: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let workspace = manifest_in(root)?;
    let inherited = |name: &str| workspace.get("workspace")?.get("dependencies")?.get(name);
    let mut folders = Vec::new();
    let mut pending = vec![PathBuf::from(SIMULATOR_FOLDER)];
    while let Some(folder) = pending.pop() {
        if folders.contains(&folder) {
            continue;
        }
        let manifest = manifest_in(&root.join(&folder))?;
        for (name, details) in dependencies_of(&manifest) {
            if let Some(path) = path_of(details) {
                pending.push(normalize(&folder.join(path)));
            } else if let Some(path) = inherited(name).and_then(path_of) {
                pending.push(normalize(path));
            }
        }
        folders.push(folder);
    }
    Ok(folders)
}

fn manifest_in(folder: &Path) -> anyhow::Result<Table> {
    Ok(fs::read_to_string(folder.join("Cargo.toml"))?.parse::<Table>()?)
}

/// The name and the details of every dependency, those of single targets too.
fn dependencies_of(manifest: &Table) -> Vec<(&str, &Value)> {
    let mut scopes = vec![manifest];
    if let Some(targets) = manifest.get("target").and_then(Value::as_table) {
        scopes.extend(targets.values().filter_map(Value::as_table));
    }
    let mut dependencies = Vec::new();
    for scope in scopes {
        for table in DEPENDENCY_TABLES {
            if let Some(rows) = scope.get(table).and_then(Value::as_table) {
                dependencies.extend(rows.iter().map(|(name, details)| (name.as_str(), details)));
            }
        }
    }
    dependencies
}

fn path_of(dependency: &Value) -> Option<&Path> {
    dependency.get("path")?.as_str().map(Path::new)
}

/// The files that a source file takes in when it is compiled, in its tests too. Fails if a path is no plain literal.
fn included_files(root: &Path, file: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let code = fs::read_to_string(root.join(file))?;
    let mut included = Vec::new();
    for call in ["include!(", "include_str!(", "include_bytes!("] {
        for arguments in code.split(call).skip(1) {
            let literal = arguments.trim_start().strip_prefix('"');
            let (path, _) = literal
                .and_then(|rest| rest.split_once('"'))
                .with_context(|| format!("{} includes a file by a computed path", file.display()))?;
            included.push(normalize(&file.with_file_name("").join(path)));
        }
    }
    Ok(included)
}

/// Resolves `.` and `..`, which the paths of a tree don't have.
fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => {
                normal.pop();
            }
            name => normal.push(name),
        }
    }
    normal
}

/// A new repository whose simulator depends on `core`, whose tests depend on `redis`. The server is no source of it.
#[cfg(test)]
pub fn workspace() -> anyhow::Result<tempfile::TempDir> {
    let folder = super::tree::repository()?;
    for (path, text) in [
        ("Cargo.toml", "[workspace.dependencies]\ncore.path = 'crates/core'"),
        ("crates/sim/Cargo.toml", "[dependencies]\ncore.workspace = true"),
        ("crates/core/Cargo.toml", "[dev-dependencies]\nredis.path = '../redis'"),
        ("crates/core/lib.rs", r#"include_str!("../../docs/included.md");"#),
        ("crates/redis/Cargo.toml", ""),
        ("crates/server/Cargo.toml", "[dependencies]\ncore.workspace = true"),
        ("docs/included.md", ""),
    ] {
        let file = folder.path().join(path);
        fs::create_dir_all(file.with_file_name(""))?;
        fs::write(file, text)?;
    }
    Ok(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn the_real_simulator_has_the_core_and_its_steps_as_sources_and_not_the_server() -> anyhow::Result<()> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let tree = Tree::read(&root)?;
        let sources = simulator_sources(&root, &tree)?.select(&tree);
        let has = |path: &str| sources.files().any(|file| file.starts_with(path));
        for path in ["crates/core", "crates/txn", "Cargo.lock"]
            .into_iter()
            .chain(STEP_FILES)
        {
            assert!(has(path), "{path}");
        }
        assert!(!has("crates/server") && !has("crates/sim/tests") && !has("README.md"));
        Ok(())
    }
}
