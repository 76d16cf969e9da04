//! The console builds its pages from elements and text nodes. What parses a string as HTML would let a stored key or
//! value become markup.

use crate::tidy::{Source, Violation};

const CONSOLE: &str = "crates/console/pages/";
const PARSERS: [&str; 8] = [
    "innerHTML",
    "outerHTML",
    "insertAdjacentHTML",
    "setHTMLUnsafe",
    "document.write",
    "DOMParser",
    "createContextualFragment",
    "srcdoc",
];

/// Checks every file of the console.
pub fn check(tree: &[Source]) -> Vec<Violation> {
    let mut violations = Vec::new();
    for source in tree.iter().filter(|source| source.path.starts_with(CONSOLE)) {
        for (number, line) in (1..).zip(source.text.lines()) {
            for parser in PARSERS.iter().filter(|parser| line.contains(**parser)) {
                let fix = "make elements with `h` of dom.js";
                violations.push(Violation::error(source, number, "markup", format!("`{parser}`"), fix));
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parser_of_html_is_reported_in_the_console_alone() {
        let lines = |path| {
            Vec::from_iter(
                check(&[Source::new(path, "a();\nb.innerHTML = c;\n")])
                    .iter()
                    .map(|it| it.line),
            )
        };
        assert_eq!(lines("crates/console/pages/screens/a.js"), [2]);
        assert!(lines("docs/a.md").is_empty());
    }
}
