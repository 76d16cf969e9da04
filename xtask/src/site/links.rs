//! Checks the rendered site: every page exists, and each link within the site leads to a file and to its anchor.
//!
//! Tidy checks the links of the Markdown. These can still be dead, since mdBook names files and anchors in its own way.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, ensure};

use crate::tidy::documents::resolve;

/// `pages` are paths below `site`. Returns how many links were followed.
pub fn check(site: &Path, pages: &[String]) -> anyhow::Result<usize> {
    let mut texts = BTreeMap::new();
    for page in pages {
        let html = std::fs::read_to_string(site.join(page));
        texts.insert(page, html.with_context(|| format!("the site lacks {page}"))?);
    }
    let mut count = 0;
    let mut dead = Vec::new();
    for (&page, html) in &texts {
        let folder = page.rsplit_once('/').map_or("", |(folder, _)| folder);
        for target in targets(html).filter(|target| !target.contains(':')) {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = if file.is_empty() {
                Some(page.clone())
            } else {
                resolve(folder, file)
            };
            let is_alive = path.is_some_and(|path| match texts.get(&path) {
                Some(html) => anchor.is_empty() || html.contains(&format!(" id=\"{anchor}\"")),
                None => site.join(path).is_file(),
            });
            count += 1;
            if !is_alive {
                dead.push(format!("{page}: {target}"));
            }
        }
    }
    ensure!(dead.is_empty(), "{} dead links:\n{}", dead.len(), dead.join("\n"));
    Ok(count)
}

/// The values of `href` and `src` in tags. In text and code, `<` is escaped.
fn targets(html: &str) -> impl Iterator<Item = &str> {
    let tags = html.split('<').filter_map(|rest| Some(rest.split_once('>')?.0));
    tags.filter_map(|tag| {
        let (_, value) = tag.split_once(" href=\"").or_else(|| tag.split_once(" src=\""))?;
        value.split('"').next()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_page_file_or_anchor_is_found() -> anyhow::Result<()> {
        let site = tempfile::tempdir()?;
        let with = |html: &str| {
            std::fs::write(site.path().join("a.html"), format!("<h1 id=\"top\">{html}"))?;
            check(site.path(), &["a.html".to_owned()])
        };
        assert_eq!(
            with(r##"<a href="#top"><a href="a.html"><a href="https://b"> href="c""##)?,
            2
        );
        for html in [
            r#"<a href="a.html#end">"#,
            r#"<img src="b.png">"#,
            r#"<a href="../a.html">"#,
        ] {
            assert!(with(html).is_err(), "{html}");
        }
        assert!(check(site.path(), &["b.html".to_owned()]).is_err());
        Ok(())
    }
}
