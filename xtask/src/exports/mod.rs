//! `cargo xtask exports`: the packaged crates still export every item that a release has exported, with its signature.
//!
//! It reads the sources, and so needs no build. Of the items that macros define it sees only the names.

mod parsing;
mod signature;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};

use crate::previous_release;
use signature::is_in_word;
use tree::{Exports, MADE_BY_MACRO, Tree};

/// The commit of the last release that was added, and then a line `PATH SIGNATURE` for each item.
const LIST: &str = "releases/exports";
/// The released items that can't be kept, each with its reason.
const EXEMPT: &str = "releases/exports-exempt.toml";

#[derive(clap::Args)]
pub struct Options {
    /// First add the items of the release that has this commit to releases/exports.
    #[arg(long, value_name = "COMMIT")]
    add: Option<String>,
}

pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    if let Some(commit) = &options.add {
        add(root, commit)?;
    }
    println!("exports: {}", check(root)?);
    Ok(())
}

pub fn check(root: &Path) -> anyhow::Result<String> {
    let list = fs::read_to_string(root.join(LIST)).context(LIST)?;
    let commit = previous_release::COMMIT;
    ensure!(
        list.starts_with(&commit[..7]),
        "{LIST} lacks the last release; run `cargo xtask exports --add {commit}`"
    );
    let released = parse(&list);
    let exempt = toml::from_str(&fs::read_to_string(root.join(EXEMPT)).context(EXEMPT)?)?;
    let problems = compare(&released, &exempt, &read_crates(root)?);
    ensure!(
        problems.is_empty(),
        "{}\nKeep each released item as a wrapper or a `pub use` in its crate's module `deprecated`.",
        problems.join("\n")
    );
    Ok(format!("{} released items, {} exempt", released.len(), exempt.len()))
}

/// Removes no path. Where two releases differ under one path, the one that is added later counts.
fn add(root: &Path, commit: &str) -> anyhow::Result<()> {
    let source = tempfile::tempdir()?;
    previous_release::unpack(root, commit, source.path())?;
    let mut items = parse(&fs::read_to_string(root.join(LIST)).context(LIST)?);
    items.extend(read_crates(source.path())?.signatures);
    let lines = items.iter().map(|(path, signature)| format!("{path} {signature}\n"));
    Ok(fs::write(
        root.join(LIST),
        format!("{commit}\n{}", String::from_iter(lines)),
    )?)
}

fn parse(list: &str) -> BTreeMap<String, String> {
    let items = list.lines().filter_map(|line| line.split_once(' '));
    items.map(|(path, signature)| (path.into(), signature.into())).collect()
}

fn read_crates(root: &Path) -> anyhow::Result<Exports> {
    let mut tree = Tree::default();
    for entry in fs::read_dir(root.join("crates"))? {
        let folder = entry?.path();
        let library = folder.join("src/lib.rs");
        if !library.exists() {
            continue;
        }
        let manifest: toml::Table = fs::read_to_string(folder.join("Cargo.toml"))?.parse()?;
        let package = &manifest["package"];
        if package.get("publish").and_then(toml::Value::as_bool) != Some(false) {
            let name = package["name"].as_str().context("a package has no name")?;
            parsing::read_file(&mut tree, &name.replace('-', "_"), &library, &folder.join("src"))?;
        }
    }
    Ok(tree.exports())
}

fn compare(released: &BTreeMap<String, String>, exempt: &BTreeMap<String, String>, now: &Exports) -> Vec<String> {
    let mut problems = BTreeMap::new();
    for (path, old) in released {
        let problem = match now.signatures.get(path) {
            Some(new) if fits(old, new, now) => continue,
            Some(new) => format!("{path} was `{old}`, and is `{new}`"),
            None if is_made_by_macro(path, now) => continue,
            None => format!("{path} is gone"),
        };
        problems.insert(path, problem);
    }
    for path in exempt.keys() {
        if problems.remove(path).is_none() {
            problems.insert(path, format!("{path} needs no exemption"));
        }
    }
    problems.into_values().collect()
}

/// True if code that was written for the old signature compiles with the new one.
fn fits(old: &str, new: &str, now: &Exports) -> bool {
    if old == new || old == MADE_BY_MACRO || new == MADE_BY_MACRO {
        return true;
    }
    let words = |text: &str| Vec::from_iter(text.split(|it| !is_in_word(it)).map(str::to_owned));
    if old.starts_with("trait") {
        return words(new).iter().all(|required| words(old).contains(required));
    }
    // A type may have a new name, if its old name is still exported.
    let mut pairs = words(old).into_iter().zip(words(new));
    old.replace(is_in_word, "") == new.replace(is_in_word, "")
        && pairs.all(|(old, new)| old == new || now.aliases.contains(&(old, new)))
}

/// True for a member of a type that a macro defines, if the macro or its call names that member.
fn is_made_by_macro(path: &str, now: &Exports) -> bool {
    let Some((parent, member)) = path.rsplit_once(['.', '+', ':']) else {
        return false;
    };
    let words = now.macro_words.get(parent.trim_end_matches(':'));
    words.is_some_and(|words| words.contains(member))
}
