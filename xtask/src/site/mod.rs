//! `cargo xtask site`: renders the manual with mdBook into `target/site`, and checks the links of the result.
//!
//! The site has the layout of the tree, so relative links work in both. Its table of contents is derived from the tree.

mod contents;
mod links;
mod staging;

use std::path::Path;
use std::process::Command;

use anyhow::ensure;

use crate::packages::tools::{self, Tool};
use crate::server::emptied;
use crate::tidy;

const MDBOOK: Tool = Tool::Conda("mdbook", "mdbook=0.5");

/// Returns a remark about what was rendered.
pub fn render(root: &Path) -> anyhow::Result<String> {
    let path = tools::provide(root, [MDBOOK].into_iter())?;
    let tree = tidy::read_tree(root)?;
    let book = emptied(root.join("target/site-source"))?;
    let pages = staging::stage(root, &tree, &book.join("src"))?;
    std::fs::write(book.join("src/SUMMARY.md"), contents::summary(&pages)?)?;
    std::fs::write(book.join("book.toml"), include_str!("book.toml"))?;

    let site = emptied(root.join("target/site"))?;
    let mut mdbook = Command::new("mdbook");
    mdbook.env("PATH", path).arg("build").arg(&book);
    let output = mdbook.arg("--dest-dir").arg(&site).output()?;
    let log = String::from_utf8_lossy(&output.stderr);
    // It warns of text that it takes for an HTML tag, and that the page then lacks.
    ensure!(output.status.success() && !log.contains("WARN"), "mdbook: {log}");

    let rendered = Vec::from_iter(pages.iter().map(|page| html_of(&page.path)));
    let count = links::check(&site, &rendered)?;
    Ok(format!("{} pages with {count} links in target/site", pages.len()))
}

fn html_of(page: &str) -> String {
    format!("{}.html", page.strip_suffix(".md").unwrap_or(page))
}
