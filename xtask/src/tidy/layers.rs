//! Which module of a crate may import which. A crate's manifest lists, for any of its folders, that folder's modules in
//! rows from the bottom up (`[package.metadata.layers]`). A module imports only those of earlier rows, and nothing
//! that the folder's own `mod.rs` or `lib.rs` defines or re-exports. So no circle of imports spans two of them.
//! That the core has no clock, thread, socket, file, global randomness or unordered map is checked by clippy
//! (`crates/core/clippy.toml`).

use std::collections::BTreeMap;

use crate::tidy::imports::{Named, imports, module_of, paths_in_place};
use crate::tidy::{Source, Violation};

const RULE: &str = "layers";
const CORE: &str = "crates/core/src/";
/// A crate with more source files needs layers.
const FILES_WITHOUT_LAYERS_MAX: usize = 50;
/// How many files of such a crate may lie in no folder, beside `lib.rs` and `main.rs`.
const LOOSE_FILES_MAX: usize = 8;

/// Modules that never import one another: the sources of their crate, and their paths in it.
const INDEPENDENT: &[(&str, &[&str])] = &[
    (
        CORE,
        &[
            "available::anti_entropy",
            "available::coordinator",
            "available::hinted_handoff",
            "available::tombstone_gc",
            "available::replica",
        ],
    ),
    (CORE, &["recovery::boot", "recovery::rebuild", "recovery::scrub"]),
    ("crates/frontends/src/", &["dynamodb", "http", "resp"]),
];

/// The modules of one folder, from the bottom up.
type Rows = Vec<Vec<String>>;

/// Checks every crate, and every Rust file.
pub fn check(tree: &[Source]) -> Vec<Violation> {
    let mut violations = Vec::new();
    for manifest in tree.iter().filter(|source| source.name() == "Cargo.toml") {
        violations.extend(check_crate(tree, manifest));
    }
    for source in tree.iter().filter(|source| source.is_rust()) {
        violations.extend(check_independence(source));
    }
    // A path inside a `use` is seen both as an import and in place.
    violations.sort_by(|a, b| (&a.path, a.line, &a.what).cmp(&(&b.path, b.line, &b.what)));
    violations.dedup();
    violations
}

fn check_crate(tree: &[Source], manifest: &Source) -> Vec<Violation> {
    let error = |what: String, fix: &str| Violation::error(manifest, 1, RULE, what, fix);
    let layers = match layers_of(manifest) {
        Ok(layers) => layers,
        Err(problem) => return vec![error(problem.to_string(), r#"write "src" = [["lowest"], ["a", "b"]]"#)],
    };
    let mut violations = Vec::new();
    let sources = files_in(tree, &format!("{}/src", manifest.folder()));
    if sources.len() > FILES_WITHOUT_LAYERS_MAX {
        if !layers.contains_key("src") {
            let what = format!("{} source files, and no layers", sources.len());
            violations.push(error(
                what,
                "list its folders under [package.metadata.layers], as the core does",
            ));
        }
        let is_loose = |file: &&File| !file.inside.contains('/') && !is_root(file.inside);
        let loose = sources.iter().filter(is_loose).count();
        if loose > LOOSE_FILES_MAX {
            let what = format!("{loose} files lie in no folder; {LOOSE_FILES_MAX} are the limit");
            violations.push(error(what, "put them into folders by subject"));
        }
    }
    for (folder, rows) in &layers {
        let files = files_in(tree, &format!("{}/{folder}", manifest.folder()));
        for module in rows.iter().flatten() {
            if files.iter().all(|file| file.module() != module) {
                violations.push(error(
                    format!("`{folder}` has no module `{module}`"),
                    "take it out of the layers",
                ));
            }
        }
        for file in files.iter().filter(|file| !is_root(file.inside)) {
            violations.extend(check_file(file, folder, rows));
        }
    }
    violations
}

/// The rows of each folder that has layers. A manifest that is no TOML is reported by another rule.
fn layers_of(manifest: &Source) -> Result<BTreeMap<String, Rows>, toml::de::Error> {
    let manifest: toml::Table = manifest.text.parse().unwrap_or_default();
    let layers = manifest
        .get("package")
        .and_then(|package| package.get("metadata")?.get("layers"));
    layers.map_or(Ok(BTreeMap::new()), |layers| layers.clone().try_into())
}

/// A Rust file, at any depth of a folder.
struct File<'a> {
    source: &'a Source,
    /// Its path from that folder.
    inside: &'a str,
}

impl File<'_> {
    /// The module of the folder that the file is, or belongs to.
    fn module(&self) -> &str {
        self.inside.split(['/', '.']).next().unwrap_or(self.inside)
    }
}

