//! What the runner asks git about the working tree. Outside a repository there are no answers.

use std::path::Path;
use std::process::Command;

use crate::children;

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

/// A new repository with one commit, which ignores `target`.
#[cfg(test)]
pub fn repository() -> anyhow::Result<tempfile::TempDir> {
    let folder = tempfile::tempdir()?;
    git(folder.path(), "init --quiet")?;
    std::fs::write(folder.path().join(".gitignore"), "target\n")?;
    commit_all(folder.path())?;
    Ok(folder)
}

#[cfg(test)]
pub fn commit_all(root: &Path) -> anyhow::Result<()> {
    git(root, "add --all")?;
    let words = "-c user.name=a -c user.email=a@b -c commit.gpgsign=false commit --message a";
    git(root, words).map(drop)
}
