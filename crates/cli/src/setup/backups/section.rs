//! Changes `[backup]` in the text of a configuration. Comments, order and all other settings stay.

use anyhow::{Context, ensure};
use toml::{Table, Value};
use toml_edit::{DocumentMut, Item};

use super::settings_in;

/// Sets the wanted values, which are texts and numbers, and removes a setting. A text that says so already stays as it
/// is.
///
/// # Errors
/// The text has `backup` in a form that can't be changed.
pub(crate) fn edit(text: &str, wanted: &Table, unwanted: Option<&str>) -> anyhow::Result<String> {
    const BY_HAND: &str = "the configuration has `backup` in a form that can't be changed; write it as [backup]";
    let held = settings_in(text);
    let differing = Vec::from_iter(wanted.iter().filter(|(name, value)| held.get(*name) != Some(value)));
    if differing.is_empty() && unwanted.is_none_or(|name| !held.contains_key(name)) {
        return Ok(text.to_owned());
    }
    // The parser's errors show lines, which may hold a secret.
    let parse = |text: &str| text.parse::<DocumentMut>().ok().context(BY_HAND);
    let mut document = parse(text)?;
    if !document.contains_key("backup") {
        // A table that the editor adds would come before the comments at the end of the file.
        document = parse(&format!("{}\n\n[backup]\n", text.trim_end()))?;
    }
    let section = document["backup"].as_table_like_mut().context(BY_HAND)?;
    for (name, value) in &differing {
        let mut new = match value {
            Value::Integer(number) => toml_edit::Value::from(*number),
            other => other.as_str().unwrap_or_default().into(),
        };
        match section.get_mut(name).and_then(Item::as_value_mut) {
            Some(old) => {
                *new.decor_mut() = old.decor().clone();
                *old = new;
            }
            None => drop(section.insert(name, Item::Value(new))),
        }
    }
    if let Some(name) = unwanted {
        section.remove(name);
    }
    let mut edited = document.to_string();
    if text.contains("\r\n") {
        edited = edited.replace("\r\n", "\n").replace('\n', "\r\n");
    }
    // A key such as "backup.to", in quotes, would overrule the section. A value that is not legal is reported later.
    let read = settings_in(&edited);
    let is_overruled = |(name, value): &(&String, &Value)| read.get(*name).is_some_and(|read| read != *value);
    ensure!(!differing.iter().any(is_overruled), BY_HAND);
    Ok(edited)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_the_section_is_changed_and_all_else_stays() {
        let wanted = toml::toml! { to = "/new" };
        for (before, after) in [
            ("a = 1 # one\n# end", "a = 1 # one\n# end\n\n[backup]\nto = \"/new\"\n"),
            ("a = 1\r\n", "a = 1\r\n\r\n[backup]\r\nto = \"/new\"\r\n"),
            (
                "[backup] # ours\n# why\nto  = '/old' # NFS\n\n[tls]\n",
                "[backup] # ours\n# why\nto  = \"/new\" # NFS\n\n[tls]\n",
            ),
            (
                "backup.keep_days = 3\n[tls]\n",
                "backup.keep_days = 3\nbackup.to = \"/new\"\n[tls]\n",
            ),
            ("backup = { to = \"/old\" }\n", "backup = { to = \"/new\" }\n"),
            ("[backup]\nto = '/new'", "[backup]\nto = '/new'"),
        ] {
            assert_eq!(edit(before, &wanted, None).unwrap(), after);
        }
        for odd in ["backup = 1", "\"backup.to\" = \"/old\""] {
            assert!(edit(odd, &wanted, None).is_err(), "{odd}");
        }
    }
}
