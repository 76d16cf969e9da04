//! One statement does one thing: no tuple joins two assignments, and no filter hides an `if`.

use crate::tidy::{Source, Violation};

/// Checks every Rust file.
pub fn check(tree: &[Source]) -> Vec<Violation> {
    let mut violations = Vec::new();
    for source in tree {
        let code = &source.code;
        let mut report = |at: usize, what: &str, fix: &str| {
            let line = code[..at].matches('\n').count() + 1;
            violations.push(Violation::error(source, line, "statement", what, fix));
        };
        for (at, sign) in code.match_indices(") =") {
            if is_only_a_tuple(&code[at + sign.len()..]) && is_tuple_pattern(&code[..=at]) {
                report(
                    at,
                    "a tuple joins several assignments",
                    "give each a statement of its own",
                );
            }
        }
        let filters = code.match_indices(".filter(|_|");
        for (at, _) in filters.chain(code.match_indices(".take_if(|_|")) {
            let fix = "write an `if`; where the condition differs from item to item, name the item, as in `|_fault|`";
            report(at, "the filter ignores its item", fix);
        }
    }
    violations
}

/// Whether the statement at the end of `before` begins with a tuple, and not with a call such as `*slot(a)`.
fn is_tuple_pattern(before: &str) -> bool {
    let statement = before.rsplit([';', '{', '}']).next().unwrap_or(before).trim_start();
    statement.starts_with('(') || statement.starts_with("let (")
}

/// Whether `rest` begins with a tuple that ends its statement.
fn is_only_a_tuple(rest: &str) -> bool {
    let Some(inside) = rest.trim_start().strip_prefix('(') else {
        return false;
    };
    let mut depth = 0;
    let mut has_comma = false;
    for (at, character) in inside.char_indices() {
        match character {
            ')' if depth == 0 => return has_comma && inside[at..].starts_with(");"),
            ',' if depth == 0 => has_comma = true,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines_reported(statement: &str) -> Vec<usize> {
        let source = Source::new("a.rs", &format!("fn a() {{\n{statement}\n}}"));
        check(&[source]).iter().map(|violation| violation.line).collect()
    }

    #[test]
    fn joined_assignments_and_filters_that_ignore_their_item_are_reported() {
        for statement in [
            "let (a, mut b) = (c(1, 2), \")\");",
            "let (a, b): (u8, u8) =\n(\n1,\n2,\n);",
            "(self.a, self.b) = (1, 2);",
            "let a = b.filter(|_| c);",
            "a.take_if(|_| b);",
        ] {
            assert_eq!(lines_reported(statement), [2], "{statement}");
        }
    }

    #[test]
    fn a_tuple_that_is_one_value_is_not_reported() {
        for statement in [
            "let (a, b) = c(1, 2);",
            "let (a, b) = (c.d(1, 2)).unzip();",
            "let (Some(a), Some(b)) = (c, d) else { return };",
            "let a: (u8, u8) = (1, 2);",
            "*slot(a) = (1, 2);",
            "// let (a, b) = (1, 2);",
        ] {
            assert!(lines_reported(statement).is_empty(), "{statement}");
        }
    }
}