fn files_in<'a>(tree: &'a [Source], folder: &str) -> Vec<File<'a>> {
    let file = |source: &'a Source| {
        let inside = source.path.strip_prefix(folder)?.strip_prefix('/')?;
        Some(File { source, inside })
    };
    tree.iter().filter(|source| source.is_rust()).filter_map(file).collect()
}

/// Whether a file is its folder's own module, which stands above all layers.
fn is_root(name: &str) -> bool {
    matches!(name, "lib.rs" | "main.rs" | "mod.rs")
}

fn check_file(file: &File, folder: &str, rows: &Rows) -> Vec<Violation> {
    let own = file.module();
    let row_of = |module: &str| rows.iter().position(|row| row.iter().any(|other| other == module));
    let Some(own_row) = row_of(own) else {
        let what = format!("`{own}` is in no layer of `{folder}`");
        let fix = "move it into a layer's folder, or give it a row in the crate's Cargo.toml";
        return vec![Violation::error(file.source, 1, RULE, what, fix)];
    };
    let parents = module_of(&format!("{folder}/mod.rs"));
    let prefix = parents
        .iter()
        .fold("crate::".to_owned(), |path, part| path + part + "::");
    let mut violations = Vec::new();
    for named in named_in(file.source) {
        let Some(other) = named
            .path
            .strip_prefix(&prefix)
            .and_then(|rest| rest.split("::").next())
        else {
            continue;
        };
        match row_of(other) {
            Some(row) if other == own || row < own_row => {}
            Some(_) => violations.push(forbidden(file.source, &named, own, other)),
            // In the module of tests, `super` is the file itself.
            None if named.line > file.source.tests_start() => {}
            None => {
                let what = format!("`{own}` imports `{other}` from the root of `{folder}`");
                let fix = "import it from the module that defines it, which must lie below";
                violations.push(Violation::error(file.source, named.line, RULE, what, fix));
            }
        }
    }
    violations
}

fn check_independence(source: &Source) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (sources, modules) in INDEPENDENT {
        let is_own = |module: &&&str| {
            let rest = source
                .path
                .strip_prefix(&format!("{sources}{}", module.replace("::", "/")));
            rest.is_some_and(|rest| rest.starts_with(['/', '.']))
        };
        if let Some(own) = modules.iter().find(is_own) {
            violations.extend(forbid(source, own, modules.iter().filter(|other| *other != own)));
        }
    }
    violations
}

fn forbid<'a>(source: &Source, own: &str, others: impl Iterator<Item = &'a &'a str>) -> Vec<Violation> {
    let all = named_in(source);
    let mut violations = Vec::new();
    for other in others {
        let path = format!("crate::{other}");
        for named in all.iter().filter(|named| named.is_under(&path)) {
            violations.push(forbidden(source, named, own, other));
        }
    }
    violations
}

fn named_in(source: &Source) -> Vec<Named> {
    [imports(source), paths_in_place(source)].concat()
}

