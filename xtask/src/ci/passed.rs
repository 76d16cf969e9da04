//! The steps that have passed on a commit, so that an interrupted `--all` can go on. Each has an empty file,
//! `target/ci/passed/COMMIT/STEP`. A tree with uncommitted changes has none.

use std::path::{Path, PathBuf};

use super::git;

pub struct Passed<'a> {
    root: &'a Path,
    /// The commit that the working tree equalled when the run began.
    pub commit: Option<String>,
}

impl<'a> Passed<'a> {
    pub fn open(root: &'a Path) -> Self {
        let commit = git::clean_commit(root);
        Self { root, commit }
    }

    pub fn has(&self, step: &str) -> bool {
        self.folder().is_some_and(|folder| folder.join(step).exists())
    }

    /// A step that ends on a changed tree does not count as passed, since it is unknown which files it saw.
    pub fn set(&self, step: &str, has_passed: bool) -> std::io::Result<()> {
        let Some(folder) = self.folder() else {
            return Ok(());
        };
        if has_passed && self.is_tree_unchanged() {
            std::fs::create_dir_all(&folder)?;
            std::fs::write(folder.join(step), "")?;
        } else if self.has(step) {
            std::fs::remove_file(folder.join(step))?;
        }
        Ok(())
    }

    pub fn is_tree_unchanged(&self) -> bool {
        git::clean_commit(self.root) == self.commit
    }

    fn folder(&self) -> Option<PathBuf> {
        Some(self.root.join("target/ci/passed").join(self.commit.as_ref()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn a_step_counts_as_passed_only_on_its_unchanged_commit_and_until_it_fails() -> anyhow::Result<()> {
        let folder = git::repository()?;
        let root = folder.path();
        let passed = Passed::open(root);
        for has_passed in [true, false, true] {
            passed.set("fmt", has_passed)?;
            assert_eq!(Passed::open(root).has("fmt"), has_passed);
        }
        std::fs::write(root.join("file"), "")?;
        passed.set("tidy", true)?;
        assert!(!passed.has("tidy") && !Passed::open(root).has("fmt"));
        git::commit_all(root)?;
        assert!(!passed.is_tree_unchanged() && !Passed::open(root).has("fmt"));
        Ok(())
    }
}
