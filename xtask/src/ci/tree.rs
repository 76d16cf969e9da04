//! The identity of the working tree: a hash of every file that git tracks or would add. Committing does not change it.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use anyhow::Context;

use crate::children;

/// The hash of each file, by its path.
#[derive(Debug, Clone, Hash)]
pub struct Tree(BTreeMap<String, u64>);

impl Tree {
    pub fn read(root: &Path) -> anyhow::Result<Self> {
        let mut files = BTreeMap::new();
        for path in git(root, "ls-files -z --cached --others --exclude-standard")?.split_terminator('\0') {
            match hash_of_file(&root.join(path)) {
                // Git still lists a deleted file until the deletion is staged.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                hash => drop(files.insert(path.to_owned(), hash.with_context(|| format!("cannot read {path}"))?)),
            }
        }
        Ok(Self(files))
    }

    pub fn filter(&self, is_kept: impl Fn(&Path) -> bool) -> Self {
        let mut files = self.0.clone();
        files.retain(|file, _| is_kept(Path::new(file)));
        Self(files)
    }

    pub fn files(&self) -> impl Iterator<Item = &Path> {
        self.0.keys().map(Path::new)
    }

    /// A file that differs between the two, or that only one has.
    pub fn difference<'a>(&'a self, other: &'a Self) -> Option<&'a String> {
        let mut paths = self.0.keys().chain(other.0.keys());
        paths.find(|path| self.0.get(*path) != other.0.get(*path))
    }
}

/// The commit that is checked out, if the working tree equals it.
pub fn clean_commit(root: &Path) -> Option<String> {
    let changes = git(root, "status --porcelain --untracked-files=normal").ok()?;
    if changes.is_empty() {
        git(root, "rev-parse HEAD").ok()
    } else {
        None
    }
}

/// How many commits lead to the one that is checked out.
pub fn commit_count(root: &Path) -> Option<u64> {
    git(root, "rev-list --count HEAD").ok()?.parse().ok()
}

fn git(root: &Path, words: &str) -> anyhow::Result<String> {
    let mut git = Command::new("git");
    // Without this flag, `git status` rewrites the index.
    children::said(git.current_dir(root).arg("--no-optional-locks").args(words.split(' ')))
}

/// Covers what git would store: the content and the executable bit, or the target of a symbolic link.
fn hash_of_file(path: &Path) -> io::Result<u64> {
    let metadata = path.symlink_metadata()?;
    if metadata.is_symlink() {
        return Ok(hash_of(&path.read_link()?));
    }
    if metadata.is_dir() {
        // Another repository inside this one.
        return Ok(0);
    }
    let is_executable = metadata.permissions().mode() & 0o100 != 0;
    Ok(hash_of(&(is_executable, std::fs::read(path)?)))
}

/// Another release of Rust may hash differently, which only makes the steps run again.
pub fn hash_of(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// A new repository without commits, which ignores `target`.
#[cfg(test)]
pub fn repository() -> anyhow::Result<tempfile::TempDir> {
    let folder = tempfile::tempdir()?;
    git(folder.path(), "init --quiet")?;
    std::fs::write(folder.path().join(".gitignore"), "target\n")?;
    Ok(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn only_content_decides_the_identity_and_the_index_is_left_alone() -> anyhow::Result<()> {
        let folder = repository()?;
        let root = folder.path();
        let file = folder.path().join("a");
        let id = || hash_of(&Tree::read(root).expect("it is readable"));
        let empty = id();
        std::fs::write(&file, "1")?;
        let untracked = id();
        assert_ne!(untracked, empty);
        git(root, "add --all")?;
        git(
            root,
            "-c user.name=a -c user.email=a@b -c commit.gpgsign=false commit --message a",
        )?;
        std::fs::write(root.join("target"), "ignored")?;
        let index = std::fs::read(root.join(".git/index"))?;
        assert_eq!(id(), untracked);
        assert!(clean_commit(root).is_some());
        std::fs::write(&file, "2")?;
        assert_ne!(id(), untracked);
        assert_eq!(clean_commit(root), None);
        std::fs::write(&file, "1")?;
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o755))?;
        assert_ne!(id(), untracked);
        std::fs::remove_file(&file)?;
        assert_eq!(id(), empty);
        assert_eq!(std::fs::read(root.join(".git/index"))?, index);
        Ok(())
    }
}