fn forbidden(source: &Source, named: &Named, own: &str, other: &str) -> Violation {
    let fix = "move what both need to a module below them, or let them meet in one above";
    Violation::error(source, named.line, RULE, format!("`{own}` imports `{other}`"), fix)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAYERS: &str = r#"
        [package.metadata.layers]
        "src" = [["base"], ["model", "raft"], ["site"]]
        "src/site" = [["clock"], ["peers"]]
    "#;

    fn found_in(manifest: &str, files: &[(String, &str)]) -> Vec<String> {
        let mut tree = vec![Source::new("crates/a/Cargo.toml", manifest)];
        for (path, text) in files {
            tree.push(Source::new(&format!("crates/a/src/{path}"), text));
        }
        check(&tree).into_iter().map(|violation| violation.what).collect()
    }

    /// What is found in a crate with [`LAYERS`] that has one more file.
    fn found(path: &str, text: &str) -> Vec<String> {
        let empty = [
            "base.rs",
            "model/mod.rs",
            "raft.rs",
            "site/clock/mod.rs",
            "site/peers/mod.rs",
        ];
        let mut files = empty.map(|path| (path.to_owned(), "")).to_vec();
        files.push((path.to_owned(), text));
        found_in(LAYERS, &files)
    }

    #[test]
    fn a_module_imports_only_those_below_it() {
        let text = "use crate::{base::id::NodeId, raft::Raft, site::Site};\n";
        let both = ["`model` imports `raft`", "`model` imports `site`"];
        assert_eq!(found("model/key.rs", text), both);
        assert!(found("site/mod.rs", text).is_empty());
    }

    #[test]
    fn a_folder_within_a_layer_may_have_layers_of_its_own() {
        let text = "use crate::site::{clock::Now, peers::Peers};\n";
        assert_eq!(found("site/clock/skew.rs", text), ["`clock` imports `peers`"]);
        assert!(found("site/peers/links.rs", text).is_empty());
    }

    #[test]
    fn relative_paths_and_paths_in_place_are_imports_too() {
        for text in ["use super::super::site::Site;\n", "fn a(b: crate::site::Site) {}\n"] {
            assert_eq!(found("model/key.rs", text), ["`model` imports `site`"]);
        }
    }

    #[test]
    fn a_re_export_at_the_root_is_no_way_round_the_layers() {
        let expected = ["`model` imports `Site` from the root of `src`"];
        assert_eq!(found("model/key.rs", "use crate::Site;\n"), expected);
    }

    #[test]
    fn layers_and_modules_must_match() {
        assert_eq!(found("extra.rs", ""), ["`extra` is in no layer of `src`"]);
        assert!(found("lib.rs", "").is_empty());
        let manifest = "package.metadata.layers.src = [['gone']]";
        assert_eq!(found_in(manifest, &[]), ["`src` has no module `gone`"]);
    }

    #[test]
    fn a_large_crate_needs_layers_and_folders() {
        let files = |count: usize, loose: usize| -> Vec<(String, &str)> {
            let path = |at: usize| format!("{}f{at}.rs", if at < loose { "" } else { "base/" });
            (0..count).map(|at| (path(at), "")).collect()
        };
        assert!(found_in("", &files(50, 50)).is_empty());
        assert_eq!(found_in("", &files(51, 8)), ["51 source files, and no layers"]);
        assert_eq!(
            found_in("", &files(51, 9))[1],
            "9 files lie in no folder; 8 are the limit"
        );
    }

    #[test]
    fn protocols_of_one_folder_do_not_import_one_another() {
        let found = |path: &str, text: &str| -> Vec<String> {
            let violations = check(&[Source::new(&format!("crates/{path}"), text)]);
            violations.into_iter().map(|violation| violation.what).collect()
        };
        let text = "use crate::available::replica::Replica;\n";
        let expected = ["`available::coordinator` imports `available::replica`"];
        assert_eq!(found("core/src/available/coordinator/put.rs", text), expected);
        assert!(found("core/src/available/replica/reads.rs", text).is_empty());
        let text = "use crate::resp::Parser;\n";
        assert_eq!(found("frontends/src/http/route.rs", text), ["`http` imports `resp`"]);
    }
}
