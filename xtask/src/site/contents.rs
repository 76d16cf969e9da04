//! The site's table of contents, mdBook's `SUMMARY.md`. Every page is in it, under its first heading.
//!
//! Each folder of `docs/` is a section. Its pages come in the order in which an index links to them: the folder's own
//! README.md, then that of `docs/`, then the project's. Pages that no index names follow by path.

use std::fmt::Write as _;

use anyhow::Context;

use crate::tidy::Source;
use crate::tidy::documents::{links, resolve};

/// The order of the sections. Any other folder of `docs/` follows them, and then the pages outside `docs/`.
const SECTIONS: [&str; 6] = [
    "introduction",
    "guide",
    "operations",
    "reference",
    "internals",
    "decisions",
];
const OUTSIDE_DOCS: &str = "project";

pub fn summary(pages: &[&Source]) -> anyhow::Result<String> {
    let mut sorted = pages.to_vec();
    sorted.sort_by_cached_key(|page| {
        let section = section_of(page);
        let rank = SECTIONS.iter().position(|other| *other == section);
        let rank = rank.unwrap_or(SECTIONS.len() + usize::from(section == OUTSIDE_DOCS));
        (rank, section.to_owned(), position(page, pages), page.path.clone())
    });
    let mut text = "# Summary\n".to_owned();
    for pages in sorted.chunk_by(|a, b| section_of(a) == section_of(b)) {
        let mut letters = section_of(pages[0]).chars();
        let initial = letters.next().unwrap_or_default().to_uppercase();
        let _ = writeln!(text, "\n# {initial}{}\n", letters.as_str());
        for page in pages {
            let title = page.text.lines().find_map(|line| line.strip_prefix("# "));
            let title = title.with_context(|| format!("{} has no heading to list it by", page.path))?;
            let _ = writeln!(text, "- [{title}]({})", page.path);
        }
    }
    Ok(text)
}

fn section_of(page: &Source) -> &str {
    match Vec::from_iter(page.path.split('/'))[..] {
        ["README.md"] | ["docs", _] => "introduction",
        ["ARCHITECTURE.md"] => "internals",
        ["docs", folder, ..] => folder,
        _ => OUTSIDE_DOCS,
    }
}

/// Where a page stands in its section; the lowest is first.
fn position(page: &Source, pages: &[&Source]) -> usize {
    let own_index = format!("{}/README.md", page.folder());
    if page.path == "README.md" || page.path == "ARCHITECTURE.md" {
        return 0;
    }
    if page.path == own_index {
        return 1;
    }
    let indexes = [own_index.as_str(), "docs/README.md", "README.md"];
    let indexes = indexes
        .iter()
        .filter_map(|path| pages.iter().find(|index| index.path == *path));
    let mut linked = indexes.flat_map(|index| {
        let targets = links(&index.text).into_iter();
        targets.filter_map(|(_, target)| resolve(index.folder(), target.split('#').next()?))
    });
    linked
        .position(|path| path == page.path)
        .map_or(usize::MAX, |at| at + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_page_is_listed_and_an_index_gives_the_order() -> anyhow::Result<()> {
        let pages = [
            Source::new("SECURITY.md", "# S\n"),
            Source::new("docs/zoo/a.md", "# Z\n"),
            Source::new("docs/guide/a.md", "# A\n"),
            Source::new("docs/guide/b.md", "# B\n"),
            Source::new("README.md", "# Torc\n[b](docs/guide/b.md#b)\n"),
        ];
        let expected = "# Summary\n\n# Introduction\n\n- [Torc](README.md)\n\n\
            # Guide\n\n- [B](docs/guide/b.md)\n- [A](docs/guide/a.md)\n\n\
            # Zoo\n\n- [Z](docs/zoo/a.md)\n\n# Project\n\n- [S](SECURITY.md)\n";
        assert_eq!(summary(&Vec::from_iter(&pages))?, expected);
        assert!(summary(&[&Source::new("docs/a.md", "no heading\n")]).is_err());
        Ok(())
    }
}
