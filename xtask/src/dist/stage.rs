//! Folders that become archives. Nothing of the builder gets in: no umask, account, clock or order of files.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use super::read;

/// Makes `folder` an empty one.
pub fn empty(folder: &Path) -> anyhow::Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder).with_context(|| format!("cannot empty {}", folder.display()))?;
    }
    Ok(fs::create_dir_all(folder)?)
}

pub fn write(to: &Path, bytes: impl AsRef<[u8]>) -> anyhow::Result<()> {
    make_parent(to)?;
    fs::write(to, bytes).with_context(|| format!("cannot write {}", to.display()))
}

/// Copies a file, or what a link leads to.
pub fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    make_parent(to)?;
    fs::copy(from, to).with_context(|| format!("cannot copy {}", from.display()))?;
    Ok(())
}

pub fn copy_folder(from: &Path, to: &Path) -> anyhow::Result<()> {
    for file in files(from)? {
        copy(&file, &to.join(file.strip_prefix(from)?))?;
    }
    Ok(())
}

/// All files below `folder`, sorted.
pub fn files(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| format!("cannot list {}", folder.display()))? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            found.extend(files(&entry.path())?);
        } else {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

/// Replaces a file by one whose name ends in `.gz`.
pub fn gzip(file: &Path) -> anyhow::Result<()> {
    read(Command::new("gzip").args(["--best", "--no-name"]).arg(file)).map(drop)
}

/// The modes 644 and 755, in the words of `chmod`.
pub const PUBLIC: &str = "u=rwX,go=rX,a-s";

/// Appends `names` of `folder` to `archive`, with this owner and mode.
pub fn tar(archive: &Path, folder: &Path, names: &[&str], owner: u32, mode: &str, date: &str) -> anyhow::Result<()> {
    let mut tar = Command::new("tar");
    tar.args(["--append", "--format=gnu", "--sort=name", "--numeric-owner"]);
    tar.args([format!("--owner={owner}"), format!("--group={owner}")]);
    tar.args([format!("--mode={mode}"), format!("--mtime=@{date}")]);
    read(
        tar.arg("--file")
            .arg(archive)
            .arg("--directory")
            .arg(folder)
            .args(names),
    )
    .map(drop)
}

fn make_parent(file: &Path) -> anyhow::Result<()> {
    Ok(fs::create_dir_all(file.parent().context("a file is in a folder")?)?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    #[ignore = "needs Linux: cargo xtask ci tests"]
    fn an_archive_shows_neither_the_umask_nor_the_order_in_which_files_were_made() {
        let archive = |names: [&str; 2], mode: u32| {
            let folder = tempfile::tempdir().expect("a temporary folder");
            for name in names {
                let file = folder.path().join("top").join(name);
                write(&file, name).expect("writable");
                fs::set_permissions(file, fs::Permissions::from_mode(mode)).expect("ours");
            }
            let archive = folder.path().join("a.tar");
            tar(&archive, folder.path(), &["top"], 0, PUBLIC, "1").expect("tar works");
            fs::read(archive).expect("it was written")
        };
        assert!(archive(["a", "b"], 0o600) == archive(["b", "a"], 0o664));
        assert!(archive(["a", "b"], 0o600) != archive(["a", "b"], 0o700));
    }
}
