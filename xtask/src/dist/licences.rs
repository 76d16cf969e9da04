//! The licences of the crates in `torc` and `torc-migrate`, which must travel with the programs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;
use std::process::Command;

use anyhow::Context;
use serde_json::Value;

use super::{read, stage};
use crate::children::cargo;

/// Where packages have the text, below their prefix.
pub const PATH: &str = "share/doc/torc/third-party-licences.txt";

const INTRODUCTION: &str = "Torc's programs contain Rust's standard library (MIT OR Apache-2.0, by the Rust Project \
                            Developers) and these crates.\nThe texts of their licences follow the list.\n\n";

/// A list of the crates, and then each distinct text with the crates that have it.
pub fn of_dependencies(root: &Path) -> anyhow::Result<String> {
    let host = read(Command::new("rustc").args(["--print", "host-tuple"]))?;
    let mut crates = BTreeMap::new();
    for manifest in ["crates/server/Cargo.toml", "migrate/Cargo.toml"] {
        let words = ["metadata", "--locked", "--format-version=1", "--filter-platform", &host];
        let metadata = read(cargo(root).args(words).args(["--manifest-path", manifest]))?;
        for package in dependencies(&serde_json::from_str(&metadata)?) {
            let name = format!("{} {}", text(&package["name"]), text(&package["version"]));
            crates.insert(name, package.clone());
        }
    }
    let mut all = INTRODUCTION.to_owned();
    let mut holders: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (name, package) in &crates {
        let licence = package["license"].as_str();
        let licence = licence.with_context(|| format!("the crate {name} names no licence"))?;
        let source = format!("{name}: {licence}  {}", text(&package["repository"]));
        writeln!(all, "{}", source.trim_end())?;
        let folder = Path::new(text(&package["manifest_path"])).parent();
        // Code that a crate bundles has its licence in a folder further down.
        for file in stage::files(folder.context("a manifest is in a folder")?)? {
            if is_licence(&file) {
                let licence = String::from_utf8_lossy(&std::fs::read(file)?).replace('\r', "");
                holders.entry(licence.trim_end().to_owned()).or_default().insert(name);
            }
        }
    }
    for (licence, names) in holders {
        let rule = "=".repeat(79);
        writeln!(
            all,
            "\n{rule}\n{}\n{rule}\n\n{licence}",
            Vec::from_iter(names).join("\n")
        )?;
    }
    Ok(all)
}

/// The foreign packages that the root of `cargo metadata` needs to run, directly or not.
fn dependencies(metadata: &Value) -> Vec<&Value> {
    let mut reached = BTreeSet::new();
    let mut waiting = vec![text(&metadata["resolve"]["root"])];
    while let Some(id) = waiting.pop() {
        if !reached.insert(id) {
            continue;
        }
        let nodes = list(&metadata["resolve"]["nodes"]).filter(|node| node["id"] == id);
        for edge in nodes.flat_map(|node| list(&node["deps"])) {
            if list(&edge["dep_kinds"]).any(|use_| use_["kind"].is_null()) {
                waiting.push(text(&edge["pkg"]));
            }
        }
    }
    let is_wanted = |package: &&Value| !package["source"].is_null() && reached.contains(text(&package["id"]));
    list(&metadata["packages"]).filter(is_wanted).collect()
}

fn is_licence(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let beginnings = ["license", "licence", "copying", "copyright", "notice", "unlicense"];
    beginnings.iter().any(|beginning| name.starts_with(beginning)) && !name.ends_with(".rs")
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn crates_behind_our_own_are_listed_and_those_of_tests_are_not() {
        let edge = |id: &str, kind: Option<&str>| json!({"pkg": id, "dep_kinds": [{"kind": kind}]});
        let metadata = json!({
            "packages": [{"id": "torc"}, {"id": "core"}, {"id": "deep", "source": "r"}, {"id": "test", "source": "r"}],
            "resolve": {"root": "torc", "nodes": [
                {"id": "torc", "deps": [edge("core", None), edge("test", Some("dev"))]},
                {"id": "core", "deps": [edge("deep", None)]},
            ]},
        });
        assert_eq!(dependencies(&metadata), [&metadata["packages"][2]]);
    }
}
