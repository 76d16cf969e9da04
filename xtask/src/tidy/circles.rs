//! Circles of imports: sets of files of which each reaches every other, so that none can be understood before the rest.
//! Small ones are natural, such as the parts of one state machine. A re-exported name counts for the file that defines
//! it. Tests don't count, nor does a bare `mod` line.

use std::collections::{BTreeMap, BTreeSet};

use crate::tidy::imports::{Named, imports, module_of, paths_in_place};
use crate::tidy::{Source, Violation};

const CIRCLE_FILES_MAX: usize = 20;

/// The files of one crate, by their module paths: `["wal", "writer"]`.
type Modules<'a> = BTreeMap<Vec<String>, File<'a>>;
/// The files that each file imports, all by their paths.
type Imports<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// A Rust file without its tests.
struct File<'a> {
    source: &'a Source,
    lines: Vec<&'a str>,
    /// What its `use` declarations name.
    imports: Vec<Named>,
}

impl<'a> File<'a> {
    fn new(source: &'a Source) -> Self {
        let lines: Vec<&str> = source.code.lines().take(source.tests_start()).collect();
        let mut imports = imports(source);
        imports.retain(|import| import.line <= lines.len());
        Self { source, lines, imports }
    }
}

/// Checks every crate.
pub fn check(tree: &[Source]) -> Vec<Violation> {
    let mut crates: BTreeMap<&str, Modules> = BTreeMap::new();
    for source in tree.iter().filter(|source| source.is_rust() && !is_test(source)) {
        if let Some((folder, _)) = source.path.split_once("src/") {
            crates
                .entry(folder)
                .or_default()
                .insert(module_of(&source.path), File::new(source));
        }
    }
    crates.values().flat_map(check_crate).collect()
}

fn is_test(source: &Source) -> bool {
    source.name() == "tests.rs" || source.path.contains("/tests/")
}

fn check_crate(modules: &Modules) -> Vec<Violation> {
    let imports: Imports = modules
        .iter()
        .map(|(module, file)| (file.source.path.as_str(), imported_by(file, module, modules)))
        .collect();
    let reached: Imports = imports
        .keys()
        .map(|path| (*path, reached_from(path, &imports)))
        .collect();
    let mut violations = Vec::new();
    for source in modules.values().map(|file| file.source) {
        let path = source.path.as_str();
        let leads_back = |other: &&str| reached[other].contains(path);
        let circle: Vec<&str> = reached[path].iter().copied().filter(leads_back).collect();
        // A circle is reported once, at its first file.
        if circle.len() > CIRCLE_FILES_MAX && circle[0] == path {
            let names: Vec<&str> = circle
                .iter()
                .filter_map(|path| Some(path.split_once("src/")?.1))
                .collect();
            let what = format!(
                "{} files import one another in a circle; {CIRCLE_FILES_MAX} are the limit: {}",
                circle.len(),
                names.join(", ")
            );
            let fix = "move the types that they share into a file below them, and import them from there";
            violations.push(Violation::error(source, 1, "circles", what, fix));
        }
    }
    violations
}

fn imported_by<'a>(file: &File, module: &[String], modules: &Modules<'a>) -> BTreeSet<&'a str> {
    let in_place = paths_in_place(file.source);
    file.imports
        .iter()
        .chain(&in_place)
        .filter(|named| named.line <= file.lines.len() && !ends_in_re_export(&file.lines[..named.line]))
        .filter_map(|named| file_of(&named.path, module, modules))
        .map(|file| file.path.as_str())
        .collect()
}

/// Whether the last of these lines is part of a `pub use`.
fn ends_in_re_export(lines: &[&str]) -> bool {
    let before = lines.iter().rev().skip(1).take_while(|line| !line.contains(';'));
    let mut statement = lines.last().into_iter().chain(before);
    statement.any(|line| line.starts_with("pub") && line.contains(" use "))
}

/// The file that defines what a path names, if that is one of the crate's. The path stands in `module`.
fn file_of<'a>(path: &str, module: &[String], modules: &Modules<'a>) -> Option<&'a Source> {
    // A path that does not begin at the root can only lead into a child module.
    let (mut full, rest, depth_min) = match path.strip_prefix("crate::") {
        Some(rest) => (Vec::new(), rest, 0),
        None => (module.to_vec(), path, module.len() + 1),
    };
    full.extend(rest.split("::").map(str::to_owned));
    let depth = (depth_min..=full.len()).rfind(|depth| modules.contains_key(&full[..*depth]))?;
    let module = &full[..depth];
    let file = &modules[&full[..depth]];
    let Some(name) = full.get(depth) else {
        return Some(file.source);
    };
    // The file may have imported the name itself, and only hand it on.
    let is_name = |import: &Named| import.path.ends_with(&format!("::{name}"));
    let is_other = |import: &Named| import.path.strip_prefix("crate::") != Some(&full[..=depth].join("::"));
    match file.imports.iter().find(|import| is_name(import) && is_other(import)) {
        Some(import) => file_of(&import.path, module, modules),
        None => Some(file.source),
    }
}

fn reached_from<'a>(path: &'a str, imports: &Imports<'a>) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut open = vec![path];
    while let Some(next) = open.pop() {
        if reached.insert(next) {
            open.extend(&imports[next]);
        }
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Files of which each imports the next, and the last has the text `last`.
    fn chain(files: usize, last: &str) -> Vec<Source> {
        let file = |at: usize, text: &str| Source::new(&format!("crates/a/src/f{at}.rs"), text);
        let mut tree: Vec<Source> = (1..files)
            .map(|at| file(at, &format!("use crate::f{}::Item{at};\n", at + 1)))
            .collect();
        tree.push(file(files, last));
        tree
    }

    #[test]
    fn a_circle_of_21_files_is_reported_once_and_one_of_20_is_not() {
        assert_eq!(check(&chain(20, "use crate::f1::First;\n")), []);
        let found = check(&chain(21, "fn a(b: super::f1::First) {}\n"));
        assert_eq!(found.len(), 1);
        assert!(found[0].what.starts_with("21 files"), "{}", found[0].what);
    }

    #[test]
    fn a_chain_is_no_circle_even_if_tests_close_it() {
        assert_eq!(check(&chain(30, "")), []);
        let tests = "#[cfg(test)]\nmod tests {\n    use crate::f1::First;\n}\n";
        assert_eq!(check(&chain(30, tests)), []);
    }

    #[test]
    fn a_circle_may_lead_through_a_parent_that_uses_its_child() {
        let mut tree = chain(20, "use crate::Shared;\n");
        tree.push(Source::new("crates/a/src/lib.rs", "mod f1;\n"));
        assert_eq!(check(&tree), []);
        tree.pop();
        tree.push(Source::new("crates/a/src/lib.rs", "mod f1;\nuse f1::First;\n"));
        assert_eq!(check(&tree).len(), 1);
    }

    #[test]
    fn a_re_exported_name_counts_for_the_file_that_defines_it() {
        let root = Source::new(
            "crates/a/src/lib.rs",
            "pub use f1::{\n    First,\n};\npub struct Own;\n",
        );
        let with_root = |files, last| [chain(files, last), vec![root.clone()]].concat();
        assert_eq!(check(&with_root(21, "use crate::First;\n")).len(), 1);
        assert_eq!(check(&with_root(20, "use crate::First;\n")), []);
        assert_eq!(check(&with_root(30, "use crate::Own;\n")), []);
    }
}
