//! Copies the manual's pages, and all that they link to, into the folder that mdBook reads.
//!
//! A linked source file is copied as `PATH.txt`, which a browser shows instead of downloading it. A link to a folder
//! leads to its README.md, or else to a list of its files.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;

use crate::tidy::Source;
use crate::tidy::documents::{links, resolve};

/// Files that a browser shows as they are.
const SHOWN_AS_THEY_ARE: [&str; 4] = [".png", ".svg", ".jpg", ".json"];

/// Returns the pages: README.md, ARCHITECTURE.md, those of `docs/`, and any other that one of them leads to.
pub fn stage<'a>(root: &Path, tree: &'a [Source], folder: &Path) -> anyhow::Result<Vec<&'a Source>> {
    let is_manual = |path: &str| path.starts_with("docs/") || ["README.md", "ARCHITECTURE.md"].contains(&path);
    let mut open = Vec::from_iter(tree.iter().filter(|file| file.is_markdown() && is_manual(&file.path)));
    let mut pages = Vec::new();
    let mut seen = BTreeSet::new();
    while let Some(page) = open.pop() {
        if !seen.insert(&page.path) {
            continue;
        }
        let mut lines = Vec::from_iter(page.text.lines().map(str::to_owned));
        for (line, target) in links(&page.text) {
            let file = target.split('#').next().unwrap_or_default();
            if file.is_empty() || file.contains(':') {
                continue;
            }
            let dead = || format!("{}:{line}: the link `{target}` leads to no file", page.path);
            let path = resolve(page.folder(), file).with_context(dead)?;
            let readme = format!("{path}/README.md");
            let found = tree.iter().find(|other| other.path == path || other.path == readme);
            let suffix = match found {
                Some(other) if other.is_markdown() => {
                    open.push(other);
                    &other.path[path.len()..]
                }
                Some(_) => copy(root, &path, folder)?,
                None => {
                    let list = files_below(tree, &path).with_context(dead)?;
                    write(&folder.join(&path).join("files.txt"), list.as_bytes())?;
                    "/files.txt"
                }
            };
            if !suffix.is_empty() {
                let staged = format!("]({}{suffix})", file.trim_end_matches('/'));
                lines[line - 1] = lines[line - 1].replace(&format!("]({target})"), &staged);
            }
        }
        write(&folder.join(&page.path), (lines.join("\n") + "\n").as_bytes())?;
        pages.push(page);
    }
    Ok(pages)
}

/// Copies a file, and returns the suffix that was added to its name.
fn copy(root: &Path, path: &str, folder: &Path) -> anyhow::Result<&'static str> {
    let is_shown = SHOWN_AS_THEY_ARE.iter().any(|ending| path.ends_with(ending));
    let suffix = if is_shown { "" } else { ".txt" };
    write(
        &folder.join(format!("{path}{suffix}")),
        &std::fs::read(root.join(path))?,
    )?;
    Ok(suffix)
}

/// A line for each file below a folder; `None` if there is no such folder.
fn files_below(tree: &[Source], folder: &str) -> Option<String> {
    let files = tree.iter().filter(|file| Path::new(&file.path).starts_with(folder));
    let list: String = files.flat_map(|file| [file.path.as_str(), "\n"]).collect();
    (!list.is_empty()).then_some(list)
}

fn write(file: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    std::fs::create_dir_all(file.parent().context("a file has a folder")?)?;
    Ok(std::fs::write(file, bytes)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_a_page_links_to_comes_along() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let root = folder.path();
        let staged = folder.path().join("staged");
        write(&root.join("src/a.rs"), b"code")?;
        let tree = [
            Source::new(
                "docs/a.md",
                "[a](../src/a.rs#L3) [b](../src/) [c](../releases) [d](#d)\n",
            ),
            Source::new("releases/README.md", ""),
            Source::new("src/a.rs", "code"),
            Source::new("unlinked.md", ""),
        ];
        assert_eq!(stage(root, &tree, &staged)?.len(), 2);
        let read = |path: &str| std::fs::read_to_string(staged.join(path));
        let expected = "[a](../src/a.rs.txt) [b](../src/files.txt) [c](../releases/README.md) [d](#d)\n";
        assert_eq!(read("docs/a.md")?, expected);
        assert_eq!([read("src/a.rs.txt")?, read("src/files.txt")?], ["code", "src/a.rs\n"]);
        assert!(stage(root, &tree[..2], &staged).is_err());
        Ok(())
    }
}
