//! Which module of a crate may import which. No import of the core goes up a layer or to a neighbour, so no circle of
//! imports spans two of its folders. That the core has no clock, thread, socket, file, global randomness or unordered
//! map is checked by clippy (`crates/core/clippy.toml`).

use crate::tidy::imports::{imports, paths_in_place};
use crate::tidy::{Source, Violation};

const CORE: &str = "crates/core/src/";

/// The folders of the core, from the bottom up. Each imports only those of earlier rows.
const LAYERS: &[&[&str]] = &[
    &["base"],
    &["model", "raft", "gossip", "access"],
    &["cluster"],
    &["protocol"],
    &["site"],
    &["available", "consistent", "metadata", "recovery", "presence"],
    &["node"],
];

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

/// Checks every Rust file.
pub fn check(tree: &[Source]) -> Vec<Violation> {
    let mut violations = Vec::new();
    for source in tree.iter().filter(|source| source.is_rust()) {
        violations.extend(check_layers(source));
        violations.extend(check_independence(source));
    }
    // A path inside a `use` is seen both as an import and in place.
    violations.sort_by(|a, b| (&a.path, a.line, &a.what).cmp(&(&b.path, b.line, &b.what)));
    violations.dedup();
    violations
}

fn check_layers(source: &Source) -> Vec<Violation> {
    let Some(inside) = source.path.strip_prefix(CORE).filter(|inside| *inside != "lib.rs") else {
        return Vec::new();
    };
    let own = inside.split(['/', '.']).next().unwrap_or(inside);
    let Some(row) = LAYERS.iter().position(|row| row.contains(&own)) else {
        let what = format!("`{own}` is in no layer of the core");
        let fix = "move it into a layer's folder, or give it a place in xtask/src/tidy/layers.rs";
        return vec![Violation::error(source, 1, "layers", what, fix)];
    };
    let not_below = LAYERS[row..].iter().copied().flatten().filter(|other| **other != own);
    forbid(source, own, not_below)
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
    let named = [imports(source), paths_in_place(source)].concat();
    let mut violations = Vec::new();
    for other in others {
        let path = format!("crate::{other}");
        for place in named.iter().filter(|place| place.is_under(&path)) {
            let what = format!("`{own}` imports `{other}`");
            let fix = "move what both need to a module below them, or let them meet in one above";
            violations.push(Violation::error(source, place.line, "layers", what, fix));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, text: &str) -> Vec<String> {
        let violations = check(&[Source::new(&format!("crates/{path}"), text)]);
        violations.into_iter().map(|violation| violation.what).collect()
    }

    #[test]
    fn a_folder_of_the_core_imports_only_those_below_it() {
        let text = "use crate::{base::id::NodeId, raft::Raft, site::Site};\n";
        assert_eq!(found("core/src/cluster/plan.rs", text), ["`cluster` imports `site`"]);
        let both = ["`model` imports `raft`", "`model` imports `site`"];
        assert_eq!(found("core/src/model/key.rs", text), both);
        assert!(found("core/src/site/peers.rs", text).is_empty());
        assert!(found("core/src/node/mod.rs", text).is_empty());
    }

    #[test]
    fn relative_paths_and_paths_in_place_are_imports_too() {
        for text in ["use super::super::node::Node;\n", "fn a(b: crate::node::Node) {}\n"] {
            assert_eq!(found("core/src/site/peers.rs", text), ["`site` imports `node`"]);
        }
    }

    #[test]
    fn a_module_outside_the_layers_is_reported() {
        assert_eq!(found("core/src/extra.rs", ""), ["`extra` is in no layer of the core"]);
        assert!(found("core/src/lib.rs", "").is_empty());
    }

    #[test]
    fn protocols_of_one_folder_do_not_import_one_another() {
        let text = "use crate::available::replica::Replica;\n";
        let expected = ["`available::coordinator` imports `available::replica`"];
        assert_eq!(found("core/src/available/coordinator/put.rs", text), expected);
        assert!(found("core/src/available/replica/reads.rs", text).is_empty());
        let text = "use crate::resp::Parser;\n";
        assert_eq!(found("frontends/src/http/route.rs", text), ["`http` imports `resp`"]);
    }
}
