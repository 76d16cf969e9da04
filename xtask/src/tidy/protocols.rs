//! The core's protocols never import one another: they meet in its node. That the core has no clock, thread, socket, file,
//! chance or unordered map is checked by clippy (`crates/core/clippy.toml`).

use crate::tidy::imports::{Named, imports, paths_in_place};
use crate::tidy::{Source, Violation};

/// The protocols, which never import one another: they meet in `node`.
const PROTOCOLS: &[&str] = &[
    "coordinator",
    "replica",
    "hints",
    "entropy",
    "raft",
    "reaping",
    "rebuild",
    "boot",
    "scrub",
    "gossip",
    "presence",
];

/// Parts of a protocol's folder that are none of its talk: the trees are a structure that writes keep up to date and
/// walks share an order with; only the comparison is a protocol.
const SHARED: &[&str] = &["crate::entropy::tree", "crate::entropy::trees"];

/// Checks the sources of the core.
pub fn check(tree: &[Source]) -> Vec<Violation> {
    let in_core = |source: &&Source| source.is_rust() && source.path.starts_with("crates/core/src/");
    tree.iter().filter(in_core).flat_map(check_file).collect()
}

fn check_file(source: &Source) -> Vec<Violation> {
    let mut named = imports(source);
    named.extend(paths_in_place(source));
    let mut violations = protocols_that_meet(source, &named);
    // A path inside a `use` is seen both as an import and in place.
    violations.sort_by(|a, b| (a.line, &a.what).cmp(&(b.line, &b.what)));
    violations.dedup();
    violations
}

fn protocols_that_meet(source: &Source, named: &[Named]) -> Vec<Violation> {
    let inside = source.path.trim_start_matches("crates/core/src/");
    let module = inside.split(['/', '.']).next().unwrap_or(inside);
    if !PROTOCOLS.contains(&module) {
        return Vec::new();
    }
    let mut violations = Vec::new();
    for other in PROTOCOLS.iter().filter(|other| **other != module) {
        let path = format!("crate::{other}");
        let is_shared = |place: &&Named| SHARED.iter().any(|shared| place.is_under(shared));
        for place in named.iter().filter(|place| place.is_under(&path) && !is_shared(place)) {
            let what = format!("protocol `{module}` imports protocol `{other}`");
            let mend = "let them meet in node.rs, or move what both need to a module of its own";
            violations.push(Violation::error(source, place.line, "protocols", what, mend));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, text: &str) -> Vec<(usize, String)> {
        let violations = check(&[Source::new(path, text)]);
        violations
            .into_iter()
            .map(|violation| (violation.line, violation.what))
            .collect()
    }

    #[test]
    fn protocols_meet_in_the_node_alone() {
        let text = "use crate::{ring::Ring, replica::Replica};\n";
        let expected = [(1, "protocol `coordinator` imports protocol `replica`".to_owned())];
        assert_eq!(found("crates/core/src/coordinator/put.rs", text), expected);
        assert_eq!(found("crates/core/src/coordinator.rs", text), expected);
        assert_eq!(found("crates/core/src/node.rs", text), []);
        assert_eq!(found("crates/core/src/replica/merge.rs", text), []);
        let relative = "use super::super::hints::Hint;\n";
        assert_eq!(found("crates/core/src/rebuild/plan.rs", relative).len(), 1);
        let shared = "use crate::entropy::{Trees, trees::Delta};\n";
        assert_eq!(
            found("crates/core/src/replica/service.rs", shared).len(),
            1,
            "the trees alone are shared"
        );
        let in_place = "fn a(b: crate::hints::Hint) {}\n";
        assert_eq!(found("crates/core/src/gossip.rs", in_place).len(), 1);
    }
}
